package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the programs on the core's packages.

// A sequence is a log or a stream.
type sequence interface {
	Append(data []byte) (wal.LSN, error)
	TruncateFront(first wal.LSN) error
	Bounds() (first, last wal.LSN)
	Read(lsn wal.LSN, dst []byte) ([]byte, error)
	Meta() []byte
}

func readSequence(s *state, stream string, seq sequence) {
	first, last := seq.Bounds()
	s.last = last
	for lsn := first; lsn <= last; lsn++ {
		data, err := seq.Read(lsn, nil)
		s.found(record{stream, uint64(lsn)}, lsn, data, err)
	}
	s.metas[stream], _ = strconv.ParseUint(string(seq.Meta()), 10, 64) // 0: it has none
}

func metaOf(version uint64) []byte { return strconv.AppendUint(nil, version, 10) }

type plain struct {
	*wal.Log
	stream string
}

func openPlain(s start) (program, error) {
	l, err := wal.Open(s.dir, &s.log)
	return plain{l, s.streams[0]}, err
}

func (p plain) add(r record) error {
	_, err := p.Append(r.data())
	return err
}

func (p plain) setMeta(version uint64) error {
	var b wal.Batch
	b.SetMeta(metaOf(version))
	_, err := p.AppendBatch(&b)
	return err
}

func (p plain) trim(before uint64) error { return p.TruncateFront(wal.LSN(before)) }

func (p plain) read(s *state) error {
	readSequence(s, p.stream, p.Log)
	return nil
}

// grouped writes the records of a round as one group, which may begin before a sector and end after it.
type grouped struct {
	plain
	waiting []record
}

func openGrouped(s start) (program, error) {
	l, err := wal.Open(s.dir, &s.log)
	return &grouped{plain: plain{l, s.streams[0]}}, err
}

func (p *grouped) add(r record) (err error) {
	p.waiting = append(p.waiting, r)
	if len(p.waiting) < perRound {
		return nil
	}
	for _, r := range p.waiting {
		_, queued := p.AppendAsync(r.data())
		err = errors.Join(err, queued)
	}
	p.waiting = nil
	return errors.Join(err, p.Sync())
}

// journaled is the directory of the log below a journal.
const journaled = "east"

type withJournal struct {
	program
	journal *journal.Journal
}

func openJournaled(s start) (program, error) {
	j, err := journal.Open(s.dir, &journal.Options{Sharing: journal.Always, AcceptLoss: s.consents, Logger: quiet})
	if err != nil {
		return nil, err
	}
	s.dir = filepath.Join(s.dir, journaled)
	s.log.FS = j.FS()
	p, err := openPlain(s)
	if err != nil {
		return nil, errors.Join(err, j.Close())
	}
	return withJournal{p, j}, nil
}

func (p withJournal) trim(before uint64) error {
	return errors.Join(p.program.trim(before), p.journal.Checkpoint())
}

func (p withJournal) Close() error { return errors.Join(p.program.Close(), p.journal.Close()) }

// set has plain streams.
type set struct {
	*streams.Set
	names []string
}

func openStreams(s start) (program, error) {
	opened, err := streams.Open(s.dir, &streams.Options{Log: s.log})
	return set{opened, s.streams}, err
}

func (p set) each(do func(*streams.Stream) error) error {
	for _, name := range p.names {
		st, err := p.OpenOrCreate(name, 1)
		if err != nil {
			return err
		}
		if err := do(st); err != nil {
			return err
		}
	}
	return nil
}

func (p set) add(r record) error {
	st, err := p.OpenOrCreate(r.stream, 1)
	if err == nil {
		_, err = st.Append(r.data())
	}
	return err
}

func (p set) setMeta(version uint64) error {
	return p.each(func(st *streams.Stream) error { return st.SetMeta(metaOf(version)) })
}

func (p set) trim(before uint64) error {
	err := p.each(func(st *streams.Stream) error { return st.TruncateFront(wal.LSN(before)) })
	return errors.Join(err, p.Reclaim(context.Background()))
}

func (p set) trouble() error { return p.Stats().ReclaimErr }

func (p set) read(s *state) error {
	for _, name := range p.names {
		if _, err := p.Stream(name); err != nil {
			s.nameless = append(s.nameless, name)
		}
	}
	for _, st := range p.Streams() {
		readSequence(s, p.nameOf(st), st)
	}
	return nil
}

// nameOf returns the name that st has had, if its records tell.
func (p set) nameOf(st *streams.Stream) string {
	first, last := st.Bounds()
	for lsn := first; lsn <= last && slices.Contains(p.Nameless(), st); lsn++ {
		data, _ := st.Read(lsn, nil) // the caller reads it again
		for _, name := range p.names {
			if slices.Equal(data, record{name, uint64(lsn)}.data()) {
				return name
			}
		}
	}
	return st.Name()
}

// errNameless is the refusal of a program whose stream has lost its name.
var errNameless = errors.New("a stream has no name")

// A history is the state of a machine: each record that it has applied.
type history struct{ Applied []applied }

type applied struct {
	LSN   wal.LSN
	Label string // the data, without the padding
}

func (h *history) Apply(lsn wal.LSN, data []byte) error {
	h.Applied = append(h.Applied, applied{lsn, strings.TrimSuffix(string(data), padding)})
	return nil
}

func (h *history) Snapshot() func(io.Writer) error {
	frozen := *h
	return func(w io.Writer) error { return json.NewEncoder(w).Encode(frozen) }
}

func (h *history) Restore(r io.Reader) error { return json.NewDecoder(r).Decode(h) }

func (h *history) report(s *state, stream string) {
	s.blank = len(h.Applied) == 0
	for i, a := range h.Applied {
		s.found(record{stream, uint64(i + 1)}, a.LSN, []byte(a.Label+padding), nil)
	}
}

// onMachine is a program whose state is S.
type onMachine[S interface{ report(*state, string) }] struct {
	*machine.Machine[S, error]
	stream string
}

func openMachine(s start) (program, error) { return openMachineWith(s, -1) }

func openReserving(s start) (program, error) { return openMachineWith(s, 0) }

func openMachineWith(s start, reserve int64) (program, error) {
	m, err := machine.Open(s.dir, func() *history { return new(history) }, &machine.Options{Log: s.log, ChunkSize: 1 << 10, Reserve: reserve})
	return onMachine[*history]{Machine: m}, err
}

func (p onMachine[S]) add(r record) error {
	_, err := p.Do(context.Background(), r.data())
	return err
}

func (p onMachine[S]) setMeta(uint64) error { return nil }

func (p onMachine[S]) trim(uint64) error { return p.Save(context.Background()) }

func (p onMachine[S]) trouble() error { return p.Stats().SaveErr }

func (p onMachine[S]) read(s *state) error {
	return p.View(func(state S) { state.report(s, p.stream) })
}

// A shard is a machine on a stream.
type shard struct {
	program
	set *streams.Set
}

func openShard(s start) (program, error) {
	set, err := streams.Open(s.dir, &streams.Options{Log: s.log})
	if err != nil {
		return nil, err
	}
	o := machine.Options{Set: set, Log: wal.Options{Logger: quiet}, ChunkSize: 1 << 10, Reserve: -1}
	m, err := machine.Open(s.streams[0], func() *history { return new(history) }, &o)
	if err != nil && len(set.Nameless()) > 0 {
		err = fmt.Errorf("%w: %w", errNameless, err)
	}
	if err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return shard{onMachine[*history]{m, s.streams[0]}, set}, nil
}

func (p shard) trim(before uint64) error {
	return errors.Join(p.program.trim(before), p.set.Reclaim(context.Background()))
}

func (p shard) trouble() error { return p.set.Stats().ReclaimErr }

func (p shard) Close() error { return errors.Join(p.program.Close(), p.set.Close()) }

// unsaved is a shard that never saves, in a set that has no reason to reclaim space.
type unsaved struct{ program }

func openUnsaved(s start) (program, error) {
	s.log.FirstSegmentSize = s.log.SegmentSize
	s.log.SegmentSize = 1 << 20
	p, err := openShard(s)
	return unsaved{p}, err
}

func (unsaved) trim(uint64) error { return nil }

// A store keeps a history in a file.
type store struct {
	history
	path  string
	saved wal.LSN
}

func openStore(s start) (program, error) {
	st := &store{path: filepath.Join(s.dir, "store")}
	m, err := machine.OpenStore(filepath.Join(s.dir, "log"), st, &machine.Options{Log: s.log, Reserve: -1})
	return onMachine[*store]{Machine: m}, err
}

func (st *store) Load() (wal.LSN, error) {
	b, err := os.ReadFile(st.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err := errors.Join(err, json.Unmarshal(b, &st.history)); err != nil {
		return 0, err
	}
	if n := len(st.Applied); n > 0 {
		st.saved = st.Applied[n-1].LSN
	}
	return st.saved, nil
}

func (st *store) Apply(lsn wal.LSN, data []byte) (result, err error) {
	return st.history.Apply(lsn, data), nil
}

func (st *store) Save(wal.LSN) func() error {
	b, err := json.Marshal(st.history)
	return func() error { return errors.Join(err, os.WriteFile(st.path, b, 0o600)) }
}

func (st *store) report(s *state, stream string) {
	st.history.report(s, stream)
	s.saved = st.saved
}

// An outbox is a queue with one consumer. The version of its meta is the first item that the consumer gets.
type outbox struct {
	*queue.Queue
	consumer *queue.Consumer
}

func openQueue(s start) (program, error) {
	s.limits.Log = s.log
	q, err := queue.Open(s.dir, &s.limits)
	if err != nil {
		return nil, err
	}
	c, err := q.Consumer("sender")
	if err != nil {
		return nil, errors.Join(err, q.Close())
	}
	return outbox{q, c}, nil
}

func (p outbox) add(r record) error {
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	defer cancel()
	_, err := p.Put(ctx, r.data())
	return err
}

func (p outbox) setMeta(uint64) error { return nil }

// next passes the unreadable items, and leaves them pending. They come again when no other item is left.
func (p outbox) next(unreadable func(error)) (queue.Item, bool, error) {
	for range perStream {
		item, ok, err := p.consumer.TryNext()
		if !errors.Is(err, wal.ErrUnreadable) {
			return item, ok, err
		}
		unreadable(err)
	}
	return queue.Item{}, false, nil
}

func (p outbox) trouble() error {
	stats, err := p.Stats()
	return errors.Join(err, stats.Consumers[0].ReadErr)
}

func (p outbox) trim(before uint64) error {
	for {
		item, ok, err := p.next(func(error) {}) // the statistics have it too
		if err != nil || !ok {
			return errors.Join(err, errors.New("the queue has no item"))
		}
		if err := p.consumer.Ack(item.ID); err != nil || uint64(item.ID)+1 >= before {
			return errors.Join(err, p.Sync())
		}
	}
}

func (p outbox) read(s *state) error {
	s.metas[""] = perStream + 1
	for {
		item, ok, err := p.next(s.damaged)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		s.found(record{n: uint64(item.ID)}, item.ID, item.Data, nil)
		s.metas[""] = min(s.metas[""], uint64(item.ID))
	}
	stats, err := p.Stats()
	if err == nil && stats.Consumers[0].Damaged > 0 {
		s.damaged(fmt.Errorf("the consumer has passed %d damaged items", stats.Consumers[0].Damaged))
	}
	return err
}

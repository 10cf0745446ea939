//go:build linux

package oldage

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the programs on the core's packages.

var ctx = context.Background()

type plain struct{ *wal.Log }

func openPlain(dir string) (program, error) {
	l, err := wal.Open(dir, nil)
	return plain{l}, err
}

func (p plain) last() (uint64, error) { return uint64(p.LastLSN()), nil }

func (p plain) add(_ uint64, data []byte) error {
	_, err := p.Append(data)
	return err
}

func (p plain) drop(dead span) error { return p.TruncateFront(wal.LSN(dead.next)) }

func (p plain) dropAll(dead span) error { return errors.Join(p.drop(dead), p.Reclaim(ctx)) }

// ready sets KeepReady, and frees its newest segment with Rotate.
type ready struct{ plain }

func openReady(dir string) (program, error) {
	l, err := wal.Open(dir, &wal.Options{KeepReady: true})
	return ready{plain{l}}, err
}

func (p ready) dropAll(dead span) error { return errors.Join(p.Rotate(), p.drop(dead)) }

// above is a program that runs on another part, which it closes last.
type above struct {
	program
	below io.Closer
}

func (p above) Close() error { return errors.Join(p.program.Close(), p.below.Close()) }

func openJournaled(dir string) (program, error) {
	j, err := journal.Open(dir, &journal.Options{Sharing: journal.Always})
	if err != nil {
		return nil, err
	}
	l, err := wal.Open(filepath.Join(dir, "east"), &wal.Options{FS: j.FS()})
	return above{plain{l}, j}, err
}

type set struct {
	*streams.Set
	stream *streams.Stream
}

func openSet(dir string) (program, error) {
	s, err := streams.Open(dir, nil)
	if err != nil {
		return nil, err
	}
	idle, err := s.OpenOrCreate("idle", 1) // its only record stays for ever
	if err == nil && idle.LastLSN() == 0 {
		_, err = idle.Append(nil)
	}
	if err != nil {
		return nil, err
	}
	stream, err := s.OpenOrCreate("east", 1)
	return set{s, stream}, err
}

func (p set) last() (uint64, error) { return uint64(p.stream.LastLSN()), nil }

func (p set) add(_ uint64, data []byte) error {
	_, err := p.stream.Append(data)
	return err
}

func (p set) drop(dead span) error { return p.stream.TruncateFront(wal.LSN(dead.next)) }

func (p set) dropAll(dead span) error { return errors.Join(p.drop(dead), p.Reclaim(ctx)) }

// recent is the state of a machine: its newest records. An empty record drops them all.
type recent struct {
	Count   uint64
	LSN     wal.LSN
	Records [][]byte
}

func (s *recent) Apply(lsn wal.LSN, data []byte) error {
	s.LSN = lsn
	if len(data) == 0 {
		s.Records = nil
		return nil
	}
	s.Count++
	s.Records = append(s.Records[max(0, len(s.Records)-window+1):], append([]byte(nil), data...))
	return nil
}

func (s *recent) Snapshot() func(io.Writer) error {
	frozen := *s
	return func(w io.Writer) error { return gob.NewEncoder(w).Encode(frozen) }
}

func (s *recent) Restore(r io.Reader) error { return gob.NewDecoder(r).Decode(s) }

func (s *recent) count() uint64 { return s.Count }

// onMachine calls Save only when it has dropped all.
type onMachine[S interface{ count() uint64 }] struct{ *machine.Machine[S, error] }

func openMachine(dir string) (program, error) {
	m, err := machine.Open(dir, func() *recent { return new(recent) }, nil)
	return onMachine[*recent]{m}, err
}

func (p onMachine[S]) last() (n uint64, err error) {
	err = p.View(func(s S) { n = s.count() })
	return n, err
}

func (p onMachine[S]) add(_ uint64, data []byte) error {
	_, err := p.Do(ctx, data)
	return err
}

func (p onMachine[S]) drop(span) error { return nil }

func (p onMachine[S]) dropAll(span) error { return errors.Join(p.add(0, nil), p.Save(ctx)) }

// A shard is a machine on a stream.
type shard struct {
	above
	set *streams.Set
}

func openShard(dir string) (program, error) {
	s, err := streams.Open(dir, nil)
	if err != nil {
		return nil, err
	}
	m, err := machine.Open("east", func() *recent { return new(recent) }, &machine.Options{Set: s})
	return shard{above{onMachine[*recent]{m}, s}, s}, err
}

func (p shard) dropAll(dead span) error {
	return errors.Join(p.above.dropAll(dead), p.set.Reclaim(ctx))
}

// A store keeps its state in a file. It also saves when it is closed, so the machine rarely has records to replay.
type store struct {
	recent
	path string
}

func openStore(dir string) (program, error) {
	s := &store{path: filepath.Join(dir, "store")}
	m, err := machine.OpenStore(filepath.Join(dir, "log"), s, nil)
	return above{onMachine[*store]{m}, s}, err
}

func (s *store) Load() (wal.LSN, error) {
	f, err := os.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	err = errors.Join(s.Restore(f), f.Close())
	return s.LSN, err
}

func (s *store) Apply(lsn wal.LSN, data []byte) (result, err error) {
	return s.recent.Apply(lsn, data), nil
}

// Save needs no sync, since the test cuts no power.
func (s *store) Save(lsn wal.LSN) func() error {
	s.LSN = lsn
	write := s.Snapshot()
	return func() error {
		f, err := os.Create(s.path + ".new")
		if err != nil {
			return err
		}
		if err := errors.Join(write(f), f.Close()); err != nil {
			return err
		}
		return os.Rename(f.Name(), s.path)
	}
}

func (s *store) Close() error { return s.Save(s.LSN)() }

// An outbox is a queue with one consumer.
type outbox struct {
	*queue.Queue
	consumer *queue.Consumer
}

func openQueue(dir string) (program, error) {
	q, err := queue.Open(dir, nil)
	if err != nil {
		return nil, err
	}
	c, err := q.Consumer("sender")
	return outbox{q, c}, err
}

func (p outbox) last() (uint64, error) { return uint64(p.Log().LastLSN()), nil }

func (p outbox) add(_ uint64, data []byte) error {
	_, err := p.Put(ctx, data)
	return err
}

// drop also acknowledges the items that come again after a kill.
func (p outbox) drop(dead span) error {
	for {
		item, ok, err := p.consumer.TryNext()
		if err != nil || !ok || uint64(item.ID) >= dead.next {
			return err
		}
		if err := p.consumer.Ack(item.ID); err != nil {
			return err
		}
	}
}

func (p outbox) dropAll(dead span) error { return p.drop(dead) }

package operator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/adapter/otel"
	"github.com/tidemark/tidemark/adapter/pebblewal"
	tidwall "github.com/tidemark/tidemark/adapter/tidwall"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the programs on the adapters.

// etcd has one node, or one for each group. The version of a meta is the term, and the vote is equal to it.
type etcd struct {
	nodes  map[string]*etcdraft.Storage
	close  func() error
	set    *streams.Set // of the groups
	logged *notes
}

// notes has the lines of a logger.
type notes struct {
	mu   sync.Mutex
	text []byte
}

func (n *notes) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.text = append(n.text, line...)
	return len(line), nil
}

func (n *notes) String() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return string(n.text)
}

func openEtcd(s start) (program, error) {
	logged := new(notes)
	s.log.Logger = slog.New(slog.NewTextHandler(logged, nil))
	node, err := etcdraft.Open(s.dir, &etcdraft.Options{Log: s.log})
	if err != nil {
		return nil, err
	}
	return etcd{map[string]*etcdraft.Storage{"": node}, node.Close, nil, logged}, nil
}

func openGroups(s start) (program, error) {
	logged := new(notes)
	s.log.Logger = slog.New(slog.NewTextHandler(logged, nil))
	groups, err := etcdraft.OpenGroups(s.dir, &etcdraft.Options{Log: s.log})
	if err != nil && strings.Contains(err.Error(), lostAndFound) {
		err = fmt.Errorf("%w: %w", errNameless, err)
	}
	if err != nil {
		return nil, err
	}
	if len(groups.Set().Streams()) == 0 {
		err = groups.Create(s.streams...)
	}
	p := etcd{map[string]*etcdraft.Storage{}, groups.Close, groups.Set(), logged}
	for _, name := range s.streams {
		if err == nil {
			p.nodes[name], err = groups.Storage(name)
		}
	}
	if errors.Is(err, fs.ErrNotExist) && len(groups.Set().Nameless()) > 0 {
		err = fmt.Errorf("%w: %w", errNameless, err)
	}
	if err != nil {
		return nil, errors.Join(err, groups.Close())
	}
	return p, nil
}

func (p etcd) add(r record) error {
	node := p.nodes[r.stream]
	hard, _, err := node.InitialState()
	if err != nil {
		return err
	}
	hard.Commit = &r.n
	return node.Save(etcdraft.Update{HardState: hard, Entries: []*pb.Entry{{Index: &r.n, Term: hard.Term, Data: r.data()}}})
}

func (p etcd) setMeta(version uint64) (err error) {
	for _, name := range sortedKeys(p.nodes) {
		last, _ := p.nodes[name].LastIndex() // Save reports a failure too
		err = errors.Join(err, p.nodes[name].Save(etcdraft.Update{HardState: &pb.HardState{Term: &version, Vote: &version, Commit: &last}}))
	}
	return err
}

func (p etcd) trim(before uint64) (err error) {
	for _, name := range sortedKeys(p.nodes) {
		node := p.nodes[name]
		err = errors.Join(err, node.CreateSnapshot(before-1, &pb.ConfState{Voters: []uint64{1, 2, 3}}, record{name, before - 1}.data()))
		err = errors.Join(err, node.Compact(before-1))
	}
	return err
}

func (p etcd) read(s *state) error {
	for name, node := range p.nodes {
		hard, _, err := node.InitialState()
		first, firstErr := node.FirstIndex()
		last, lastErr := node.LastIndex()
		snapshot, snapshotErr := node.Snapshot()
		if snapshotErr != nil { // raft allows only one error here
			snapshotErr = fmt.Errorf("%w: %v", snapshotErr, p.logged)
		}
		if err := errors.Join(err, firstErr, lastErr, snapshotErr); err != nil {
			return err
		}
		s.metas[name] = min(hard.GetTerm(), hard.GetVote())
		if index := snapshot.GetMetadata().GetIndex(); index > 0 && !bytes.Equal(snapshot.GetData(), record{name, index}.data()) {
			s.wrong = fmt.Errorf("snapshot %d is %.40q", index, snapshot.GetData())
		}
		for n := first; n <= last; n++ {
			var data []byte
			entries, err := node.Entries(n, n+1, 1<<20)
			if err == nil {
				data = entries[0].GetData()
			}
			s.found(record{name, n}, wal.LSN(n), data, err)
		}
	}
	return nil
}

func (p etcd) trouble() error {
	if p.set == nil {
		return nil
	}
	return p.set.Stats().ReclaimErr
}

func (p etcd) Close() error { return p.close() }

// hashi is a node. The version of its meta is the term of its vote.
type hashi struct{ *hashiraft.Store }

var currentTerm, lastVoteTerm = []byte("CurrentTerm"), []byte("LastVoteTerm")

func openHashi(s start) (program, error) {
	store, err := hashiraft.Open(s.dir, nil, &hashiraft.Options{Log: s.log})
	return hashi{store}, err
}

func (p hashi) add(r record) error { return p.StoreLog(&raft.Log{Index: r.n, Term: 1, Data: r.data()}) }

func (p hashi) setMeta(version uint64) error {
	return errors.Join(p.SetUint64(currentTerm, version), p.SetUint64(lastVoteTerm, version))
}

func (p hashi) trim(before uint64) error {
	first, err := p.FirstIndex()
	return errors.Join(err, p.DeleteRange(first, before-1))
}

func (p hashi) read(s *state) error {
	s.metas[""], _ = p.GetUint64(lastVoteTerm) // 0: it has none
	first, firstErr := p.FirstIndex()
	last, lastErr := p.LastIndex()
	for n := max(first, 1); n <= last; n++ {
		var entry raft.Log
		err := p.GetLog(n, &entry)
		s.found(record{n: n}, wal.LSN(n), entry.Data, err)
	}
	return errors.Join(firstErr, lastErr)
}

// database has a batch and a key for each record.
type database struct{ *pebblewal.DB }

// quietPebble drops Pebble's notes about its start.
type quietPebble struct{ pebble.Logger }

func (quietPebble) Infof(string, ...any) {}

func openPebble(s start) (program, error) {
	o := pebblewal.Options{Log: s.log, Pebble: &pebble.Options{Logger: quietPebble{pebble.DefaultLogger}}}
	if s.consents {
		lost := o
		lost.LogIsLost = true
		if err := pebblewal.Attach(s.dir, &lost); err != nil {
			return nil, err
		}
	}
	db, err := pebblewal.Open(s.dir, &o)
	return database{db}, err
}

func (p database) add(r record) error { return p.Set([]byte(r.String()), r.data(), pebble.Sync) }

func (p database) setMeta(uint64) error { return nil }

func (p database) trim(uint64) error { return p.Flush(context.Background()) }

func (p database) read(s *state) error {
	for n := uint64(1); n <= lastRecord; n++ {
		data, closer, err := p.Get([]byte(record{n: n}.String()))
		if errors.Is(err, pebble.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		s.found(record{n: n}, wal.LSN(n), data, nil)
		if err := closer.Close(); err != nil {
			return err
		}
	}
	return nil
}

type entries struct{ *tidwall.Log }

func openTidwall(s start) (program, error) {
	l, err := tidwall.Open(s.dir, &tidwall.Options{SegmentSize: int(s.log.SegmentSize), AllowEmpty: s.consents})
	return entries{l}, err
}

func (p entries) add(r record) error { return p.Write(r.n, r.data()) }

func (p entries) setMeta(uint64) error { return nil }

func (p entries) trim(before uint64) error { return p.TruncateFront(before) }

func (p entries) read(s *state) error {
	first, firstErr := p.FirstIndex()
	last, lastErr := p.LastIndex()
	for n := max(first, 1); n <= last; n++ {
		data, err := p.Read(n)
		s.found(record{n: n}, wal.LSN(n), data, err)
	}
	return errors.Join(firstErr, lastErr)
}

// collector calls the storage extension as the persistent queue of an exporter does. That queue itself would send
// its items in the background, and nothing says when it has sent all.
type collector struct {
	storage.Client
	extension extension.Extension
	errors    *observer.ObservedLogs
	dir       string
}

func openCollector(s start) (program, error) {
	ctx := context.Background()
	core, logged := observer.New(zap.ErrorLevel)
	factory := otel.NewFactory()
	settings := extension.Settings{ID: component.NewID(factory.Type()), TelemetrySettings: componenttest.NewNopTelemetrySettings()}
	settings.Logger = zap.New(core)
	e, err := factory.Create(ctx, settings, &otel.Config{Directory: s.dir})
	if err != nil {
		return nil, err
	}
	if err := e.Start(ctx, componenttest.NewNopHost()); err != nil {
		return nil, err
	}
	client, err := e.(storage.Extension).GetClient(ctx, component.KindExporter, component.MustNewID("otlp"), "logs")
	if err != nil {
		return nil, errors.Join(err, e.Shutdown(ctx))
	}
	return collector{client, e, logged, s.dir}, nil
}

func itemKey(n uint64) string { return strconv.FormatUint(n, 10) }

func (p collector) add(r record) error {
	return p.Batch(context.Background(), storage.SetOperation("qmv0", metaOf(r.n)), storage.SetOperation(itemKey(r.n), r.data()))
}

func (p collector) setMeta(uint64) error { return nil }

func (p collector) trim(before uint64) (err error) {
	for n := uint64(1); n < before; n++ {
		err = errors.Join(err, p.Delete(context.Background(), itemKey(n)))
	}
	return err
}

func (p collector) read(s *state) error {
	lsns := p.lsns()
	for n := uint64(1); n <= lastRecord; n++ {
		data, err := p.Get(context.Background(), itemKey(n))
		if data != nil || err != nil {
			s.found(record{n: n}, lsns[n], data, err)
		}
	}
	s.damaged(p.trouble())
	return nil
}

// trouble returns the errors in the collector's log.
func (p collector) trouble() (err error) {
	for _, line := range p.errors.All() {
		err = errors.Join(err, fmt.Errorf("%s %v", line.Message, line.ContextMap()))
	}
	return err
}

// lsns says where the items are. Only those of the undamaged log matter.
func (p collector) lsns() map[uint64]wal.LSN {
	lsns := map[uint64]wal.LSN{}
	dirs, _ := filepath.Glob(filepath.Join(p.dir, "exporter*"))
	l, err := wal.Open(dirs[0], &wal.Options{ReadOnly: true})
	if err != nil {
		return nil
	}
	defer l.Close()
	for r := range l.Records(l.FirstLSN()) {
		var n uint64
		if _, item, ok := bytes.Cut(r.Data, []byte("<#")); ok {
			_, _ = fmt.Sscanf(string(item), "%d>", &n)
			lsns[n] = r.LSN
		}
	}
	return lsns
}

func (p collector) Close() error {
	return errors.Join(p.Client.Close(context.Background()), p.extension.Shutdown(context.Background()))
}

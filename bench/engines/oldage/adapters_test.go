//go:build linux

package oldage

import (
	"encoding/binary"
	"errors"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/collector/extension/xextension/storage"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/adapter/otel"
	"github.com/tidemark/tidemark/adapter/pebblewal"
	tidwall "github.com/tidemark/tidemark/adapter/tidwall"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the programs on the adapters.

type etcd struct {
	node  *etcdraft.Storage
	close func() error
}

func openEtcd(dir string) (program, error) {
	node, err := etcdraft.Open(dir, nil)
	return etcd{node, node.Close}, err
}

func openGroups(dir string) (program, error) {
	groups, err := etcdraft.OpenGroups(dir, nil)
	if err == nil && len(groups.Set().Streams()) == 0 {
		err = groups.Create("east")
	}
	if err != nil {
		return nil, err
	}
	node, err := groups.Storage("east")
	return group{etcd{node, groups.Close}, groups.Set()}, err
}

type group struct {
	etcd
	set *streams.Set
}

func (p group) dropAll(dead span) error { return errors.Join(p.drop(dead), p.set.Reclaim(ctx)) }

func (p etcd) last() (uint64, error) { return p.node.LastIndex() }

func (p etcd) add(n uint64, data []byte) error {
	hard := &pb.HardState{Term: &n, Commit: &n}
	return p.node.Save(etcdraft.Update{HardState: hard, Entries: []*pb.Entry{{Index: &n, Term: &n, Data: data}}})
}

func (p etcd) drop(dead span) error {
	err := p.node.CreateSnapshot(dead.next-1, &pb.ConfState{Voters: []uint64{1, 2, 3}}, []byte("state"))
	return errors.Join(err, p.node.Compact(dead.next-1))
}

func (p etcd) dropAll(dead span) error { return p.drop(dead) }

func (p etcd) Close() error { return p.close() }

type hashi struct{ *hashiraft.Store }

func openHashi(dir string) (program, error) {
	store, err := hashiraft.Open(dir, nil, nil)
	return hashi{store}, err
}

func (p hashi) last() (uint64, error) { return p.LastIndex() }

func (p hashi) add(n uint64, data []byte) error {
	return errors.Join(p.SetUint64([]byte("CurrentTerm"), n), p.StoreLog(&raft.Log{Index: n, Term: n, Data: data}))
}

func (p hashi) drop(dead span) error { return p.DeleteRange(dead.first, dead.next-1) }

func (p hashi) dropAll(dead span) error { return p.drop(dead) }

// database has a key for each record, and one for the number of the last.
type database struct{ *pebblewal.DB }

// quietPebble drops Pebble's notes about its start.
type quietPebble struct{ pebble.Logger }

func (quietPebble) Infof(string, ...any) {}

func openPebble(dir string) (program, error) {
	db, err := pebblewal.Open(dir, &pebblewal.Options{Pebble: &pebble.Options{Logger: quietPebble{pebble.DefaultLogger}}})
	return database{db}, err
}

func decimal(n uint64) []byte { return strconv.AppendUint(nil, n, 10) }

func (p database) last() (uint64, error) {
	value, closer, err := p.Get([]byte("last"))
	if errors.Is(err, pebble.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(string(value), 10, 64)
	return n, errors.Join(err, closer.Close())
}

func (p database) add(n uint64, data []byte) error {
	return errors.Join(p.Set(decimal(n), data, pebble.NoSync), p.Set([]byte("last"), decimal(n), pebble.Sync))
}

func (p database) drop(dead span) (err error) {
	for n := dead.first; n < dead.next; n++ {
		err = errors.Join(err, p.Delete(decimal(n), pebble.Sync))
	}
	return err
}

func (p database) dropAll(dead span) error { return errors.Join(p.drop(dead), p.Flush(ctx)) }

type entries struct{ *tidwall.Log }

func openTidwall(dir string) (program, error) {
	l, err := tidwall.Open(dir, &tidwall.Options{AllowEmpty: true})
	return entries{l}, err
}

func (p entries) last() (uint64, error) { return p.LastIndex() }

func (p entries) add(n uint64, data []byte) error { return p.Write(n, data) }

func (p entries) drop(dead span) error { return p.TruncateFront(dead.next) }

func (p entries) dropAll(dead span) error { return p.drop(dead) }

// collector calls the storage extension as the persistent queue of an exporter does.
type collector struct {
	storage.Client
	extension extension.Extension
	live      span
}

// metadataKey is the key of that queue's own state.
const metadataKey = "qmv0"

// metadata returns that state, which has the read index and the write index as fields of Protocol Buffers.
func metadata(live span) []byte {
	b := binary.LittleEndian.AppendUint64([]byte{3<<3 | 1}, live.first)
	return binary.LittleEndian.AppendUint64(append(b, 4<<3|1), live.next)
}

func openCollector(dir string) (program, error) {
	factory := otel.NewFactory()
	settings := extension.Settings{ID: component.NewID(factory.Type()), TelemetrySettings: componenttest.NewNopTelemetrySettings()}
	config := factory.CreateDefaultConfig().(*otel.Config)
	config.Directory = dir
	e, err := factory.Create(ctx, settings, config)
	if err != nil {
		return nil, err
	}
	if err := e.Start(ctx, componenttest.NewNopHost()); err != nil {
		return nil, err
	}
	client, err := e.(storage.Extension).GetClient(ctx, component.KindExporter, component.MustNewID("otlp"), "logs")
	return &collector{client, e, span{1, 1}}, err
}

func (p *collector) last() (uint64, error) {
	value, err := p.Get(ctx, metadataKey)
	if value != nil {
		p.live = span{binary.LittleEndian.Uint64(value[1:]), binary.LittleEndian.Uint64(value[10:])}
	}
	return p.live.next - 1, err
}

func (p *collector) add(n uint64, data []byte) error {
	p.live.next = n + 1
	return p.Batch(ctx, storage.SetOperation(metadataKey, metadata(p.live)), storage.SetOperation(string(decimal(n)), data))
}

func (p *collector) drop(dead span) (err error) {
	for n := dead.first; n < dead.next; n++ {
		p.live.first = n + 1
		err = errors.Join(err, p.Batch(ctx, storage.SetOperation(metadataKey, metadata(p.live)), storage.DeleteOperation(string(decimal(n)))))
	}
	return err
}

func (p *collector) dropAll(dead span) error { return p.drop(dead) }

func (p *collector) Close() error { return errors.Join(p.Client.Close(ctx), p.extension.Shutdown(ctx)) }

package client

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal/waltest"
)

// exporter makes the calls of the collector's persistent queue, and treats errors as that does.
type exporter struct {
	*Client
	state    metadata
	counters store.Counters
	reports  []error // under Client.mu
}

func startExporter(d *waltest.Disk, maxSize int64) (*exporter, error) {
	return startWith(store.Options{FS: d.FS(), SegmentSize: 16 << 10, MaxSize: maxSize, SyncAll: true})
}

func startWith(opts store.Options) (*exporter, error) {
	e := new(exporter)
	opts.Counters = &e.counters
	c, err := Open("store", opts, func(problem error) { e.reports = append(e.reports, problem) })
	if err != nil {
		return nil, err
	}
	e.Client = c
	get := []store.Op{{Verb: store.Get, Key: metadataKey}}
	err = e.Batch(get)
	e.state, _ = decodeMetadata(get[0].Value)
	return e, err
}

// tick fires the timer, and stops it. A bubble's clock would stand still while the timer waits for the lock.
func (e *exporter) tick() {
	e.Client.tick()
	e.timer.Stop()
}

// requeue is the rest of the start. The timer fires at every chance.
func (e *exporter) requeue() {
	var gets, deletes []store.Op
	for _, key := range e.state.dispatched {
		gets = append(gets, op(store.Get, key, nil))
		deletes = append(deletes, op(store.Delete, key, nil))
	}
	if gets == nil {
		return
	}
	err := e.Batch(gets)
	_ = e.Batch(deletes)
	for _, get := range gets {
		e.tick()
		if err == nil && get.Value != nil {
			_ = e.put(idOf(get.Value))
		}
	}
	e.state.dispatched = nil
}

func start(t *testing.T, d *waltest.Disk, maxSize int64) *exporter {
	t.Helper()
	e, err := startExporter(d, maxSize)
	require.NoError(t, err)
	t.Cleanup(func() { _ = e.Close() })
	e.requeue()
	return e
}

// backlog returns a disk with the items [0, n). The first three were in flight at the shutdown.
func backlog(t *testing.T, n int) *waltest.Disk {
	d := waltest.New(512)
	e := start(t, d, 0)
	for id := range n {
		require.NoError(t, e.put(id))
	}
	for range 3 {
		e.take()
	}
	require.NoError(t, e.Close())
	return d
}

func (e *exporter) step(verb store.Verb, key uint64, value []byte) ([]byte, error) {
	ops := []store.Op{{Verb: store.Set, Key: metadataKey, Value: e.state.encode()}, op(verb, key, value)}
	err := e.Batch(ops)
	return ops[1].Value, err
}

func (e *exporter) put(id int) error {
	e.state.write++
	_, err := e.step(store.Set, e.state.write-1, payload(id))
	return err
}

func (e *exporter) take() (key uint64, id int, ok bool) {
	for e.state.read != e.state.write {
		key := e.state.read
		e.state.read++
		e.state.dispatched = append(e.state.dispatched, key)
		value, err := e.step(store.Get, key, nil)
		if err == nil {
			return key, idOf(value), true
		}
		e.finish(key)
	}
	return 0, 0, false
}

func (e *exporter) finish(key uint64) {
	e.state.dispatched = slices.DeleteFunc(e.state.dispatched, func(n uint64) bool { return n == key })
	if _, err := e.step(store.Delete, key, nil); err != nil {
		_ = e.Batch([]store.Op{op(store.Delete, key, nil)})
	}
}

// send takes and finishes up to n items, and returns their ids in ascending order.
func (e *exporter) send(n int) (ids []int) {
	for range n {
		key, id, ok := e.take()
		if !ok {
			break
		}
		ids = append(ids, id)
		e.finish(key)
	}
	slices.Sort(ids)
	return ids
}

// queued is what the collector counts towards queue_size.
func (e *exporter) queued() int { return int(e.state.write-e.state.read) + len(e.state.dispatched) }

func (e *exporter) drain() []int { return e.send(1 << 30) }

func (e *exporter) problems() []error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.reports)
}

func op(verb store.Verb, key uint64, value []byte) store.Op {
	return store.Op{Verb: verb, Key: strconv.FormatUint(key, 10), Value: value}
}

func payload(id int) []byte { return bytes.Repeat(fmt.Appendf(nil, "<%06d>", id), 128) }

func idOf(value []byte) (id int) {
	if _, err := fmt.Sscanf(string(value), "<%d>", &id); err != nil || !bytes.Equal(value, payload(id)) {
		panic(fmt.Sprintf("the queue got the item %q", value))
	}
	return id
}

func ids(from, to int) (all []int) {
	for id := from; id < to; id++ {
		all = append(all, id)
	}
	return all
}

package archive_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the table of all calls of the core that take a context. It is here because an archive stands on every other
// layer. A test of internal/arch demands a row for each such call. deadline_rig_test.go runs the rows.

// A contextCall is a row of the table.
type contextCall struct {
	name   string
	on     []subject
	traits trait
	call   func(ctx context.Context, w *world, data []byte) error
}

type trait uint8

const (
	addsData trait = 1 << iota // after an error, except for ErrUnknownOutcome, data must not be stored
	hasGrace                   // it may take detach.Grace longer
	stops                      // it does work even if its context has ended
)

var (
	logs      = []subject{aLog, aRelaxedLog, aJournaledLog}
	sets      = []subject{aSet}
	machines  = []subject{aMachine, aShard}
	queues    = []subject{aBlockingQueue, aDroppingQueue, aRefusingQueue}
	archivers = []subject{anArchivedLog}
)

var contextCalls = []contextCall{
	{"wal.Log.AppendContext", logs, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.log.AppendContext(ctx, 0, data))
	}},
	{"wal.Log.AppendBatchContext", logs, addsData, func(ctx context.Context, w *world, data []byte) error {
		var b wal.Batch
		b.TruncateBack(w.log.LastLSN() - 1)
		b.Add(data)
		return errOf(w.log.AppendBatchContext(ctx, &b))
	}},
	{"wal.Pending.Wait", logs, 0, func(ctx context.Context, w *world, data []byte) error {
		p, err := w.log.AppendContext(ctx, 0, data)
		if err != nil {
			return err
		}
		return p.Wait(ctx)
	}},
	{"wal.Pending.WaitWritten", logs, 0, func(ctx context.Context, w *world, data []byte) error {
		p, err := w.log.AppendContext(ctx, 0, data)
		if err != nil {
			return err
		}
		return p.WaitWritten(ctx)
	}},
	{"wal.Log.WaitDurable", logs, 0, func(ctx context.Context, w *world, data []byte) error {
		p, err := w.log.AppendContext(ctx, 0, data)
		if err != nil {
			return err
		}
		return w.log.WaitDurable(ctx, p.Last)
	}},
	{"wal.Log.Reclaim", logs, 0, func(ctx context.Context, w *world, _ []byte) error { return w.log.Reclaim(ctx) }},
	{"wal.Log.Follow", append(logs, aReadOnlyLog), 0, func(ctx context.Context, w *world, _ []byte) error {
		return endOf(w.log.Follow(ctx, w.followFrom()))
	}},
	{"wal.Reader.Wait", logs, 0, func(ctx context.Context, w *world, _ []byte) error {
		r, err := w.log.NewReader(w.log.LastLSN() + 1)
		if err != nil {
			return err
		}
		return r.Wait(ctx)
	}},

	{"streams.Stream.AppendContext", sets, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.stream.AppendContext(ctx, 0, data))
	}},
	{"streams.Set.AppendBatchContext", sets, addsData, func(ctx context.Context, w *world, data []byte) error {
		var b streams.Batch
		b.Stream(w.stream).Add(data)
		return errOf(w.set.AppendBatchContext(ctx, &b))
	}},
	{"streams.Pending.Wait", sets, 0, func(ctx context.Context, w *world, data []byte) error {
		if w.lost != (streams.Pending{}) {
			return w.lost.Wait(ctx)
		}
		p, err := w.stream.AppendContext(ctx, 0, data)
		if err != nil {
			return err
		}
		return p.Wait(ctx)
	}},
	{"streams.Set.Reclaim", sets, 0, func(ctx context.Context, w *world, _ []byte) error { return w.set.Reclaim(ctx) }},
	{"streams.Set.Rewrite", sets, 0, func(ctx context.Context, w *world, _ []byte) error { return w.set.Rewrite(ctx) }},
	{"streams.Stream.Follow", append(sets, aReadOnlySet), 0, func(ctx context.Context, w *world, _ []byte) error {
		return endOf(w.stream.Follow(ctx, w.followFrom()))
	}},

	{"machine.Machine.Do", machines, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.machine.Do(ctx, data))
	}},
	{"machine.Machine.DoBatch", machines, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.machine.DoBatch(ctx, data, data))
	}},
	{"machine.Machine.Shrink", machines, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.machine.Shrink(ctx, data))
	}},
	{"machine.Machine.Save", machines, 0, func(ctx context.Context, w *world, _ []byte) error { return w.machine.Save(ctx) }},
	{"machine.Machine.Sync", machines, 0, func(ctx context.Context, w *world, data []byte) error {
		return errors.Join(errOf(w.machine.Do(ctx, data)), w.machine.Sync(ctx))
	}},
	{"machine.Machine.Sync", []subject{aFollower}, 0, func(ctx context.Context, w *world, _ []byte) error {
		return w.follower.Sync(ctx)
	}},

	{"queue.Queue.Put", queues, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.queue.Put(ctx, data))
	}},
	{"queue.Queue.PutBatch", queues, addsData, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.queue.PutBatch(ctx, data, data))
	}},
	{"queue.Consumer.Next", queues, 0, func(ctx context.Context, w *world, _ []byte) error {
		return errOf(w.consumer.Next(ctx))
	}},

	{"archive.Archiver.Sync", archivers, 0, func(ctx context.Context, w *world, _ []byte) error { return w.archiver.Sync(ctx) }},
	{"archive.Archiver.Prune", archivers, 0, func(ctx context.Context, w *world, _ []byte) error { return w.archiver.Prune(ctx) }},
	{"archive.Archiver.Close", archivers, stops, func(ctx context.Context, w *world, _ []byte) error { return w.archiver.Close(ctx) }},
	{"archive.Archiver.Wait", archivers, 0, func(ctx context.Context, w *world, _ []byte) error {
		return w.archiver.Wait(ctx, w.log.LastLSN()+1)
	}},
	{"archive.Archiver.Snapshot", archivers, 0, func(ctx context.Context, w *world, data []byte) error {
		return w.archiver.Snapshot(ctx, w.log.LastLSN(), watchedReader{w.watch(), bytes.NewReader(data)})
	}},
	{"archive.History", archivers, 0, func(ctx context.Context, w *world, _ []byte) error {
		return errOf(archive.History(ctx, w.store))
	}},
	{"archive.Restore", archivers, hasGrace, func(ctx context.Context, w *world, _ []byte) error {
		return errOf(archive.Restore(ctx, w.store, "restored", w.restoreOptions()))
	}},
	{"archive.Rehearse", archivers, hasGrace, func(ctx context.Context, w *world, _ []byte) error {
		return errOf(archive.Rehearse(ctx, w.store, "restored", w.restoreOptions()))
	}},
	{"archive.Store.Put", archivers, 0, func(ctx context.Context, w *world, data []byte) error {
		return errOf(w.store.Put(ctx, "own", data, ""))
	}},
	{"archive.Store.Get", archivers, 0, func(ctx context.Context, w *world, data []byte) error {
		_, _, err := w.store.Get(ctx, "HEAD", 0, data[:0])
		return err
	}},
	{"archive.Store.List", archivers, 0, func(ctx context.Context, w *world, _ []byte) error {
		return errOf(w.store.List(ctx, "", ""))
	}},
	{"archive.Store.Delete", archivers, 0, func(ctx context.Context, w *world, _ []byte) error { return w.store.Delete(ctx, "own") }},
}

// A situation is what happens before the disk begins to hang, and while it does.
type situation struct {
	name   string
	before func(w *world)
	stuck  func(w *world) // runs on another goroutine, and has no context
}

var situations = []situation{
	{name: "idle"},
	{name: "after a truncation", before: func(w *world) { w.truncate() }},
	{name: "without records", before: func(w *world) { w.spared = 0; w.truncate() }},
	{name: "on a full disk", before: (*world).fillDisk},
	{name: "on a full disk after a truncation", before: func(w *world) { w.fillDisk(); w.truncate() }},
	{name: "behind an append", stuck: func(w *world) { _ = w.add(filler(recordSize)) }},
	{name: "behind a full buffer", stuck: (*world).overflow},
	{name: "behind a truncation", stuck: func(w *world) { w.truncate(); _ = w.save() }},
	{name: "during a save", stuck: func(w *world) { _ = w.save() }},
	{name: "during a save on a full disk", before: (*world).fillDisk, stuck: func(w *world) { _ = w.save() }},
	{name: "during a checkpoint", stuck: func(w *world) { _ = w.checkpoint() }},
}

// A subject is the object of a call. Each begins with a few segments, and a queue is then near MaxBytes.
type subject struct {
	name string
	open func(w *world, o wal.Options)
}

var (
	aLog        = subject{"log", (*world).openLog}
	aRelaxedLog = subject{"relaxed log", func(w *world, o wal.Options) {
		o.Sync = wal.SyncInterval
		w.openLog(o)
	}}
	aJournaledLog = subject{"log of a journal", (*world).openJournaled}
	anArchivedLog = subject{"archived log", (*world).openArchived}
	aSet          = subject{"set", (*world).openStream}
	aMachine      = subject{"machine", func(w *world, o wal.Options) { w.openMachine(machine.Options{Log: o}) }}
	aShard        = subject{"shard", func(w *world, o wal.Options) {
		w.openSet(o)
		w.openMachine(machine.Options{Set: w.set, Log: wal.Options{Logger: o.Logger}})
	}}
	aReadOnlyLog   = subject{"read-only log", (*world).openReadOnlyLog}
	aReadOnlySet   = subject{"read-only set", (*world).openReadOnlyStream}
	aFollower      = subject{"follower", (*world).openFollower}
	aBlockingQueue = subject{"Block", func(w *world, o wal.Options) { w.openQueue(o, queue.Block) }}
	aDroppingQueue = subject{"DropOldest", func(w *world, o wal.Options) { w.openQueue(o, queue.DropOldest) }}
	aRefusingQueue = subject{"Refuse", func(w *world, o wal.Options) { w.openQueue(o, queue.Refuse) }}
)

func errOf[T any](_ T, err error) error { return err }

func endOf(records iter.Seq2[wal.Record, error]) error {
	for _, err := range records {
		if err != nil {
			return err
		}
	}
	return nil
}

type watchedReader struct {
	used func()
	r    io.Reader
}

func (r watchedReader) Read(p []byte) (int, error) {
	r.used()
	return r.r.Read(p)
}

package pebblewal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// A Run is a series of consecutive batches. It has only exported fields, so encoding/gob or any
// other encoding can carry it to a replica.
type Run struct {
	ID      ID       // of the database
	First   wal.LSN  // of Batches[0]
	Batches [][]byte // the Repr of each batch, as it was committed; package batchrepr decodes it

	// Prior is the LSN of the batch before the run, and PriorChecksum the checksum of that batch.
	// Prior is 0 if the log has dropped the batch.
	Prior         wal.LSN
	PriorChecksum uint32
}

// Follow returns an iterator over the durable batches, starting at the LSN from. At the end of the
// log, the iterator waits for new batches. Each Run has the batches that are ready, at least one.
// It takes no more once it has 512 KiB. The Run belongs to the caller. Follow may return a batch
// just before readers of the DB see it.
//
// From the start of the loop, a hold keeps the batches that its body has not finished. So the log
// grows while the body hangs. The hold ends with the loop, or as soon as ctx ends.
//
// The last step has an error:
//   - wal.ErrTruncated: the log no longer has the first batch that you asked for. Start again with
//     a checkpoint, and consider Options.Retain.
//   - wal.ErrNotFound: from is above the LSN of the next batch.
//   - The error of ctx, wal.ErrClosed, or another error of [wal.Reader.Wait].
func (db *DB) Follow(ctx context.Context, from wal.LSN) iter.Seq2[Run, error] {
	return func(yield func(Run, error) bool) {
		if err := db.follow(ctx, from, yield); err != nil {
			yield(Run{}, wrap("follow", err))
		}
	}
}

func (db *DB) follow(ctx context.Context, next wal.LSN, yield func(Run, error) bool) error {
	hold, err := db.log.Hold("pebblewal.Follow", next)
	if err != nil {
		return err
	}
	defer hold.Release()
	stop := context.AfterFunc(ctx, hold.Release)
	defer stop()
	r, err := db.log.NewReader(next)
	if err != nil {
		return err
	}
	defer r.Close()
	var prior wal.LSN
	var checksum uint32
	if repr, err := db.log.Read(next-1, nil); err == nil { // no replica needs it, so damage is no error
		prior, checksum = next-1, crc32.ChecksumIEEE(repr)
	}
	for ctx.Err() == nil {
		if err := r.Wait(ctx); err != nil {
			return err
		}
		run := Run{ID: db.id, First: next, Prior: prior, PriorChecksum: checksum}
		for size := 0; size < runSize && r.Next(); next++ {
			run.Batches = append(run.Batches, bytes.Clone(r.Record().Data))
			size += len(r.Record().Data)
		}
		if len(run.Batches) == 0 {
			return r.Err()
		}
		if err := db.log.WaitDurable(ctx, next-1); err != nil {
			return err
		}
		prior, checksum = next-1, crc32.ChecksumIEEE(run.Batches[len(run.Batches)-1])
		if !yield(run, nil) {
			return nil
		}
		hold.Move(next)
	}
	return ctx.Err()
}

// Replicate commits the batches of a run with their own LSNs, and returns once they are durable.
// The DB must come from a checkpoint of the same database, and have Options.Replica. The run must
// begin at Applied()+1. The DB does not keep the run.
//
// After an error or a crash, the DB may have the first batches of the run. Follow again from
// Applied()+1. The errors are those of [DB.Commit], and two more:
//   - [wal.ConflictError]: the run leaves a gap, or repeats batches.
//   - [ErrMismatch]: the run is from another database, or it follows another batch than the last
//     one of this DB. Start the replica again from a new checkpoint.
func (db *DB) Replicate(run Run) error { return wrap("replicate", db.replicate(run)) }

func (db *DB) replicate(run Run) error {
	if err := db.enter(); err != nil {
		return err
	}
	defer db.calls.Done()
	switch {
	case !db.opts.Replica:
		return fmt.Errorf("%w: Replicate needs Options.Replica", ErrRole)
	case run.ID != db.id:
		return fmt.Errorf("%w: the run is from database %x, want %x: start the replica from a checkpoint",
			ErrMismatch, run.ID, db.id)
	}
	db.replicating.Lock()
	defer db.replicating.Unlock()
	if err := cmp.Or(db.checkPrior(run), db.hasRoom()); err != nil {
		return err
	}
	// Each step runs even after an error, so that Applied says where the next run must begin.
	err := db.appendRun(run)
	err = cmp.Or(db.log.Sync(), err) // a lost append is the cause of a later conflict
	return db.refused(cmp.Or(db.finish(db.log.LastLSN(), pebble.NoSync), err))
}

// checkPrior compares the batch before the run with the DB's own, if both logs have it.
func (db *DB) checkPrior(run Run) error {
	if own, err := db.log.Read(run.Prior, nil); err == nil && crc32.ChecksumIEEE(own) != run.PriorChecksum {
		return fmt.Errorf("%w: the original has another batch with LSN %d, as after a restore: start the replica from a new checkpoint",
			ErrMismatch, run.Prior)
	}
	return nil
}

// appendRun does not use a wal.Batch, because a run may exceed the size of one.
func (db *DB) appendRun(run Run) error {
	for i, repr := range run.Batches {
		lsn := run.First + wal.LSN(i)
		if err := db.check(repr); err != nil {
			return fmt.Errorf("LSN %d: %w", lsn, err)
		}
		if _, err := db.log.AppendAt(lsn, repr); err != nil {
			return err
		}
	}
	return nil
}

// Checkpoint copies the database to dir, as a backup or as the start of a replica. The DB stays in
// use. The copy has every write that returned before the call, and last is the LSN of its last
// batch. The copy is durable when Checkpoint returns. On the same file system it consists mostly of
// hard links, so damage to a file hits both. Only its owner can enter dir. Its log is in dir/log, whatever
// Options.LogDir is.
//
// If dir exists, the error is fs.ErrExist. The other errors are those of [pebble.DB.Checkpoint] and
// [wal.Log.Checkpoint]. After one of these or a crash, the copy is incomplete: remove dir.
func (db *DB) Checkpoint(dir string) (last wal.LSN, err error) {
	last, err = db.checkpoint(dir)
	return last, wrap("checkpoint "+dir, err)
}

func (db *DB) checkpoint(dir string) (wal.LSN, error) {
	if err := db.enter(); err != nil {
		return 0, err
	}
	defer db.calls.Done()
	if dir == "" {
		return 0, errNoName
	}
	if _, err := db.opts.fs().Stat(dir); err == nil {
		return 0, fs.ErrExist
	} else if !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	// If Pebble has found no WAL of its own at Open, it copies an empty manifest until it has flushed.
	if !db.hasManifest.Load() {
		if err := db.flush(context.Background()); err != nil {
			return 0, err
		}
	}
	// The copy of the log must continue the copy of the tables, even if a flush ends between them.
	db.front.Lock()
	hold, err := db.log.Hold("pebblewal.Checkpoint", db.log.FirstLSN())
	db.front.Unlock()
	if err != nil {
		return 0, err
	}
	defer hold.Release()
	if err := db.opts.fs().MkdirAll(dir, 0o700); err != nil { // Pebble would let all users read its copy
		return 0, err
	}
	if err := db.pebble.Checkpoint(filepath.Join(dir, pebbleName)); err != nil {
		return 0, err
	}
	if err := guardAll(db.opts.fs(), dir); err != nil {
		return 0, err
	}
	logDir := filepath.Join(dir, logName)
	defer owner.CopiesRest(db.log, logDir)()
	return db.log.Checkpoint(logDir)
}

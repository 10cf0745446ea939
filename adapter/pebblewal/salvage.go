package pebblewal

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// salvage opens Pebble and a log that wal.Open has refused with the error damage. It succeeds only if
// no batch is lost. Pebble gets the batches after the damage, and flushes them. Only then may the log
// give them up. So salvage may be repeated after a crash.
//
// Pebble's lock guards the database until the log is open.
func (db *DB) salvage(why purpose, damage error) error {
	refusal := fmt.Errorf("%w: run walctl repair %q, which says what is lost", damage, db.opts.LogDir)
	if desc, err := db.peek(); err != nil || !desc.Exists || db.opts.Log.Recovery == wal.Paranoid {
		return errors.Join(refusal, err)
	}
	if err := db.openPebble(why); err != nil {
		return errors.Join(refusal, err)
	}
	m, err := db.flushedMark()
	if err != nil || !db.isFlushed(m) {
		return errors.Join(refusal, err)
	}
	if whole, err := db.rescue(m, func(recovery.Piece) error { return nil }); err != nil || !whole {
		return errors.Join(refusal, err)
	}

	db.id = m.id
	db.applied.Store(uint64(m.applied))
	if whole, err := db.rescue(m, db.applyPiece); err != nil || !whole {
		return errors.Join(refusal, err)
	}
	if err := db.flush(context.Background()); err != nil {
		return err
	}
	o := db.opts.Log
	o.Recovery, o.CoveredLSN, o.ReuseLSNs = wal.PointInTime, db.Applied(), true
	if db.log, err = wal.Open(db.opts.LogDir, &o); err != nil {
		return err
	}
	db.warn("the log was damaged in batches that Pebble has flushed; none is lost", damage)
	if !bytes.Equal(db.log.Meta(), db.id.meta()) { // it was given up with the damaged segment
		return db.emptyLog(db.id.meta())
	}
	return nil
}

// isFlushed reports whether the damage that stops a recovery begins in batches that the tables with
// the mark m have. Damage at the end of the log, or in its file FRONT, may hide any number of batches.
func (db *DB) isFlushed(m mark) bool {
	plan, err := recovery.Examine(recovery.Config{FS: db.opts.Log.FS, Dir: db.opts.LogDir})
	if err != nil {
		return false
	}
	for _, c := range plan.Report.Corruptions {
		if c.LSN == 0 || c.LSN > m.applied {
			return false
		}
	}
	return true
}

// rescue passes the batches after the mark m to use. It reports whether the log belongs to the tables
// with that mark, and has all of these batches.
func (db *DB) rescue(m mark, use func(recovery.Piece) error) (whole bool, _ error) {
	next, last := m.applied+1, wal.LSN(0) // the batch that Pebble needs, and the end of the log so far
	meta := recovery.Piece{Kind: recovery.PieceMeta}
	for p, err := range recovery.Rescue(recovery.Config{FS: db.opts.Log.FS, Dir: db.opts.LogDir}) {
		if err != nil || p.LSN > next || p.Kind == recovery.PieceGap && p.Last >= next {
			return false, err
		}
		switch p.Kind {
		case recovery.PieceMeta:
			meta, last = p, p.LSN-1
			meta.Data = bytes.Clone(p.Data)
		case recovery.PieceGap:
			last = p.Last
		case recovery.PieceRecord:
			if last = p.LSN; last == next {
				if p.Data, err = db.opts.Log.Codec.DecodePiece(p); err != nil {
					return false, err
				}
				if err := use(p); err != nil {
					return false, err
				}
				next++
			}
		}
	}
	id, err := db.opts.Log.Codec.DecodePiece(meta)
	return last >= m.durable && bytes.Equal(id, m.id.meta()), err
}

func (db *DB) applyPiece(p recovery.Piece) error {
	b := db.pebble.NewBatch()
	defer b.Close()
	if err := db.addRecord(b, new(pebble.Batch), p.LSN, p.Data); err != nil {
		return err
	}
	return db.applyMarked(b, p.LSN)
}

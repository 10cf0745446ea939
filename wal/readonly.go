package wal

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/redo"
	"github.com/tidemark/tidemark/wal/internal/viewer"
)

// This file opens a log for reading, with the records that only its journal has.

// openReadOnly opens the log in dir for reading. A writer may have it open.
func openReadOnly(dir string, o Options) (*Log, error) {
	l, plan, err := newViewedWhole(dir, o)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	l.note(plan)
	logDamage(l.logger, plan.Report)
	return l, nil
}

// newViewed returns a read-only log with the records in the files of dir.
func newViewed(dir string, o Options) (l *Log, plan *recovery.Plan, err error) {
	l = newLog(dir, o)
	l.pollsOnlyDurable = !o.ShowUnsynced && owner.Granted(&o)&owner.Sets == 0 // a set needs each op, and limits its own followers
	cfg := recovery.Config{FS: o.FS, Dir: dir, Mode: o.Recovery, ExpectLSN: o.ExpectLSN, PassDamage: o.PassDamage, Partial: true}
	l.viewer, plan, err = viewer.New(cfg, l.chain, l.codec, l.logger)
	l.handle = owner.NewHandle(inner.New(inner.Parts{FS: l.fs, Dir: dir, Codec: l.codec, Chain: l.chain,
		Viewer: l.viewer, ShowsUnsynced: o.ShowUnsynced}), ErrReadOnly)
	return l, plan, err
}

// newViewedWhole is newViewed for a log that may have a journal, now or later.
func newViewedWhole(dir string, o Options) (*Log, *recovery.Plan, error) {
	if vfs.KnowsJournals(o.FS) {
		return newViewed(dir, o)
	}
	// A journal may be large. So a log that was closed reads it only for the segments that follow.
	var later *redo.Journals
	first := o
	if len(redo.Roots(o.FS, dir)) > 0 {
		later = redo.NewJournals(o.FS, openJournal)
		later.SkipUpTo(segment.MaxID)
		first.FS = later.FS()
	}
	l, plan, err := newViewed(dir, first)
	if (err == nil || errors.Is(err, ErrCorrupt)) && redo.MayNeedJournal(o.FS, dir, plan) {
		if err == nil {
			_ = l.Close() // it was only read
		}
		return newViewedWithJournal(dir, o)
	}
	if err == nil && later != nil {
		later.SkipUpTo(plan.Pin.ID)
		l.journals = later
	}
	return l, plan, err
}

// newViewedWithJournal is newViewed for a log that also has the bytes in its journal.
func newViewedWithJournal(dir string, o Options) (*Log, *recovery.Plan, error) {
	journals := redo.NewJournals(o.FS, openJournal)
	o.FS = journals.FS()
	l, plan, err := newViewed(dir, o)
	if err != nil {
		_ = journals.Close() // they were only read
		return nil, nil, cmp.Or(journals.Err(), err)
	}
	l.journals = journals
	if err := journals.Err(); err != nil {
		_ = l.Close() // it was only read
		return nil, nil, err
	}
	return l, plan, nil
}

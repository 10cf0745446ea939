package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal/archive"
)

// This file deletes the series that Writer.Keep no longer needs.

// isOld reports whether the series with that cursor has a whole point from before the time to keep.
func (w *Writer) isOld(c *pb.BackupCursor, now time.Time) bool {
	return w.Keep > 0 && c.GetFirstWholeMs() != 0 && now.Sub(time.UnixMilli(c.FirstWholeMs)) >= w.Keep
}

// prune deletes pieces for up to PruneFor, and reports whether it has deleted any. It begins at the end
// of a series, so an interruption leaves a series that is only shorter.
func (w *Writer) prune(ctx context.Context, store archive.Store, now time.Time) (freed bool) {
	if w.Keep == 0 || w.cluster == "" || ctx.Err() != nil {
		return false
	}
	if !w.surveyed {
		w.unneeded = w.survey(ctx, store, now)
		w.surveyed = true
	}
	for began := time.Now(); len(w.unneeded) > 0; {
		if freed && w.PruneFor > 0 && time.Since(began) >= w.PruneFor || ctx.Err() != nil {
			break
		}
		s := w.unneeded[0]
		err := store.Delete(ctx, s.name(s.last))
		if err == nil {
			freed = true
			s.last--
		} else {
			w.Warn("an old series stays for now: " + err.Error())
		}
		if err != nil || s.last == 0 {
			w.unneeded = w.unneeded[1:]
		}
	}
	return freed
}

// survey returns the series of the cluster that come before its newest old one.
func (w *Writer) survey(ctx context.Context, store archive.Store, now time.Time) (unneeded []*series) {
	all, err := list(ctx, store, "")
	if err != nil {
		w.Warn("an old series stays for now: " + err.Error())
	}
	covered := false
	oursFrom := ^uint64(0) // a later series says that those from this id on are of the cluster
	for _, s := range slices.Backward(all) {
		last, err := s.get(ctx, s.last)
		switch {
		case err != nil && s.id < oursFrom:
			w.Warn(fmt.Sprintf("an old series stays, since it may be of another cluster; if you do not need it, delete %s%06d-*: %v", namePrefix, s.id, err))
			continue
		case err == nil && last.Cursor.ClusterId != w.cluster:
			continue
		case covered:
			unneeded = append(unneeded, s)
		default:
			covered = s.missing == 0 && w.isOld(last.Cursor, now)
		}
		oursFrom = min(oursFrom, s.id-min(s.id, last.Cursor.GetEarlierSeries()))
	}
	return unneeded
}

package wal

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// logRecovery logs a line for each kind of change that the recovery has made. There is none if the
// log was closed.
func logRecovery(logger *slog.Logger, plan *recovery.Plan) {
	r := plan.Report
	logDamage(logger, r)
	for _, f := range r.Flipped {
		logger.Warn("wal: recovery repaired a flipped bit in the newest records; check the disk and the memory", "path", f.Path, "offset", f.Off)
	}
	if r.CutPath != "" {
		level := slog.LevelInfo
		if r.Tail == recovery.TailAmbiguous {
			level = slog.LevelWarn // an append of these records may have returned
		}
		logger.Log(context.Background(), level, "wal: recovery cut off a torn tail", "path", r.CutPath, "offset", r.CutAt, "bytes", r.CutBytes,
			"tail", r.Tail.String(), "last", r.Last, "lost_from", r.LostFrom, "lost_to", r.LostTo)
	}
	if r.EmptyAt != 0 {
		logger.Warn("wal: recovery found no record from the first LSN on: the log is empty", "dir", r.Dir, "lsn", r.EmptyAt)
	}
	for _, w := range plan.Rewrites() {
		logger.Info("wal: recovery rewrote and synced bytes that may have existed only in the page cache", "path", w.Path, "offset", w.Off, "bytes", w.Size, "last", r.Last)
	}
	if r.FrontDamaged {
		logger.Warn("wal: one of the two slots of FRONT is damaged, as after a power loss; recovery rewrites it", "path", filepath.Join(r.Dir, segment.FrontName))
	}
	if len(r.Removed) > 0 {
		logger.Info("wal: recovery removed files that are not part of the log", "dir", r.Dir, "files", len(r.Removed), "names", someOf(r.Removed), "first", r.First)
	}
	if len(r.Quarantined) > 0 {
		logger.Warn("wal: recovery renamed segments that are no longer part of the log", "dir", r.Dir, "files", len(r.Quarantined),
			"names", someOf(r.Quarantined), "suffix", segment.QuarantinedExt, "last", r.Last, "lost_from", r.LostFrom, "lost_to", r.LostTo)
	}
}

// logDamage logs the damage that Open has accepted, also for a read-only log.
func logDamage(logger *slog.Logger, r Report) {
	for _, c := range r.Corruptions { // in mode PointInTime
		logger.Error("wal: recovery ended the log at damaged data", "path", c.Path, "offset", c.Offset, "lsn", c.LSN, "err", c)
	}
	if r.EndUnknown && len(r.Passed) > 0 {
		logger.Error("wal: damage hides the end of the log: an unknown number of records may be lost", "dir", r.Dir, "last", r.Last)
	}
	if r.MetaUnknown {
		logger.Warn("wal: damage may have cost the newest meta; the newest one that verifies is in force", "dir", r.Dir)
	}
	for _, c := range r.Passed {
		logger.Error("wal: recovery passed damaged data", "path", c.Path, "offset", c.Offset, "lsn", c.LSN, "next", c.Next, "err", c)
	}
}

// namesLogged is the most names in a log line.
const namesLogged = 16

// someOf returns the first names, separated by spaces.
func someOf(names []string) string {
	if len(names) > namesLogged {
		return strings.Join(names[:namesLogged], " ") + " ..."
	}
	return strings.Join(names, " ")
}

package restore

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// This file takes the records up to Options.At from the pieces after the point.

// noteLater takes a catalog from after the point.
func (r *restoring) noteLater(s *pb.MetaState) {
	r.commits.noteCatalog(s)
	r.later = map[uint64]*pb.LogCommand{}
	for _, c := range s.Logs {
		r.later[c.LogId] = c
	}
	for key, t := range r.targets {
		if r.later[key.Log].GetLog() != t.log.Log {
			t.stop(deleted)
		}
	}
}

// applyLate takes the entries up to the time At from a part after the point.
func (r *restoring) applyLate(part *pb.BackupPart) error {
	key, at := backup.Partition{Log: part.LogId, N: part.Partition}, r.At.UnixMilli()
	if c := r.later[key.Log]; r.targets[key] == nil && c != nil && mayBegin(part, at) {
		r.addLater(c)
	}
	if t := r.targets[key]; t != nil {
		return t.applyUntil(part, at)
	}
	return nil
}

// mayBegin reports whether a part begins a partition that may have had a record at the time ms.
func mayBegin(part *pb.BackupPart, ms int64) bool {
	if part.GetFirst() > 0 || len(part.Entries) == 0 {
		return part.GetFirst() > 0
	}
	e, err := entry.Decode(part.Entries[0])
	return err != nil || e.Base == 0 && (e.Time <= ms || e.Codec == entry.NoCodec)
}

// addLater adds a log or partitions that are newer than the point. A log of the point keeps its name.
func (r *restoring) addLater(c *pb.LogCommand) {
	switch i := slices.IndexFunc(r.catalog.Logs, func(has *pb.LogCommand) bool { return has.Log == c.Log }); {
	case i < 0:
		r.catalog.Logs, r.catalog.NextLogId = append(r.catalog.Logs, c), max(r.catalog.NextLogId, c.LogId+1)
		r.addTargets(c, nil)
	case r.catalog.Logs[i].LogId == c.LogId:
		r.catalog.Logs[i].Config.Partitions = c.Config.Partitions
		r.addTargets(r.catalog.Logs[i], nil)
	}
}

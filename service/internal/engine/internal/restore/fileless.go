package restore

import "github.com/tidemark/tidemark/service/internal/engine/internal/storage"

// This file leaves the empty partitions of wide logs without files, so that a restore fits on a disk like that of its source.

// staysFileless reports whether the partition needs no files so far.
func (t *target) staysFileless() bool { return t.mayBeFileless && t.wal == nil && t.next == 0 }

// begin makes the files, unless the partition may turn out to be empty.
func (t *target) begin() error {
	if t.staysFileless() && t.at.GetNext() == 0 {
		return nil
	}
	return t.open()
}

// listFileless durably lists the finished partitions that have no files.
func (r *restoring) listFileless() error {
	byLog := map[uint64][]int{}
	for key, t := range r.targets {
		if t.staysFileless() {
			byLog[key.Log] = append(byLog[key.Log], int(key.N))
		}
	}
	for _, c := range r.catalog.Logs {
		if len(byLog[c.LogId]) == 0 {
			continue
		}
		if err := r.dir.Fileless(c.LogId).Add(byLog[c.LogId]); err != nil {
			return storage.Translate(storage.PartitionName(c, 0), err)
		}
	}
	return nil
}

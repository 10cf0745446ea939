package restore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/internal/backup"
)

// Result describes a restored directory.
type Result struct {
	ServerID string    `json:"server_id"`
	AsOf     time.Time `json:"as_of"` // it has the records that were acknowledged before, except in Short
	Series   uint64    `json:"series"`
	Offsets  uint64    `json:"offsets"` // between the starts and the ends of all partitions
	Logs     int       `json:"logs"`
	Groups   int       `json:"groups"`
	Short    []Short   `json:"short,omitempty"`
	Expired  []string  `json:"expired,omitempty"` // the logs with records that are older than their retention_ms

	Oversized   []string `json:"oversized,omitempty"`     // the logs with records beyond their retention_bytes
	OwnedByRoot bool     `json:"owned_by_root,omitempty"` // a server of another user cannot open the files

	// Aborted counts the transactions that the restore has aborted. The backup has no outcome for them as of
	// TransactionsAsOf, when the run of the point began. That time is zero if there are none, and may be before AsOf.
	Aborted          int       `json:"aborted,omitempty"`
	TransactionsAsOf time.Time `json:"transactions_as_of,omitzero"`

	// Until is the time of the newest record, if that is after Options.At. At has then named a run, which went on meanwhile.
	Until time.Time `json:"until,omitzero"`

	// Older is the end of an older series that may have more of an unreadable partition. It is zero if there is none.
	Older time.Time `json:"older,omitzero"`
}

// Short is a partition that may lack records. The backup has not copied them, or the restore has aborted their transactions.
type Short struct {
	Log       string `json:"log"`
	Partition uint32 `json:"partition"`
	Next      uint64 `json:"next_offset"` // after the last restored record
	Why       string `json:"why"`
}

// The reasons for a Short.
const (
	unreadable = "the backup could not read it"
	overtaken  = "a trim, a compaction or a forced promotion came before the next run of the backup"
	deleted    = "the log was deleted before the next run of the backup"
	merged     = "compaction had merged a transaction that ended only during the backup; if that was a commit, it is partly there, and older values of its keys may be missing"

	// These take an offset.
	undoneCommits = "from offset %d on, transactions that were committed before that time are aborted, because the offsets of the groups are older"
	lostMarkers   = "from offset %d on, transactions are aborted whose markers the backup lacks"
)

// countUndone returns the number of transactions that the restore has aborted.
func (r *restoring) countUndone() int {
	var numbers []uint64
	for _, t := range r.targets {
		for _, u := range t.transactions.undone {
			numbers = append(numbers, u.number)
		}
	}
	slices.Sort(numbers)
	return len(slices.Compact(numbers))
}

// whyShort returns all reasons for which a finished partition may lack records from before asOf, or "".
func (r *restoring) whyShort(t *target) string {
	var reasons []string
	if t.short != "" {
		reasons = append(reasons, t.short)
	}
	if t.transactions.isTorn {
		reasons = append(reasons, merged)
	}
	if unmarked := t.transactions.unmarked; len(unmarked) > 0 {
		reasons = append(reasons, fmt.Sprintf(lostMarkers, slices.Min(unmarked)))
	}
	due := r.commits.beforeRun
	if r.asOf > r.point.BeganMs {
		due = r.commits.beforeAt
	}
	if offset, found := r.commits.firstBefore(due, t.transactions.undone); found {
		reasons = append(reasons, fmt.Sprintf(undoneCommits, offset))
	}
	return strings.Join(reasons, "; ")
}

func (r *restoring) result() Result {
	result := Result{ServerID: r.dir.Identity().ServerID, AsOf: time.UnixMilli(r.asOf).UTC(), Logs: len(r.catalog.Logs), Groups: len(r.catalog.Groups)}
	result.Aborted = r.countUndone()
	if result.Aborted > 0 {
		result.TransactionsAsOf = time.UnixMilli(r.point.BeganMs).UTC()
	}
	for _, c := range r.catalog.Logs {
		expired, oversized := false, false
		for n := range c.Config.Partitions {
			t := r.targets[backup.Partition{Log: c.LogId, N: n}]
			if newest := time.UnixMilli(t.newest).UTC(); !r.At.IsZero() && newest.After(r.At) && newest.After(result.Until) {
				result.Until = newest
			}
			result.Offsets += t.next - t.at.GetStart()
			if why := r.whyShort(t); why != "" {
				result.Short = append(result.Short, Short{c.Log, n, t.restoredEnd, why})
			}
			expired = expired || t.oldest != 0 && time.Now().UnixMilli()-t.oldest > int64(c.Config.RetentionMs)
			oversized = oversized || t.oversized
		}
		if oversized {
			result.Oversized = append(result.Oversized, c.Log)
		}
		if expired && c.Config.Delete && c.Config.RetentionMs > 0 {
			result.Expired = append(result.Expired, c.Log)
		}
	}
	return result
}

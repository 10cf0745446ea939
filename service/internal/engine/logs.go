package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/outline"
	"github.com/tidemark/tidemark/service/reason"
)

// Log returns the log with that name. The reason of an error is NoSuchLog or Invalid.
func (e *Engine) Log(name string) (*Log, error) { return e.logs.Get(name) }

// LogByUUID returns the log with that Log.UUID, or nil.
func (e *Engine) LogByUUID(id [16]byte) *Log { return e.logs.ByUUID(id) }

// Logs returns all logs, sorted by name.
func (e *Engine) Logs() []*Log { return e.logs.All() }

// Outline returns the names, ids and partitions of all logs. It returns the same pointer while these stay
// the same. A member's [Engine.Logs] may lag until it has made the files, and its outline does not.
func Outline(e *Engine) *outline.Logs { return e.logs.Outline() }

// DeleteLog deletes a log with all its records, and returns once that is durable.
//
// On a full disk a single server removes the files first, to make room. If it then fails, or the
// server crashes, the log is left without its files. Delete it again.
func (e *Engine) DeleteLog(name string) error {
	_, err := e.mode.Decide(catalog.DeleteLog(name))
	return err
}

// CompactLog compacts all partitions of a log, and returns once that is durable. It covers the
// records that are durable and older than min_compaction_lag_ms. The engine compacts one partition
// at a time, so the call may have to wait. A member of a cluster compacts only its own replicas.
//
// The reason of an error is Invalid if the log is not set to compact, Corrupt if a record is damaged,
// and NoSpace if the disk has no room for a run. No record is lost.
func (e *Engine) CompactLog(ctx context.Context, name string) error {
	log, err := e.Log(name)
	if err != nil {
		return err
	}
	for _, p := range logset.PartitionsOf(log) {
		if p.Stats().Remote {
			continue
		}
		p, failed := p.Opened()
		if failed == nil {
			failed = e.logs.Cleaner.Compact(ctx, p, nil)
		}
		err = errors.Join(err, failed)
	}
	return err
}

// DropDamaged is [Engine.CompactLog] for a log with damage that no repair can undo. It gives up the
// records that cannot be read, and returns their offsets by partition. It also logs them, since an
// error may come after a part of the work.
//
// The key of a damaged record is unknown. That key may be left without a value, or with an older
// one. A member of a cluster refuses the call with Invalid, since the others have good copies.
func (e *Engine) DropDamaged(ctx context.Context, name string) (dropped [][]Span, err error) {
	log, err := e.Log(name)
	if err != nil {
		return nil, err
	} else if e.Clustered() {
		return nil, reason.New(reason.Invalid, "a member of a cluster drops no damaged records, since the others have good copies: "+
			"it copies the partition again by itself; see tidemark status")
	}
	for _, p := range logset.PartitionsOf(log) {
		var spans []Span
		p, err := p.Opened()
		if err != nil {
			return nil, err
		}
		err = e.logs.Cleaner.Compact(ctx, p, func(first, end uint64) {
			p.Logger.Warn("giving up damaged records, as the operator has asked", "from", first, "before", end)
			spans = append(spans, Span{From: first, Before: &end})
		})
		if err != nil {
			return nil, err
		}
		dropped = append(dropped, spans)
	}
	return dropped, nil
}

// CompactionErr returns the error of a partition whose last compaction has failed, or nil.
func (e *Engine) CompactionErr() (err error) {
	for p := range e.logs.Opened {
		err = cmp.Or(err, p.CompactionErr())
	}
	return err
}

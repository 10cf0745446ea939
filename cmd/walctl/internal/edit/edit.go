// Package edit makes the changes that an operator asks of a log whose program does not run. Each opens the log for
// writing, except in a dry run, and so recovers it after a crash. Each refuses a log whose content it would harm.
package edit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// kindOf returns the kind of the log. If there is none, or it cannot be read, the command's Open says so.
func kindOf(ctx context.Context, log content.Log) *kind.Kind {
	plan, _ := recovery.Examine(log.Config())
	return log.Kind(ctx, plan)
}

// Rotated is the result of [Rotate].
type Rotated struct {
	_       struct{}    `doc:"the segment that has ended"`
	Segment uint64      `json:"segment" doc:"its id; 0: the log has no segment"`
	Path    string      `json:"path,omitempty" doc:"its file"`
	First   segment.LSN `json:"first" doc:"its first LSN, or the next one if it has no record"`
	Last    segment.LSN `json:"last" doc:"its last LSN; first less one if it has no record"`
}

// Rotate ends the newest segment.
func Rotate(log logdir.Dir) (Rotated, error) {
	o := wal.Options{FS: log.FS, MustExist: true, Codec: keyring.AsStored}
	front, _, _ := log.ReadFront() // Open reports that error
	o.ReadOnly = front.Ended       // its newest segment has ended, and it stays a copy
	owner.Grant(&o, owner.Tool)    // a new segment does them no harm
	l, err := wal.Open(log.Path, &o)
	if err != nil {
		return Rotated{}, log.Explain(err)
	}
	ended := Rotated{First: l.FirstLSN(), Last: l.LastLSN()}
	if list := l.Segments(); len(list) > 0 {
		s := list[len(list)-1]
		ended.Segment = s.ID
		ended.Path = s.Path
		ended.First = max(s.First, ended.First)
	}
	if !o.ReadOnly {
		err = l.Rotate()
	}
	return ended, errors.Join(err, l.Close())
}

// DropConsumer deletes a consumer of a queue. It returns how many items that had not acknowledged, or nil if there was none.
func DropConsumer(log content.Log, name string) (lag *uint64, err error) {
	s, err := log.InspectQueue() // before queue.Open, which would make a queue of an empty log
	if s.First == 0 {
		return nil, err
	}
	at := slices.IndexFunc(s.Consumers, func(c queue.ConsumerStats) bool { return c.Name == name })
	if at < 0 {
		return nil, nil
	}
	strict, err := log.Keys.StrictCodec()
	if err != nil {
		return nil, err
	}
	q, err := queue.Open(log.Path, &queue.Options{Log: wal.Options{FS: log.FS, MustExist: true, Codec: strict}})
	if err != nil {
		return nil, log.Explain(err)
	}
	deleteErr := q.DeleteConsumer(name)
	closeErr := q.Close()
	if err := cmp.Or(deleteErr, closeErr); err != nil {
		return nil, fmt.Errorf("drop: %w", err)
	}
	return &s.Consumers[at].Lag, nil
}

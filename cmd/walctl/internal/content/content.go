// Package content knows what a log can hold besides plain records: a set of streams, a state machine, a queue,
// or a node of etcdraft. It recognizes each by its meta, also in a damaged log, reads it, and says what it needs.
package content

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Log is a directory, and the keys to its records.
type Log struct {
	logdir.Dir
	Keys *keyring.Ring
}

// VisibleMeta returns the part of the meta in force that needs no key.
func VisibleMeta(plan *recovery.Plan) []byte { return codec.Visible(plan.MetaCodec, plan.Meta) }

// OldestMeta returns the first meta that can be read. It is zero if a record certainly precedes it.
func OldestMeta(ctx context.Context, dir logdir.Dir) recovery.Piece {
	damaged := false
	for p, err := range recovery.Rescue(dir.Config()) {
		switch {
		case err != nil || ctx.Err() != nil || p.Kind == recovery.PieceRecord && !damaged:
			return recovery.Piece{}
		case p.Kind == recovery.PieceMeta:
			return recovery.Piece{Kind: p.Kind, Data: append([]byte{}, p.Data...), Codec: p.Codec}
		}
		damaged = true
	}
	return recovery.Piece{}
}

// OwnerRefusal returns an error if plan has a machine or a queue that does not open, although the log does.
func OwnerRefusal(plan *recovery.Plan) (advice string, err error) {
	if !queuefmt.IsLedger(VisibleMeta(plan)) {
		return RestoreAdvice, MachineGap(plan)
	}
	err = CheckLedger(VisibleMeta(plan), plan.Report.Last)
	if errors.Is(err, segment.ErrVersion) { // only a newer walctl can judge it
		return "", nil
	}
	return "Restore the queue from a backup or an archive", err
}

// tellingMeta returns the visible part of a meta that says what the log holds. plan may be nil.
func tellingMeta(ctx context.Context, dir logdir.Dir, plan *recovery.Plan) []byte {
	if plan != nil && plan.Refusal() == nil {
		return VisibleMeta(plan)
	}
	meta := OldestMeta(ctx, dir)
	return codec.Visible(meta.Codec, meta.Data)
}

// Refusal says why a command is only for plain logs, or what to do instead. An empty text allows that content.
type Refusal struct{ Command, Set, Machine, Queue string }

// Check returns an error if dir holds something that r refuses.
func (r Refusal) Check(ctx context.Context, dir logdir.Dir) error {
	switch meta := OldestMeta(ctx, dir); {
	case r.Set != "" && IsSetRoot(meta):
		return fmt.Errorf("%s: %s is a set of streams: %s", r.Command, dir.Path, r.Set)
	case r.Machine != "" && IsMachineRoot(meta):
		return fmt.Errorf("%s: %s has a state machine: %s", r.Command, dir.Path, r.Machine)
	case r.Queue != "" && IsLedger(meta):
		return fmt.Errorf("%s: %s has a queue: %s", r.Command, dir.Path, r.Queue)
	}
	return nil
}

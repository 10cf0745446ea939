// Package content knows what a log can hold besides plain records. It finds the log's row in package kind, also if
// the log is damaged, and reads sets of streams, state machines, queues and the snapshots of etcdraft.
package content

import (
	"context"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/kind"
	"github.com/tidemark/tidemark/recovery"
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

// Kind returns the kind of the log, which may be damaged. plan may be nil.
func (l Log) Kind(ctx context.Context, plan *recovery.Plan) *kind.Kind {
	if plan != nil {
		k := l.KindOf(recovery.Piece{Kind: recovery.PieceMeta, Data: plan.Meta, Codec: plan.MetaCodec})
		if k != kind.Plain {
			return k
		}
		if plan.Refusal() == nil {
			return kind.OfPlan(plan)
		}
	}
	if meta := OldestMeta(ctx, l.Dir); meta.Data != nil {
		return l.KindOf(meta)
	}
	names, _ := l.FS.List(l.Path) // the command reports that error when it reads the log
	return kind.OfFiles(names)
}

// KindOf returns the kind of a meta as it is stored. Adapters up to 227d60c6 encrypt their names, so it tries the keys too.
func (l Log) KindOf(meta recovery.Piece) *kind.Kind {
	k := kind.OfPiece(meta)
	if k != kind.Plain || meta.Codec == 0 || l.Keys == nil {
		return k
	}
	plain, _ := l.Keys.Codec().DecodePiece(meta) // without the key, it stays a plain log
	return kind.Of(plain)
}

// OwnerRefusal returns an error if the owner of the log that plan describes does not open it, although wal.Open does.
func OwnerRefusal(plan *recovery.Plan) error {
	meta := VisibleMeta(plan)
	if kind.Of(meta).HasStreams { // only its streams show what is lost
		return nil
	}
	return kind.Check(meta, plan.Report.First, plan.Report.Last)
}

// Package content knows what a log can hold besides plain records. It finds the log's row in package kind, also if
// the log is damaged, and reads sets of streams, state machines, queues and the snapshots of etcdraft.
package content

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Log is a directory, and the keys to its records.
type Log struct {
	logdir.Dir
	Keys *keyring.Ring

	ShowUnsynced bool // for the followers of its streams: see wal.Options
}

// Command returns the words of a command of walctl for the log: args, the keys if the log needs them, and the directory.
func (l Log) Command(args ...string) []string {
	command := append([]string{"walctl"}, args...)
	front, _, err := l.ReadFront()
	if l.Keys != nil && l.Keys.HasKeys() && (err != nil || front.Codecs&segment.CodecEncrypted != 0) {
		command = append(command, "-keys", l.Keys.Path())
	}
	if strings.HasPrefix(l.Path, "-") {
		command = append(command, "--")
	}
	return append(command, l.Path)
}

// VisibleMeta returns the part of the meta in force that needs no key.
func VisibleMeta(plan *recovery.Plan) []byte { return codec.Visible(plan.MetaCodec, plan.Meta) }

// MetaOf returns the meta in force, as it is stored.
func MetaOf(plan *recovery.Plan) recovery.Piece {
	return recovery.Piece{Kind: recovery.PieceMeta, Data: plan.Meta, Codec: plan.MetaCodec}
}

// OldestMeta returns the first meta that can be read. If a record certainly precedes it, the result is that record,
// without its data. If the log has neither, the result is a gap.
func OldestMeta(ctx context.Context, dir logdir.Dir) recovery.Piece {
	damaged := false
	for p, err := range recovery.Rescue(dir.Config()) {
		switch {
		case err != nil || ctx.Err() != nil || p.Kind == recovery.PieceRecord && !damaged:
			return recovery.Piece{Kind: recovery.PieceRecord}
		case p.Kind == recovery.PieceMeta:
			return recovery.Piece{Kind: p.Kind, Data: append([]byte{}, p.Data...), Codec: p.Codec}
		}
		damaged = true
	}
	return recovery.Piece{Kind: recovery.PieceGap}
}

// Kind returns the kind of the log, which may be damaged. plan may be nil.
func (l Log) Kind(ctx context.Context, plan *recovery.Plan) *kind.Kind {
	if plan != nil {
		if k := kind.Of(l.TellingMeta(MetaOf(plan))); k != kind.Plain {
			return k
		}
		if plan.Refusal() == nil {
			return kind.OfPlan(plan)
		}
	}
	if meta := OldestMeta(ctx, l.Dir); meta.Kind != recovery.PieceGap {
		return kind.Of(l.TellingMeta(meta))
	}
	names, _ := l.FS.List(l.Path) // the command reports that error when it reads the log
	return kind.OfFiles(names)
}

// TellingMeta returns the part of a stored meta that tells its kind. Adapters up to 227d60c6 encrypt all of it.
// Without the key to such a meta, the result is nil.
func (l Log) TellingMeta(meta recovery.Piece) []byte {
	visible := codec.Visible(meta.Codec, meta.Data)
	if len(visible) > 0 || meta.Codec == 0 {
		return visible
	}
	if l.Keys == nil {
		return nil
	}
	plain, err := l.Keys.Codec().DecodePiece(meta)
	if err != nil {
		return nil
	}
	return append([]byte{}, plain...)
}

// OwnerFinding returns an error if the owner refuses the log or finds it damaged, although plan has no damage.
func (l Log) OwnerFinding(ctx context.Context, plan *recovery.Plan) (starts bool, err error) {
	k := kind.OfPlan(plan)
	isNew := plan.Meta == nil && plan.Report.Last == 0
	if plan.Refusal() != nil || isNew || k.HasStreams { // only its streams show what a set has lost
		return true, nil
	}
	meta := VisibleMeta(plan)
	if err := k.Check(meta, plan.Report.First, plan.Report.Last); err != nil {
		return false, err
	}
	if !k.KeepsLSNs() || !l.Has(restoremark.Restored) { // only an import fills gaps, and it leaves that file
		return true, nil
	}
	if n := l.countEmpty(ctx, k.Oldest(meta)); n > 0 {
		return true, fmt.Errorf("the program starts, but lacks %s: empty records are in their place", words.Count(n, "item"))
	}
	return true, nil
}

// countEmpty returns the number of empty records from that LSN on.
func (l Log) countEmpty(ctx context.Context, from segment.LSN) (n int) {
	for p, err := range recovery.Rescue(l.Config()) {
		if err != nil || ctx.Err() != nil { // the examination has read the same bytes
			break
		}
		if p.Kind == recovery.PieceRecord && p.LSN >= from && len(p.Data) == 0 {
			n++
		}
	}
	return n
}

// OwnerWouldRefuse returns an error if the owner would not open a log with that meta, the records first to last, and
// the other files of the directory.
func (l Log) OwnerWouldRefuse(k *kind.Kind, meta []byte, first, last segment.LSN) error {
	if err := k.Check(meta, first, last); err != nil {
		return err
	}
	name, ok := raftfile.Named(meta)
	if !ok {
		return nil
	}
	file := OpenSnapshot(l.Config(), name)
	defer file.Close()
	return file.Verify(io.Discard)
}

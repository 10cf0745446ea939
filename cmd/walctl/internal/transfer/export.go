package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Saved is what [Export] or [Recover] has written.
type Saved struct {
	Records int
	Bytes   int64       // of their data
	First   segment.LSN // of the first record; 0: there is none
	Next    segment.LSN // the LSN at which the stream ends

	// Only from Recover.
	Gaps        []recovery.Piece
	SnapshotErr error // why the stream has no whole snapshot file, although its meta names one
}

// Export writes the whole log to out, as it was at the beginning. Otherwise it fails, and out has no end.
func Export(ctx context.Context, log content.Log, out *stream.Writer, show progress.Display) (Saved, error) {
	s := &saver{ctx: ctx, log: log, stream: out, whole: true}
	return s.save(show)
}

// Recover writes all that can be read of the log to out, and the gaps.
func Recover(ctx context.Context, log content.Log, out *stream.Writer, show progress.Display) (Saved, error) {
	s := &saver{ctx: ctx, log: log, stream: out}
	return s.save(show)
}

// saver is the state of Export or Recover.
//
// Neither takes a lock, so a program may truncate the log while they read it. Rescue then skips
// records, or ends early. So a saver first examines the log, and compares the stream with that
// plan. What the plan has and the stream lacks is a gap. While the stream is empty, it can try again.
type saver struct {
	// Set at the beginning.
	ctx    context.Context
	log    content.Log
	stream *stream.Writer
	cfg    recovery.Config
	whole  bool // Export: the stream ends where the plan does, and a gap is an error

	// Of this try.
	tries    int
	plan     *recovery.Plan
	refusal  error             // why Open would fail; nil: it would succeed
	snapshot *content.Snapshot // the one that the meta of the plan names

	// What the stream has.
	saved   Saved  // its Next is 0 while that is not known
	began   bool   // it has a piece
	meta    []byte // the last one; nil: there is none
	visible []byte // of meta
}

// errAgain means that the log has changed before the stream had a piece.
var errAgain = errors.New("begin again")

// errTruncated is the reason of a gap that a running program has made.
var errTruncated = errors.New("a program has truncated the log while it was read")

// maxTries limits how often a saver begins.
const maxTries = 10

func (s *saver) save(show progress.Display) (Saved, error) {
	fsys, end := show.Watch(s.ctx, "read", s.log.Dir)
	defer end()
	s.cfg = recovery.Config{FS: fsys, Dir: s.log.Path, Live: true}
	if err := s.run(); err != nil {
		return Saved{}, err
	}
	if err := s.ctx.Err(); err != nil { // what could not be read after that is not lost
		return Saved{}, err
	}
	return s.saved, s.stream.End(s.saved.Next)
}

// run writes the stream, except for its end.
func (s *saver) run() error {
	for {
		s.tries++
		err := s.examine()
		if err == nil {
			err = s.writePieces()
		}
		if err == nil {
			err = s.writeSnapshot()
		}
		s.snapshot.Close()
		if err != errAgain {
			return err
		}
		s.snapshot = nil
	}
}

// examine makes the plan. It opens the snapshot file at once, since a running node replaces it.
func (s *saver) examine() (err error) {
	s.plan, err = recovery.Examine(s.cfg)
	if err == nil {
		s.plan, s.snapshot, err = content.OpenSnapshotOf(s.cfg, s.plan)
	}
	if err != nil {
		s.plan = new(recovery.Plan)
	}
	s.refusal = cmp.Or(err, s.plan.Refusal())
	s.saved.Next = 0
	meta := content.VisibleMeta(s.plan)
	lacks := kind.Check(meta, s.plan.Report.First, s.plan.Report.Last)
	if s.refusal == nil {
		s.saved.Next = s.plan.Report.First
	}
	switch {
	case !s.whole:
		return nil
	case err != nil:
		return err
	case !s.plan.Exists && len(s.plan.Report.Corruptions) == 0:
		return s.log.NoLog()
	case s.refusal != nil:
		if _, err := s.log.Survey(); err != nil {
			return err
		}
		return adviseRecover(s.refusal)
	case s.snapshot != nil && s.snapshot.Err != nil:
		return adviseRecover(s.snapshot.Err)
	case lacks != nil:
		return adviseRecover(lacks)
	case kind.Of(meta).HasStreams:
		return refuseIncompleteSet(s.ctx, "export", s.log)
	}
	return nil
}

func adviseRecover(err error) error {
	return fmt.Errorf("%w; \"walctl recover\" saves what can be read", err)
}

// writePieces writes the records, the metas and the gaps.
func (s *saver) writePieces() error {
	passed := false // the end of the plan
	for p, err := range recovery.Rescue(s.cfg) {
		if err != nil {
			return s.log.Explain(err)
		}
		passed = passed || s.isAfterPlan(p)
		if passed && s.whole {
			break
		}
		if err := s.reach(p.LSN); err != nil {
			return err
		}
		if err := s.write(p); err != nil {
			return err
		}
	}
	if s.saved.Next == 0 { // nothing says where the log is
		return s.log.Explain(cmp.Or(s.refusal, s.log.NoLog()))
	}
	if n := len(s.saved.Gaps); n > 0 && s.saved.Gaps[n-1].Last == recovery.Unknown {
		return nil
	}
	if err := s.reach(s.plan.Next); err != nil {
		return err
	}
	if passed && !s.whole { // the stream has newer pieces than the plan
		return nil
	}
	return s.writeLastMeta()
}

// isAfterPlan reports whether p is in a torn write, or was written after the examination.
func (s *saver) isAfterPlan(p recovery.Piece) bool {
	id, _ := segment.ParseName(filepath.Base(p.Path))
	end := s.plan.Pin
	return id > end.ID || id == end.ID && p.Offset >= end.Length || p.Kind != recovery.PieceMeta && p.LSN >= s.plan.Next
}

// writeLastMeta writes the meta of the plan, unless that is the last one in the stream.
func (s *saver) writeLastMeta() error {
	if meta := s.plan.Meta; s.refusal == nil && meta != nil && (s.meta == nil || !bytes.Equal(meta, s.meta)) {
		return s.write(recovery.Piece{Kind: recovery.PieceMeta, LSN: s.saved.Next, Data: meta, Codec: s.plan.MetaCodec})
	}
	return nil
}

// reach writes a gap if the stream lacks records before lsn.
func (s *saver) reach(lsn segment.LSN) error {
	if s.saved.Next == 0 || lsn <= s.saved.Next {
		return nil
	}
	return s.write(recovery.Piece{Kind: recovery.PieceGap, LSN: s.saved.Next, Last: lsn - 1, Why: errTruncated})
}

func (s *saver) write(p recovery.Piece) error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	switch p.Kind {
	case recovery.PieceRecord:
		s.saved.Records++
		if s.saved.Records == 1 {
			s.saved.First = p.LSN
		}
		s.saved.Next = p.LSN + 1
		s.saved.Bytes += int64(len(p.Data))
	case recovery.PieceMeta:
		s.meta = append([]byte{}, p.Data...)
		s.visible = codec.Visible(p.Codec, s.meta)
	case recovery.PieceGap:
		if err := s.refuseGap(p); err != nil {
			return err
		}
		if err := s.announceOwner(p.LSN); err != nil {
			return err
		}
		s.saved.Gaps = append(s.saved.Gaps, p)
		if p.Last != recovery.Unknown {
			s.saved.Next = p.Last + 1
		}
		p.Why = errors.New(p.Why.Error())
	}
	s.began = true
	return s.stream.Write(p)
}

// announceOwner writes the meta of an owner that keeps its LSNs, if the stream would begin with a gap. The meta
// tells import to fill that gap.
func (s *saver) announceOwner(next segment.LSN) error {
	if s.began {
		return nil
	}
	if meta := content.OldestMeta(s.ctx, s.log.Dir); kind.OfPiece(meta).KeepsLSNs() {
		meta.LSN = next
		return s.write(meta)
	}
	return nil
}

// refuseGap returns nil if the stream is to have the gap.
func (s *saver) refuseGap(gap recovery.Piece) error {
	switch {
	case s.whole && errors.Is(gap.Why, fs.ErrPermission): // no record is lost
		return gap.Why
	case s.whole && gap.Why != errTruncated && s.isStillThere(gap):
		return adviseRecover(fmt.Errorf("%s: %w", words.Gap(gap), gap.Why))
	case (s.whole || gap.Why == errTruncated) && !s.began && s.tries < maxTries:
		return errAgain
	case s.whole:
		return cmp.Or(s.ctx.Err(), fmt.Errorf("export: record %d is gone: %w; "+
			"run export again, or export a copy that \"walctl backup\" has made", gap.LSN, errTruncated))
	}
	return nil
}

// isStillThere reports whether a second look finds the gap again. A file that a program cuts or reuses
// looks damaged only to a reader that has it open.
func (s *saver) isStillThere(gap recovery.Piece) bool {
	for p, err := range recovery.Rescue(s.cfg) {
		if err != nil || p.LSN > gap.LSN {
			break
		}
		if p.Kind == recovery.PieceGap && p.LSN == gap.LSN {
			return true
		}
	}
	return false
}

// writeSnapshot writes the snapshot file that the last meta of the stream names.
func (s *saver) writeSnapshot() error {
	name, ok := raftfile.Named(s.visible)
	if !ok {
		return nil
	}
	if s.snapshot == nil || s.snapshot.Name != name {
		s.snapshot.Close()
		s.snapshot = content.OpenSnapshot(s.cfg, name)
	}
	out := &snapshotWriter{stream: s.stream}
	s.saved.SnapshotErr = s.snapshot.Verify(out)
	if s.whole && out.err == nil && s.saved.SnapshotErr != nil {
		return adviseRecover(s.saved.SnapshotErr)
	}
	return out.err
}

// snapshotWriter tells an error of the output from one of the snapshot file.
type snapshotWriter struct {
	stream *stream.Writer
	err    error
}

// Write implements [io.Writer].
func (w *snapshotWriter) Write(p []byte) (int, error) {
	w.err = w.stream.Snapshot(p)
	return len(p), w.err
}

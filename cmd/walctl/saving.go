package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stream"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/streamop"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// saving is a stream that export or recover writes.
//
// Neither takes a lock, so a program may truncate the log while they read it. Rescue then skips
// records, or ends early. So a saving first examines the log, and compares the stream with that
// plan. What the plan has and the stream lacks is a gap.
type saving struct {
	*tool
	stream   *stream.Writer
	messages io.Writer
	cfg      recovery.Config
	whole    bool // export: the stream ends where the plan does, and a gap is an error

	plan     *recovery.Plan // the log at the beginning
	refusal  error          // why Open would fail; nil: it would succeed
	snapshot *snapshotFile  // the one that the meta of the plan names
	tries    int

	began   bool // the stream has a piece
	records int
	bytes   int64
	first   segment.LSN
	next    segment.LSN // 0: not known
	meta    []byte      // the last one in the stream; nil: there is none
	visible []byte      // of meta
	gaps    []damageLine
	lacks   error // why the stream has no whole snapshot file, although its meta names one
}

// errAgain means that the log has changed before the stream had a piece.
var errAgain = errors.New("begin again")

// errTruncated is the reason of a gap that a running program has made.
var errTruncated = errors.New("a program has truncated the log while it was read")

// savingTries limits how often a saving begins.
const savingTries = 10

// run writes the stream, except for its end.
func (s *saving) run() error {
	for {
		s.tries++
		err := s.examine()
		if err == nil {
			err = s.pieces()
		}
		if err == nil {
			err = s.writeSnapshot()
		}
		if s.snapshot.close(); err != errAgain {
			return err
		}
		s.snapshot = nil
	}
}

// examine makes the plan. It opens the snapshot file at once, since a running node replaces it.
func (s *saving) examine() (err error) {
	dir := s.cfg.Dir
	if s.plan, err = recovery.Examine(s.cfg); err == nil {
		s.plan, s.snapshot, err = openSnapshot(s.cfg, s.plan)
	}
	if err != nil {
		s.plan, s.refusal, s.next = new(recovery.Plan), err, 0
	} else if s.refusal, s.next = s.plan.Refusal(), 0; s.refusal == nil {
		s.next = s.plan.Report.First
	}
	switch {
	case !s.whole:
		return nil
	case err != nil:
		return err
	case !s.plan.Exists && len(s.plan.Report.Corruptions) == 0:
		return s.notLog(dir)
	case s.refusal != nil:
		if _, err := s.readFiles(dir); err != nil {
			return err
		}
		return adviseRecover(s.refusal)
	case s.snapshot != nil && s.snapshot.err != nil:
		return adviseRecover(s.snapshot.err)
	case streamop.LostBelow(visibleMeta(s.plan), s.plan.Report.First) != 0:
		return adviseRecover(streamop.ErrLost)
	case machineGap(s.plan) != nil:
		return adviseRecover(machineGap(s.plan))
	case streamop.IsRoot(visibleMeta(s.plan)):
		return s.refuseIncomplete("export", dir)
	}
	return nil
}

func adviseRecover(err error) error {
	return fmt.Errorf("%w; \"walctl recover\" saves what can be read", err)
}

// pieces writes the records, the metas and the gaps.
func (s *saving) pieces() error {
	passed := false // the end of the plan
	for p, err := range recovery.Rescue(s.cfg) {
		if err != nil {
			return s.notOpen(s.cfg.Dir, err)
		}
		if passed = passed || s.isAfterPlan(p); passed && s.whole {
			break
		}
		if err := s.reach(p.LSN); err != nil {
			return err
		}
		if err := s.write(p); err != nil {
			return err
		}
	}
	return s.endPieces(passed && !s.whole)
}

// isAfterPlan reports whether p is in a torn write, or was written after the examination.
func (s *saving) isAfterPlan(p recovery.Piece) bool {
	id, _ := segment.ParseName(filepath.Base(p.Path))
	end := s.plan.Pin
	return id > end.ID || id == end.ID && p.Offset >= end.Length || p.Kind != recovery.PieceMeta && p.LSN >= s.plan.Next
}

// endPieces writes what the plan has after the last piece. passed says that the stream has newer
// pieces than the plan.
func (s *saving) endPieces(passed bool) error {
	if s.next == 0 { // nothing says where the log is
		return s.notOpen(s.cfg.Dir, cmp.Or(s.refusal, s.notLog(s.cfg.Dir)))
	}
	if n := len(s.gaps); n > 0 && s.gaps[n-1].Last == nil {
		return nil
	}
	if err := s.reach(s.plan.Next); err != nil {
		return err
	}
	if meta := s.plan.Meta; !passed && s.refusal == nil && meta != nil && (s.meta == nil || !bytes.Equal(meta, s.meta)) {
		return s.write(recovery.Piece{Kind: recovery.PieceMeta, LSN: s.next, Data: meta, Codec: s.plan.MetaCodec})
	}
	return nil
}

// reach writes a gap if the stream lacks records before lsn.
func (s *saving) reach(lsn segment.LSN) error {
	if s.next == 0 || lsn <= s.next {
		return nil
	}
	return s.write(recovery.Piece{Kind: recovery.PieceGap, LSN: s.next, Last: lsn - 1, Why: errTruncated})
}

func (s *saving) write(p recovery.Piece) error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	switch p.Kind {
	case recovery.PieceRecord:
		if s.records++; s.records == 1 {
			s.first = p.LSN
		}
		s.next = p.LSN + 1
		s.bytes += int64(len(p.Data))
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
		s.gaps = append(s.gaps, damageOf(p))
		if p.Last != recovery.Unknown {
			s.next = p.Last + 1
		}
		p.Why = errors.New(plain(p.Why))
	}
	s.began = true
	return s.stream.Write(p)
}

// announceOwner writes the meta of a set or a queue if the stream would begin with a gap. The meta
// tells import to fill that gap.
func (s *saving) announceOwner(next segment.LSN) error {
	if s.began {
		return nil
	}
	if meta := s.oldestMeta(s.cfg.Dir); isRoot(meta) || isLedger(meta) {
		meta.LSN = next
		return s.write(meta)
	}
	return nil
}

// refuseGap returns nil if the stream is to have the gap.
func (s *saving) refuseGap(gap recovery.Piece) error {
	switch {
	case s.whole && errors.Is(gap.Why, fs.ErrPermission): // no record is lost
		return gap.Why
	case s.whole && gap.Why != errTruncated && s.isDamage(gap):
		return adviseRecover(fmt.Errorf("%s: %w", gapText(gap), gap.Why))
	case (s.whole || gap.Why == errTruncated) && !s.began && s.tries < savingTries:
		return errAgain
	case s.whole:
		return cmp.Or(s.ctx.Err(), fmt.Errorf("export: record %d is gone: %w; run export again, or export a copy that \"walctl backup\" has made", gap.LSN, errTruncated))
	}
	return nil
}

// isDamage reports whether a second look finds the gap again. A file that a program cuts or reuses
// looks damaged only to a reader that has it open.
func (s *saving) isDamage(gap recovery.Piece) bool {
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
func (s *saving) writeSnapshot() error {
	name, ok := raftfile.Named(s.visible)
	if !ok {
		return nil
	}
	if s.snapshot == nil || s.snapshot.name != name {
		s.snapshot.close()
		s.snapshot = openNamed(s.cfg, name)
	}
	out := &snapshotWriter{stream: s.stream}
	s.lacks = s.snapshot.verify(out)
	if s.whole && out.err == nil && s.lacks != nil {
		return adviseRecover(s.lacks)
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

// summary prints what was written and what is missing.
func (s *saving) summary() (exit int) {
	if s.records == 0 {
		fmt.Fprintf(s.messages, "%s\n", span(s.next, s.next-1))
	} else {
		fmt.Fprintf(s.messages, "%s, %s, from LSN %d to %d\n", count(s.records, "record"), count(s.bytes, "byte"), s.first, s.next-1)
	}
	for _, g := range s.gaps {
		fmt.Fprint(s.messages, g)
		exit = exitCorrupt
	}
	if streamop.IsRoot(s.visible) && s.hasGroupSnapshots(s.cfg.Dir) {
		fmt.Fprintf(s.messages, "The snapshot files of the raft groups are not saved. After import, copy snapshot-* from %s to the new set.\n", s.cfg.Dir)
	}
	if s.lacks != nil {
		fmt.Fprintf(s.messages, "missing: %s\n", plain(s.lacks))
		exit = exitCorrupt
	}
	return exit
}

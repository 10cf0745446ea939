package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// stepKind is a way to change the directory.
type stepKind uint8

const (
	stepRewrite   stepKind = iota // write the bytes of [from, to) again, then the zeros, and sync the file
	stepClear                     // write only the zeros, and sync the file
	stepRemove                    // remove the file
	stepAside                     // rename the file, so that it is no segment any more
	stepDuplicate                 // keep the bytes of the file under a second name, which is no segment's
	stepSyncDir
)

// step is one change that a plan asks for.
type step struct {
	kind     stepKind
	name     string
	as       string // the new name of a file that is set aside
	from, to int64
	zeros    int64           // bytes to clear from to on
	header   *segment.Header // to write as the second copy, which [segment.Adopt] leaves unsynced; may be nil
}

// String says what the step does, for an operator.
func (s step) String() string {
	switch s.kind {
	case stepRewrite:
		return fmt.Sprintf("rewrite and sync %s from %d to %d", s.name, s.from, s.to)
	case stepClear:
		return fmt.Sprintf("write zeros to %s from %d to %d", s.name, s.to, s.to+s.zeros)
	case stepRemove:
		return "remove " + s.name
	case stepAside:
		return "rename " + s.name + " to " + s.as
	case stepDuplicate:
		return "keep a copy of " + s.name + " as " + s.as
	}
	return "sync the directory"
}

// all returns the steps of Apply in their order.
func (p *Plan) all() []step { return slices.Concat(p.front, p.repairs, p.removals) }

// Steps returns what [Plan.Apply], the caller and [Plan.Finish] would do, a line each.
func (p *Plan) Steps() []string {
	var lines []string
	for _, s := range p.all() {
		lines = append(lines, s.String())
	}
	if due, _ := p.FrontDue(); due || p.Proved != 0 || !p.Exists && len(p.Chain) > 0 {
		lines = append(lines, "write both slots of "+segment.FrontName)
	}
	if p.Renew && p.Proved == 0 {
		next := fmt.Sprintf("begin segment %d", p.NextID)
		if p.Pin.ID != 0 {
			next += fmt.Sprintf(", which notes that %s ends at %d", segment.Name(p.Pin.ID), p.Pin.Length)
		}
		lines = append(lines, next)
	}
	if p.Front.Ended {
		lines = append(lines, "write both slots of "+segment.FrontName+", so that it no longer ends the log")
	}
	for _, s := range p.quarantine {
		lines = append(lines, s.String())
	}
	return lines
}

// FrontDue reports whether the caller is to write both slots of FRONT, since they differ. must says
// that the log cannot be used before that: a point-in-time recovery found FRONT wrong.
func (p *Plan) FrontDue() (due, must bool) { return len(p.front) > 0 || p.refuted, p.refuted }

// Stretch is a range of a file.
type Stretch struct {
	Path      string
	Off, Size int64 // in bytes
}

// Rewrites returns the ranges that [Plan.Apply] rewrites and syncs, since nothing on disk proves
// them durable.
func (p *Plan) Rewrites() []Stretch {
	var list []Stretch
	for _, s := range p.repairs {
		list = append(list, Stretch{filepath.Join(p.cfg.Dir, s.name), s.from, s.to - s.from})
	}
	return list
}

// Apply repairs the log, except for the steps of [Plan.Finish]. The caller holds the lock. Once
// Apply has returned nil, every record of the log is durable, unless the kernel has dropped a page
// meanwhile: see [Settle]. For a checkpoint, see [Plan.Renew]. Apply may be interrupted at any call, and the
// next examination finds the same log.
func (p *Plan) Apply() error {
	if p.refusal != nil {
		return p.refusal
	}
	if p.Hidden != nil {
		return p.Hidden
	}
	return p.end(p.all())
}

// end applies the last steps. Then it clears the place of the next group, unless the log was closed
// in order, the rewrite has cleared it, or the caller opens another segment.
//
// After a write failed on a full disk, the writer clears what the write has left. If the writer
// died before it synced the zeros, they may be in the page cache alone, and a crash would bring the
// group back. If the write began a segment, the writer removes that file instead, which leaves no
// trace. So end syncs the directory, unless the ready segment shows that no writer has run since Close.
//
// A file that has another name may be part of a log that is in use, and that log may append to it.
// Then end writes nothing, and the next segment says where this one ends.
func (p *Plan) end(steps []step) error {
	mustMakeSegment := p.Renew && len(p.Report.Corruptions) > 0 // that syncs the directory
	mayHideSegment := len(p.Chain) > 0 && p.Ready == nil && !mustMakeSegment
	if mayHideSegment && !slices.Contains(steps, step{kind: stepSyncDir}) {
		steps = append(steps, step{kind: stepSyncDir})
	}
	switch l := p.Last; {
	case l == nil, l.closed, p.Renew:
	case l.linked:
		p.Renew = true
	default:
		steps = append(steps, step{kind: stepClear, name: segment.Name(l.ID), from: l.End, to: l.End,
			zeros: min(segment.GroupHeaderSize, l.Size-l.End)})
	}
	return p.applyAll(steps)
}

func (p *Plan) applyAll(steps []step) error {
	for _, s := range steps {
		if err := p.apply(s); err != nil {
			return fmt.Errorf("recovery: %s: %w", s, err)
		}
	}
	return nil
}

func (p *Plan) apply(s step) error {
	path := filepath.Join(p.cfg.Dir, s.name)
	switch s.kind {
	case stepRemove:
		if err := p.cfg.FS.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	case stepAside:
		return p.cfg.FS.RenameNew(path, filepath.Join(p.cfg.Dir, s.as))
	case stepDuplicate:
		return p.duplicate(s)
	case stepSyncDir:
		return p.cfg.FS.SyncDir(p.cfg.Dir)
	}
	file, err := p.cfg.FS.Open(path, vfs.ReadWrite)
	if err != nil {
		return err
	}
	if s.kind == stepRewrite {
		err = rewrite(file, path, s.from, s.to)
	}
	if err == nil && s.header != nil {
		const second = segment.HeaderSize / 2
		_, err = file.WriteAt(s.header.Encode()[second:], second)
	}
	if err == nil && s.zeros > 0 {
		_, err = file.WriteAt(make([]byte, s.zeros), s.to)
	}
	return errors.Join(syncWritten(file, s, err), file.Close())
}

// syncWritten syncs the file after the write of s, which returned err. A file system that copies on
// write may have no space for a rewrite. Then syncWritten syncs the bytes that are there, and drops
// them from the page cache, so that [Settle] reads them from the disk.
func syncWritten(file vfs.File, s step, err error) error {
	full := vfs.IsFull(err)
	if err == nil || full {
		err = file.Sync()
	}
	if full {
		file.Forget(s.from, s.to+s.zeros)
	}
	return err
}

// rewriteChunk bounds the memory of a rewrite, in bytes.
const rewriteChunk = 1 << 20

// rewrite writes the bytes of [from, to) where they are, and changes no others. So a backup made of
// hard links reads the same after it.
func rewrite(file vfs.File, path string, from, to int64) error {
	buf := make([]byte, min(rewriteChunk, to-from))
	for off := from; off < to; off += int64(len(buf)) {
		b := buf[:min(int64(len(buf)), to-off)]
		n, err := file.ReadAt(b, off)
		if vfs.IsUnreadable(err) {
			return &segment.UnreadableError{Path: path, Offset: off + int64(n), Err: err}
		}
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(b, off); err != nil {
			return err
		}
	}
	return nil
}

// settleTries limits how often [Settle] examines the log again.
const settleTries = 4

// Settle examines a directory and repairs the log, so that every record of it is durable. If there
// is anything to repair, Settle examines the log once more before it removes a file. After a failed
// writeback the kernel may drop a page between two reads of it. Then the recovery has rewritten
// other bytes than it verified. The errors are those of [Examine] and [Plan.Apply], and one for a
// log that reads differently each time.
//
// If a flipped bit explains an ambiguous tail, Settle first flips it back: see the package comment.
//
// Before it changes anything, Settle passes the plan to accept, unless it refuses the log itself. If accept
// returns an error, so does Settle.
func Settle(cfg Config, accept func(*Plan) error) (*Plan, error) {
	p, flipped, err := examineUnflipped(cfg, accept)
	if err != nil {
		return nil, err
	}
	for range settleTries {
		p.Report.Flipped = flipped
		if p.refusal != nil || p.Hidden != nil || len(p.all()) == 0 && !p.Renew {
			return p, p.Apply()
		}
		if err := p.applyAll(slices.Concat(p.front, p.repairs)); err != nil {
			return nil, err
		}
		again, err := Examine(cfg)
		if err != nil {
			return nil, err
		}
		if p.same(again) {
			return p, p.end(slices.Clip(p.removals))
		}
		p = again
	}
	if p.refusal != nil {
		return p, p.refusal
	}
	return nil, fmt.Errorf("recovery: %s: the log reads differently each time: the disk or the page cache is unreliable", cfg.Dir)
}

// same reports whether q, of a later examination, found the log that p did. The checksum in the pin
// covers all that the log holds.
func (p *Plan) same(q *Plan) bool {
	return q.refusal == nil && q.Front == p.Front && slices.Equal(q.Chain, p.Chain) && q.Pin == p.Pin
}

// Finish renames the segments that a point-in-time recovery gave up. The caller must have opened
// the segment that ends the log, and synced it. In the other modes Finish does nothing.
func (p *Plan) Finish() error {
	if len(p.quarantine) == 0 {
		return nil
	}
	return p.applyAll(append(slices.Clip(p.quarantine), step{kind: stepSyncDir}))
}

// removeAll plans the removal of files that nothing refers to, in any order.
func (p *Plan) removeAll(names ...string) {
	for _, name := range names {
		p.removals = append(p.removals, step{kind: stepRemove, name: name})
	}
}

// remove plans the removal of a segment that is newer than the log. It syncs the directory after
// each, so that no segment outlives the one that follows it.
func (p *Plan) remove(id uint64) {
	p.removeAll(segment.Name(id))
	p.removals = append(p.removals, step{kind: stepSyncDir})
}

// removeSegments plans the removal of the segments with ids from first to last, newest first.
func (p *Plan) removeSegments(first, last uint64) {
	for _, id := range slices.Backward(p.dir.segments) {
		if first <= id && id <= last {
			p.remove(id)
		}
	}
}

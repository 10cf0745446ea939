package tail

import (
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file has the jobs for ended segments. Package supply runs them in the background.

// MaxSeals is how many ended segments may wait for their seal, unless the log is relaxed. Each of
// them keeps a descriptor and an index. The next rotation waits.
const MaxSeals = 4

// sealBound returns how many segments may wait for their seal now. In a relaxed log the ended
// segments that are not synced yet count too.
func (t *Tail) sealBound() int {
	if t.Relaxed {
		return MaxAhead - len(t.retired)
	}
	return MaxSeals
}

// seal seals the segments in list in the background. If that fails, no record is lost: the opening
// of the next segment says where the segment ends.
func (t *Tail) seal(list []retired) {
	for _, r := range list {
		if needsSync(r.writer, r.end) { // the job has dropped it instead
			continue
		}
		t.supply.Seal(func() {
			if r.segment.IsGone() { // a truncation has dropped it
				return
			}
			err := t.sealOrTrim(r)
			if !vfs.IsNoSpace(err) { // otherwise the file of a journal may hold bytes that it will write later
				r.segment.CloseIdle() // the next reader opens it for reading only, and vfs.Pool may close such files
			}
			r.segment.Retire()
			if err != nil {
				r.segment.Suspect.CompareAndSwap(false, !vfs.IsNoSpace(err))
				t.Logger.Warn("wal: a segment could not be sealed or trimmed; its records are safe", "path", r.segment.Path, "err", err)
			}
		})
	}
}

// sealOrTrim writes the seal of r and frees the space after it. A segment of an earlier run, and
// one that a truncation has shortened, gets no seal.
func (t *Tail) sealOrTrim(r retired) error {
	switch {
	case r.writer == nil:
		return r.segment.Trim(r.end)
	case r.end != r.writer.Off(): // a truncation ended it at r.end, but its opening step may be longer
		return r.writer.Trim()
	}
	err := r.writer.Seal(r.next, time.Now().UnixNano())
	if err == nil {
		r.segment.Sealed.Store(true)
	}
	return err
}

// remove deletes the files of dropped segments in the background, or keeps them for reuse. A reused
// file keeps old bytes. So an encrypted log reuses none of an earlier run, which may have had no key.
func (t *Tail) remove(list []*chain.Segment) {
	for _, s := range list {
		t.supply.Remove(func() {
			err := s.Drop()
			if err != nil {
				t.Logger.Warn("wal: a dropped segment could not be closed", "path", s.Path, "err", err)
			}
			if err != nil || s.Suspect.Load() || t.Codec.Encrypts() && !s.Written {
				t.supply.Delete(s.Path, s.Unread())
			} else {
				t.supply.Recycle(s.Path, s.Unread())
			}
		})
	}
}

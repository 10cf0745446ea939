package viewer

import (
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file tells damage from the end of the log. A look cannot: damage may be zeros, and under
// SyncNone no watermark covers it. But a writer writes its groups in order, and a power loss would
// end the viewer too. So if a new group appears after the end, the bytes at the end are damaged.

// searchedFor limits the searches for such groups to a hundredth of the time. Each reads the rest of
// the segment.
const searchedFor = 100

// standstill is a time in which the last segment has shown no new group.
type standstill struct {
	salt uint64 // of the segment
	end  int64
	left chain.LSN // the groups after end had the records up to this one from the start, as after a crash

	due      time.Time // of the next search
	searched time.Time // while the file has this modification time, it has no new group after end
	damage   error     // that a search has found
}

// standAt begins the standstill of a log that the viewer sees for the first time.
func (v *Viewer) standAt(plan *recovery.Plan) {
	v.still = standstill{}
	if _ = v.checkEnd(); plan.Report.Tail != recovery.TailClean {
		v.still.left = plan.Report.LostTo
	}
}

// checkEnd returns a CorruptError if the writer has gone on after the bytes at which v.tail ends.
func (v *Viewer) checkEnd() error {
	t, s := v.tail, &v.still
	if t == nil || v.ended {
		return nil
	}
	if s.salt != t.Header.Salt || s.end != t.End {
		*s = standstill{salt: t.Header.Salt, end: t.End, due: time.Now().Add(Patience)}
	}
	if began := time.Now(); s.damage == nil && !began.Before(s.due) {
		v.search()
		s.due = time.Now().Add(max(Patience, searchedFor*time.Since(began)))
	}
	return s.damage
}

// search looks for new groups after the end. If the file cannot be read, the next look reports that.
func (v *Viewer) search() {
	t, s := v.tail, &v.still
	file, err := v.cfg.FS.Open(t.Path, vfs.ReadOnly)
	if err != nil {
		return
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || !s.searched.IsZero() && s.searched.Equal(info.Written) {
		return
	}
	if settled(info.Written.Add(longWrite)) {
		s.searched = info.Written
	}
	x := t.X
	found, err := new(segment.Scanner).Claims(&segment.File{ReaderAt: file, Header: t.Header}, x+8, info.Size)
	if err != nil || found.Headers == 0 || s.left != 0 && found.Last <= s.left && found.Durable <= x {
		return
	}
	if _, ok := v.readTail(); ok && t.X == x { // the writer wrote these bytes before the group that was found
		s.damage = &segment.CorruptError{Path: t.Path, Offset: x, LSN: t.EndLSN + 1, ValidBeyond: true,
			Reason: "the writer has gone on after bytes that do not verify"}
	}
}

package viewer

import (
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// A look cannot tell damage from the end of the log. So while the log stands still, the viewer asks
// [recovery.LiveTail.Overtaken] to search for groups after the end. This file decides when.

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
	_ = v.checkEnd()
	if plan.Report.Tail != recovery.TailClean {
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
	s.damage = t.Overtaken(file, info.Size, s.left, func() bool {
		_, ok := v.readTail()
		return ok
	})
}

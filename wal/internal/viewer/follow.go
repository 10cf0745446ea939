package viewer

import (
	"bytes"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file updates the chain: step by step after a look, and as a whole after an examination.

const (
	// longWrite is the longest time that a write may take after it has set the file's modification
	// time. If a write takes longer, a look may miss it until the next examination.
	longWrite = time.Second

	// mostHops is the most rotations that a look follows. After more, an examination is cheaper,
	// since it does not read the segments in between.
	mostHops = 2
)

// follow updates the chain if the writer has only appended, rotated and truncated at the front
// since the last look. It returns false if anything else may have happened.
func (v *Viewer) follow(now dirState) bool {
	if v.undecoded {
		return false
	}
	if v.ended {
		return bytes.Equal(now.front, v.saw.front)
	}
	if v.tail == nil || v.tail.Lost != nil { // the log has no segment that could grow
		return slices.Equal(now.ids, v.saw.ids) && bytes.Equal(now.front, v.saw.front) && slices.EqualFunc(now.newer, v.saw.newer, sameSegment)
	}
	begun := slices.DeleteFunc(slices.Clone(now.newer), v.isOld)
	if len(begun) > mostHops {
		return false
	}
	blocked, ok := v.readTail()
	for i := 0; ok && i < len(begun); i++ {
		ok = v.followRotation(begun[i])
		if ok {
			blocked, ok = v.readTail()
		}
	}
	return ok && !v.mustExamine(blocked) && v.followFront(now) && v.hasAll(now)
}

// isOld reports whether n has not begun since the last look.
func (v *Viewer) isOld(n newerSegment) bool {
	return !n.begun || slices.ContainsFunc(v.saw.newer, func(was newerSegment) bool { return sameSegment(was, n) })
}

// followRotation makes n the last segment. It returns false if n does not follow the last one.
func (v *Viewer) followRotation(n newerSegment) bool {
	tail := v.tail.Next(n.File)
	if tail == nil {
		return false
	}
	v.tail = tail
	v.last = n.id
	v.stuck = time.Time{}
	list := slices.Clone(*v.chain.List())
	list[len(list)-1].ForgetIndex() // the seal has it
	v.chain.SetList(append(list, v.chain.Scanned(&tail.Scan)))
	return true
}

// mustExamine reports whether an examination is due. blocked says that bytes after the last group
// do not verify.
func (v *Viewer) mustExamine(blocked bool) bool {
	switch {
	case !blocked:
		v.examineEvery = 0
		v.refused = nil
		v.endedBy = nil
	case v.examineEvery == 0:
		v.examineEvery, v.examineAt = ExamineEvery, time.Now().Add(ExamineEvery)
	default:
		return !time.Now().Before(v.examineAt)
	}
	return false
}

// readTail shows the records that were appended to the last segment. blocked says that bytes after
// them do not verify. ok is false if the file cannot be read, or lacks a record that readers have
// seen. Then the log may have been restored, or the writer has removed a group that it could not
// write completely.
func (v *Viewer) readTail() (blocked, ok bool) {
	t := v.tail
	last := v.tail.EndLSN
	end := v.tail.End
	file, err := v.cfg.FS.Open(t.Path, vfs.ReadOnly) // readers may have a removed file open
	if err != nil {
		return false, false
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size < end || !t.StandsIn(file) {
		return false, false
	}
	if !v.stuck.IsZero() && v.stuck.Equal(info.Written) {
		return true, true
	}
	blocked, err = t.GoOn(file, info.Size)
	if err != nil || t.EndLSN < last {
		return false, false
	}
	v.stuck = time.Time{}
	if blocked && settled(info.Written.Add(longWrite)) {
		v.stuck = info.Written
	}
	if t.End > end {
		v.showTail()
	}
	return blocked, !v.undecoded
}

// showTail shows the records of v.tail, or sets v.undecoded.
func (v *Viewer) showTail() {
	t, list := v.tail, *v.chain.List()
	meta, err := v.codec.DecodeMeta(t.MetaCodec, t.Meta)
	v.undecoded = err != nil
	if v.undecoded { // the examination returns the error
		return
	}
	s := list[len(list)-1]
	if !t.StandsIn(s) { // s has a file open that was replaced by a copy with more records
		list = append(slices.Clone(list[:len(list)-1]), v.chain.Scanned(&t.Scan))
		v.chain.SetList(list)
		_ = s.Drop() // it was only read
		s = list[len(list)-1]
	}
	s.End.Store(t.End)
	if meta != nil {
		v.chain.Meta.Store(meta)
	}
	first := v.chain.First.Load()
	v.chain.Durable.Store(max(t.Durable, first-1))
	v.chain.Last.Store(max(t.EndLSN, first-1))
	v.chain.News.Fire()
}

// followFront drops the records before the first LSN in FRONT, and their segments. It returns false
// if FRONT belongs to another log, if it is older than the last one, if it does not know the last
// reset yet, if it names a segment that the look has not found, or if a recovery has made more durable.
func (v *Viewer) followFront(now dirState) bool {
	if bytes.Equal(now.front, v.saw.front) {
		return true
	}
	front, _, err := frontfile.Decode(now.front, segment.FrontName)
	if err != nil || front.Log != v.log {
		return false
	}
	list := *v.chain.List()
	first := v.chain.First.Load()
	last := v.chain.Last.Load()
	if front.Newest < list[0].ID || front.First < first || front.First > last+1 || front.Newest > v.last {
		return false
	}
	if front.Newest == v.last && front.Proved > v.tail.Proved {
		return false
	}
	at := list.From(front.Oldest)
	if at == 0 && front.First == first { // also if a look has taken these values and then failed
		return true
	}
	v.chain.Durable.Store(max(v.chain.Durable.Load(), front.First-1)) // the dropped records were durable
	v.chain.First.Store(front.First)
	if at > 0 {
		v.chain.SetList(slices.Clone(list[at:]))
	}
	_ = list[:at].Drop() // they were only read
	v.chain.News.Fire()
	return true
}

// hasAll reports whether the directory has the files of all segments that readers see.
func (v *Viewer) hasAll(now dirState) bool {
	if len(now.ids) == 0 || slices.Equal(now.ids, v.saw.ids) {
		return true
	}
	return !slices.ContainsFunc(*v.chain.List(), func(s *chain.Segment) bool {
		_, there := slices.BinarySearch(now.ids, s.ID)
		return !there
	})
}

// continues reports whether the log of plan has all records that readers see, and only newer ones
// after them. end is where the segment v.tail ends now.
func (v *Viewer) continues(plan *recovery.Plan) (end int64, ok bool) {
	old := *v.chain.List()
	if v.tail == nil || plan.Front.Log != v.log {
		return 0, false
	}
	at, found := slices.BinarySearch(plan.Chain, v.tail.ID)
	if !found || plan.Chain[0] < old[0].ID { // an older copy: it has segments that were dropped
		return 0, false
	}
	salt, end := plan.Last.Header.Salt, plan.Last.End
	if at+1 < len(plan.Chain) {
		next := v.chain.NewSegment(plan.Chain[at+1])
		err := next.LoadHead()
		_ = next.Drop() // it was only read
		if err != nil {
			return 0, false
		}
		salt, end = next.First.Prev.Salt, next.First.Prev.Length
	}
	file, err := v.cfg.FS.Open(v.tail.Path, vfs.ReadOnly)
	if err != nil {
		return 0, false
	}
	defer file.Close()
	return end, salt == v.tail.Header.Salt && end >= old[len(old)-1].End.Load() && v.tail.StandsIn(file)
}

// extend shows the log of plan, which continues the old one: see continues. Segments that are in
// both stay open, and their readers go on.
func (v *Viewer) extend(plan *recovery.Plan, meta *codec.Meta, end int64) {
	old := *v.chain.List()
	now := make(chain.List, 0, len(plan.Chain))
	kept := old
	var gone chain.List
	for _, id := range plan.Chain { // ids rise in both lists
		for len(kept) > 0 && kept[0].ID < id {
			gone, kept = append(gone, kept[0]), kept[1:]
		}
		if len(kept) > 0 && kept[0].ID == id {
			now, kept = append(now, kept[0]), kept[1:]
		} else {
			now = append(now, v.chain.NewSegment(id))
		}
	}
	if last := old[len(old)-1]; len(now) > 0 && now[len(now)-1] != last {
		last.End.Store(end)
		last.ForgetIndex() // the seal has it
	}
	v.chain.Show(now, plan, meta)
	_ = gone.Drop() // they were only read
}

// replace shows the log of plan, which may be another one. Each reader then checks whether the log
// still has the records that it has read.
func (v *Viewer) replace(plan *recovery.Plan, meta *codec.Meta) {
	old := *v.chain.List()
	now := v.chain.NewSegments(plan.Chain)
	v.chain.Rewinds.Change(nil, func() { v.chain.Show(now, plan, meta) })
	_ = old.Drop() // they were only read
}

// Reopen replaces all segments, so that the next read of each one opens the file at its path again.
// The open files may belong to a log that was in the directory for a moment. Reopen returns false
// if the log is closed.
func (v *Viewer) Reopen() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.chain.IsClosed() {
		return false
	}
	old := *v.chain.List()
	list := make(chain.List, len(old))
	for i, s := range old {
		list[i] = v.chain.NewSegment(s.ID)
		if v.tail != nil && v.tail.ID == s.ID {
			list[i] = v.chain.Scanned(&v.tail.Scan)
		}
	}
	v.chain.SetList(list)
	_ = old.Drop() // they were only read
	return true
}

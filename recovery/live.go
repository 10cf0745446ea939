package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file examines a log beside a writer. The writer may change a file between two reads of the
// examination, which then looks like damage, or like a torn tail.

// liveTries limits how often an examination begins again because the writer has changed the log.
const liveTries = 100

// examineLive is [Examine] beside a writer.
func examineLive(cfg Config) (*Plan, error) {
	l := liveExaminer{cfg: cfg}
	for try := 1; ; try++ {
		p, again, err := l.look()
		if !again || try == liveTries {
			return p, err
		}
		if try >= liveTries/10 {
			time.Sleep(time.Duration(try) * time.Millisecond / 4)
		}
	}
}

type liveExaminer struct {
	cfg      Config
	refused  *Plan // what the last look found, if that was damage
	verified bool  // an earlier look has found no damage, so a quick one will do
}

func (l *liveExaminer) tooSlow() error {
	return fmt.Errorf("recovery: %s: a writer changes the log faster than it can be read", l.cfg.Dir)
}

// look examines the log. again says that the writer was at work, and that the result may be wrong.
// look believes damage only if the look before has found it in the same place.
func (l *liveExaminer) look() (p *Plan, again bool, err error) {
	d, err := list(l.cfg)
	if err != nil {
		return nil, false, err
	}
	cfg := l.cfg
	cfg.Full = cfg.Full && !l.verified
	p, err = examine(cfg, d)
	if err == nil && p.refusal != nil && !p.refusedLike(l.refused) {
		l.refused = p
		return nil, true, l.tooSlow()
	}
	inspects := cfg.Full && cfg.Mode == Strict // the plan says what was verified, and nobody reads the log by it
	if err == nil && p.refusal == nil && !inspects && p.endIsStale() {
		l.verified = true
		return nil, true, l.tooSlow()
	}
	if err == nil {
		p, err = p.salvaged(l.cfg)
	}
	if err != nil || !l.cfg.Full || l.cfg.Mode != Strict {
		return p, errors.Is(err, fs.ErrNotExist), err // the writer has removed a file
	}
	now, err := p.lookAgain()
	if err == nil && now == nil {
		return p, true, nil
	}
	return now, false, err
}

// refusedLike reports whether before was refused for the same damage as p.
func (p *Plan) refusedLike(before *Plan) bool {
	if before == nil {
		return false
	}
	a, b := p.refusal, before.refusal
	return a.Path == b.Path && a.Offset == b.Offset && a.Reason == b.Reason || p.overall && before.overall
}

// lookAgain examines the log once more if p has a torn tail or a damaged slot of FRONT. If the log
// has changed, the writer was at work there and no crash has left it: lookAgain removes the damage
// from p. It returns p, or the plan of the second examination if that is refused, or nil if the log
// has a new last segment and the caller must begin again.
func (p *Plan) lookAgain() (*Plan, error) {
	r := &p.Report
	if p.refusal != nil || r.Tail == TailClean && !r.FrontDamaged {
		return p, nil
	}
	cfg := p.cfg
	cfg.Full = false
	now, err := Examine(cfg)
	switch {
	case err != nil:
		return nil, err
	case now.refusal != nil:
		return now, nil
	case now.Report.FrontDamaged:
		return p, nil
	case now.lastID() != p.lastID():
		return nil, nil
	}
	if now.Pin == p.Pin && now.cut == p.cut {
		return p, nil
	}
	r.Tail, r.CutPath, r.CutAt, r.CutBytes, r.LostFrom, r.LostTo = TailClean, "", 0, 0, 0, 0
	r.Rewritten, r.FrontDamaged = 0, false
	p.Renew, p.front, p.repairs, p.removals = false, nil, nil, nil
	p.Proved = 0
	return p, nil
}

// lastID returns the id of the last segment; 0: there is none.
func (p *Plan) lastID() uint64 {
	if p.Last == nil {
		return 0
	}
	return p.Last.ID
}

// droppedMeanwhile reads FRONT again, and reports whether a live writer has dropped segment id.
func droppedMeanwhile(cfg Config, id uint64) (now frontfile.Front, dropped bool) {
	p := Plan{cfg: cfg, dir: &directory{front: true}}
	err := p.readFront()
	return p.Front, err == nil && lineage.IsDropped(p.Front, id)
}

// adoptTruncation is called after segment id could not be judged. It reads FRONT again. If a live
// writer has dropped the segment meanwhile, the log is what FRONT says now. Then adoptTruncation
// keeps only the first n corruptions, which are in newer segments, and returns true. The FRONT of a
// checkpoint has another end each time, so the examination must begin again.
func (p *Plan) adoptTruncation(id uint64, n int) bool {
	if !p.cfg.Live || !p.Exists || p.Front.Ended {
		return false
	}
	now, dropped := droppedMeanwhile(p.cfg, id)
	if !dropped || now.Log != p.Front.Log || lineage.IsDropped(now, p.Last.ID) || now.First > p.Last.EndLSN+1 {
		return false
	}
	p.Front = now
	p.dropped = true
	if p.Report.Corruptions = p.Report.Corruptions[:n]; n == 0 {
		p.refusal = nil
	}
	return true
}

// endIsStale reports whether p may have a newer FRONT than its end and its meta. The writer may
// have truncated the front because of records that p lacks, so the log never was like p.
func (p *Plan) endIsStale() bool {
	if !p.dropped { // FRONT was read before the last segment
		return false
	}
	if p.Front.Newest > p.Last.ID {
		return true
	}
	c, err := p.open(p.Last.ID)
	if err != nil {
		return true
	}
	defer c.close()
	if !c.valid() {
		return true
	}
	now, err := c.scan(nil)
	return err != nil || now.EndFrame != p.Last.EndFrame
}

// A read-only log follows a writer in another process. LiveTail continues the scan of the last
// segment, so a look at the log costs only what is new.

// LiveTail is the last segment of a live log, with the state of its scan.
type LiveTail struct{ Scan }

// LiveTail returns the last segment of the log, so that its scan can go on, or nil if the log has
// none. It keeps nothing else of the plan.
func (p *Plan) LiveTail() *LiveTail {
	if p.Last == nil || len(p.Chain) == 0 {
		return nil
	}
	t := &LiveTail{*p.Last}
	if t.inGroup {
		t.at = t.before
	}
	t.good, t.before = t.at, t.at
	t.follow()
	return t
}

// Next returns the segment f as the new tail of the log. If f.First does not say that f follows t
// and that t ends where its scan is now, Next returns nil. The caller reads f.First, then calls
// GoOn, and then Next.
func (t *LiveTail) Next(f segment.File) *LiveTail {
	pin := f.First.Prev
	if f.Header.Log != t.Header.Log || !lineage.IsPinned(t.Header, pin) || pin.Length != t.End || !t.endsWith(pin) {
		return nil
	}
	t.marks = append(t.marks, mark{t.EndFrame, t.EndLSN})
	t.prove(pin.Durable)
	next := &LiveTail{*scanOf(segmentFile{ID: f.Header.ID, File: f})}
	next.Durable = t.Durable
	next.reset()
	next.endAt(next.at)
	next.endChain, next.endGroup = f.First.Chain, segment.HeaderSize
	next.follow()
	return next
}

// follow puts a scanner of its own after the groups that t has.
func (t *LiveTail) follow() {
	t.sc = new(segment.Scanner)
	t.sc.StartAt(&t.File, t.at.End, t.at.End, t.at.EndLSN+1, 0)
	if t.at.End > segment.HeaderSize {
		t.sc.Follow(t.at.endChain, t.at.watermark)
	}
}

// StandsIn reports whether file has the last group of t. Then it has all that t has read, and the
// segments before it are those that were before t, because each group names the one before it. If
// no group of t verifies, or the last one cannot be read, StandsIn compares the headers.
func (t *LiveTail) StandsIn(file io.ReaderAt) bool {
	if t.endGroup != 0 {
		sum, err := segment.ReadSum(file, t.endGroup)
		if !vfs.IsUnreadable(err) {
			return err == nil && sum == t.endChain
		}
	}
	h, err := segment.ReadHeader(file, t.Path, t.ID)
	return err == nil && h.Salt == t.Header.Salt
}

// GoOn continues the scan in file, which now has size bytes. The first call begins with the group
// in which the examination stopped. blocked says that no group can follow at the end. Either a seal
// is there, or bytes that do not verify: they are torn, or the writer is still at work on them. Or
// the next segment, which was given up, says that the log ends there. The error is one of the file,
// or a [segment.VersionError].
func (t *LiveTail) GoOn(file io.ReaderAt, size int64) (blocked bool, err error) {
	if t.pin != nil {
		return true, nil
	}
	t.ReaderAt = file
	t.sc.Again()
	t.sc.SetLimit(size)
	if err := t.goOn(); err != nil {
		return false, err
	}
	t.proveEnd()
	sealed := t.sc.Group().Kind == segment.KindSeal && t.sc.GroupOff() == t.X
	return sealed || t.inGroup || !t.sc.Blank(), nil
}

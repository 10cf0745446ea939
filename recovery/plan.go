package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Mode says how much a recovery accepts.
type Mode uint8

// The modes.
const (
	// Strict accepts every state that a crash can leave and refuses all damage to durable data, except to dropped records.
	Strict Mode = iota

	// Paranoid verifies the whole log and refuses everything that would change a file, a torn tail
	// too. It is for tests, and to check that a log was closed in order.
	Paranoid

	// PointInTime verifies the whole log. If nothing is damaged, it does what Strict does.
	// Otherwise it ends the log at the first damage and renames the segments after it. Damage to
	// records that a truncation at the front has dropped does not count. PointInTime removes only
	// files that Strict removes too. [Report] has the LSNs that it gives up.
	//
	// LSNs are dense. So the next appends get the LSNs of the records that were given up, and a
	// program that has stored such an LSN finds another record there. PointInTime therefore refuses
	// the log too, unless the caller says what to do: see ReuseLSNs and CoveredLSN in wal.Options.
	//
	// A truncation ends a segment by the opening group of the next one. If that group is damaged,
	// the truncated records are back.
	PointInTime
)

// Config says what to examine, and how.
type Config struct {
	FS   vfs.FS // the file system of Dir; nil: the operating system's
	Dir  string // the directory of the log
	Mode Mode   // how much damage the recovery accepts; the default is Strict

	// Full verifies every segment. Without it, an examination reads only the segments that a crash
	// can have damaged. Paranoid and PointInTime imply Full. If there are several processors,
	// several segments are read at once, except after damage in mode PointInTime.
	Full bool

	// Live says that the caller does not hold the lock, so a writer may be changing the log.
	Live bool

	// ExpectLSN is an LSN that the caller knows to be durable. A log that ends before it is
	// corrupt. 0: the caller knows none.
	ExpectLSN LSN

	// KeepLSNs says that no record may get the LSN of a record that PointInTime gives up, unless
	// that is CoveredLSN or lower. Then PointInTime refuses such a log.
	KeepLSNs bool

	// CoveredLSN says that the caller has all records up to this one elsewhere, such as in a snapshot.
	// PointInTime may give those records up despite KeepLSNs. 0: the caller has none.
	CoveredLSN LSN

	// PassDamage makes Strict accept damage to durable data, and list it in Report.Passed: see the package
	// comment. It has no effect with Full, or in another mode.
	PassDamage bool

	// Unarchived has the ID and the Length from which on the log's archive may lack the bytes. With Full, Strict then refuses
	// damage to the dropped records there. nil: the log has no archive.
	Unarchived *segment.Pin

	// Partial says that the caller only reads. If a bad sector may hide the end of the log, the examination
	// then returns no error, but a plan with [Plan.Hidden].
	Partial bool

	holes      *holes // nil: a bad sector ends the examination
	aheadLeast int64  // for tests: replaces the constant
}

// Plan is the result of an examination: what the log is, and the steps that would repair it.
type Plan struct {
	Report Report

	Exists bool // there is a FRONT
	Front  frontfile.Front
	Chain  []uint64    // ids of the segments of the log, oldest first
	Last   *Scan       // the last segment; nil if the log never had a record
	Next   LSN         // of the next append
	NextID uint64      // an id that no file has
	Pin    segment.Pin // where the log ends; zero if the next segment follows nothing
	Meta   []byte      // in force, as it is stored; nil: never set

	MetaCodec, NewestMetaCodec segment.Codec // of Meta, and of Report.NewestMeta

	// Renew says that the recovery cuts or rewrites the tail, or that the log is a checkpoint.
	// Before the log is used, the caller must open the next segment, which ends the last one for
	// good. For a checkpoint, the caller must first sync all files, since they may be fresh copies, and
	// last write FRONT without an end.
	Renew bool

	// Proved is not 0 if the recovery only rewrites the tail. Then the caller may leave the next segment to
	// the first append, and write FRONT with this as [frontfile.Front.Proved].
	Proved int64

	// Ready is the header of the unused segment that Close has left, or nil. The plan keeps that file.
	Ready *segment.Header

	// GivenUp says that the recovery gives up segments, and that their files must be kept. The
	// opening of the next segment must say so: see [segment.CompatGivenUp].
	GivenUp bool

	// JournalMark is the name of the file with [segment.JournalMarkPrefix], or "". With such a file, a
	// journal may have newer records than the directory.
	JournalMark string

	// Hidden is not nil if a bad sector may hide records after Report.Last, or a newer meta: see [Config.Partial].
	// Such a plan cannot be applied.
	Hidden *segment.UnreadableError

	// Surplus lists what the directory of a checkpoint has outside of it, oldest first. The recovery sets it aside.
	Surplus []Surplus

	cfg     Config
	dir     *directory
	refusal *segment.CorruptError
	cut     cut
	overall bool // refusal is about no place in the log: the log ends too early, or was not closed in order

	frontHole *segment.UnreadableError // in one slot; nil: both can be read

	// The steps, in their order.
	front      []step // rewrite FRONT, before anything is removed because of it
	repairs    []step // change the segments of the log
	removals   []step // remove or rename the other files
	quarantine []step // rename what a point-in-time recovery gives up: [Plan.Finish]

	aside   map[uint64]bool // segments to rename, not to remove: a point-in-time recovery gave them up
	sealed  uint64          // PointInTime: the segment that the newest seal names; passing: the newest durable head
	refuted bool            // PointInTime: FRONT was wrong about the first LSN or the oldest segment
	hides   bool            // PointInTime: the log ends before its first LSN, and damage may hide live records
	passing bool            // Strict has refused the log, and this examination passes damage
	dropped bool            // a live writer has dropped the oldest segments since FRONT was read

	scanner segment.Scanner // of all scans that this goroutine makes: it keeps its memory
	ahead   ahead           // the scans of other goroutines
}

// cut is where and how the log ends, and how many bytes in use follow.
type cut struct {
	tail Tail
	path string // "" if nothing is cut
	off  int64
	size int64
}

// Inspect verifies the log in dir on the operating system's file system, with several goroutines.
// It returns what the log is, and the plan that would repair it. Inspect takes no lock, changes
// nothing, and may run beside a writer. Damage is not an error: the report lists it, and
// [Plan.Refusal] is the error that Open would return. The error is a [segment.UnreadableError], another
// one of the file system, or a [segment.VersionError] for a log that a newer version wrote.
//
// Inspect flips no bit back. If the tail is ambiguous, Open may do that. It then keeps more records,
// or refuses the log for damage that the bit has hidden.
func Inspect(dir string) (*Plan, Report, error) {
	p, err := Examine(Config{Dir: dir, Full: true, Live: true})
	if err != nil {
		return nil, Report{Dir: dir}, err
	}
	return p, p.Report, nil
}

// Refusal returns nil, or the [segment.CorruptError] for which the examined mode refuses the log.
func (p *Plan) Refusal() error {
	if p.refusal == nil {
		return nil
	}
	return p.refusal
}

// Examine looks at a directory and changes nothing. Its errors are those of [Inspect].
func Examine(cfg Config) (*Plan, error) {
	if cfg.FS == nil {
		cfg.FS = vfs.OS()
	}
	if cfg.Mode != Strict {
		cfg.Full = true
	}
	p, err := examineFiles(cfg)
	if errors.Is(err, segment.ErrUnreadable) && cfg.holes == nil {
		p, err = examineAround(cfg, err)
	}
	if err == nil && p.frontHole != nil && len(p.Report.Corruptions)+len(p.Report.Passed)+len(p.Surplus) > 0 {
		return nil, p.frontHole // the slot that can be read may be the older one
	}
	return p, err
}

// examineFiles is Examine without the rules for bad sectors.
func examineFiles(cfg Config) (*Plan, error) {
	if cfg.Live {
		return examineLive(cfg)
	}
	d, err := list(cfg)
	if err != nil {
		return nil, err
	}
	p, err := examine(cfg, d)
	if err != nil {
		return nil, err
	}
	return p.salvaged(cfg)
}

// examine makes the plan for the files in d. For PointInTime it makes that of Strict, which
// [Plan.salvaged] completes.
func examine(cfg Config, d *directory) (*Plan, error) {
	if cfg.Mode == PointInTime {
		cfg.Mode = Strict
	}
	return examineIn(cfg, d, (*Plan).judge)
}

// salvaged returns p for the mode of cfg. PointInTime does what Strict does, unless Strict refuses
// the log. So does PassDamage.
func (p *Plan) salvaged(cfg Config) (*Plan, error) {
	if cfg.PassDamage && !cfg.Full && p.refusal != nil {
		return p.passed()
	}
	if cfg.Mode != PointInTime {
		return p, nil
	}
	if p.refusal != nil {
		return examineIn(cfg, p.dir, (*Plan).salvage)
	}
	p.cfg, p.Report.NewestMeta, p.NewestMetaCodec = cfg, p.Meta, p.MetaCodec
	return p, nil
}

// examineIn reads FRONT, lets decide find the segments of the log, and concludes.
func examineIn(cfg Config, d *directory, decide func(*Plan) error) (*Plan, error) {
	p := &Plan{JournalMark: d.journalMark, cfg: cfg, dir: d, aside: map[uint64]bool{}}
	p.Report.Dir, p.Report.Strays = cfg.Dir, d.strays
	if err := p.readFront(); err != nil {
		return nil, err
	}
	p.NextID = max(d.highest(), p.Front.Newest, p.Front.Trimmed) + 1
	if p.NextID > segment.MaxID {
		return nil, fmt.Errorf("recovery: %s: the next segment needs a higher id, and this is the highest: %w", segment.Path(cfg.Dir, d.highest()), fs.ErrInvalid)
	}
	if err := decide(p); err != nil {
		return nil, err
	}
	if p.Front.Ended {
		p.Report.Copy = true
		p.keepSurplus()
	}
	p.removeAll(d.leftovers...)
	d.nameAsides(p.removals)
	d.nameAsides(p.quarantine)
	p.conclude()
	return p, nil
}

// corrupt reports damage. Unless the mode is PointInTime, it refuses the log.
func (p *Plan) corrupt(e *segment.CorruptError) {
	p.Report.Corruptions = append(p.Report.Corruptions, e)
	if p.refusal == nil && p.cfg.Mode != PointInTime {
		p.refusal = e
	}
}

// conclude fills in what follows from the chain.
func (p *Plan) conclude() {
	r := &p.Report
	p.concludePassing()
	p.reportSteps()
	r.Segments = len(p.Chain)
	r.Tail, r.CutPath, r.CutAt, r.CutBytes = p.cut.tail, p.cut.path, p.cut.off, p.cut.size
	p.Next = p.Front.First
	if s := p.Last; s != nil {
		p.Next, p.Pin, p.Meta, p.MetaCodec = s.EndLSN+1, s.Pin(), s.Meta, s.MetaCodec
		r.LostFrom, r.Closed = p.Next, s.closed && s.claims.Zero
	}
	if p.Front.Ended && p.refusal == nil {
		r.Closed = true
	}
	if p.Next < p.Front.First || p.hides { // no record is left
		r.EmptyAt = p.Front.First
		p.Next, p.Pin, p.Chain = p.Front.First, segment.Pin{}, nil
	}
	r.First, r.Last = p.Front.First, max(p.Next, 1)-1 // Next is 0 if FRONT and all segments are lost
	r.Durable = min(max(r.Durable, r.First-1), r.Last)
	if r.LostFrom == 0 && (r.Tail != TailClean || r.LostTo > 0) { // no segment is left
		r.LostFrom, r.LostTo = r.Last+1, max(r.LostTo, r.Last)
	}
	if p.refusal == nil {
		p.checkExpected()
	}
	if p.refusal == nil && p.cfg.Mode == Paranoid {
		p.checkClosed()
	}
	if p.refusal == nil && p.cfg.Mode == PointInTime && p.cfg.KeepLSNs {
		p.checkReuse()
	}
	p.planProof()
}

// planProof sets Proved if the log needs no new segment: nothing is cut, and nothing is damaged. As in
// [Plan.end], zeros then keep a failed write from coming back. They share the sync of the rewrite.
func (p *Plan) planProof() {
	isWhole := p.cut.tail == TailClean && len(p.Report.Corruptions) == 0 && !p.passing && !p.GivenUp
	if !isWhole || len(p.repairs) == 0 || len(p.Chain) == 0 || p.Last.linked {
		return
	}
	if s := &p.repairs[0]; s.name == segment.Name(p.Last.ID) {
		s.zeros = min(segment.GroupHeaderSize, p.Last.Size-s.to)
		p.Proved = s.to
	}
}

// reportSteps lists the changes in the report.
func (p *Plan) reportSteps() {
	r := &p.Report
	for _, s := range slices.Concat(p.repairs, p.removals, p.quarantine) {
		switch s.kind {
		case stepRewrite:
			r.Rewritten += s.to - s.from
		case stepRemove:
			r.Removed = append(r.Removed, s.name)
		case stepAside, stepDuplicate:
			r.Quarantined = append(r.Quarantined, s.name)
		}
	}
}

// checkExpected reports damage if the log ends before the LSN that the caller expects.
func (p *Plan) checkExpected() {
	last, expected := p.Report.Last, p.cfg.ExpectLSN
	if expected <= last {
		return
	}
	p.overall = true
	e := &segment.CorruptError{Path: filepath.Join(p.cfg.Dir, segment.FrontName), LSN: last + 1,
		Reason: fmt.Sprintf("the log ends at LSN %d, but LSN %d was durable", last, expected)}
	if p.Last != nil {
		e.Path, e.Offset = p.Last.Path, p.Last.End
	}
	p.corrupt(e)
}

// checkReuse refuses a log that would give the LSNs of lost records to new ones.
func (p *Plan) checkReuse() {
	r := &p.Report
	at := slices.IndexFunc(r.Corruptions, func(c *segment.CorruptError) bool {
		return filepath.Base(c.Path) != segment.FrontName || p.overall // damage to FRONT alone loses no record
	})
	first, last := cmp.Or(r.LostFrom, r.Last+1), max(r.LostTo, p.cfg.ExpectLSN)
	isNamed := first <= last
	if at < 0 || isNamed && last <= p.cfg.CoveredLSN {
		return
	}
	lost := fmt.Sprintf("records from LSN %d on", first)
	if isNamed {
		lost = fmt.Sprintf("records %d to %d", first, last)
	}
	e := *r.Corruptions[at]
	e.Reason = fmt.Sprintf("a point-in-time recovery would give up %s, and give their LSNs to new records: set ReuseLSNs if nothing has stored them, or CoveredLSN to go on after them: %s", lost, e.Reason)
	p.refusal = &e
}

// checkClosed refuses a log that Strict would change.
func (p *Plan) checkClosed() {
	r := &p.Report
	if (!p.Renew || p.Front.Ended) && r.Tail == TailClean && len(p.front) == 0 {
		return
	}
	p.overall = true
	first := "the tail is " + r.Tail.String()
	if steps := p.all(); len(steps) > 0 {
		first = "recovery would " + steps[0].String()
	}
	e := &segment.CorruptError{Path: p.cfg.Dir, Reason: "the log was not closed in order: " + first}
	if r.CutPath != "" {
		e.Path, e.Offset, e.LSN = r.CutPath, r.CutAt, r.LostFrom
	}
	p.corrupt(e)
}

// readFront reads FRONT. Damage refuses the log. The error is one of the file system, or a
// [segment.VersionError].
func (p *Plan) readFront() error {
	path := filepath.Join(p.cfg.Dir, segment.FrontName)
	if !p.dir.front {
		if len(p.dir.segments) > 0 {
			p.corrupt(&segment.CorruptError{Path: path, Reason: "the file is missing, but there are segments"})
		}
		return nil
	}
	file, err := p.cfg.FS.Open(path, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer file.Close()
	f, whole, err := frontfile.Read(file, path)
	var damage *segment.CorruptError
	if errors.As(err, &damage) {
		p.corrupt(damage)
		return nil
	}
	if err != nil {
		return err
	}
	if f.First == 0 || f.Oldest == 0 || f.Oldest > max(1, f.Newest) || max(f.Newest, f.Trimmed) >= segment.MaxID || !f.EndInRange() {
		p.corrupt(&segment.CorruptError{Path: path, Reason: fmt.Sprintf("the file contradicts itself: first LSN %d, oldest segment %d, newest %d, trimmed %d, end %d",
			f.First, f.Oldest, f.Newest, f.Trimmed, f.End.ID)})
		return nil
	}
	p.Exists, p.Front = true, f
	if !f.Settled() { // the newer slot may be in the page cache alone
		off, end := f.Slot()
		p.front = []step{{kind: stepRewrite, name: segment.FrontName, from: off, to: end}}
	}
	p.Report.FrontDamaged = !whole
	if !whole {
		errors.As(frontfile.Verify(file, path), &p.frontHole)
	}
	p.Report.Log = f.Log.String()
	p.Report.First, p.Report.Last = f.First, f.First-1
	return nil
}

package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file finds out what damage has cost, and what each remedy would leave. giveup.go makes choices of that.

// Loss is what is left of a damaged log.
type Loss struct {
	Kind        *kind.Kind
	Range       Span // the records that a point-in-time recovery would give up
	AllReadable bool // every record can be read, so none needs to be given up

	log    content.Log
	found  readable
	hidden spans          // whole records that the owner cannot read; only from [Loss.findHidden]
	start  *recovery.Plan // how the owner's wal.Open finds the log
	ended  *recovery.Plan // of the point-in-time recovery
}

// readable sums up what a Rescue has found.
type readable struct {
	any         bool        // there is something, or something is lost
	lacksFile   bool        // a gap that no sector explains begins with its file
	beginsBadly bool        // a gap comes first
	encrypted   bool        // some of it is
	next        segment.LSN // the LSN after the last record; 0: there is none
	first       segment.LSN // of the first record or gap
	records     spans       // that can be read
	runs        []Span      // the same, but none reaches from one file into the next
	missing     spans       // that cannot
	lastGap     segment.LSN // the highest LSN at or in any gap; 0: there is none
	damaged     []string    // the files with gaps that no bad sector explains
	lastLost    segment.LSN // 0: no record is lost
	endUnknown  bool        // nothing says how many records are missing at the end

	meta       recovery.Piece // the newest one; zero: there is none
	metaLost   bool           // a gap follows it, and may have had a newer one
	recordPath string         // the file of the last record
	gapPath    string         // the file of the last gap
	hasHead    bool           // the start of a segment was read, which repeats any meta
}

func (r *readable) add(p recovery.Piece) {
	r.beginsBadly = r.beginsBadly || !r.any && p.Kind == recovery.PieceGap
	r.any = true
	r.encrypted = r.encrypted || p.Codec&segment.CodecEncrypted != 0
	r.first = cmp.Or(r.first, p.LSN)
	switch p.Kind {
	case recovery.PieceRecord:
		r.records = r.records.plus(p.LSN, p.LSN)
		if p.Path != r.recordPath || p.LSN != r.next {
			r.runs = append(r.runs, Span{First: p.LSN})
		}
		r.runs[len(r.runs)-1].Last = p.LSN
		r.recordPath = p.Path
		r.next = p.LSN + 1
		r.hasHead = r.hasHead || p.Path != r.gapPath
		r.metaLost = r.metaLost && p.Path == r.gapPath
	case recovery.PieceMeta:
		r.meta = p
		r.meta.Data = bytes.Clone(p.Data)
		r.metaLost = false
	case recovery.PieceGap:
		r.addGap(p)
	}
}

func (r *readable) addGap(p recovery.Piece) {
	r.gapPath = p.Path
	r.metaLost = true
	r.lastGap = max(p.LSN, p.Last)
	if !errors.Is(p.Why, segment.ErrUnreadable) {
		r.damaged = append(r.damaged, p.Path)
		r.lacksFile = r.lacksFile || p.Path != "" && p.Offset == 0
	}
	if p.Last >= p.LSN {
		r.missing = r.missing.plus(max(p.LSN, 1), p.Last)
		r.lastLost = p.Last
		r.endUnknown = r.endUnknown || p.Last == recovery.Unknown
	}
}

// isAll reports whether these are all records of the log.
func (r *readable) isAll(front frontfile.Front, expect segment.LSN) bool {
	return r.missing == nil && r.next > expect && r.next >= front.First
}

func (r *readable) hasMeta() bool { return r.meta.Kind == recovery.PieceMeta }

// mayLackMeta reports whether the log has metas, and damage may hide the newest one.
func (r *readable) mayLackMeta() bool { return r.hasMeta() && r.metaLost }

// findLoss reads all that is left of a damaged log.
func findLoss(ctx context.Context, log content.Log, cfg recovery.Config) (Loss, error) {
	found, err := findReadable(ctx, cfg)
	if err != nil {
		return Loss{}, err
	}
	return lossOf(ctx, log, cfg, found)
}

func findReadable(ctx context.Context, cfg recovery.Config) (found readable, err error) {
	for p, err := range recovery.Rescue(cfg) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return found, err
		}
		found.add(p)
	}
	return found, nil
}

// lossOf examines the log as its owner does, and as a point-in-time recovery does. found is what Rescue finds.
func lossOf(ctx context.Context, log content.Log, cfg recovery.Config, found readable) (l Loss, err error) {
	l = Loss{Kind: kind.Of(log.TellingMeta(found.meta)), log: log, found: found}
	l.ended, err = recovery.Examine(recovery.Config{FS: cfg.FS, Dir: cfg.Dir, Live: cfg.Live, Mode: recovery.PointInTime})
	if err != nil {
		return Loss{}, err
	}
	if !found.hasMeta() {
		l.Kind = log.Kind(ctx, nil)
	}
	passes := l.Kind.OnDamage == kind.Passes
	l.start, err = recovery.Examine(recovery.Config{FS: cfg.FS, Dir: cfg.Dir, Live: cfg.Live, PassDamage: passes})
	if err != nil {
		return Loss{}, err
	}
	report := l.ended.Report
	l.AllReadable = found.isAll(l.ended.Front, cfg.ExpectLSN)
	l.Range = Span{First: cmp.Or(report.LostFrom, report.Last+1), Last: report.LostTo}
	if l.Range.Last < l.Range.First || found.endUnknown {
		l.Range.Last = recovery.Unknown
	}
	l.Range.Last = max(l.Range.Last, max(found.next, 1)-1) // a second damage may hide later records from the examination
	return l, nil
}

// findHidden finds the whole records that the owner's open log cannot read.
func (l *Loss) findHidden(ctx context.Context, cfg recovery.Config) {
	o := wal.Options{FS: cfg.FS, ReadOnly: true, Codec: keyring.AsStored, PassDamage: l.Kind.OnDamage == kind.Passes}
	owner.Grant(&o, owner.Tool)
	log, err := wal.Open(cfg.Dir, &o)
	if err != nil { // then the owner reads nothing at all
		return
	}
	defer log.Close() // it was only read
	l.hidden = joined(append(l.hidden, hiddenIn(ctx, log, l.found.runs)...))
}

// unread returns the records that the owner cannot read.
func (l Loss) unread() spans { return joined(slices.Concat(l.found.missing, l.hidden)) }

// hiddenIn returns those of the whole records that log cannot read. A damaged start of a segment hides the records of
// that segment, and where the one before it ends.
func hiddenIn(ctx context.Context, log *wal.Log, runs []Span) (hidden spans) {
	var buf []byte
	isHidden := func(lsn segment.LSN) bool {
		var err error
		buf, err = log.Read(lsn, buf[:0])
		return errors.Is(err, segment.ErrCorrupt)
	}
	for _, run := range runs {
		if !isHidden(run.First) && !isHidden(run.Last) {
			continue
		}
		for lsn := run.First; lsn <= run.Last && ctx.Err() == nil; lsn++ {
			if isHidden(lsn) {
				hidden = hidden.plus(lsn, lsn)
			}
		}
	}
	return hidden
}

// Outlook says whether the owner starts with the log as it is.
type Outlook string

// The outlooks.
const (
	Refuses  Outlook = "no"
	MayStart Outlook = "maybe" // that depends on files outside of the log, or on what walctl cannot read
	Starts   Outlook = "yes"
)

// startOfOwner returns the outlook if the owner can read all records that found has.
func (l Loss) startOfOwner() Outlook {
	policy := l.Kind.OnDamage
	oldest := l.Kind.Oldest(l.newestMeta())
	switch {
	case policy == kind.Salvages:
		return MayStart
	case l.start.Refusal() != nil, policy == kind.Refuses:
		return Refuses
	case policy == kind.Opens, policy == kind.Passes:
		return Starts
	case oldest == 0:
		return MayStart
	case l.found.lastLost < oldest:
		return Starts
	}
	return Refuses
}

// startBesideDamage is startOfOwner for a log in which damage may also hide whole records, or stop a replay.
func (l Loss) startBesideDamage() Outlook {
	outlook := l.startOfOwner()
	oldest := l.Kind.Oldest(l.newestMeta())
	mayMeetIt := l.Kind.OnDamage == kind.Replays && (l.found.lastGap >= oldest || l.hidden != nil && l.hidden[len(l.hidden)-1].Last >= oldest)
	mayNotMeetIt := l.Kind.OnDamage == kind.Refuses || l.Kind.OnDamage == kind.Replays && l.found.endUnknown
	if l.start.Refusal() == nil && mayNotMeetIt || l.start.Exists && l.isOwnerUnknown() {
		return MayStart
	}
	if outlook != Refuses && (mayMeetIt || l.isOwnerHidden() || l.Kind.HasStreams) {
		return MayStart
	}
	return outlook
}

// needsKeys reports whether walctl lacks the keys to a set. It then cannot say what a step costs.
func (l Loss) needsKeys() bool {
	return l.Kind.HasStreams && l.found.encrypted && !l.log.Keys.HasKeys()
}

// isOwnerUnknown reports whether the damage may have taken all metas, and with them the name of the log's owner.
func (l Loss) isOwnerUnknown() bool {
	return l.Kind == kind.Plain && !l.found.hasMeta() && !l.found.hasHead
}

// isOwnerHidden reports whether only a key could tell an adapter's log from a plain one.
func (l Loss) isOwnerHidden() bool { return l.found.meta.Codec != 0 && l.newestMeta() == nil }

// newestMeta returns the part of the newest readable meta that tells its kind.
func (l Loss) newestMeta() []byte { return l.log.TellingMeta(l.found.meta) }

// importRefusal returns why the owner would refuse a new log with the readable records from first on.
func (l Loss) importRefusal(first segment.LSN) error {
	last := max(l.found.next, first) - 1
	if !l.found.endUnknown {
		last = max(last, l.found.lastLost)
	}
	return l.log.OwnerWouldRefuse(l.Kind, l.newestMeta(), first, last)
}

var (
	errPasses = errors.New("that would give up sound items too, and a start loses only the damaged ones")
	errOfSet  = errors.New("that would undo the later truncations and appends of all streams")
)

// refusal judges a recovery that leaves the records first to last. It also takes the meta back to the time of the damage.
func (l Loss) refusal(first, last segment.LSN) error {
	if l.Kind.OnDamage == kind.Passes {
		return errPasses
	}
	if l.Kind.HasStreams {
		return errOfSet
	}
	meta := l.log.TellingMeta(content.MetaOf(l.ended))
	if l.ended.Meta == nil && l.Kind.BlankMeta != nil && l.ended.Report.Corruptions != nil { // Open writes it only after damage
		meta = l.Kind.BlankMeta(first)
	}
	return l.log.OwnerWouldRefuse(l.Kind, meta, first, last)
}

// endLosesMeta reports whether the point-in-time recovery may take the meta back.
func (l Loss) endLosesMeta() bool {
	if !l.found.hasMeta() {
		return l.isOwnerUnknown()
	}
	return l.found.metaLost || !bytes.Equal(l.found.meta.Data, l.ended.Meta)
}

package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file finds out what damage has cost, and what each remedy would leave. advice.go chooses among the remedies.

// Loss is what is left of a damaged log.
type Loss struct {
	Kind        *kind.Kind
	Range       Range // the records that a point-in-time recovery would give up
	AllReadable bool  // every record can be read, so none needs to be given up

	log   content.Log
	found readable
	start *recovery.Plan // how the owner's wal.Open finds the log
	ended *recovery.Plan // of the point-in-time recovery

	// If drafts stand for files with bad sectors.
	outlook *outlook // of the owner, with the files themselves
	readErr error    // of its Open then; may be nil
	from    string   // the copy that has filled parts of the drafts; "": none
}

// readable sums up what a Rescue has found.
type readable struct {
	any        bool        // there is something, or something is lost
	next       segment.LSN // the LSN after the last record; 0: there is none
	lost       int         // gaps with records
	lastLost   segment.LSN // 0: no record is lost
	endUnknown bool        // nothing says how many records are missing at the end

	meta     recovery.Piece // the newest one; zero: there is none
	metaLost bool           // a gap follows it, and may have had a newer one
	gapPath  string         // the file of the last gap
	hasHead  bool           // the start of a segment was read, which repeats any meta

	hidden hidden
}

// hidden finds the whole records that an open log may be unable to read. A damaged start of a segment hides the
// records of that segment, and where the one before it ends.
type hidden struct {
	first, last segment.LSN // of all such records; 0: there are none

	path      string      // the file of the last record
	fileFirst segment.LSN // its first record
	headless  string      // the last file whose start is damaged
}

func (h *hidden) add(p recovery.Piece, next segment.LSN) {
	switch {
	case p.Kind == recovery.PieceGap && p.Offset <= segment.HeaderSize:
		h.headless = p.Path
		if h.path != "" {
			h.hide(h.fileFirst, next-1)
		}
	case p.Kind == recovery.PieceRecord && p.Path != h.path:
		h.path = p.Path
		h.fileFirst = p.LSN
	}
	if p.Kind == recovery.PieceRecord && p.Path == h.headless {
		h.hide(h.fileFirst, p.LSN)
	}
}

func (h *hidden) hide(first, last segment.LSN) {
	h.first = cmp.Or(h.first, first)
	h.last = last
}

func (r *readable) add(p recovery.Piece) {
	r.any = true
	r.hidden.add(p, r.next)
	switch p.Kind {
	case recovery.PieceRecord:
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
	if p.Last >= p.LSN {
		r.lost++
		r.lastLost = p.Last
		r.endUnknown = r.endUnknown || p.Last == recovery.Unknown
	}
}

// isAll reports whether these are all records of the log.
func (r *readable) isAll(front segment.Front, expect segment.LSN) bool {
	return r.lost == 0 && r.next > expect && r.next >= front.First
}

func (r *readable) hasMeta() bool { return r.meta.Kind == recovery.PieceMeta }

// mayLackMeta reports whether the log has metas, and damage may hide the newest one.
func (r *readable) mayLackMeta() bool { return r.hasMeta() && r.metaLost }

// FindLoss reads all that is left of a damaged log.
func FindLoss(ctx context.Context, log content.Log, cfg recovery.Config) (Loss, error) {
	var found readable
	for p, err := range recovery.Rescue(cfg) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return Loss{}, err
		}
		found.add(p)
	}
	return lossOf(ctx, log, cfg, found)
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
	l.Range = Range{cmp.Or(report.LostFrom, report.Last+1), report.LostTo}
	if l.Range.Last < l.Range.First || found.endUnknown {
		l.Range.Last = recovery.Unknown
	}
	return l, nil
}

// Summary says in a sentence what is left after a repair.
func (l Loss) Summary() string {
	switch {
	case !l.AllReadable:
		return "durable records are lost"
	case l.found.mayLackMeta():
		return lostMetaSummary
	}
	return "the log is still damaged, although every record can be read"
}

const lostMetaSummary = "the log is damaged, and its newest meta may be lost"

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

// EndRefusal returns why the log must not end before the damage, or nil.
func (l Loss) EndRefusal() error { return l.refusal(l.ended.Report.First, l.ended.Report.Last) }

// DropAllRefusal is EndRefusal for a log that has no record left, and goes on after the range.
func (l Loss) DropAllRefusal() error { return l.refusal(l.Range.Last+1, l.Range.Last) }

var errPasses = errors.New("-accept-loss would give up sound items too, and a start loses only the damaged ones")

// refusal judges a recovery that leaves the records first to last. It also takes the meta back to the time of the damage.
func (l Loss) refusal(first, last segment.LSN) error {
	if l.Kind.OnDamage == kind.Passes {
		return errPasses
	}
	meta := l.log.TellingMeta(content.MetaOf(l.ended))
	if l.ended.Meta == nil && l.Kind.BlankMeta != nil {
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

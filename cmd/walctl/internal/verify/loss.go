package verify

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/kind"
	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Loss is what a point-in-time recovery of a damaged log would cost.
type Loss struct {
	Range       Range // the records that it would give up
	AllReadable bool  // every record can be read, so none needs to be given up

	plan    *recovery.Plan
	found   readable
	passing *recovery.Plan // how the log opens as a queue; nil: it is none
}

// readable sums up what a Rescue has found.
type readable struct {
	any        bool        // there is something, or something is lost
	next       segment.LSN // the LSN after the last record; 0: there is none
	lost       int         // gaps with records
	endUnknown bool        // nothing says how many records are missing at the end

	lastLost segment.LSN // 0: no record is lost
	root     []byte      // the newest root of a machine; nil: the log has none
	isQueue  bool
}

func (r *readable) add(p recovery.Piece) {
	r.any = true
	switch {
	case p.Kind == recovery.PieceRecord:
		r.next = p.LSN + 1
	case p.Kind == recovery.PieceMeta && kind.OfPiece(p) == kind.Machine:
		r.root = bytes.Clone(codec.Visible(p.Codec, p.Data))
	case p.Kind == recovery.PieceMeta && kind.OfPiece(p).OnDamage == kind.Passes:
		r.isQueue = true
	case p.Kind == recovery.PieceGap && p.Last >= p.LSN:
		r.lost++
		r.lastLost = p.Last
		r.endUnknown = r.endUnknown || p.Last == recovery.Unknown
	}
}

// isAll reports whether these are all records of the log.
func (r *readable) isAll(front segment.Front, expect segment.LSN) bool {
	return r.lost == 0 && r.next > expect && r.next >= front.First
}

// FindLoss reads all that is left of a damaged log.
func FindLoss(cfg recovery.Config) (Loss, error) {
	var found readable
	for p, err := range recovery.Rescue(cfg) {
		if err != nil {
			return Loss{}, err
		}
		found.add(p)
	}
	return lossOf(cfg, found)
}

// lossOf examines the log as a point-in-time recovery does. found is what Rescue finds.
func lossOf(cfg recovery.Config, found readable) (Loss, error) {
	expect := cfg.ExpectLSN
	cfg.Mode = recovery.PointInTime
	cfg.ExpectLSN = 0
	plan, err := recovery.Examine(cfg)
	if err != nil {
		return Loss{}, err
	}
	l := Loss{plan: plan, Range: Range{plan.Report.LostFrom, plan.Report.LostTo}, found: found,
		AllReadable: found.isAll(plan.Front, expect)}
	if l.Range.Last < l.Range.First || found.endUnknown {
		l.Range.Last = recovery.Unknown
	}
	if found.isQueue {
		l.passing, err = recovery.Examine(recovery.Config{FS: cfg.FS, Dir: cfg.Dir, Live: cfg.Live, PassDamage: true})
	}
	return l, err
}

// IsQueue reports whether the log is a queue.
func (l Loss) IsQueue() bool { return l.found.isQueue }

// HasMachine reports whether the log has a state machine.
func (l Loss) HasMachine() bool { return l.found.root != nil }

// RuinsMachine reports whether the log has a machine that cannot open after the recovery.
func (l Loss) RuinsMachine() bool { return l.ruins(l.plan.Report.First, l.plan.Report.Last) }

// DropAllRuinsMachine is RuinsMachine for a recovery that leaves no record, and goes on after the range.
func (l Loss) DropAllRuinsMachine() bool { return l.ruins(l.Range.Last+1, l.Range.Last) }

// ruins reports whether the log has a machine that cannot open if the recovery leaves the records first to last.
// The recovery also takes the root back to the time of the damage.
func (l Loss) ruins(first, last segment.LSN) bool {
	return l.found.root != nil && kind.Machine.Check(content.VisibleMeta(l.plan), first, last) != nil
}

// fromAdvice comes before the directory of the log.
const fromAdvice = "To take what is damaged from a backup or another copy: walctl repair -from COPY "

// adviceBeforeRepair names no range to give up, since a repair may make it smaller.
func (l Loss) adviceBeforeRepair(dir string) []string {
	lines, _ := l.remedies(dir)
	return slices.Insert(lines, 0, "To repair what can be repaired without any loss: walctl repair "+words.Quoted(dir))
}

// AdviceAfterRepair says what to do about the damage that a repair has left in dir.
func (l Loss) AdviceAfterRepair(dir string) []string {
	lines, mayGiveUp := l.remedies(dir)
	if !mayGiveUp {
		return lines
	}
	return append(lines, fmt.Sprintf("To end it there: walctl repair -accept-loss %s -reuse-lsns %s", l.Range, words.Quoted(dir)))
}

// remedies says how to get records back. mayGiveUp is true if it also makes sense to end the log at the damage.
func (l Loss) remedies(dir string) (lines []string, mayGiveUp bool) {
	dir = words.Quoted(dir)
	lines = append(lines, fromAdvice+dir, "To save every record that can be read: walctl recover "+dir+" OUT")
	if l.found.isQueue {
		return append(lines, l.queueAdvice()...), false
	}
	if l.keepsMachine() {
		return append(lines, importAdvice), false
	}
	if l.AllReadable && l.found.root == nil {
		lines = append(lines, "No record is missing in OUT. To make a whole log of it: walctl import OUT NEW")
	}
	if l.RuinsMachine() {
		return append(lines, l.MachineAdvice()), false
	}
	if l.storeMayCover() {
		lines = append(lines, l.storeAdvice())
	}
	lines = append(lines, "Before the first damage, the log has "+words.Span(l.plan.Report.First, l.plan.Report.Last))
	return lines, true
}

const importAdvice = "Nothing is lost: the state machine opens with a new log. After walctl recover: walctl import OUT NEW"

// keepsMachine reports whether the log has a machine whose whole state a plain import keeps.
func (l Loss) keepsMachine() bool {
	return l.AllReadable && kind.Machine.Check(l.found.root, l.plan.Front.First, l.found.next-1) == nil
}

// MachineAdvice says what to do for a machine that the recovery would ruin.
func (l Loss) MachineAdvice() string {
	if l.storeMayCover() {
		return l.storeAdvice() + ". Otherwise restore a backup or an archive"
	}
	if l.keepsMachine() {
		return importAdvice
	}
	root, err := machinefmt.ParseRoot(l.found.root)
	if err == nil && l.found.lastLost <= root.Covered && root.Covered+1 >= l.plan.Front.First {
		return fmt.Sprintf("Nothing is lost: the snapshot covers the damage. After walctl recover: walctl import -from %d OUT NEW",
			root.Covered+1)
	}
	return "The state machine has no whole state before the damage. " + kind.Machine.Restore
}

// storeMayCover reports whether the log has a machine with a store, which may have saved the lost records.
func (l Loss) storeMayCover() bool {
	root, _ := machinefmt.ParseRoot(l.found.root) // an error leaves no kind
	return root.Kind == machinefmt.InStore && l.found.lastLost != 0 && !l.found.endUnknown
}

func (l Loss) storeAdvice() string {
	return fmt.Sprintf("If the machine's store has saved LSN %d, nothing is lost. "+
		"After walctl recover: walctl import -from %d OUT NEW", l.found.lastLost, l.found.lastLost+1)
}

// queueAdvice says what is left to do for a damaged queue, after the advice for any log.
func (l Loss) queueAdvice() []string {
	lines := []string{"To make a sound queue of OUT, with the same IDs and consumers: walctl import OUT NEW"}
	if err := l.passing.Refusal(); err != nil {
		return append(lines, "As it is, the queue does not open: "+words.Plain(err))
	}
	lines = append(lines,
		"The queue also opens as it is. Its consumers then pass the damaged items for good, so try a repair first.")
	if l.passing.Report.MetaUnknown {
		lines = append(lines, kind.Queue.LostMeta)
	}
	if l.passing.Report.EndUnknown {
		lines = append(lines, fmt.Sprintf("Items after %d may be lost uncounted, and new items get their IDs.", l.passing.Report.Last))
	}
	return lines
}

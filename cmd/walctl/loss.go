package main

import (
	"bytes"
	"fmt"
	"math"
	"strings"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// loss is what a point-in-time recovery of a damaged log would cost.
type loss struct {
	plan        *recovery.Plan
	first, last segment.LSN // the records that it would give up; last may be recovery.Unknown
	readable    bool        // every record can be read, so none needs to be given up
	found       readable
	passing     *recovery.Plan // how the log opens as a queue; nil: it is none
}

// readable sums up what a Rescue has found.
type readable struct {
	any  bool        // there is something, or something is lost
	next segment.LSN // the LSN after the last record; 0: there is none
	lost int         // gaps with records
	open bool        // nothing says how many records are missing at the end

	lastLost segment.LSN // 0: no record is lost
	root     []byte      // the newest root of a machine; nil: the log has none
	isQueue  bool
}

func (r *readable) add(p recovery.Piece) {
	r.any = true
	switch {
	case p.Kind == recovery.PieceRecord:
		r.next = p.LSN + 1
	case p.Kind == recovery.PieceMeta && isMachineRoot(p):
		r.root = bytes.Clone(codec.Visible(p.Codec, p.Data))
	case p.Kind == recovery.PieceMeta && isLedger(p):
		r.isQueue = true
	case p.Kind == recovery.PieceGap && p.Last >= p.LSN:
		r.lost++
		r.lastLost = p.Last
		r.open = r.open || p.Last == recovery.Unknown
	}
}

// isAll reports whether these are all records of the log.
func (r *readable) isAll(front segment.Front, expect segment.LSN) bool {
	return r.lost == 0 && r.next > expect && r.next >= front.First
}

// lossOf examines the log as a point-in-time recovery does. found is what Rescue finds.
func (t *tool) lossOf(cfg recovery.Config, found readable) (loss, error) {
	expect := cfg.ExpectLSN
	cfg.Mode, cfg.ExpectLSN = recovery.PointInTime, 0
	plan, err := recovery.Examine(cfg)
	if err != nil {
		return loss{}, err
	}
	l := loss{plan: plan, first: plan.Report.LostFrom, last: plan.Report.LostTo, found: found,
		readable: found.isAll(plan.Front, expect)}
	if l.last < l.first || found.open {
		l.last = recovery.Unknown
	}
	if found.isQueue {
		l.passing, err = recovery.Examine(recovery.Config{FS: cfg.FS, Dir: cfg.Dir, Live: cfg.Live, PassDamage: true})
	}
	return l, err
}

// rescue returns what can be read.
func rescue(cfg recovery.Config) (found readable, err error) {
	for p, err := range recovery.Rescue(cfg) {
		if err != nil {
			return found, err
		}
		found.add(p)
	}
	return found, nil
}

// fromAdvice comes before the directory of the log.
const fromAdvice = "To take what is damaged from a backup or another copy: walctl repair -from COPY "

// advice says what to do about the damage to the log in dir. Before a repair it names no range to give
// up, since a repair may make it smaller.
func (l loss) advice(dir string, repaired bool) (lines []string) {
	dir = quoted(dir)
	if !repaired {
		lines = append(lines, "To repair what can be repaired without any loss: walctl repair "+dir)
	}
	lines = append(lines, fromAdvice+dir, "To save every record that can be read: walctl recover "+dir+" OUT")
	if l.found.isQueue {
		return append(lines, l.queueAdvice()...)
	}
	if l.keepsMachine() {
		return append(lines, importAdvice)
	}
	if l.readable && l.found.root == nil {
		lines = append(lines, "No record is missing in OUT. To make a whole log of it: walctl import OUT NEW")
	}
	if l.ruins(l.plan.Report.First, l.plan.Report.Last) {
		return append(lines, l.machineAdvice())
	}
	if l.storeMayCover() {
		lines = append(lines, l.storeAdvice())
	}
	lines = append(lines, "Before the first damage, the log has "+span(l.plan.Report.First, l.plan.Report.Last))
	if repaired {
		lines = append(lines, fmt.Sprintf("To end it there: walctl repair -accept-loss %s -reuse-lsns %s", l, dir))
	}
	return lines
}

const importAdvice = "Nothing is lost: the state machine opens with a new log. After walctl recover: walctl import OUT NEW"

// keepsMachine reports whether the log has a machine whose whole state a plain import keeps.
func (l loss) keepsMachine() bool {
	return l.readable && checkRemains(l.found.root, l.plan.Front.First, l.found.next-1) == nil
}

// ruins reports whether the log has a machine that cannot open if the recovery leaves the records first to last.
// The recovery also takes the root back to the time of the damage.
func (l loss) ruins(first, last segment.LSN) bool {
	return l.found.root != nil && checkRemains(visibleMeta(l.plan), first, last) != nil
}

// machineAdvice says what to do for a machine that the recovery would ruin.
func (l loss) machineAdvice() string {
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
	return "The state machine has no whole state before the damage. " + restoreAdvice
}

// storeMayCover reports whether the log has a machine with a store, which may have saved the lost records.
func (l loss) storeMayCover() bool {
	root, _ := machinefmt.ParseRoot(l.found.root) // an error leaves no kind
	return root.Kind == machinefmt.InStore && l.found.lastLost != 0 && !l.found.open
}

func (l loss) storeAdvice() string {
	return fmt.Sprintf("If the machine's store has saved LSN %d, nothing is lost. "+
		"After walctl recover: walctl import -from %d OUT NEW", l.found.lastLost, l.found.lastLost+1)
}

// quoted returns the path as a shell takes it.
func quoted(path string) string {
	isPlain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r > 0x7f || strings.ContainsRune("/\\:._-+,@%=", r)
	}
	if path != "" && strings.IndexFunc(path, func(r rune) bool { return !isPlain(r) }) < 0 {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// String returns the range as -accept-loss takes it.
func (l loss) String() string {
	if l.last == recovery.Unknown {
		return fmt.Sprintf("%d-", l.first)
	}
	return fmt.Sprintf("%d-%d", l.first, l.last)
}

// parseRange returns the LSNs of FIRST-LAST, or of FIRST-, which has no end.
func parseRange(s string) (first, last segment.LSN, err error) {
	from, to, found := strings.Cut(s, "-")
	a, err := human.Uint(from, math.MaxUint64)
	b := uint64(recovery.Unknown)
	if err == nil && to != "" {
		b, err = human.Uint(to, math.MaxUint64)
	}
	if !found {
		return 0, 0, fmt.Errorf("%q is no range of LSNs: want FIRST-LAST", s)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%q is no range of LSNs: %w", s, err)
	}
	return segment.LSN(a), segment.LSN(b), nil
}

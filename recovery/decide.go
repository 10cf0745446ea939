package recovery

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// segmentRole is the place of a segment in the log.
type segmentRole uint8

// The roles.
const (
	roleLast    segmentRole = iota // the newest segment whose opening group verifies
	roleEarlier                    // older than the last segment
	roleBeyond                     // newer than the last segment
	anyRole                        // in the table
)

// fileState is what became of a segment's file.
type fileState uint8

// The states of a file.
const (
	fileSound      fileState = iota
	fileHeaderless           // neither copy of the header verifies, or it is another segment's
	fileAbsent
	fileShort // shorter than its full size, and nothing durable allows that
	fileStates
)

// facts is all that is known of one segment when it is judged.
type facts struct {
	role segmentRole
	file fileState

	// below: X < W, or records before the log's first LSN are missing, which were durable when
	// FRONT was written. Of a segment beyond the last one: a header in it claims that its opening
	// group was durable.
	below bool

	// torn: a byte from X on is not zero, or X is inside a group. Of an earlier segment: X is
	// before its end.
	torn bool

	// sealed: a seal verifies at X or after it.
	sealed bool

	// unproved: no watermark covers the last frame before the end.
	unproved bool
}

// action is what the recovery does with a segment.
type action uint8

// The actions.
const (
	actKeep action = iota
	actRewrite
	actCut
	actRewriteAndCut
	actRemove
	actRefuse
)

func (a action) rewrites() bool { return a == actRewrite || a == actRewriteAndCut }
func (a action) cuts() bool     { return a == actCut || a == actRewriteAndCut }

// fact is a condition of a row on one truth value.
type fact uint8

const (
	either fact = iota
	yes
	no
)

func (c fact) holds(v bool) bool { return c == either || (c == yes) == v }

// rule is a row of the decision table.
type rule struct {
	label    string
	role     segmentRole
	file     fileState
	below    fact
	torn     fact
	sealed   fact
	unproved fact
	action   action
	why      string
}

// table is the decision table of the package comment. Exactly one row matches each combination of
// facts.
var table = []rule{
	{"@A", anyRole, fileShort, either, either, either, either, actRefuse, "the file was cut short"},
	{"@B", anyRole, fileAbsent, either, either, either, either, actRefuse, "the file is missing"},
	{"@C", anyRole, fileHeaderless, either, either, either, either, actRefuse, "the file has no valid header"},
	{"@D", roleLast, fileSound, either, either, yes, either, actRefuse, "the segment after it is missing"},
	{"@E", roleLast, fileSound, yes, either, no, either, actRefuse, "synced data is damaged or missing"},
	{"@F", roleLast, fileSound, no, no, no, no, actKeep, "all of it was synced"},
	{"@G", roleLast, fileSound, no, no, no, yes, actRewrite, "its end may not be synced"},
	{"@H", roleLast, fileSound, no, yes, no, no, actCut, "the last write was interrupted"},
	{"@I", roleLast, fileSound, no, yes, no, yes, actRewriteAndCut, "unsynced writes were interrupted"},
	{"@J", roleEarlier, fileSound, yes, either, either, either, actRefuse, "synced data is damaged or missing"},
	{"@K", roleEarlier, fileSound, no, no, either, no, actKeep, "all of it was synced"},
	{"@L", roleEarlier, fileSound, no, no, either, yes, actRewrite, "its end may not be synced"},
	{"@M", roleEarlier, fileSound, no, yes, either, either, actRewriteAndCut, "a crash lost unsynced data"},
	{"@N", roleBeyond, fileSound, yes, either, either, either, actRefuse, "synced opening group is damaged"},
	{"@O", roleBeyond, fileSound, no, no, either, either, actRemove, "it was never used"},
	{"@P", roleBeyond, fileSound, no, yes, either, either, actRemove, "its first write was interrupted"},
}

func (r *rule) matches(f facts) bool {
	return (r.role == anyRole || r.role == f.role) && r.file == f.file &&
		r.below.holds(f.below) && r.torn.holds(f.torn) && r.sealed.holds(f.sealed) && r.unproved.holds(f.unproved)
}

// decide returns the row of the table that matches f.
func decide(f facts) rule {
	for _, r := range table {
		if r.matches(f) {
			return r
		}
	}
	panic("recovery: no row for these facts") // TestEveryCombinationMatchesOneRow
}

// wasDurable reports whether the watermark w covers the byte at x. This is X < W of the package comment:
// if that byte does not verify, it is damaged, and no crash has torn it.
func wasDurable(x, w int64) bool { return x < w }

// provesOpening reports whether the watermark w covers the opening group of its segment. The log syncs its
// segments in their order, so all earlier segments were durable too.
func provesOpening(w int64) bool { return wasDurable(segment.HeaderSize, w) }

// isMarkOfClose reports whether the log was closed in order after g.
func isMarkOfClose(g segment.Group) bool {
	return g.Kind == segment.KindMark && g.Flags&segment.FlagClean != 0
}

// restFacts returns the facts that the bytes from x on show by themselves. c describes these bytes.
func restFacts(role segmentRole, x int64, c segment.Claims) facts {
	return facts{role: role, below: wasDurable(x, c.Durable), torn: !c.Zero, sealed: c.Sealed}
}

// lastFacts returns the facts of the last segment of the log.
func (s *Scan) lastFacts() facts {
	return facts{
		role:     roleLast,
		file:     s.fileState(),
		below:    s.below(),
		torn:     !s.claims.Zero || s.inGroup,
		sealed:   s.claims.Sealed,
		unproved: s.EndFrame > s.Proved,
	}
}

// earlierFacts returns the facts of a segment that a later one ends at s.pin. proved says that
// something newer proves all of the segment durable.
func (s *Scan) earlierFacts(proved bool) facts {
	s.Proved = min(s.Proved, s.pin.Length)
	if s.prove(s.pin.Durable); proved || s.claims.Sealed {
		s.prove(s.pin.Length)
	}
	s.proveEnd()
	f := facts{role: roleEarlier, sealed: s.claims.Sealed, unproved: s.EndFrame > s.Proved}
	if s.whole() {
		return f
	}
	f.torn, f.below = true, s.below()
	if s.X == s.pin.Length { // all groups verify, but the pin names others
		f.below, s.why = true, &segment.CorruptError{Path: s.Path, Offset: s.X, LSN: s.EndLSN + 1,
			Reason: "the next segment follows another group: checksum of the last group", Stored: s.endChain, Computed: s.pin.Chain}
		return f
	}
	f.file = s.fileState()
	return f
}

// whole reports whether the segment verifies up to its pin and has the groups that the pin names.
func (s *Scan) whole() bool {
	return s.X == s.pin.Length && s.endsWith(*s.pin)
}

// endsWith reports whether the last group and the last record of the segment are those that pin names.
func (s *Scan) endsWith(pin segment.Pin) bool {
	return s.endChain == pin.Chain && s.EndLSN == pin.Last
}

// below returns the fact [facts.below].
func (s *Scan) below() bool { return wasDurable(s.X, s.Proved) || s.endsTooEarly() }

// endsTooEarly reports whether records before the log's first LSN are missing at the end. They were
// durable when FRONT was written.
func (s *Scan) endsTooEarly() bool { return s.EndLSN+1 < s.frontLSN }

// fileState returns what became of the file of a segment whose end nothing newer confirms.
func (s *Scan) fileState() fileState {
	if !s.isShort() || s.claims.Sealed || wasDurable(s.X, s.Proved) && s.Size > s.closedAt {
		return fileSound
	}
	return fileShort
}

// damage returns the error for what does not verify at X. f is what the scan found.
func (s *Scan) damage(f facts) *segment.CorruptError {
	e := segment.CorruptError{Path: s.Path, Offset: s.X, LSN: s.EndLSN + 1}
	var at *segment.CorruptError
	if errors.As(s.why, &at) {
		e = *at
	}
	if f.file == fileShort {
		return s.short(e.Offset, e.LSN)
	}
	e.ValidBeyond = true
	return &e
}

// isShort reports whether the file is smaller than FRONT and its header allow.
func (f *segmentFile) isShort() bool { return f.Size < f.least }

// short returns the error for a file that is shorter than it may be.
func (f *segmentFile) short(off int64, lsn LSN) *segment.CorruptError {
	return &segment.CorruptError{Path: f.Path, Offset: off, LSN: lsn, Reason: fmt.Sprintf("it has %d bytes of at least %d", f.Size, f.least)}
}

// tail says how the segment ends, and returns the last LSN that may be lost with what follows.
func (s *Scan) tail() (t Tail, lost LSN) {
	if s.claims.Zero && !s.inGroup {
		return TailClean, s.EndLSN
	}
	lost = max(s.EndLSN, s.claims.Last)
	if s.inGroup {
		lost = max(lost, s.groupLast)
	}
	if s.inGroup && s.groupEnd > s.Size {
		return TailTorn, lost
	}
	return tornOrAmbiguous(s.X, s.claims), lost
}

// tornOrAmbiguous classifies a tail that begins at x. No header of a group or of a frame is all
// zero, and damage does not make it so. So zeros at x show that a write was interrupted.
func tornOrAmbiguous(x int64, c segment.Claims) Tail {
	if c.Zero || c.First >= x+segment.FrameHeaderSize {
		return TailTorn
	}
	return TailAmbiguous
}

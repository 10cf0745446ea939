package recovery

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// Role is the place of a segment in the log.
type Role uint8

// The roles.
const (
	RoleLast    Role = iota // the newest segment whose opening group verifies
	RoleEarlier             // older than the last segment
	RoleBeyond              // newer than the last segment
	anyRole                 // in the table
)

// FileState is what became of a segment's file.
type FileState uint8

// The states of a file.
const (
	FileSound      FileState = iota
	FileHeaderless           // neither copy of the header verifies, or it is another segment's
	FileAbsent
	FileShort // shorter than its full size, and nothing durable allows that
	fileStates
)

// Facts is all that is known of one segment when it is judged.
type Facts struct {
	Role Role
	File FileState

	// Below: X < W, or records before the log's first LSN are missing, which were durable when
	// FRONT was written. Of a segment beyond the last one: a header in it claims that its opening
	// group was durable.
	Below bool

	// Torn: a byte from X on is not zero, or X is inside a group. Of an earlier segment: X is
	// before its end.
	Torn bool

	// Sealed: a seal verifies at X or after it.
	Sealed bool

	// Unproved: no watermark covers the last frame before the end.
	Unproved bool
}

// Action is what the recovery does with a segment.
type Action uint8

// The actions.
const (
	Keep Action = iota
	Rewrite
	Cut
	RewriteAndCut
	Remove
	Refuse
)

func (a Action) rewrites() bool { return a == Rewrite || a == RewriteAndCut }
func (a Action) cuts() bool     { return a == Cut || a == RewriteAndCut }

// fact is a condition of a row on one truth value.
type fact uint8

const (
	either fact = iota
	yes
	no
)

func (c fact) holds(v bool) bool { return c == either || (c == yes) == v }

// Row is one line of the decision table.
type Row struct {
	Label  string
	Action Action
	Why    string
}

// rule is a row with its conditions.
type rule struct {
	Label    string
	role     Role
	file     FileState
	below    fact
	torn     fact
	sealed   fact
	unproved fact
	Action   Action
	Why      string
}

// table is the decision table of the package comment. Exactly one row matches each combination of
// facts.
var table = []rule{
	{"@A", anyRole, FileShort, either, either, either, either, Refuse, "the file was cut short"},
	{"@B", anyRole, FileAbsent, either, either, either, either, Refuse, "the file is missing"},
	{"@C", anyRole, FileHeaderless, either, either, either, either, Refuse, "the file has no valid header"},
	{"@D", RoleLast, FileSound, either, either, yes, either, Refuse, "the segment after it is missing"},
	{"@E", RoleLast, FileSound, yes, either, no, either, Refuse, "synced data is damaged or missing"},
	{"@F", RoleLast, FileSound, no, no, no, no, Keep, "all of it was synced"},
	{"@G", RoleLast, FileSound, no, no, no, yes, Rewrite, "its end may not be synced"},
	{"@H", RoleLast, FileSound, no, yes, no, no, Cut, "the last write was interrupted"},
	{"@I", RoleLast, FileSound, no, yes, no, yes, RewriteAndCut, "unsynced writes were interrupted"},
	{"@J", RoleEarlier, FileSound, yes, either, either, either, Refuse, "synced data is damaged or missing"},
	{"@K", RoleEarlier, FileSound, no, no, either, no, Keep, "all of it was synced"},
	{"@L", RoleEarlier, FileSound, no, no, either, yes, Rewrite, "its end may not be synced"},
	{"@M", RoleEarlier, FileSound, no, yes, either, either, RewriteAndCut, "a crash lost unsynced data"},
	{"@N", RoleBeyond, FileSound, yes, either, either, either, Refuse, "synced opening group is damaged"},
	{"@O", RoleBeyond, FileSound, no, no, either, either, Remove, "it was never used"},
	{"@P", RoleBeyond, FileSound, no, yes, either, either, Remove, "its first write was interrupted"},
}

func (r *rule) matches(f Facts) bool {
	return (r.role == anyRole || r.role == f.Role) && r.file == f.File &&
		r.below.holds(f.Below) && r.torn.holds(f.Torn) && r.sealed.holds(f.Sealed) && r.unproved.holds(f.Unproved)
}

// Decide returns the row of the table that matches f.
func Decide(f Facts) Row {
	for _, r := range table {
		if r.matches(f) {
			return Row{Label: r.Label, Action: r.Action, Why: r.Why}
		}
	}
	panic("recovery: no row for these facts") // TestEveryCombinationMatchesOneRow
}

// Labels returns the labels of all rows, in order.
func Labels() []string {
	var labels []string
	for _, r := range table {
		labels = append(labels, r.Label)
	}
	return labels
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
func restFacts(role Role, x int64, c segment.Claims) Facts {
	return Facts{Role: role, Below: wasDurable(x, c.Durable), Torn: !c.Zero, Sealed: c.Sealed}
}

// lastFacts returns the facts of the last segment of the log.
func (s *Scan) lastFacts() Facts {
	return Facts{
		Role:     RoleLast,
		File:     s.fileState(),
		Below:    s.below(),
		Torn:     !s.claims.Zero || s.inGroup,
		Sealed:   s.claims.Sealed,
		Unproved: s.EndFrame > s.Proved,
	}
}

// earlierFacts returns the facts of a segment that a later one ends at s.pin. proved says that
// something newer proves all of the segment durable.
func (s *Scan) earlierFacts(proved bool) Facts {
	s.Proved = min(s.Proved, s.pin.Length)
	if s.prove(s.pin.Durable); proved || s.claims.Sealed {
		s.prove(s.pin.Length)
	}
	s.proveEnd()
	f := Facts{Role: RoleEarlier, Sealed: s.claims.Sealed, Unproved: s.EndFrame > s.Proved}
	if s.whole() {
		return f
	}
	f.Torn, f.Below = true, s.below()
	if s.X == s.pin.Length { // all groups verify, but the pin names others
		f.Below, s.Why = true, &segment.CorruptError{Path: s.Path, Offset: s.X, LSN: s.EndLSN + 1,
			Reason: "the next segment follows another group: checksum of the last group", Stored: s.EndChain, Computed: s.pin.Chain}
		return f
	}
	f.File = s.fileState()
	return f
}

// whole reports whether the segment verifies up to its pin and has the groups that the pin names.
func (s *Scan) whole() bool {
	return s.X == s.pin.Length && s.endsWith(*s.pin)
}

// endsWith reports whether the last group and the last record of the segment are those that pin names.
func (s *Scan) endsWith(pin segment.Pin) bool {
	return s.EndChain == pin.Chain && s.EndLSN == pin.Last
}

// below returns the fact [Facts.Below].
func (s *Scan) below() bool { return wasDurable(s.X, s.Proved) || s.endsTooEarly() }

// endsTooEarly reports whether records before the log's first LSN are missing at the end. They were
// durable when FRONT was written.
func (s *Scan) endsTooEarly() bool { return s.EndLSN+1 < s.frontLSN }

// fileState returns what became of the file of a segment whose end nothing newer confirms.
func (s *Scan) fileState() FileState {
	if !s.isShort() || s.claims.Sealed || wasDurable(s.X, s.Proved) && s.Size > s.closedAt {
		return FileSound
	}
	return FileShort
}

// damage returns the error for what does not verify at X. f is what the scan found.
func (s *Scan) damage(f Facts) *segment.CorruptError {
	e := segment.CorruptError{Path: s.Path, Offset: s.X, LSN: s.EndLSN + 1}
	var at *segment.CorruptError
	if errors.As(s.Why, &at) {
		e = *at
	}
	if f.File == FileShort {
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

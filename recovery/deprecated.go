package recovery

// FileUnreadable is the state of a file that cannot be read. [Decide] refuses it, in a row without
// a label.
//
// Deprecated: Check the error of [Examine] or [Inspect], which is that of the read.
const FileUnreadable = fileStates

var unreadableRow = Row{Verdict: Unreadable, Action: Refuse, Why: "the file cannot be read"}

// Verdict is what a segment is found to be.
//
// Deprecated: Use [Action].
type Verdict uint8

// The verdicts.
//
// Deprecated: Use [Keep] for Sound, [Rewrite] for Unproved, [Cut] and [RewriteAndCut] for Torn,
// [Remove] for Leftover, and [Refuse] for Corrupt and Unreadable.
const (
	Sound Verdict = iota
	Unproved
	Torn
	Leftover
	Corrupt
	Unreadable
)

// verdicts has the verdict for each action in the table.
var verdicts = [...]Verdict{Keep: Sound, Rewrite: Unproved, Cut: Torn, RewriteAndCut: Torn, Remove: Leftover, Refuse: Corrupt}

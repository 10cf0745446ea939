package kind

import "github.com/tidemark/tidemark/internal/shellquote"

// Accept names the step that ends the mark of the log in dir.
func Accept(dir string) string { return "run: walctl accept " + shellquote.Word(dir) }

// Refusal says what to do if the owner does not start from the marked log in dir.
func (k *Kind) Refusal(dir string) string {
	node := "A raft node"
	switch {
	case k.HasStreams:
		node = "If the set has a raft node, that node"
	case k.OnCopy == Adapts: // only the owner may end its mark
		return "To go on from this earlier state, open it once without Options.RefuseRestored"
	case k.OnCopy != Stops:
		return "To go on from this earlier state, " + Accept(dir)
	}
	return node + " may have lost votes and entries, and must join its group again as a new node. " +
		"If no other node is left, or the node has not run since the copy was made, " + Accept(dir)
}

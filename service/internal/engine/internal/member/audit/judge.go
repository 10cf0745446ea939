package audit

import (
	"cmp"
	"slices"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// verdict says what becomes of this member's copy: see the comment of the package.
type verdict int

const (
	confirmed verdict = iota
	undecided
	outvoted
)

// finding is the result of an audit for one group.
type finding struct {
	verdict   verdict
	fork      uint64   // the index of the first entry that differs, or 0
	differing []string // the names of the members with another copy
}

// judge compares this member's account of a group with the answers of the others.
func judge(self uint64, own raft.Account, answers []replica.Histories) finding {
	var found finding
	var against int             // voters
	var agreeing []raft.History // of voters
	voters := logs.MembersOf(own.Voters)
	for _, other := range answers {
		theirs := other.Of(own.Group)
		if other.Same && isShared(own, other.From.Id) {
			theirs = own.History
		}
		fork := own.Fork(theirs)

		// A leader has all entries that were committed up to its term.
		if g := other.Groups[own.Group]; g.GetLeads() >= max(1, own.Term) && g.Last < own.Applied {
			return finding{verdict: outvoted, fork: cmp.Or(fork, g.Last+1), differing: []string{other.From.Name}}
		}
		if fork != 0 {
			found.fork = min(fork, cmp.Or(found.fork, fork))
			found.differing = append(found.differing, other.From.Name)
		}
		if !slices.Contains(voters, other.From.Id) {
			continue
		}
		if fork == 0 {
			agreeing = append(agreeing, theirs)
		} else {
			against++
		}
	}
	if slices.Contains(voters, self) {
		agreeing = append(agreeing, own.History)
	}
	// A history without the disputed entry shows no difference, and confirms nothing.
	agreeing = slices.DeleteFunc(agreeing, func(h raft.History) bool { return !h.Covers(found.fork) })

	switch {
	case against == 0 || 2*len(agreeing) > len(own.Voters):
		found.verdict = confirmed
	case 2*against >= len(own.Voters):
		found.verdict = outvoted
	default:
		found.verdict = undecided
	}
	return found
}

package oracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Bounds are the views that a crash at one moment may leave. They do not change with their history.
type Bounds struct {
	views  Allowed
	handed int // index of the oldest view that the end of the process may leave
}

// AfterPowerLoss returns the views that a power loss may leave.
func (b Bounds) AfterPowerLoss() Allowed { return b.views }

// AfterKill returns the views that the end of the process may leave.
func (b Bounds) AfterKill() Allowed { return b.views[b.handed:] }

// For returns the views that one image of a disk may have. The newest image has every write, as if
// only the process had ended.
func (b Bounds) For(state *memfs.State, picks []int) Allowed {
	if slices.Equal(picks, state.Newest()) {
		return b.AfterKill()
	}
	return b.AfterPowerLoss()
}

// Bounds returns the views that a crash at this moment may leave.
func (h *History) Bounds() Bounds {
	h.mu.Lock()
	defer h.mu.Unlock()
	return boundsOf(h.steps)
}

// AfterLie returns the views that may be left if a sync has succeeded without any effect, when so many
// operations were settled. The promises for all later ones are void.
func (h *History) AfterLie(settled int) Allowed {
	h.mu.Lock()
	defer h.mu.Unlock()
	steps := slices.Clone(h.steps)
	for n := settled + 1; n < len(steps); n++ {
		steps[n].outcome = min(steps[n].outcome, open)
		steps[n].sparing = min(steps[n].sparing, sparesAny)
	}
	views := boundsOf(steps).views

	// FRONT is a file of its own. So a truncation of the front may be there without earlier operations.
	for n, s := range steps {
		if drops, _ := s.op.truncation(); drops != front || s.outcome == lost {
			continue
		}
		for kept := settled + 1; kept < n; kept++ {
			some := append(slices.Clone(steps[:kept]), s)
			replay(some, kept)
			views = append(views, boundsOf(some).views...)
		}
	}
	return views
}

func boundsOf(steps []step) Bounds {
	var b Bounds
	var beside branches
	newestDurable := newest(steps, durable)
	newestHanded := newest(steps, handed)
	spared := sparingSteps(steps)
	for n := range steps {
		s := &steps[n]
		if n > 0 {
			beside.follow(s, steps[n-1].view)
		}
		if n < newestDurable {
			continue
		}
		if n == newestHanded {
			b.handed = len(b.views)
		}
		if s.digest == 0 {
			s.digest = s.view.Digest()
		}
		views := Allowed{{s.view, s.digest}}
		views.add(beside.doubtful...)
		views.add(beside.uncleared...)
		b.views = append(b.views, views.afterSparing(n, steps, spared)...)
	}
	b.views.addInAnyOrder(steps[len(steps)-1].view, beside.raced)
	return b
}

// branches are the views beside the line, in which failed operations have happened.
type branches struct {
	doubtful  []View
	uncleared []View
	raced     []Op // concurrent appends that may have happened
}

// follow takes the branches past s. before is the view of the line before s.
func (b *branches) follow(s *step, before View) {
	after := func(views []View) (changed []View) {
		for _, v := range views {
			changed = append(changed, s.apply(v))
		}
		return changed
	}
	if s.outcome >= handed && s.op.writesGroup() {
		b.uncleared = nil
		b.raced = nil
	}
	switch s.outcome {
	case lost:
	case unordered:
		b.raced = append(b.raced, s.op)
	case uncleared:
		b.uncleared = after(slices.Concat(b.uncleared, b.doubtful, []View{before}))
		if s.raced {
			b.raced = append(b.raced, s.op)
		}
	case doubtful:
		b.uncleared = after(b.uncleared)
		b.doubtful = slices.Concat(b.doubtful, after(b.doubtful), []View{s.apply(before)})
	default:
		b.uncleared = after(b.uncleared)
		b.doubtful = after(b.doubtful)
	}
}

// Allowed lists the views that a log may have.
type Allowed []Candidate

// Candidate is one of the allowed views.
type Candidate struct {
	View
	digest uint64
}

// Only allows v alone.
func Only(v View) Allowed { return Allowed{{v, v.Digest()}} }

// Check returns an error unless v is allowed.
func (a Allowed) Check(v View) error {
	if a.has(v.Digest()) {
		return nil
	}
	return fmt.Errorf("the log is not what it may be:\n  it is  %v%v", v, a)
}

func (a Allowed) has(digest uint64) bool {
	return slices.ContainsFunc(a, func(c Candidate) bool { return c.digest == digest })
}

// String begins a new line for each view.
func (a Allowed) String() string {
	var s strings.Builder
	for i, c := range a {
		if !a[:i].has(c.digest) {
			fmt.Fprintf(&s, "\n  may be %v", c.View)
		}
	}
	return s.String()
}

func (a *Allowed) add(views ...View) {
	for _, v := range views {
		*a = append(*a, Candidate{v, v.Digest()})
	}
}

// addInAnyOrder adds v after one or more of the operations, in each order.
func (a *Allowed) addInAnyOrder(v View, ops []Op) {
	for i, o := range ops {
		after := o.Apply(v)
		a.add(after)
		a.addInAnyOrder(after, slices.Concat(ops[:i], ops[i+1:]))
	}
}

package waltest

import (
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// fail counts an image of moment i that the engine did not survive. If its symptoms are new, fail
// finds the cause by experiments: first the smallest loss, then the event that made this loss harmful.
func (x *explorer[E]) fail(tl *timeline, i int, picks []int, err error) {
	m := tl.moments[i]
	symptom := fmt.Sprint(shape(err.Error()), shapes(lostParts(m.state, picks)), len(m.history.Acked) > 0, tl.before != "")
	if k, known := x.symptoms[symptom]; known {
		x.count(k)
		return
	}
	f := failureAt(tl, i, picks, m.history, err)
	if x.hung {
		x.count(x.kind(f, ""))
		return
	}
	if x.experiment(tl, i, picks, m.history) == nil {
		f.Cause = "Unknown: the same image passed a second time. Open or Check depends on more than the disk."
		x.count(x.kind(f, f.Cause))
		return
	}
	picks, err = x.shrink(tl, i, picks, err)
	c := x.trace(tl, i, picks, err)
	if plain := x.withoutLoss(c, err); plain != nil {
		i, m = c.harm, tl.moments[c.harm]
		picks, err = m.state.Newest(), plain
		c = x.trace(tl, i, picks, err)
	}
	if len(c.lost) == 0 && !x.lasts(tl, err) {
		c.cure = x.cure(tl, i)
	}
	f = failureAt(tl, i, picks, m.history, err)
	if !x.hung { // or the experiments were cut short
		f.Cause = c.String()
	}
	x.symptoms[symptom] = x.kind(f, c.kind())
	x.count(x.symptoms[symptom])
}

func failureAt(tl *timeline, i int, picks []int, h History, err error) Failure {
	image := tl.moments[i].state.Image(picks).Dump()
	return Failure{Err: err, When: tl.when(i), History: h.clone(), image: &image}
}

// experiment checks an image of moment i. It reports only a hang, which ends the test.
func (x *explorer[E]) experiment(tl *timeline, i int, picks []int, h History) error {
	err := x.check(tl.moments[i].state.Image(picks), h, nil)
	if err != nil && x.hung {
		x.count(x.kind(failureAt(tl, i, picks, h, err), ""))
	}
	return err
}

// shrink returns an image that fails like picks, with its error. The failure needs each part that
// this image loses. A part is torn only if its complete loss does not fail in this way.
func (x *explorer[E]) shrink(tl *timeline, i int, picks []int, err error) ([]int, error) {
	m := tl.moments[i]
	picks = m.state.Effective(picks)
	towards := func(goal []int) (moved bool) {
		for _, p := range lostParts(m.state, picks) {
			if !p.Differs(picks, goal) {
				continue
			}
			simpler := p.With(picks, goal)
			got := x.experiment(tl, i, simpler, m.history)
			if alike(got, err) {
				picks, err = simpler, got
				moved = true
			}
		}
		return moved
	}
	for moved := true; moved; {
		moved = towards(m.state.Newest()) || towards(m.state.Oldest())
	}
	return picks, err
}

// trace goes back to the first moment at which the loss does harm. Just before it, the engine
// acknowledged a write or made a call that relied on the lost parts.
func (x *explorer[E]) trace(tl *timeline, i int, picks []int, err error) cause {
	state := tl.moments[i].state
	fails := func(k int, h History) bool {
		return alike(x.experiment(tl, k, tl.moments[k].state.SameLoss(state, picks), h), err)
	}
	c := cause{timeline: tl, cut: i, picks: picks, lost: lostParts(state, picks), harm: i, write: -1}
	for c.harm > 0 && fails(c.harm-1, tl.moments[c.harm-1].history) {
		c.harm--
	}
	if c.harm == 0 && tl.before != "" {
		return c
	}
	h, earlier := tl.moments[c.harm].history, 0
	if c.harm > 0 {
		earlier = len(tl.moments[c.harm-1].history.Acked)
	}
	for n := len(h.Acked) - 1; n >= earlier; n-- {
		if !fails(c.harm, h.firstAcks(n)) {
			c.write = h.Acked[n]
			break
		}
	}
	return c
}

// withoutLoss returns an error like err if the harmful moment also fails with nothing lost. Then the
// loss only takes the files back to that moment, and no sync would help.
func (x *explorer[E]) withoutLoss(c cause, err error) error {
	if len(c.lost) == 0 || c.write >= 0 && !x.lasts(c.timeline, err) { // an early acknowledgement does need the sync
		return nil
	}
	m := c.moments[c.harm]
	if got := x.experiment(c.timeline, c.harm, m.state.Newest(), m.history); alike(got, err) {
		return got
	}
	return nil
}

// lasts reports whether the engine still fails like err after its last call, with nothing lost.
func (x *explorer[E]) lasts(tl *timeline, err error) bool {
	end := tl.moments[tl.last()]
	return alike(x.experiment(tl, tl.last(), end.state.Newest(), end.history), err)
}

// cure returns the first later moment whose files serve the acknowledgements of moment i, or 0.
func (x *explorer[E]) cure(tl *timeline, i int) int {
	acked := len(tl.moments[i].history.Acked)
	for k := i + 1; k <= tl.last(); k++ {
		m := tl.moments[k]
		if x.experiment(tl, k, m.state.Newest(), m.history.firstAcks(acked)) == nil {
			return k
		}
	}
	return 0
}

func alike(got, want error) bool { return got != nil && shape(got.Error()) == shape(want.Error()) }

func lostParts(s *memfs.State, picks []int) []memfs.Part {
	newest := s.Newest()
	return slices.DeleteFunc(s.Parts(), func(p memfs.Part) bool { return !p.Differs(picks, newest) })
}

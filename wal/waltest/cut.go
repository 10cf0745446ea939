package waltest

import (
	"slices"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// cutAll cuts the power at each moment, and then during the recovery from one image of each. In this
// order, a failure is reported with the fewest power cuts that it needs.
func (x *explorer[E]) cutAll(tl *timeline) {
	moments := x.sample(len(tl.moments))
	chosen, taken := map[int][]int{}, map[trial]bool{}
	for _, i := range moments {
		m := tl.moments[i]
		fresh := slices.DeleteFunc(x.cut(tl, i, x.Images), func(picks []int) bool { return taken[m.trial(picks)] })
		if len(fresh) > 0 {
			chosen[i] = fresh[x.rand.IntN(len(fresh))]
			taken[m.trial(chosen[i])] = true
		}
	}
	for _, i := range moments {
		if picks, ok := chosen[i]; ok {
			x.cutRecovery(tl, i, picks)
		}
	}
}

// cutRecovery cuts the power at each call of the recovery from an image of moment i.
func (x *explorer[E]) cutRecovery(tl *timeline, i int, picks []int) {
	m := tl.moments[i]
	recovery := &timeline{before: tl.when(i) + "; then, during recovery, "}
	if err := x.check(m.state.Image(picks), m.history, recovery); err != nil {
		x.fail(tl, i, picks, err)
		return
	}
	for _, k := range x.sample(len(recovery.moments)) {
		x.cut(recovery, k, (x.Images+3)/4)
	}
}

// cutSome cuts the power at three moments from first on: after the next acknowledgement, at random,
// and at the end. To cut at all of them after each trouble would take quadratic time.
func (x *explorer[E]) cutSome(tl *timeline, first int) {
	acked := len(tl.moments[max(first-1, 0)].history.Acked)
	later := tl.moments[first:]
	next := slices.IndexFunc(later, func(m moment) bool { return len(m.history.Acked) > acked })
	for _, i := range slices.Compact([]int{max(next, 0), x.rand.IntN(len(later)), len(later) - 1}) {
		x.cut(tl, first+i, (x.Images+3)/4)
	}
}

// cut tries the images of moment i, and returns those that the engine survived.
func (x *explorer[E]) cut(tl *timeline, i, random int) (passed [][]int) {
	if x.hung {
		return nil
	}
	x.report.Cuts++
	for _, picks := range x.images(tl.moments[i].state, random) {
		if x.try(tl, i, picks) {
			passed = append(passed, picks)
		}
	}
	return passed
}

// images returns the images that lose nothing, each part alone, everything, and the end of each file.
// It adds some random ones. So a single missing sync is found with any seed.
func (x *explorer[E]) images(s *memfs.State, random int) [][]int {
	oldest, newest := s.Oldest(), s.Newest()
	images := [][]int{newest}
	for _, p := range s.Parts() {
		images = append(images, p.With(newest, oldest))
	}
	images = append(images, oldest)
	images = append(images, s.ShortEnds()...)
	var pool [][]int
	s.Each(max(drawn, random), x.rand.Uint64(), func(picks []int) bool {
		pool = append(pool, slices.Clone(picks))
		return true
	})
	for _, i := range x.rand.Perm(len(pool))[:min(random, len(pool))] {
		images = append(images, pool[i])
	}
	return images
}

// try reports whether the engine survives an image of moment i, and notes a failure.
func (x *explorer[E]) try(tl *timeline, i int, picks []int) bool {
	m := tl.moments[i]
	key := m.trial(picks)
	if passed, known := x.verdicts[key]; known || x.hung {
		return passed
	}
	x.report.Images++
	err := x.check(m.state.Image(picks), m.history, nil)
	x.verdicts[key] = err == nil
	if err != nil {
		x.fail(tl, i, picks, err)
	}
	return err == nil
}

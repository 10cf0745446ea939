package waltest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal/internal/savewatch"
)

// This file looks for a machine whose save shares memory with its state.
//
// Neither bytes nor addresses can show that. Two snapshots of one map differ in their order, and a state may share
// memory that it never changes. So Check is the judge: the save must fail it if its function runs late, and pass it if
// that function runs at once.

// mostLateSaves bounds the runs of the search. A run for each batch would take quadratic time.
const mostLateSaves = 32

// findSharing holds back a save before some batches of the calm run, each in a run of its own. It reports whether that
// has found the bug.
//
// If the function of a save waits, the test may stop it at a gate. An extra save would upset that, so the search ends.
func (x *explorer[E]) findSharing(calm watchedRun) bool {
	x.report.stalled = calm.stalled
	size := min(calm.batches, cmp.Or(x.Sample, mostLateSaves), mostLateSaves)
	chosen := append(x.rand.Perm(calm.batches)[:size], 0) // the first has the most changes after it
	slices.Sort(chosen)
	for _, n := range slices.Compact(chosen) {
		if x.report.stalled {
			return false
		}
		if x.saveLate(n) {
			return true
		}
		if x.hung { // at a gate that only an extra save reaches. Other hangs come again
			x.hung = false
			x.report.stalled = true
		}
	}
	return false
}

// saveLate holds back a save before batch n, and reports whether it has noted a failure.
func (x *explorer[E]) saveLate(n int) bool {
	p := plan{Mishap: lateSave, Target: target{Nth: n}}
	save := x.saveExtra(p)
	if save == nil {
		return false
	}
	for _, m := range save.moments {
		var err error
		if save.aborted != nil {
			err = fmt.Errorf("the function of %s: %w", save.method(), *save.aborted)
		} else {
			err = x.checkSave(save, save.late, m)
		}
		if err != nil && x.passesEarly(save, n, m) && !x.hung {
			when := fmt.Sprintf("the machine %q began a save, and applied more records before it wrote the save", save.Name)
			x.count(x.kind(Failure{Err: err, When: when, History: m.history.clone(), Cause: save.cause(), plan: p}, "sharing"))
			return true
		}
	}
	return false
}

// passesEarly reports whether the save before batch n passes if its function runs at once. A store has only one set of
// files, and so needs another run.
func (x *explorer[E]) passesEarly(save *extraSave, n int, m moment) bool {
	if !save.IsStore {
		return x.checkSave(save, save.early, m) == nil
	}
	early := x.saveExtra(plan{Mishap: earlySave, Target: target{Nth: n}})
	return early != nil && early.aborted == nil && x.checkSave(early, nil, early.moments[0]) == nil
}

// saveExtra runs the work with an extra save, and returns that or nil. The ordinary runs judge the work itself.
func (x *explorer[E]) saveExtra(p plan) *extraSave {
	d, w := x.boot(x.initial), History{}.resume()
	saves := watchSaves(d, w, p)
	_ = x.process(d, "Work", func(engine E) error { return x.Work(engine, w) })
	if x.hung {
		return nil
	}
	run := saves.result()
	x.report.stalled = run.stalled
	return run.extra
}

// checkSave checks the engine on the files of m. A State gets the snapshot and no record, since a replay could hide the
// changes that the snapshot has too early.
func (x *explorer[E]) checkSave(save *extraSave, snapshot []byte, m moment) error {
	x.report.Images++
	d := x.boot(m.state.Image(m.state.Newest()))
	if !save.IsStore {
		d.fs = savewatch.With(d.fs, substitution{save.Name, snapshot})
	}
	return x.process(d, "Check", func(engine E) error { return x.Check(engine, m.history.clone()) })
}

func (s *extraSave) method() string {
	if s.IsStore {
		return "Save"
	}
	return "Snapshot"
}

func (s *extraSave) cause() string {
	return fmt.Sprintf(`%[1]s of %[2]s shares memory with the state: a later Apply changes what its function writes.
The same save passes if its function runs at once.
Copy the data in %[1]s, before it returns, and let the function read only that copy.
maps.Clone and slices.Clone are shallow: also copy each slice, map or pointer's target in them that Apply changes.
The test ends here, since a shared map can crash the process.`, s.method(), s.Type)
}

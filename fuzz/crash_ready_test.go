package fuzz

import (
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/scale"
)

// readyScripts pass the segment of KeepReady from run to run, with each of the settings.
func readyScripts(t *testing.T) (list []Script) {
	all := []string{"aca", "acckak", "cAca", "acta", "acfak", "acsca", "acLc", "acnca", "acqka", "aOa", "AAAAFAAAca", "acwrwk"}
	for _, ops := range all[:scale.Pick(t, 1, 2, len(all), len(all))] {
		for _, s := range Settings()[:scale.Pick(t, 1, 3, 5, 5)] {
			s.Ops = ops
			s.Options.KeepReady = true
			list = append(list, s)
		}
	}
	return list
}

func TestEveryCrashAroundAReadySegmentIsRecovered(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 4, 8, 32, 1024))
	for _, s := range readyScripts(t) {
		e.run(t, s)
	}
	e.check(t)
	e.report(t)
}

func TestWhatOpenHandsOutAroundAReadySegmentIsDurable(t *testing.T) {
	seedRandom(t, 1)
	e := newEnumeration(scale.Pick(t, 2, 2, 3, 32))
	for i, s := range readyScripts(t) {
		for at, syncs := 0, 1; at <= syncs; at++ {
			var points []Point
			execute(t, func() (err error) {
				points, syncs, err = runFailed(s, at, fate(i+at)%fates, nil)
				return err
			})
			e.add(s, points)
		}
		e.check(t)
	}
	e.report(t)
}

package commit

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// TestGatheringLosesLittleTime has the other committer come late each time, as beside
// goroutines that compute, or never. Once it comes in time, the log soon waits for it again
// in each turn.
func TestGatheringLosesLittleTime(t *testing.T) {
	for _, c := range []struct {
		after time.Duration
		come  bool
	}{{gatherTick, false}, {300 * time.Microsecond, true}, {10 * time.Millisecond, true}, {640 * time.Millisecond, true}} {
		synctest.Test(t, func(t *testing.T) {
			g := gather{sync: 100 * time.Microsecond, credit: gatherCredit}
			// turns simulates two committers. If the first waits for the second, the second comes
			// after the given time, or never.
			turns := func(after time.Duration, come bool, passes time.Duration) (n, waits int) {
				for began := time.Now(); time.Since(began) < passes; n++ {
					others := 0
					if g.expected > 1 {
						waits++
						g.begin()
						pass(after)
						if g.over = !come; come {
							others++
						}
					}
					g.end(asCommitter, others)
					pass(20 * time.Millisecond)
					g.settle(asCommitter, others, 1-others, nil)
				}
				return n, waits
			}
			const long = 5 * time.Minute
			_, waits := turns(c.after, c.come, long)
			require.Greater(t, waits, 1, "it tries again")
			require.LessOrEqual(t, time.Duration(waits)*c.after, long/50)
			turns(time.Microsecond, true, gatherPause*c.after+gatherMost)
			n, waits := turns(time.Microsecond, true, time.Second)
			require.Equal(t, n, waits, "they come in time again")
		})
	}
}

// TestGatheringGoesOnSoonAfterAStopOfTheProcess stops the process for an hour during a wait.
func TestGatheringGoesOnSoonAfterAStopOfTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 2}
		g.begin()
		pass(time.Hour)
		g.end(asCommitter, 1)
		g.settle(asCommitter, 1, 0, nil)
		require.Equal(t, 1, g.expected)
		pass(2 * time.Minute)
		g.settle(asCommitter, 1, 0, nil)
		require.Equal(t, 2, g.expected, "it waits for nobody")
	})
}

// TestCommitterThatMissesOneWaitIsStillExpected has both committers come in time, and then only
// one.
func TestCommitterThatMissesOneWaitIsStillExpected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 2, credit: gatherCredit}
		wait := func(others int) {
			g.begin()
			g.over = others == 0
			g.end(asCommitter, others)
		}
		for range gatherProof {
			wait(1)
		}
		wait(0)
		require.Equal(t, 2, g.expected, "one miss")
		wait(0)
		require.Equal(t, 1, g.expected, "two misses in a row")
	})
}

func TestFewMoreCommittersAreExpectedOnceTheyAreSteady(t *testing.T) {
	g := gather{expected: 64}
	for range 2 * gatherSteady {
		g.settle(asCommitter, 64, 0, nil)
		require.Equal(t, 64, g.expected, "one more in every other turn")
		g.settle(asCommitter, 63, 0, nil)
	}
	for range gatherSteady {
		g.settle(asCommitter, 64, 0, nil)
	}
	require.Equal(t, 65, g.expected, "one more in each turn")
	g.settle(asCommitter, 79, 0, nil)
	require.Equal(t, 80, g.expected, "many more")
}

// slowWait lets all expected committers come, the last one late.
func slowWait(g *gather, late time.Duration) {
	others := g.expected - 1
	g.begin()
	pass(late)
	g.end(asCommitter, others)
	g.settle(asCommitter, others, 0, nil)
}

func TestLongGatheringSurvivesAShortStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 64, sync: gatherTime, credit: gatherCredit}
		for range 10_000 {
			slowWait(&g, 0)
		}
		slowWait(&g, 20*time.Millisecond)
		slowWait(&g, 20*time.Millisecond)
		require.Equal(t, 64, g.expected, "one stall is free, and savings pay for the other")
		slowWait(&g, 20*time.Millisecond)
		require.Equal(t, 1, g.expected, "savings have a limit")
	})
}

func TestFewCommittersStayTogetherUnderAQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 8, sync: 100 * time.Microsecond}
		for range 10 {
			for range gatherRun {
				slowWait(&g, 0)
			}
			slowWait(&g, 20*time.Millisecond)
			require.Equal(t, 8, g.expected, "a stop now and then")
		}
		slowWait(&g, 20*time.Millisecond)
		require.Equal(t, 1, g.expected, "two stops in a row")
	})
}

func TestPauseOfGatheringEndsForALargerLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 8, left: 8}
		slowWait(&g, time.Second)
		g.settle(asCommitter, 15, 0, nil)
		require.Equal(t, 1, g.expected, "twice the committers")
		g.settle(asCommitter, 16, 0, nil)
		require.Equal(t, 17, g.expected, "more than twice")
	})
}

// crowdComes lets a crowd come at an even pace, and returns whether the first committer waited for the others.
func crowdComes(l *Line, within time.Duration) bool {
	g := &l.mu.gather
	waits := l.gathers(1)
	if waits {
		pass(within / 2)
		l.gathers(g.expected/2 + 1)
		pass(within / 2)
	}
	g.end(asCommitter, g.expected-1)
	g.settle(asCommitter, g.expected-1, 0, nil)
	return waits
}

func TestCrowdThatIsSlowerThanASyncTakesTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	synctest.Test(t, func(t *testing.T) {
		var l Line
		l.mu.queue.ops = make([]tail.Op, 1)
		l.mu.gather = gather{expected: 1024, sync: time.Millisecond, ticking: true}
		waits := func(within time.Duration) (n int) {
			for range 1000 {
				if crowdComes(&l, within) {
					n++
				}
			}
			return n
		}
		require.Equal(t, 1000, waits(time.Millisecond/2), "a quick crowd")
		require.Less(t, waits(1300*time.Microsecond), 30, "a slow crowd")
		require.Greater(t, waits(time.Millisecond/2), 900, "it is quick again")
		require.Equal(t, 1000, waits(3*time.Millisecond), "committers with work of their own")
		runtime.GOMAXPROCS(1)
		require.Equal(t, 1000, waits(1300*time.Microsecond), "with one processor nothing overlaps")
	})
}

func TestFirstCrowdSurvivesTheStallsOfItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{credit: gatherCredit}
		g.settle(asCommitter, 255, 0, nil)
		for range 4 {
			slowWait(&g, 2*time.Millisecond)
		}
		require.Equal(t, 256, g.expected)
	})
}

func TestWaitThatATruncationEndsIsNoLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 1024}
		g.begin()
		pass(500 * time.Microsecond)
		g.end(asProxy, 500)
		require.Equal(t, 1024, g.expected)
	})
}

func TestSmallLossAfterAPauseBeginsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gather{expected: 8, left: 8}
		slowWait(&g, 5*time.Millisecond)
		pass(time.Second)
		g.settle(asCommitter, 7, 0, nil)
		slowWait(&g, 100*time.Microsecond)
		require.Equal(t, 8, g.expected)
	})
}

package rounds

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

var errCall = errors.New("the call has failed")

// calls runs two rounds of two contestants, and returns the calls. The call with the number failing, from 1, fails.
func calls(failing int) (made []string, err error) {
	note := func(name string) func(int) error {
		return func(n int) error {
			made = append(made, fmt.Sprint(name, n))
			if len(made) == failing {
				return errCall
			}
			return nil
		}
	}
	p := Plan{Contestants: 2, Rounds: 2, WarmUp: note("warm"), Before: note("before"), After: note("after")}
	err = p.Run(note("turn"))
	return made, err
}

func TestWarmUpComesFirstAndEachRoundIsFramed(t *testing.T) {
	made, err := calls(0)
	require.NoError(t, err)
	const turns = "(turn0 turn1|turn1 turn0)"
	require.Regexp(t, `^\[(warm0 warm1|warm1 warm0) before0 `+turns+" after0 before1 "+turns+` after1\]$`, fmt.Sprint(made))
}

func TestNothingRunsAfterAnError(t *testing.T) {
	all, _ := calls(0)
	for failing := 1; failing <= len(all); failing++ {
		made, err := calls(failing)
		require.ErrorIs(t, err, errCall)
		require.Len(t, made, failing)
	}
}

// turns returns who takes the turns in 100 rounds of three contestants.
func turns(t *testing.T, seed uint64) (taken []int) {
	p := Plan{Contestants: 3, Rounds: 100, Rand: rand.New(rand.NewPCG(seed, 0))}
	require.NoError(t, p.Run(func(contestant int) error {
		taken = append(taken, contestant)
		return nil
	}))
	return taken
}

func TestRoundsHaveEveryOrder(t *testing.T) {
	orders := map[[3]int]bool{}
	for order := range slices.Chunk(turns(t, 1), 3) {
		require.ElementsMatch(t, []int{0, 1, 2}, order)
		orders[[3]int(order)] = true
	}
	require.Len(t, orders, 6)
}

func TestSeedDecidesTheOrders(t *testing.T) {
	first := turns(t, 1)
	require.Equal(t, first, turns(t, 1))
	require.NotEqual(t, first, turns(t, 2))
}

func TestResultsAreByContestantAndRound(t *testing.T) {
	last := []int{10, 20}
	results, err := Measure(Plan{Contestants: 2, Rounds: 3}, func(contestant int) (int, error) {
		last[contestant]++
		return last[contestant], nil
	})
	require.NoError(t, err)
	require.Equal(t, [][]int{{11, 12, 13}, {21, 22, 23}}, results)
}

func TestFailedTurnLeavesNoResults(t *testing.T) {
	results, err := Measure(Plan{Contestants: 1, Rounds: 1}, func(int) (int, error) { return 1, errCall })
	require.ErrorIs(t, err, errCall)
	require.Nil(t, results)
}

// Package rounds runs the rounds of the benchmarks, and sums up their results.
//
// The speed of a shared machine drifts, so only results that are close in time can be compared. In each round, every
// contestant therefore has one turn, in a new random order. A benchmark takes [Ratios] within the rounds, and reports
// their [Median]. The benchmark itself decides what a turn measures, and how it cleans up for the next one.
package rounds

import "math/rand/v2"

// Plan says who takes turns, and how often. Contestants and rounds are numbered from 0.
type Plan struct {
	Contestants int
	Rounds      int

	// The other fields may be nil.
	Rand          *rand.Rand                 // draws the order of each round; nil: the orders differ from run to run
	WarmUp        func(contestant int) error // one more turn of each contestant, before the first round
	Before, After func(round int) error      // around each round, but not around the warm-up
}

// Run calls turn once a round for each contestant. It stops at the first error, and returns it.
func (p Plan) Run(turn func(contestant int) error) error {
	if p.WarmUp != nil {
		if err := p.Each(p.WarmUp); err != nil {
			return err
		}
	}
	for round := range p.Rounds {
		if p.Before != nil {
			if err := p.Before(round); err != nil {
				return err
			}
		}
		if err := p.Each(turn); err != nil {
			return err
		}
		if p.After != nil {
			if err := p.After(round); err != nil {
				return err
			}
		}
	}
	return nil
}

// Each calls turn once for each contestant, in a new random order. It stops at the first error, and returns it.
func (p Plan) Each(turn func(contestant int) error) error {
	order := rand.Perm
	if p.Rand != nil {
		order = p.Rand.Perm
	}
	for _, contestant := range order(p.Contestants) {
		if err := turn(contestant); err != nil {
			return err
		}
	}
	return nil
}

// Measure is [Plan.Run] for turns that have a result. It returns the results by contestant and round.
func Measure[Result any](p Plan, turn func(contestant int) (Result, error)) ([][]Result, error) {
	results := make([][]Result, p.Contestants)
	err := p.Run(func(contestant int) error {
		result, err := turn(contestant)
		results[contestant] = append(results[contestant], result)
		return err
	})
	if err != nil {
		return nil, err
	}
	return results, nil
}

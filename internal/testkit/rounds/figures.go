package rounds

import "slices"

// Figures returns one figure of each result, such as its rate.
func Figures[Result any](results []Result, figure func(Result) float64) []float64 {
	figures := make([]float64, len(results))
	for round, result := range results {
		figures[round] = figure(result)
	}
	return figures
}

// Ratios divides each figure of first by the figure of second from the same round.
func Ratios(first, second []float64) []float64 {
	ratios := make([]float64, len(first))
	for round := range first {
		ratios[round] = first[round] / second[round]
	}
	return ratios
}

// Median returns the middle one of the values, or the mean of the two in the middle. Without values, it returns 0.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Quantile returns the value that a share q of the values does not exceed: 0.25 for the lower quartile. It interpolates
// between two values, and needs at least one.
func Quantile(values []float64, q float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	at := q * float64(len(sorted)-1)
	below := sorted[int(at)]
	above := sorted[min(int(at)+1, len(sorted)-1)]
	return below + (above-below)*(at-float64(int(at)))
}

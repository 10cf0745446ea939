package wire

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Distinct drops the repetitions of a name. Otherwise a small request could ask for the same large
// answer many times.
func Distinct[T any](items []T, name func(T) string) []T {
	seen := map[string]bool{}
	return slices.DeleteFunc(items, func(item T) bool {
		key := name(item)
		repeated := seen[key]
		seen[key] = true
		return repeated
	})
}

// Itself is the name of an item that is only a name.
func Itself(name string) string { return name }

// Once yields each item with a new name, and an error if the name comes again. Kafka changes nothing
// that a request names twice.
func Once[T any](items []T, name func(T) string) iter.Seq2[T, error] {
	count := map[string]int{}
	for _, item := range items {
		count[name(item)]++
	}
	return func(yield func(T, error) bool) {
		for _, item := range Distinct(items, name) {
			var err error
			if count[name(item)] > 1 {
				err = Invalid(kerr.InvalidRequest, "the request names it twice")
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

package assign

import (
	"cmp"
	"iter"
	"slices"

	"github.com/tidemark/tidemark/service/internal/outline"
)

// Partition names a partition of one log. A later log of the same name has other partitions.
type Partition struct {
	Log   outline.ID
	Index int32
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(a.Log.Compare(b.Log), cmp.Compare(a.Index, b.Index))
}

// Partitions is a set, sorted by log and index. It is replaced and never changed, so it can be shared.
type Partitions []Partition

// SetOf sorts a list in place, and drops repetitions. The result keeps no memory for them.
func SetOf(list []Partition) Partitions {
	slices.SortFunc(list, comparePartitions)
	return slices.Clone(slices.Compact(list))
}

func (s Partitions) Has(p Partition) bool {
	_, found := slices.BinarySearchFunc(s, p, comparePartitions)
	return found
}

// With returns the union of two sets.
func (s Partitions) With(other Partitions) Partitions { return SetOf(slices.Concat(s, other)) }

// Split returns the partitions that match, and the others.
func (s Partitions) Split(match func(Partition) bool) (matching, others Partitions) {
	for _, p := range s {
		if match(p) {
			matching = append(matching, p)
		} else {
			others = append(others, p)
		}
	}
	return matching, others
}

// ByLog yields each log with the indexes of its partitions. The caller owns those.
func (s Partitions) ByLog() iter.Seq2[outline.ID, []int32] {
	return func(yield func(outline.ID, []int32) bool) {
		var indexes []int32
		for i, p := range s {
			indexes = append(indexes, p.Index)
			if i+1 < len(s) && s[i+1].Log == p.Log {
				continue
			}
			if !yield(p.Log, indexes) {
				return
			}
			indexes = nil
		}
	}
}

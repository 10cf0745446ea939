package moves

import "slices"

// among returns the ids that are in both lists.
func among(ids, others []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return !slices.Contains(others, id) })
}

// without returns the ids that are not among the others.
func without(ids, others []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return slices.Contains(others, id) })
}

// replace replaces an id in place, if the list has it.
func replace(ids []uint64, from, to uint64) {
	if i := slices.Index(ids, from); i >= 0 {
		ids[i] = to
	}
}

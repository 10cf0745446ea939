package census

import "math/bits"

// histogram counts numbers by how many bits they have.
type histogram [65]int64

func (h *histogram) add(n uint64) { h[bits.Len64(n)]++ }

// Bucket is a row of a histogram.
type Bucket struct {
	From  uint64 `json:"from"`
	Count int64  `json:"count"`
}

// buckets returns the rows that are not empty.
func (h *histogram) buckets() []Bucket {
	list := []Bucket{}
	for n, c := range h {
		if c > 0 {
			list = append(list, Bucket{From: 1 << n >> 1, Count: c})
		}
	}
	return list
}

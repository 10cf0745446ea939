package wal

import (
	"iter"
	"math"
	"math/bits"
	"time"
)

// Histogram counts durations in buckets, as HdrHistogram does. From 1 µs to 34 s the upper bound
// of a bucket is at most 25 % above the lower one. The zero value is empty.
type Histogram struct {
	Count uint64        // of durations
	Sum   time.Duration // of all of them
	Max   time.Duration // the longest one

	buckets [histogramBuckets]uint64
}

const (
	histogramLeast   = 10 // the first bucket has all durations below 1<<10 ns, which is about 1 µs
	histogramMost    = 35 // the last one has all from 1<<35 ns on, which is about 34 s
	histogramParts   = 4  // between them, each power of two has so many buckets
	histogramBuckets = 1 + (histogramMost-histogramLeast)*histogramParts + 1
)

// bucketOf returns the bucket of d.
func bucketOf(d time.Duration) int {
	switch {
	case d < 1<<histogramLeast:
		return 0
	case d >= 1<<histogramMost:
		return histogramBuckets - 1
	}
	power := bits.Len64(uint64(d)) - 1
	part := int(uint64(d)*histogramParts>>power) - histogramParts
	return 1 + (power-histogramLeast)*histogramParts + part
}

// boundOf returns the upper bound of a bucket, which is not in it. The last bucket has none: for it
// boundOf returns the largest Duration.
func boundOf(bucket int) time.Duration {
	if bucket == histogramBuckets-1 {
		return 1<<63 - 1
	}
	power, part := bucket/histogramParts, bucket%histogramParts
	return (histogramParts + time.Duration(part)) << (histogramLeast + power) / histogramParts
}

func (h *Histogram) add(d time.Duration) {
	h.Count++
	h.Sum += d
	h.Max = max(h.Max, d)
	h.buckets[bucketOf(d)]++
}

// Quantile returns the duration that a share q of all durations does not exceed. q is 0.99 for the
// 99th percentile. The result is rounded up by at most 25 %, or to 1 µs. It is never above Max. It
// is 0 if the histogram is empty.
func (h Histogram) Quantile(q float64) time.Duration {
	rank := uint64(math.Ceil(min(max(q, 0), 1) * float64(h.Count)))
	var n uint64
	for i, c := range h.buckets {
		n += c
		if n > 0 && n >= rank {
			return min(boundOf(i), h.Max)
		}
	}
	return h.Max
}

// Buckets returns an iterator over upper bounds, and the number of durations below each bound. The
// numbers are cumulative, as in Prometheus. The bounds are the same for each Histogram. The last
// one is the largest Duration and means no bound.
func (h Histogram) Buckets() iter.Seq2[time.Duration, uint64] {
	return func(yield func(time.Duration, uint64) bool) {
		var n uint64
		for i, c := range h.buckets {
			n += c
			if !yield(boundOf(i), n) {
				return
			}
		}
	}
}

package wal_test

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// BenchmarkReadOnlyDelay says how long it takes until a read-only log delivers a record to Follow, from
// when its Append has returned.
//
//	go test ./wal -run - -bench ReadOnlyDelay -benchtime 300x
func BenchmarkReadOnlyDelay(b *testing.B) {
	dir := filepath.Join(b.TempDir(), "log")
	writer := openIn(b, dir, wal.Options{})
	appendTo(b, writer, 1, 256)
	reader := openIn(b, dir, wal.Options{ReadOnly: true, ShowUnsynced: true})
	seen := make(chan time.Time, 1)
	go func() {
		for _, err := range reader.Follow(b.Context(), 2) {
			if err != nil {
				return
			}
			seen <- time.Now()
		}
	}()
	var delays []time.Duration
	for b.Loop() {
		appendTo(b, writer, 1, 256)
		returned := time.Now()
		delays = append(delays, max(0, (<-seen).Sub(returned)))
		time.Sleep(time.Duration(len(delays)*17%60) * time.Millisecond) // real time: the reader looks at other moments
	}
	slices.Sort(delays)
	b.ReportMetric(0, "ns/op") // it has the pauses
	b.ReportMetric(float64(delays[len(delays)/2].Microseconds()), "µs-median")
	b.ReportMetric(float64(delays[len(delays)*99/100].Microseconds()), "µs-p99")
}

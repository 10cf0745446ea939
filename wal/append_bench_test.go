package wal

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// BenchmarkFirstAppends opens 500 logs, appends a record to each, and does so again after a restart.
// It reports how long these appends waited in all:
//
//	go test ./wal -run - -bench FirstAppends -benchtime 1x -count 5
func BenchmarkFirstAppends(b *testing.B) {
	const logs = 500
	for range b.N {
		dir := b.TempDir()
		for _, when := range []string{"new", "restarted"} {
			var waited time.Duration
			var open [logs]*Log
			for i := range open {
				l, err := Open(filepath.Join(dir, fmt.Sprint(i)), nil)
				if err != nil {
					b.Fatal(err)
				}
				open[i] = l
			}
			for _, l := range open {
				began := time.Now()
				if _, err := l.Append(make([]byte, 256)); err != nil {
					b.Fatal(err)
				}
				waited += time.Since(began)
			}
			b.ReportMetric(float64(waited.Milliseconds()), when+"-ms")
			for _, l := range open {
				if err := l.Close(); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
}

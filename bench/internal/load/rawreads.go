package load

import (
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"time"
)

// The loops in this file measure reads without a log. The file is in memory, and the loop
// knows where each record is.

// RawPoints returns how many records of size bytes a second can be read at random places, with
// a call for each.
func RawPoints(dir string, size int, d time.Duration) (float64, error) {
	file, err := rawFile(dir, 0)
	if err != nil {
		return 0, err
	}
	defer remove(file)
	frame := int64(size + rawFrame)
	b := make([]byte, frame)
	rng := rand.New(rand.NewPCG(1, 2))
	var calls int
	start := time.Now()
	for ; calls == 0 || time.Since(start) < d; calls++ {
		if _, err := file.ReadAt(b, rng.Int64N(rawSize/frame)*frame); err != nil {
			return 0, fmt.Errorf("measuring reads: %w", err)
		}
	}
	return float64(calls) / time.Since(start).Seconds(), nil
}

// RawScan returns how many records of size bytes a second can be read in order, with their
// checksums. It reads a file of total bytes in large pieces, several times, and returns the
// fastest run.
func RawScan(dir string, total int64, size int, d time.Duration) (rate float64, err error) {
	file, err := rawFileOf(dir, total, 0)
	if err != nil {
		return 0, err
	}
	defer remove(file)
	frame := size + rawFrame
	b := make([]byte, max(1, (1<<20)/frame)*frame)
	table := crc32.MakeTable(crc32.Castagnoli)
	end := time.Now().Add(d)
	start, records := time.Now(), 0
	for rate == 0 || time.Now().Before(end) {
		for off := int64(0); off < total; off += int64(len(b)) {
			n, err := file.ReadAt(b, off)
			if err != nil && err != io.EOF {
				return 0, fmt.Errorf("measuring reads: %w", err)
			}
			for at := 0; at+frame <= n; at += frame {
				_ = crc32.Checksum(b[at:at+frame], table)
				records++
			}
		}
		if took := time.Since(start); took > 0 { // with a coarse clock, several passes share a step
			rate = max(rate, float64(records)/took.Seconds())
			start, records = time.Now(), 0
		}
	}
	return rate, nil
}

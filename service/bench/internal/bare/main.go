// Bare measures the write-ahead log without a server, for "go run ./bench -cluster". It is a
// program so that strace can delay its syncs. It prints the median time of an append in µs, and the
// appends a second.
package main

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/wal"
)

var (
	dir     = flag.String("dir", "data", "the `directory` of the log")
	writers = flag.Int("writers", 1, "goroutines; each waits for its append before the next")
	size    = flag.Int("size", 256, "`bytes` of a record")
	period  = flag.Duration("for", time.Second, "how long to measure, after a fifth of that as a warm-up")
)

func main() {
	flag.Parse()
	l, err := wal.Open(*dir, nil)
	if err != nil {
		log.Fatal(err)
	}
	_, warmUpErr := appendFor(l, *period/5)
	began := time.Now()
	times, err := appendFor(l, *period)
	took := time.Since(began)
	if err := errors.Join(warmUpErr, err, l.Close()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(rounds.Median(times), float64(len(times))/took.Seconds())
}

// appendFor returns the time of each append in µs. Each writer appends at least once.
func appendFor(l *wal.Log, d time.Duration) ([]float64, error) {
	var group errgroup.Group
	times, end := make([][]float64, *writers), time.Now().Add(d)
	for i := range times {
		group.Go(func() error {
			value := make([]byte, *size)
			rand.Read(value)
			for len(times[i]) == 0 || time.Now().Before(end) {
				began := time.Now()
				if _, err := l.Append(value); err != nil {
					return err
				}
				times[i] = append(times[i], time.Since(began).Seconds()*1e6)
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.Concat(times...), err
}

// Command rate compares adapter/otel with file_storage, under the persistent queue of the OpenTelemetry collector.
// It needs Linux and strace.
//
//	go run ./otel/rate -dir DIR
//
// Eight producers put items of 4 KiB, and ten consumers export them to nowhere. The clock stops when the queue is
// empty and closed. In each round the stores take turns in a new random order, each in a new process and an empty
// directory. A ratio is always that of two results of the same round.
//
// strace counts each fsync and fdatasync of the process, including those of the start. It slows the calls down,
// so it has one more run of each store for itself.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/wal/files"
)

var (
	dir        = flag.String("dir", ".", "a `directory` on the disk to measure")
	roundCount = flag.Int("rounds", 9, "how often to measure each store")
	duration   = flag.Duration("for", time.Second, "how long the producers work in one round")
	only       = flag.String("store", "", "run only this store, once, in -dir itself, and print JSON: "+strings.Join(stores, ", "))
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	run := compare
	if *only != "" {
		run = flow
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func compare() error {
	if *roundCount < 1 || *duration <= 0 {
		return fmt.Errorf("-rounds is %d and -for is %v, want both above 0", *roundCount, *duration)
	}
	syncs := map[string]float64{}
	for _, store := range stores {
		r, trace, err := measure(store, "strace", "-fqq", "--seccomp-bpf", "--signal=none", "--trace=fsync,fdatasync")
		if err != nil {
			return err
		}
		syncs[store] = float64(len(syncCall.FindAllString(trace, -1))) / r.Items
	}
	results, err := rounds.Measure(rounds.Plan{Contestants: len(stores), Rounds: *roundCount}, func(i int) (result, error) {
		r, _, err := measure(stores[i])
		return r, err
	})
	if err != nil {
		return err
	}
	rates := map[string][]float64{}
	written := map[string][]float64{}
	for i, store := range stores {
		rates[store] = rounds.Figures(results[i], func(r result) float64 { return r.Items / r.Seconds })
		written[store] = rounds.Figures(results[i], func(r result) float64 { return r.Written / r.Items / itemSize })
	}
	ratios := map[string][]float64{}
	for _, store := range stores {
		ratios[store] = rounds.Ratios(rates[ours], rates[store])
	}

	fmt.Printf("%s\nMedians of %d rounds of %v. In brackets: the range.\n\n", rounds.Machine(*dir), *roundCount, *duration)
	fmt.Println("| store | items/s | Tidemark is this many times as fast | syncs an item | bytes written per byte |")
	fmt.Println("|---|---|---|---|---|")
	for _, s := range stores {
		fmt.Printf("| %s | %.0f | %.2f (%.2f to %.2f) | %.2f | %.1f |\n", s, rounds.Median(rates[s]),
			rounds.Median(ratios[s]), slices.Min(ratios[s]), slices.Max(ratios[s]), syncs[s], rounds.Median(written[s]))
	}
	verdict := map[bool]string{true: "met", false: "missed"}
	fmt.Printf("\nAt most 1.1 syncs an item: %s\n", verdict[syncs[ours] <= 1.1])
	fmt.Printf("At least 5 times as fast as %s: %s\n", synced, verdict[rounds.Median(ratios[synced]) >= 5])
	fmt.Printf("As fast as %s: %s\n", unsynced, verdict[rounds.Median(ratios[unsynced]) >= 1])
	return nil
}

var syncCall = regexp.MustCompile(`f(data)?sync\(`)

// measure runs flow in a new process, under the tracer if there is one.
func measure(store string, tracer ...string) (r result, trace string, err error) {
	empty, err := os.MkdirTemp(*dir, "rate-")
	if err != nil {
		return r, "", err
	}
	words := append(tracer, os.Args[0], "-store", store, "-dir", empty, "-for", duration.String())
	var stderr strings.Builder
	child := exec.Command(words[0], words[1:]...)
	child.Stderr = &stderr
	out, err := child.Output()
	// The sync keeps the next store from paying for the removed files.
	err = errors.Join(err, os.RemoveAll(empty), files.OS().SyncDir(*dir))
	if err != nil {
		return r, "", fmt.Errorf("%s%s: %w", &stderr, store, err)
	}
	err = json.Unmarshal(out, &r)
	return r, stderr.String(), err
}

package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

func onDisk(d *waltest.Disk) (Store, error) {
	log := wal.Options{FS: d.FS(), SegmentSize: 16 << 10, Logger: slog.New(slog.DiscardHandler)}
	return Open("log", &machine.Options{Log: log, SaveAfter: 2 << 10, ChunkSize: 1 << 10})
}

func valueOf(n int) string { return fmt.Sprintf("%300d", n) }

// write n puts the key n. An odd write also deletes it again.
func write(s Store, n int) error {
	_, err := s.Put(context.Background(), strconv.Itoa(n), valueOf(n))
	if err != nil || n%2 == 0 {
		return err
	}
	return s.Delete(context.Background(), strconv.Itoa(n))
}

// work runs three writers, and snapshots beside them. Each goes on after an error.
func work(s Store, w *waltest.Writes) error {
	one := func() error { return w.Do(func(n int) error { return write(s, n) }) }
	errs := make(chan error)
	for range 3 {
		go func() { errs <- errors.Join(one(), one(), s.Save(context.Background()), one()) }()
	}
	return errors.Join(<-errs, <-errs, <-errs)
}

func check(s Store, h waltest.History) error {
	found := 0
	for i, n := range slices.Concat(h.Acked, h.Unsure) {
		e, ok, err := s.Get(strconv.Itoa(n))
		switch {
		case err != nil:
			return err
		case ok && e.Value != valueOf(n):
			return fmt.Errorf("key %d has the value %q", n, e.Value)
		case i < len(h.Acked) && ok != (n%2 == 0):
			return fmt.Errorf("write %d is lost", n)
		case ok:
			found++
		}
	}
	summary, err := s.Summary()
	if err == nil && summary.Keys != found {
		err = fmt.Errorf("the store has %d keys, want %d", summary.Keys, found)
	}
	return err
}

func TestStoreSurvivesPowerLossAtEveryMoment(t *testing.T) {
	for seed := range scale.Pick[uint64](t, 1, 1, 4, 100) {
		waltest.Run(t, waltest.Test[Store]{
			Open: onDisk, Work: work, Check: check,
			FailCalls: true, FillDisk: true, Kill: true, Resume: true,
			Sample: scale.Pick(t, 3, 20, 0, 0), Seed: seed, Sector: []int{512, 4096}[seed%2],
		})
	}
}

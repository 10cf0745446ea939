package crashtest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/waltest"
)

// store is an engine as a durable map.
type store interface {
	io.Closer
	put(key, value []byte, mode syncMode) error
	compact() error
	all() (map[string]string, error)
}

type syncMode int

const (
	synced syncMode = iota
	unsynced
)

var errLost = errors.New("an acknowledged write is lost")

func key(n int) string   { return fmt.Sprintf("key %04d", n) }
func value(n int) string { return strings.Repeat(key(n), 10+n*37%120) }

// crashTest has rounds of three concurrent writers, and a compaction after each round.
func crashTest(open func(*waltest.Disk) (store, error), mode syncMode, rounds int) waltest.Test[store] {
	work := func(s store, w *waltest.Writes) error {
		put := func(n int) error { return s.put([]byte(key(n)), []byte(value(n)), mode) }
		for range rounds {
			var writers sync.WaitGroup
			errs := make([]error, 3)
			for i := range errs {
				writers.Go(func() { errs[i] = errors.Join(w.Do(put), w.Do(put), w.Do(put)) })
			}
			writers.Wait()
			if err := errors.Join(append(errs, s.compact())...); err != nil {
				return err
			}
		}
		return nil
	}
	return waltest.Test[store]{Open: open, Work: work, Check: check, Rules: waltest.Ext4}
}

func check(s store, h waltest.History) error {
	found, err := s.all()
	if err != nil {
		return err
	}
	for _, n := range h.Acked {
		if found[key(n)] != value(n) {
			return fmt.Errorf("%w: %s", errLost, key(n))
		}
	}
	for _, n := range slices.Concat(h.Acked, h.Unsure) {
		if found[key(n)] == value(n) {
			delete(found, key(n))
		}
	}
	if len(found) > 0 {
		return fmt.Errorf("%d keys have values that were never written", len(found))
	}
	return nil
}

func explore(t *testing.T, test waltest.Test[store]) waltest.Report {
	report, err := waltest.Explore(test)
	require.NoError(t, err)
	t.Log(report)
	return report
}

var engines = map[string]func(*waltest.Disk) (store, error){"pebble": openPebble, "goleveldb": openLevelDB}

func TestNoAcknowledgedWriteIsLostOnExt4(t *testing.T) {
	for name, open := range engines {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range scale.Pick[uint64](t, 1, 1, 3, 50) {
				test := crashTest(open, synced, scale.Pick(t, 1, 5, 8, 8))
				test.Seed = seed
				test.Resume = true
				for _, f := range explore(t, test).Failures {
					require.ErrorContains(t, f.Err, "database entry point either missing", "not in the package comment: %v", f)
					require.Empty(t, f.History.Acked, "%v", f)
				}
			}
		})
	}
}

func TestWithoutSyncsTheReportNamesTheLog(t *testing.T) {
	for name, open := range engines {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Regexp(t, `Write \d+ was acknowledged before it was durable.\n`+
				`Lost: the content of \S+\.log, .*\nMissing: a sync of the file "\S+\.log"`,
				causesOfLoss(t, crashTest(open, unsynced, 1)))
		})
	}
}

func TestGoleveldbNeedsTheRulesOfExt4(t *testing.T) {
	test := crashTest(openLevelDB, synced, 5) // a write must overtake one of the flushes, which sync the directory
	test.Rules = waltest.Strict
	require.Regexp(t, `Lost: the name \d+\.log, .*\nMissing: a sync of the directory`, causesOfLoss(t, test))
}

func causesOfLoss(t *testing.T, test waltest.Test[store]) (causes string) {
	for _, f := range explore(t, test).Failures {
		if errors.Is(f.Err, errLost) {
			causes += f.Cause + "\n"
		}
	}
	return causes
}

package waltest_test

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

const endedEarly = "The search for shared memory has ended early"

func inAndOutOfBubble(t *testing.T, test func(*testing.T)) {
	t.Run("real time", test)
	t.Run("bubble", func(t *testing.T) { synctest.Test(t, test) })
}

// passes returns the text of the report. A wait for the Timeout would outlast "go test".
func passes[E io.Closer](t *testing.T, test waltest.Test[E]) string {
	t.Helper()
	test.Sample = 2
	test.Timeout = 24 * time.Hour
	report := explore(t, test)
	require.Empty(t, report.Failures)
	require.NotZero(t, report.Cuts)
	return report.String()
}

func TestWorkThatStopsItsSnapshotAtAGatePasses(t *testing.T) {
	inAndOutOfBubble(t, func(t *testing.T) {
		gate := make(chan struct{})
		test := ledgerTest(func(l *ledger) writer {
			write := sharesNothing(l)
			return func(w io.Writer) error {
				gate <- struct{}{}
				<-gate
				return write(w)
			}
		})
		test.Work = func(m ledgerMachine, w *waltest.Writes) error {
			before, saved := w.Do(adder(m)), make(chan error)
			go func() { saved <- m.Save(context.Background()) }()
			<-gate
			during := w.Do(adder(m))
			gate <- struct{}{}
			return errors.Join(before, during, <-saved)
		}
		require.Contains(t, passes(t, test), endedEarly)
	})
}

func TestWorkThatWaitsForTheLockOfASnapshotIsSearched(t *testing.T) {
	test := func(snapshot func(*ledger) writer) waltest.Test[ledgerMachine] {
		var saving sync.Mutex
		test := ledgerTest(func(l *ledger) writer {
			saving.Lock()
			write := snapshot(l)
			return func(w io.Writer) error {
				defer saving.Unlock()
				return write(w)
			}
		})
		test.Work = func(m ledgerMachine, w *waltest.Writes) error {
			err := w.Do(adder(m))
			saving.Lock() // as a backup would
			defer saving.Unlock()
			return errors.Join(err, m.View(func(*ledger) {}))
		}
		return test
	}
	inAndOutOfBubble(t, func(t *testing.T) {
		require.NotContains(t, passes(t, test(sharesNothing)), endedEarly)
		blames(t, only(t, test(sharesMap)), "Snapshot of *waltest_test.ledger")
	})
}

func TestSnapshotThatAnOlderGoroutineWritesIsSearched(t *testing.T) {
	jobs := make(chan func())
	defer close(jobs)
	go func() {
		for job := range jobs {
			job()
		}
	}()
	test := ledgerTest(func(l *ledger) writer {
		write := sharesMap(l)
		return func(w io.Writer) error {
			written := make(chan error)
			jobs <- func() {
				for range 10_000 { // long enough for a look at the stacks
					runtime.Gosched()
				}
				written <- write(w)
			}
			return <-written
		}
	})
	blames(t, only(t, test), "Snapshot of *waltest_test.ledger")
}

// polling is a ledger whose Apply polls until the snapshot is written.
type polling struct {
	ledger
	saving atomic.Bool
}

func (p *polling) Apply(lsn wal.LSN, record []byte) int {
	for p.saving.Load() {
		runtime.Gosched()
	}
	return p.ledger.Apply(lsn, record)
}

func (p *polling) Snapshot() writer {
	p.saving.Store(true)
	return func(w io.Writer) error {
		defer p.saving.Store(false)
		return p.encode(w)
	}
}

func TestApplyThatPollsForItsSnapshotPassesInABubble(t *testing.T) {
	type engine = *machine.Machine[*polling, int]
	empty := func() *polling { return &polling{ledger: ledger{content: newContent()}} }
	synctest.Test(t, func(t *testing.T) {
		require.Contains(t, passes(t, waltest.Test[engine]{
			Open: func(d *waltest.Disk) (engine, error) {
				return machine.Open("db", empty, &machine.Options{Log: smallLog(d.FS())})
			},
			Work: func(m engine, w *waltest.Writes) error { return errors.Join(w.Do(adder(m)), w.Do(adder(m))) },
			Check: func(m engine, h waltest.History) (err error) {
				viewErr := m.View(func(p *polling) { err = p.check(h) })
				return errors.Join(viewErr, err)
			},
		}), endedEarly)
	})
}

func TestStoreThatSyncsSlowlyIsSearchedInABubble(t *testing.T) {
	test := func(freeze func(*content) *content) waltest.Test[filedMachine] {
		test := filedTest(freeze)
		open, work := test.Open, test.Work
		test.Open = func(d *waltest.Disk) (filedMachine, error) {
			d.SetSyncTime(time.Millisecond)
			return open(d)
		}
		test.Work = func(m filedMachine, w *waltest.Writes) error {
			other := make(chan error)
			go func() {
				var err error
				for range 10 {
					err = errors.Join(err, w.Do(adder(m)))
				}
				other <- err
			}()
			return errors.Join(work(m, w), <-other)
		}
		return test
	}
	synctest.Test(t, func(t *testing.T) {
		require.NotContains(t, passes(t, test(copyLive)), endedEarly)
		blames(t, only(t, test(keepLive)), "Save of *waltest_test.filed")
	})
}

func TestSearchForSharingRepeatsLongWorkOnlySomeTimes(t *testing.T) {
	const calls, searched = 100, 33
	runs := 0
	test := ledgerTest(sharesNothing)
	test.Work = func(m ledgerMachine, w *waltest.Writes) (err error) {
		runs++
		if runs > 1 { // the search ignores this, and the next ordinary run ends the test
			return io.EOF
		}
		for range calls {
			err = errors.Join(err, w.Do(adder(m)))
		}
		return err
	}
	require.ErrorIs(t, only(t, test).Err, io.EOF)
	require.Contains(t, []int{searched - 1, searched}, runs-2) // the sample may have the first call
}

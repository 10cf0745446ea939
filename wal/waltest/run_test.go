package waltest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// marks is an engine without a log. Write n sets byte n of its file to 'x'.
type marks struct {
	files.File
	disk  *waltest.Disk
	found []byte // by Open
}

type marksTest = waltest.Test[*marks]

func openMarks(d *waltest.Disk) (*marks, error) {
	m, err := openWithoutSyncDir(d)
	if err != nil {
		return nil, err
	}
	return m, d.SyncDir(".")
}

func openWithoutSyncDir(d *waltest.Disk) (*marks, error) {
	f, err := d.OpenFile("marks", os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	found, err := io.ReadAll(f)
	return &marks{f, d, found}, err
}

func (m *marks) write(n int) error {
	_, err := m.WriteAt([]byte{'x'}, int64(n))
	return err
}

func (m *marks) set(n int) error { return errors.Join(m.write(n), m.Sync()) }

var errLost = errors.New("lost")

// marking returns a test of three calls of set.
func marking(set func(m *marks, n int) error) marksTest {
	return marksTest{
		Open: openMarks,
		Work: func(m *marks, w *waltest.Writes) error {
			write := func(n int) error { return set(m, n) }
			return errors.Join(w.Do(write), w.Do(write), w.Do(write))
		},
		Check: func(m *marks, h waltest.History) error {
			for _, n := range h.Acked {
				if n >= len(m.found) || m.found[n] != 'x' {
					return fmt.Errorf("%w: %d of %q", errLost, n, m.found)
				}
			}
			return nil
		},
	}
}

func explore[E io.Closer](t *testing.T, test waltest.Test[E]) waltest.Report {
	t.Helper()
	report, err := waltest.Explore(test)
	require.NoError(t, err)
	return report
}

func only[E io.Closer](t *testing.T, test waltest.Test[E]) waltest.Failure {
	t.Helper()
	report := explore(t, test)
	require.Equal(t, 1, len(report.Failures), "%v", report)
	return report.Failures[0]
}

// needs requires that the test fails only with the option, and returns the first failure.
func needs(t *testing.T, test *marksTest, option *bool) waltest.Failure {
	t.Helper()
	require.Empty(t, explore(t, *test).Failures)
	*option = true
	failures := explore(t, *test).Failures
	require.NotEmpty(t, failures)
	return failures[0]
}

func save(t *testing.T, f waltest.Failure) string {
	path := filepath.Join(t.TempDir(), "new", "failure")
	require.NoError(t, f.Save(path))
	return path
}

func TestCorrectEngineSurvivesAllTroubles(t *testing.T) {
	test := counterTest
	test.FailCalls, test.FillDisk, test.Kill, test.Resume = true, true, true, true
	test.Sample = scale.Pick(t, 2, 20, 0, 0)
	for _, rules := range []waltest.Rules{waltest.Strict, waltest.Ext4} {
		test.Rules = rules
		report := explore(t, test)
		require.Empty(t, report.Failures)
		require.Positive(t, report.Troubles)
	}
}

func TestEachTroubleHitsEachCall(t *testing.T) {
	test := marking((*marks).set)
	test.Kill, test.Resume, test.FillDisk = true, true, true
	report := explore(t, test)
	require.Empty(t, report.Failures)
	require.Equal(t, 8+8+3, report.Troubles, "a create, a syncdir, three writes and three syncs")
	test.Sample = 2
	require.Equal(t, 2+2+2, explore(t, test).Troubles)
}

func TestFailuresThatDifferInNumbersAreOneKind(t *testing.T) {
	f := only(t, marking((*marks).write))
	require.ErrorIs(t, f.Err, errLost)
	require.Greater(t, f.Count, 3)
	says(t, f.Cause,
		`Write 0 was acknowledged before it was durable.`,
		`Lost: the content of marks, from "write marks 0+1" (run_test.go:…) on.`,
		`Missing: a sync of the file "marks". None follows.`)
}

func TestCauseHasEachLossThatTheFailureNeedsAndNoOther(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		return errors.Join(m.disk.MkdirAll("one", 0), m.disk.MkdirAll("unused", 0), m.disk.MkdirAll("other", 0))
	})
	test.Check = func(m *marks, h waltest.History) error {
		_, one := m.disk.Stat("one")
		_, other := m.disk.Stat("other")
		if len(h.Acked) > 0 && one != nil && other != nil {
			return errLost
		}
		return nil
	}
	says(t, only(t, test).Cause, `Write 0 …`, `Lost: the name one, …`, `Missing: …`, `Lost: the name other, …`, `Missing: …`)
}

func TestTornWriteIsNotBlamedOnASync(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		_, err := m.WriteAt(bytes.Repeat([]byte{byte(n + 1)}, 1024), 0)
		return errors.Join(err, m.Sync())
	})
	test.Check = func(m *marks, h waltest.History) error {
		if len(h.Acked) > 0 && (len(m.found) < 1024 || m.found[0] != m.found[1023]) {
			return errLost
		}
		return nil
	}
	says(t, only(t, test).Cause,
		`The engine does not recover if "write marks 0+1024" (…) reaches the disk only in part.`, `Torn: …`)
	test.Sector = 4096
	require.Empty(t, explore(t, test).Failures)
}

func TestExt4KeepsTheNameOfASyncedFile(t *testing.T) {
	test := marking((*marks).set)
	test.Open = openWithoutSyncDir
	says(t, only(t, test).Cause, `Write 0 …`, `Lost: the name marks, …`, `Missing: a sync of the directory ".". None follows.`)
	test.Rules = waltest.Ext4
	test.Resume = true
	require.Empty(t, explore(t, test).Failures)
}

func TestCheckKnowsWhichConcurrentWritesWereAcknowledged(t *testing.T) {
	test := marking(nil)
	test.Work = func(m *marks, w *waltest.Writes) error {
		first := w.Begin()
		w.Begin() // never written
		var writers sync.WaitGroup
		errs := make([]error, 4)
		for i := range errs {
			writers.Go(func() { errs[i] = w.Do(m.set) })
		}
		writers.Wait()
		errs = append(errs, m.set(first))
		w.Ack(first)
		w.Ack(first)
		return errors.Join(errs...)
	}
	var last waltest.History
	check := test.Check
	test.Check = func(m *marks, h waltest.History) error {
		if len(h.Acked) > len(last.Acked) {
			last = h
		}
		return check(m, h)
	}
	require.Empty(t, explore(t, test).Failures)
	require.ElementsMatch(t, []int{2, 3, 4, 5}, last.Acked[:4])
	require.Equal(t, []int{0}, last.Acked[4:])
	require.Equal(t, []int{1}, last.Unsure)
	for n, allowed := range map[int]bool{4: false, 5: true, 6: true, 7: false} {
		require.Equal(t, allowed, last.CheckCount(n) == nil, n)
	}
}

func TestPowerFailsDuringRecovery(t *testing.T) {
	test := marking((*marks).set)
	test.Open = func(d *waltest.Disk) (*marks, error) { // writes its file again, in place
		m, err := openMarks(d)
		err = errors.Join(err, m.Truncate(0))
		_, werr := m.WriteAt(m.found, 0)
		return m, errors.Join(err, werr, m.Sync())
	}
	failures := explore(t, test).Failures
	require.NotEmpty(t, failures)
	says(t, failures[0].When, `the power failed …; then, during recovery, the power failed before "write marks …`)
	require.Contains(t, failures[0].Cause, `as they are after "truncate marks 0"`)
}

func TestEachRunStartsWithADurableCopyOfFrom(t *testing.T) {
	test := marking((*marks).set)
	test.Open = openWithoutSyncDir // correct only if the file is there
	test.From = waltest.New(512)
	test.Kill = true
	_, err := test.From.Create("marks")
	require.NoError(t, err)
	require.Empty(t, explore(t, test).Failures)
	require.Zero(t, test.From.Used())
}

func TestRepeatedSyncIsFound(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		err := m.write(n)
		if err == nil && m.Sync() != nil {
			return m.Sync()
		}
		return err
	})
	f := needs(t, &test, &test.FailCalls)
	says(t, f.When, `the disk returned EIO for "sync marks"; then the power failed …`)
	require.Contains(t, f.Cause, `The engine went on after "sync marks"`)
}

func TestCallsFailDuringRecovery(t *testing.T) {
	test := marking((*marks).set)
	test.Open = func(d *waltest.Disk) (*marks, error) {
		m, err := openMarks(d)
		if err != nil { // starts afresh
			return nil, errors.Join(err, d.Remove("marks"))
		}
		return m, nil
	}
	require.Contains(t, needs(t, &test, &test.FailCalls).Cause, `after "remove marks"`)
}

func TestIgnoredFullDiskIsFound(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		if err := m.set(n); !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		return nil
	})
	says(t, needs(t, &test, &test.FillDisk).When, `the disk became full at "write marks …`)
}

func TestTrustInTheNamesOfAKilledProcessIsFound(t *testing.T) {
	test := marking((*marks).set)
	test.Resume = true
	test.Open = func(d *waltest.Disk) (*marks, error) {
		if _, err := d.Stat("marks"); err == nil {
			return openWithoutSyncDir(d)
		}
		return openMarks(d)
	}
	f := needs(t, &test, &test.Kill)
	says(t, f.When, `the process was killed before "syncdir ."; then the power failed …`)
	require.Contains(t, f.Cause, "Lost: the name marks")
}

func TestKilledProcessAcknowledgesNothing(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		_ = m.set(n)
		return nil
	})
	test.Kill = true
	require.Empty(t, explore(t, test).Failures)
}

func TestWritesAfterARecoveryAreChecked(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		if len(m.found) > 0 {
			return m.write(n)
		}
		return m.set(n)
	})
	says(t, needs(t, &test, &test.Resume).When, `the power failed before …; then the power failed …`)
}

func TestPanicAfterAFailedCallIsReportedAndReplayed(t *testing.T) {
	test := marking(func(m *marks, n int) error {
		err := m.set(n)
		if err != nil && n == 2 {
			panic("surprise")
		}
		return err
	})
	f := needs(t, &test, &test.FailCalls)
	require.Regexp(t, `(?s)^Work: panic: surprise\n.*run_test.go`, f.Err.Error())
	test.Replay = save(t, f)
	require.Equal(t, `the disk returned EIO for "write marks 2+1"`, only(t, test).When)
}

func TestWorkMustSucceedWithoutTrouble(t *testing.T) {
	for want, set := range map[string]func(*marks, int) error{
		"Work: lost":                func(*marks, int) error { return errLost },
		"Work: ended its goroutine": func(*marks, int) error { runtime.Goexit(); return nil },
		"Close: ":                   func(m *marks, _ int) error { m.Close(); return nil },
		"Ack of write 9":            func(*marks, int) error { new(waltest.Writes).Ack(9); return nil },
	} {
		require.ErrorContains(t, only(t, marking(set)).Err, want)
	}
}

func TestHangEndsTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		test := marking((*marks).set)
		test.FailCalls = true
		test.Open = func(d *waltest.Disk) (*marks, error) {
			m, err := openMarks(d)
			if err == nil && slices.Contains(m.found, 'x') {
				<-release
			}
			return m, err
		}
		f := only(t, test)
		require.Regexp(t, `(?s)^Open: hangs for the Timeout of 1m0s.*TestHangEndsTheTest`, f.Err.Error())
		require.Equal(t, 1, f.Count)
	})
}

func TestCheckThatDependsOnMoreThanTheDiskGetsNoCause(t *testing.T) {
	test, calls := marking((*marks).set), 0
	test.Check = func(*marks, waltest.History) error {
		calls++
		if calls <= 2 {
			return errLost
		}
		return nil
	}
	says(t, only(t, test).Cause, "Unknown: the same image passed a second time…")
}

func TestWrongTestsAreRefused(t *testing.T) {
	for want, spoil := range map[string]func(*marksTest){
		"nothing: Work began 0 writes": func(c *marksTest) {
			c.Work = func(m *marks, _ *waltest.Writes) error { return m.set(0) }
		},
		"nothing: Check accepts": func(c *marksTest) { c.Check = func(*marks, waltest.History) error { return nil } },
		"nothing: the engine did not change": func(c *marksTest) {
			c.Open = func(*waltest.Disk) (*marks, error) { return openMarks(waltest.New(512)) }
		},
		"needs Open":             func(c *marksTest) { c.Check = nil },
		"Sector is 7":            func(c *marksTest) { c.Sector = 7 },
		"Rules is 7":             func(c *marksTest) { c.Rules = 7 },
		"negative":               func(c *marksTest) { c.Sample = -1 },
		"read the saved failure": func(c *marksTest) { c.Replay = "doc.go" },
	} {
		test := marking((*marks).set)
		spoil(&test)
		_, err := waltest.Explore(test)
		require.ErrorContains(t, err, want)
	}
}

// listener is a test that notes its errors, and does not fail.
type listener struct {
	testing.TB
	errors string
}

func (l *listener) Error(args ...any)                 { l.errors += fmt.Sprint(args...) }
func (l *listener) Errorf(format string, args ...any) { l.errors += fmt.Sprintf(format, args...) }

func TestRunPrintsAReplayThatWorks(t *testing.T) {
	t.Chdir(t.TempDir())
	test := marking((*marks).write)
	run := func() string {
		l := &listener{TB: t}
		waltest.Run(l, test)
		return l.errors
	}
	printed := run()
	says(t, printed, `Check: lost: 0 of ""`, `count:  …`, `when:   the power failed before "write marks 1+1" (…)`,
		`writes: 1 acknowledged, 1 unsure`, `cause:  Write 0 …`, `        Lost: …`, `        Missing: …`, `replay: …`)
	test.Replay = regexp.MustCompile(`Replay: "(.*)"`).FindStringSubmatch(printed)[1]
	require.Regexp(t, `(?s)^Check: lost: 0 of "".*the old code wrote this disk`, run())
	test.Check = func(*marks, waltest.History) error { return nil }
	require.Contains(t, run(), "remove Replay", "a forgotten Replay must not pass for a whole test")
}

func TestOnlyNewFailuresSupersedeSavedOnes(t *testing.T) {
	t.Chdir(t.TempDir())
	test, prefix := marking((*marks).write), "testdata/waltest/"+t.Name()
	replay := test
	replay.Replay = prefix + "-2"
	require.NoError(t, only(t, test).Save(replay.Replay))
	waltest.Run(&listener{TB: t}, replay)
	waltest.Run(t, marking((*marks).set))
	require.FileExists(t, replay.Replay)
	waltest.Run(&listener{TB: t}, test)
	require.NoFileExists(t, replay.Replay)
	require.FileExists(t, prefix+"-1")
}

func TestWrongLogicIsNotBlamedOnASync(t *testing.T) {
	split := marking(func(m *marks, n int) error { return errors.Join(m.set(2*n), m.set(2*n+1)) })
	split.Check = func(m *marks, h waltest.History) error {
		n := bytes.Count(m.found, []byte("x"))
		if n%2 == 1 {
			return errLost
		}
		return h.CheckCount(n / 2)
	}
	forgetful := marking((*marks).set)
	forgetful.Check = func(m *marks, h waltest.History) error {
		return h.CheckCount(max(bytes.Count(m.found, []byte("x"))-1, 0))
	}
	for _, test := range []marksTest{split, forgetful} {
		failures := explore(t, test).Failures
		require.NotEmpty(t, failures)
		for _, f := range failures {
			says(t, f.Cause, `…`, `Lost: nothing. …`, `…`, `Check the engine's logic: …`)
		}
	}
}

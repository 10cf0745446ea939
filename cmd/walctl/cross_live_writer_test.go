package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/compare"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

const (
	loadWriters = 8
	loadAhead   = 50_000 // records that the writers may be ahead of dump -follow
	loadKept    = 20_000 // records that a truncation leaves
)

// load is a log under load. Each writer numbers its records. So a reader of all records
// notices if one is missing.
type load struct {
	t        *testing.T
	dir      string
	log      *wal.Log
	followed atomic.Uint64 // the last LSN that dump -follow has printed
	stop     atomic.Bool
	writers  sync.WaitGroup
}

func (l *load) write(writer int) {
	for n := 0; !l.stop.Load(); n++ {
		for uint64(l.log.LastLSN()) > l.followed.Load()+loadAhead && !l.stop.Load() {
			time.Sleep(time.Millisecond) // real time: the follower is another process
		}
		lsn, err := l.log.Append(fmt.Appendf(nil, "%d %d %s", writer, n, strings.Repeat("x", n*7%500)))
		if err == nil && lsn%5000 == 0 {
			if first := min(uint64(lsn)-min(loadKept, uint64(lsn)-1), l.followed.Load()); first > 0 {
				err = l.log.TruncateFront(wal.LSN(first))
			}
		}
		if err != nil {
			l.t.Error(err)
			return
		}
	}
}

// follow reads what dump -follow -json prints. Each LSN must come once, in order, with the next
// record of its writer.
func (l *load) follow(out io.Reader) error {
	var next [loadWriters]int
	lines := bufio.NewScanner(out)
	for lsn := wal.LSN(1); lines.Scan(); lsn++ {
		var r struct {
			LSN  wal.LSN
			Data []byte
		}
		var writer, n int
		err := json.Unmarshal(lines.Bytes(), &r)
		if err == nil {
			_, err = fmt.Sscanf(string(r.Data), "%d %d ", &writer, &n)
		}
		if err != nil || r.LSN != lsn || n != next[writer] || !strings.HasSuffix(string(r.Data), " "+strings.Repeat("x", n*7%500)) {
			return fmt.Errorf("want record %d, got %.200s: %v", lsn, lines.Text(), err)
		}
		next[writer]++
		l.followed.Store(uint64(lsn))
	}
	return lines.Err()
}

// run runs the command line, and fails if its exit code is not allowed, or if it prints an error.
func (l *load) run(allowed []int, line ...string) string {
	var out, errs strings.Builder
	c := process(line...)
	c.Stdout, c.Stderr = &out, &errs
	err := c.Run()
	require.Contains(l.t, allowed, c.ProcessState.ExitCode(), "%q: %v: %s%s", line, err, out.String(), errs.String())
	require.Empty(l.t, errs.String(), "%q", line)
	return out.String()
}

// backUp makes a backup. It must have every record that was there before, and differ from the log
// only by what the log has appended or truncated since.
func (l *load) backUp(out string) {
	before := l.log.LastLSN()
	l.run([]int{exitSound}, "backup", l.dir, out)
	plan, report, err := recovery.Inspect(out)
	require.NoError(l.t, err)
	require.NoError(l.t, plan.Refusal())
	require.GreaterOrEqual(l.t, report.Last, before)
	differences := l.run([]int{exitSound, exitDiffers}, "diff", "-json", out, l.dir)
	for line := range strings.Lines(differences) {
		var d struct {
			Differ [2]wal.LSN
			Kind   string
		}
		require.NoError(l.t, json.Unmarshal([]byte(line), &d))
		switch {
		case d.Differ[0] == 0: // no range
		case d.Kind == compare.OnlyA:
			require.Less(l.t, d.Differ[1], l.log.FirstLSN(), "%s: truncated since, maybe while diff read it", line)
		default:
			require.Equal(l.t, compare.OnlyB, d.Kind, line)
			require.Equal(l.t, report.Last+1, d.Differ[0], "%s: appended since", line)
		}
	}
}

// TestLogUnderLoad runs the commands as processes beside a program that appends and truncates.
func TestLogUnderLoad(t *testing.T) {
	root := t.TempDir()
	l := &load{t: t, dir: filepath.Join(root, "log")}
	var err error
	l.log, err = wal.Open(l.dir, &wal.Options{SegmentSize: 1 << 20})
	require.NoError(t, err)
	follower := process("dump", "-follow", "-json", "-from", "1", l.dir)
	out, err := follower.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, follower.Start())
	followed := make(chan error, 1)
	go func() { followed <- l.follow(out) }()
	for writer := range loadWriters {
		l.writers.Go(func() { l.write(writer) })
	}
	defer l.writers.Wait()
	defer l.stop.Store(true)

	rounds := scale.Pick(t, 1, 10, 100, 600)
	torn, began := 0, time.Now()
	for range rounds {
		l.run([]int{exitSound}, "ls", l.dir)
		l.run([]int{exitSound}, "stats", l.dir)
		// On a busy machine, a write may be under way during all looks of verify.
		if out := l.run([]int{exitSound, exitTorn}, "verify", l.dir); strings.HasPrefix(out, "torn") {
			torn++
		}
		l.backUp(filepath.Join(root, "copy"))
	}
	l.stop.Store(true)
	l.writers.Wait()
	last := l.log.LastLSN()
	for l.followed.Load() < uint64(last) && len(followed) == 0 {
		time.Sleep(time.Millisecond) // real time: as above
	}
	want := exitInterrupted
	if follower.Process.Signal(os.Interrupt) != nil { // Windows has none
		require.NoError(t, follower.Process.Kill())
		want = exitError
	}
	require.NoError(t, <-followed)
	require.EqualValues(t, last, l.followed.Load())
	require.Error(t, follower.Wait())
	require.Equal(t, want, follower.ProcessState.ExitCode())
	require.NoError(t, l.log.Close())
	l.run([]int{exitSound}, "verify", l.dir)
	copied, err := wal.Open(filepath.Join(root, "copy"), nil)
	require.NoError(t, err)
	require.NoError(t, copied.Close())
	t.Logf("%d records in %v; %d rounds of ls, stats, verify, backup and diff; verify found %d writes under way",
		last, time.Since(began).Round(time.Second/10), rounds, torn)
}

// A writer may remove a segment after walctl has listed the directory.
func TestSegmentRemovedMeanwhileIsNoError(t *testing.T) {
	for _, cmd := range []string{"ls", "dump", "verify"} {
		for at := range 2 {
			fsys := memfs.NewFaulty(threeSegments(t))
			fsys.Set(memfs.Fault{At: at, Err: fs.ErrNotExist, Match: func(c vfs.Call) bool { return c.Op == vfs.Open && c.Name == path(1) }})
			r := walctl(fsys, "", cmd, dir)
			require.Equal(t, 0, r.exit, "%s, %d: %s%s", cmd, at, r.out, r.errors)
		}
	}
}

// walctl runs on the operating system while a writer appends, rotates and truncates.
func TestLookingBesideALiveWriter(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	l, err := wal.Open(dir, &wal.Options{SegmentSize: 8 << 10})
	require.NoError(t, err)
	_, err = l.Append([]byte("first"))
	require.NoError(t, err)
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for n := 0; ; n++ {
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
			_, err := l.Append([]byte(strings.Repeat("x", n%700)))
			if err == nil && n%50 == 49 {
				err = l.TruncateFront(l.LastLSN() - 20)
			}
			if err != nil {
				done <- err
				return
			}
		}
	}()
	for n := range liveRounds(t) {
		for _, cmd := range []string{"ls", "dump", "stats", "verify"} {
			var out, errs strings.Builder
			exit := run([]string{cmd, dir}, nil, &out, &errs)
			allowed := []int{0}
			if cmd == "verify" {
				allowed = []int{0, 3} // 3 if the writer is slower than the two looks
			}
			require.True(t, slices.Contains(allowed, exit), "%d: %s: exit %d: %s%s", n, cmd, exit, out.String(), errs.String())
		}
		var out, errs strings.Builder
		exit := run([]string{"diff", dir, dir}, nil, &out, &errs)
		require.True(t, exit == exitSound || exit == exitDiffers, "exit %d: %s%s", exit, out.String(), errs.String())
		require.NotRegexp(t, "(?m)^(data|batches|A:|B:)", out.String(), "one is only read later than the other")
	}
	close(stop)
	require.NoError(t, <-done)
	require.NoError(t, l.Close())
	require.Equal(t, 0, run([]string{"verify", dir}, nil, io.Discard, io.Discard))
}

// The writer replaces all segments before each call that the command makes, in turn.
func TestReadersGoOnIfTheWriterDropsEverySegment(t *testing.T) {
	for line, want := range map[string]string{
		"dump log":              `(?s)^record 1,.*record 4,|^(record [12],.*)?(truncated.*)?record 6,.*record 8,`,
		"dump -last 2 log":      `(?s)^record 3,.*record 4,|record 7,.*record 8,`,
		"dump -follow -n 1 log": `(?s)^record 1,|record 6,`,
		"stats log":             `(?m)^records +[1-9]`,
	} {
		for call, reached := 1, true; reached; call += scale.Pick(t, 3, 1, 1, 1) {
			synctest.Test(t, func(t *testing.T) {
				mem, calls := memfs.NewMem(), 0
				l := open(t, mem)
				defer l.Close()
				appendAll(t, l, "1", "2")
				require.NoError(t, l.Rotate())
				appendAll(t, l, "3", "4")
				synctest.Wait()
				r := walctl(vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
					if calls++; calls == call {
						appendAll(t, l, "5")
						require.NoError(t, l.Rotate())
						appendAll(t, l, "6", "7", "8")
						require.NoError(t, l.TruncateFront(6))
						synctest.Wait()
					}
					return do(int(c.Size))
				}), "", strings.Fields(line)...)
				reached = calls >= call
				require.Equal(t, exitSound, r.exit, "%s, call %d: %s", line, call, r.errors)
				require.Regexp(t, want, r.out, "%s, call %d", line, call)
			})
		}
	}
}

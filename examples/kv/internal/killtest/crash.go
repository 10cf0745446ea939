// Package killtest is the command kv crash. Its usage says what it checks.
package killtest

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/examples/kv/internal/progress"
)

const crashUsage = `usage: kv [-dir DIR] crash [-rounds N] [-writers N] [-durable-reads] [-all] [FILE|DIR]...

In each round, a process loads lines of the input into a store and is killed. It
puts them with many writers, and several writers put the same key at once. It also
makes snapshots and truncates the log. It reports the LSN of each put that has
returned over a pipe. The kill is a SIGKILL, or TerminateProcess on Windows, while
reports arrive. In every other round it hits the process during a snapshot. After
the kill, crash opens the store and checks it:

  - Every reported put is in the log, at its LSN, with its value.
  - Any other put in the log was in flight, at most one for each writer.
  - Every key of the map has the value of its last record in the log.
  - The map is the same for a reader right after the kill, and after a close and
    another open.

The last round is not killed, and loads the rest of the input. The input is the
lines of the files, and of all .go files in the directories. The default is as much
of the source of the Go distribution as the disk takes in a few seconds. The exit
code is 1 after a violation.

A killed process loses nothing that it has written, since the operating system
still has it. But a power loss does lose data: go test ./examples/kv/... tests that.

`

// A round counts if the kill came at most flowing, plus two fsyncs, after the last report.
const flowing = 5 * time.Millisecond

// stuck is the longest time without a report before the child counts as hung.
const stuck = 2 * time.Minute

// Config is the command line of crash.
type Config struct {
	Dir             string // "": a temporary one
	Rounds, Writers int
	Out             *bufio.Writer
	Stderr          io.Writer

	roots []string
	all   bool // do not cut the default input
}

type crashTest struct {
	Config
	fsync   time.Duration
	in      *input
	lines   int
	quota   int // puts in each round
	oracle  oracle
	acked   int // in all rounds, as is unacked
	unacked int
	show    *progress.Line
}

// Parse sets c from the arguments of crash. It prints its error, which is one of package flag.
func (c *Config) Parse(args []string) error {
	flags := flag.NewFlagSet("kv crash", flag.ContinueOnError)
	flags.SetOutput(c.Stderr)
	flags.Usage = func() {
		fmt.Fprint(c.Stderr, crashUsage)
		flags.PrintDefaults()
	}
	flags.StringVar(&c.Dir, "dir", c.Dir, "an empty or new `directory` for the store, which is kept; the default is a temporary one")
	flags.IntVar(&c.Rounds, "rounds", 5, "number of kills")
	flags.IntVar(&c.Writers, "writers", 64, "number of goroutines that put")
	flags.Bool("durable-reads", false, "has no effect: the store always applies a put when it is durable")
	flags.BoolVar(&c.all, "all", false, "load the whole source of the Go distribution, which takes a minute or more")
	err := flags.Parse(args)
	c.roots = flags.Args()
	return err
}

// Run runs all rounds, and returns the first violation. The running program must pass ChildCommand to [Child].
func Run(c Config) error {
	t := &crashTest{Config: c, oracle: oracle{m: map[string]engine.Entry{}}, show: progress.New(c.Stderr)}
	if err := t.findInput(); err != nil {
		return err
	}
	return t.inDir(t.run)
}

// inDir calls f with t.Dir set to an empty or new directory. It removes a temporary one if f
// succeeds.
func (t *crashTest) inDir(f func() error) error {
	if t.Dir != "" {
		list, err := os.ReadDir(t.Dir)
		switch {
		case err == nil && len(list) > 0:
			return fmt.Errorf("crash: %s is not empty: it has %s", t.Dir, list[0].Name())
		case err != nil && !errors.Is(err, os.ErrNotExist):
			return err
		}
		return f()
	}
	var err error
	t.Dir, err = os.MkdirTemp("", "kv-crash-")
	if err != nil {
		return err
	}
	if err := f(); err != nil {
		return fmt.Errorf("%w\nthe store is still in %s", err, t.Dir)
	}
	return os.RemoveAll(t.Dir)
}

func (t *crashTest) run() error {
	start := time.Now()
	if err := t.fitInput(); err != nil {
		return err
	}
	lastFile, _ := t.in.fileAt(t.lines - 1)
	t.say("%d lines of %d files in %s; %d writers; the store is in %s\n",
		t.lines, lastFile+1, strings.Join(t.roots, " "), t.Writers, t.Dir)
	at := 0 // line of the input near which the next round begins
	missed := 0
	for done := 0; done < t.Rounds; {
		n := done + missed + 1
		acked, counts, err := t.round(n, at, t.quota/2+rand.IntN(t.quota/2)+1)
		if err != nil {
			return fmt.Errorf("round %d: %w", n, err)
		}
		if counts {
			done++
		} else {
			missed++
		}
		if missed > 3*t.Rounds+10 {
			return fmt.Errorf("crash: only %d of %d kills came while reports arrived: the input is too small, or the machine too busy",
				done, n)
		}
		// The next round puts some of these lines again.
		at += acked * 3 / 4
		if at > t.lines-t.quota {
			at = 0
		}
	}
	if _, _, err := t.round(t.Rounds+missed+1, at, 0); err != nil {
		return fmt.Errorf("last round: %w", err)
	}
	t.say("%d puts acknowledged, 0 lost; %d more were in flight and survived; %d keys match the log at LSN %d; %.1f s\n",
		t.acked, t.unacked, len(t.oracle.m), t.oracle.last, time.Since(start).Seconds())
	return nil
}

// say prints a line at once.
func (t *crashTest) say(format string, args ...any) {
	t.show.Done()
	fmt.Fprintf(t.Out, format, args...)
	_ = t.Out.Flush() // the writer keeps the error, and the command returns it
}

// round loads lines from line at on, until the child has acknowledged target puts, or to the
// end if target is 0. Then it checks the store. It returns the number of acknowledged puts. The
// round counts if reports were arriving when the child was killed.
func (t *crashTest) round(n, at, target int) (acked int, counts bool, err error) {
	file, start := t.in.fileAt(at)
	w := work{in: t.in, start: start, lines: t.lines - start, round: n, writers: t.Writers}
	started := time.Now()
	c, err := t.runChild(w, file, target)
	if err != nil {
		return 0, false, err
	}
	took := time.Since(started)
	v, s, err := t.recover(loaded{work: w, acks: c.acks})
	if err != nil {
		return 0, false, err
	}
	how := fmt.Sprintf("killed after %.2f s, %.1f ms after the last report", took.Seconds(), float64(c.idle.Microseconds())/1000)
	if c.inSnapshot {
		how += ", during a snapshot"
	}
	if c.done != nil {
		how = fmt.Sprintf("loaded to the end in %.2f s", took.Seconds())
		c.done.keys = s.state.keys // the child does not report the number, but the digest covers all keys
		if *c.done != s.state {
			return 0, false, fmt.Errorf("violation: the map at LSN %d before the close differs from the map at LSN %d after it",
				c.done.last, s.state.last)
		}
		if left := w.lines - len(c.acks); left != 0 {
			return 0, false, fmt.Errorf("violation: all lines were loaded, but %d were not acknowledged", left)
		}
	}
	counts = c.done == nil && c.idle <= flowing+2*t.fsync
	if target > 0 && !counts {
		how += ": does not count"
	}
	t.acked += len(c.acks)
	t.unacked += v.unacked
	t.say("round %2d: acknowledged %7d  recovered %7d  in flight %2d  keys %7d  snapshot at %8d  tail %s; %s\n",
		n, len(c.acks), v.recovered, v.unacked, s.state.keys, s.covered, s.tail, how)
	return len(c.acks), counts, nil
}

// childRun is what a child has reported.
type childRun struct {
	acks []ack
	idle time.Duration // from the last report to the kill
	done *state        // nil if it was killed before the end

	inSnapshot bool          // it was killed during a snapshot
	began      time.Time     // of the last snapshot
	lasted     time.Duration // how long the last complete snapshot took
}

// clock is a reader that remembers when data last arrived.
type clock struct {
	r    io.Reader
	last atomic.Int64 // nanoseconds since 1970
}

func (c *clock) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	if n > 0 {
		c.last.Store(time.Now().UnixNano())
	}
	return n, err
}

func (c *clock) idle() time.Duration { return time.Duration(time.Now().UnixNano() - c.last.Load()) }

// runChild starts a child that loads from a file of the input on. It kills the child after
// target acknowledged puts, or never if target is 0.
func (t *crashTest) runChild(w work, file, target int) (*childRun, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{"-dir", t.Dir, ChildCommand, "-round", strconv.Itoa(w.round), "-writers", strconv.Itoa(w.writers),
		"-snapshot", strconv.Itoa(t.quota/3 + 1), "-from", strconv.Itoa(file), "-lines", strconv.Itoa(w.lines), "--"}
	cmd := exec.Command(self, append(args, t.roots...)...)
	cmd.Stderr = t.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	in := &clock{r: pipe}
	in.last.Store(time.Now().UnixNano())
	kill := newKiller(cmd.Process, in)
	run, readErr := t.readAcks(in, &aim{killer: kill, target: target, snapshot: w.round%2 == 0})
	killed := kill.stop()
	if readErr != nil {
		_ = cmd.Process.Kill() // or it might write for ever
	}
	waitErr := cmd.Wait()
	switch {
	case readErr != nil:
		return nil, readErr
	case kill.hung:
		return nil, fmt.Errorf("violation: no put returned for %v", stuck)
	case run.done == nil && !killed:
		return nil, fmt.Errorf("violation: the loading process ended by itself: %w",
			errors.Join(waitErr, errors.New("it had not loaded everything")))
	}
	run.idle = kill.idle
	return run, nil
}

// readAcks reads all reports of the child, including those still in the pipe after the kill.
func (t *crashTest) readAcks(in *clock, aim *aim) (*childRun, error) {
	run := &childRun{}
	buffered := bufio.NewReaderSize(in, 64<<10)
	var buf [ackSize]byte
	for {
		_, err := io.ReadFull(buffered, buf[:])
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return run, nil
		}
		if err != nil {
			return run, err
		}
		switch a := parseAck(buf[:]); {
		case a.writer < t.Writers:
			run.acks = append(run.acks, a)
			t.show.Set("%d acknowledged", len(run.acks))
		case a.writer == ackSnapshot:
			run.inSnapshot, run.began = true, time.Now()
		case a.writer == ackSnapshotEnded:
			run.inSnapshot, run.lasted = false, time.Since(run.began)
		case a.writer == ackDone:
			run.done = &state{last: a.lsn}
			if _, err := io.ReadFull(buffered, run.done.digest[:]); err != nil {
				return run, err
			}
		default:
			return run, fmt.Errorf("report of writer %d, but there are only %d writers", a.writer, t.Writers)
		}
		aim.at(run)
	}
}

// aim decides when to kill the child.
type aim struct {
	*killer
	target   int  // acknowledged puts before the kill; 0: never kill
	snapshot bool // kill during a snapshot
	shot     bool
}

// at is called after each report.
func (a *aim) at(run *childRun) {
	switch {
	case a.shot || a.target == 0 || len(run.acks) < a.target:
		return
	case !a.snapshot:
		a.in(rand.N(10 * time.Millisecond)) // so that the kill hits any step of a commit
	case !run.inSnapshot:
		return
	default:
		a.in(rand.N(run.lasted + time.Millisecond)) // so that the kill hits any step of a snapshot
	}
	a.shot = true
}

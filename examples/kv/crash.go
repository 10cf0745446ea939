package main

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

	"github.com/tidemark/tidemark/wal"
)

const crashUsage = `usage: kv [-dir DIR] crash [-rounds N] [-writers N] [-durable-reads] [-all] [FILE|DIR]...

In each round, a process loads lines of the input into a store and is killed. It
puts them with many writers, and several writers put the same key at once. It also
makes snapshots and truncates the log. It reports the LSN of each put that has
returned over a pipe. The kill is a SIGKILL, or TerminateProcess on Windows, while
reports arrive. In every other round it hits the process during a snapshot. After
the kill, crash opens the store and checks it:

  - Every reported put is in the log, at its LSN, with its value.
  - Any other record is a put that was in flight, at most one for each writer.
  - Every key of the map has the value of its last record in the log.
  - The map is the same after a close and another open.

The last round is not killed, and loads the rest of the input. The input is the
lines of the files, and of all .go files in the directories. The default is as much
of the source of the Go distribution as the disk takes in a few seconds. The exit
code is 1 after a violation.

A killed process loses nothing that it has written, since the operating system
still has it. But a power loss does lose data: go test ./examples/kv tests that.

`

// A round counts if the kill came at most flowing, plus two fsyncs, after the last report.
const flowing = 5 * time.Millisecond

// stuck is the longest time without a report before the child counts as hung.
const stuck = 2 * time.Minute

type crashTest struct {
	*command
	roots   []string
	rounds  int
	writers int
	durable bool // readers see only durable values
	all     bool // do not cut the default input
	fsync   time.Duration
	in      *input
	lines   int
	quota   int // puts in each round
	oracle  oracle
	acked   int // in all rounds, as is unacked
	unacked int
	show    *progress
}

func crash(c *command) error {
	t := &crashTest{command: c, oracle: oracle{m: map[string]entry{}}, show: newProgress(c.stderr)}
	flags := flag.NewFlagSet("kv crash", flag.ContinueOnError)
	flags.SetOutput(c.stderr)
	flags.Usage = func() {
		fmt.Fprint(c.stderr, crashUsage)
		flags.PrintDefaults()
	}
	flags.StringVar(&t.dir, "dir", c.dir, "an empty or new `directory` for the store, which is kept; the default is a temporary one")
	flags.IntVar(&t.rounds, "rounds", 5, "number of kills")
	flags.IntVar(&t.writers, "writers", 64, "number of goroutines that put")
	flags.BoolVar(&t.durable, "durable-reads", false, "apply a put when it is durable, not when it has its place in the log")
	flags.BoolVar(&t.all, "all", false, "load the whole source of the Go distribution, which takes a minute or more")
	switch err := flags.Parse(c.args); {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return errUsage
	case t.rounds < 0 || t.writers < 1:
		return c.misused("crash: -rounds is %d and -writers is %d, want at least 0 and 1", t.rounds, t.writers)
	}
	t.roots = flags.Args()
	if err := t.findInput(); err != nil {
		return err
	}
	return t.inDir(t.run)
}

// inDir calls f with t.dir set to an empty or new directory. It removes a temporary one if f
// succeeds.
func (t *crashTest) inDir(f func() error) error {
	if t.dir != "" {
		list, err := os.ReadDir(t.dir)
		switch {
		case err == nil && len(list) > 0:
			return fmt.Errorf("crash: %s is not empty: it has %s", t.dir, list[0].Name())
		case err != nil && !errors.Is(err, os.ErrNotExist):
			return err
		}
		return f()
	}
	var err error
	if t.dir, err = os.MkdirTemp("", "kv-crash-"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return fmt.Errorf("%w\nthe store is still in %s", err, t.dir)
	}
	return os.RemoveAll(t.dir)
}

func (t *crashTest) run() error {
	start := time.Now()
	if err := t.fitInput(); err != nil {
		return err
	}
	lastFile, _ := t.in.fileAt(t.lines - 1)
	t.say("%d lines of %d files in %s; %d writers; the store is in %s\n", t.lines, lastFile+1, strings.Join(t.roots, " "), t.writers, t.dir)
	at := 0 // line of the input near which the next round begins
	missed := 0
	for done := 0; done < t.rounds; {
		n := done + missed + 1
		acked, counts, err := t.round(n, at, t.quota/2+rand.IntN(t.quota/2)+1)
		if err != nil {
			return fmt.Errorf("round %d: %w", n, err)
		}
		if counts {
			done++
		} else if missed++; missed > 3*t.rounds+10 {
			return fmt.Errorf("crash: only %d of %d kills came while reports arrived: the input is too small, or the machine too busy", done, n)
		}
		// The next round puts some of these lines again.
		if at += acked * 3 / 4; at > t.lines-t.quota {
			at = 0
		}
	}
	if _, _, err := t.round(t.rounds+missed+1, at, 0); err != nil {
		return fmt.Errorf("last round: %w", err)
	}
	t.say("%d puts acknowledged, 0 lost; %d more were in flight and survived; %d keys match the log at LSN %d; %.1f s\n",
		t.acked, t.unacked, len(t.oracle.m), t.oracle.last, time.Since(start).Seconds())
	return nil
}

// say prints a line at once.
func (t *crashTest) say(format string, args ...any) {
	t.show.done()
	fmt.Fprintf(t.out, format, args...)
	_ = t.out.Flush() // the writer keeps the error, and run in main.go returns it
}

// round loads lines from line at on, until the child has acknowledged target puts, or to the
// end if target is 0. Then it checks the store. It returns the number of acknowledged puts. The
// round counts if reports were arriving when the child was killed.
func (t *crashTest) round(n, at, target int) (acked int, counts bool, err error) {
	file, start := t.in.fileAt(at)
	w := work{in: t.in, start: start, lines: t.lines - start, round: n, writers: t.writers}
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
			return 0, false, fmt.Errorf("violation: the map at LSN %d before the close differs from the map at LSN %d after it", c.done.last, s.state.last)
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

// recovered describes the store after a round.
type recovered struct {
	state   state
	covered wal.LSN
	tail    string
}

// recover opens the store, checks it, closes it, and opens it again.
func (t *crashTest) recover(r loaded) (v verdict, was recovered, err error) {
	t.show.set("recovering")
	s, err := openStore(t.dir, options{create: true, segmentSize: crashSegment})
	if err != nil {
		return v, was, fmt.Errorf("violation: the store does not open after the kill: %w", err)
	}
	v, err = t.oracle.check(s, r)
	was = recovered{state: s.state(), covered: s.covered, tail: s.log.Recovery().Tail.String()}
	if cerr := s.close(); err == nil {
		err = cerr
	}
	if err != nil {
		return v, was, err
	}
	s, err = openStore(t.dir, options{segmentSize: crashSegment})
	if err != nil {
		return v, was, fmt.Errorf("violation: the store does not open after a close: %w", err)
	}
	if again := s.state(); again != was.state {
		err = fmt.Errorf("violation: the map had %d keys at LSN %d before a close, and a different state with %d keys at LSN %d after it",
			was.state.keys, was.state.last, again.keys, again.last)
	} else if !s.log.Recovery().Closed && was.state.last > 0 {
		err = errors.New("violation: the log was closed, but Recovery says that it was not")
	}
	if cerr := s.close(); err == nil {
		err = cerr
	}
	return v, was, err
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
	args := []string{"-dir", t.dir, "crash-child", "-round", strconv.Itoa(w.round), "-writers", strconv.Itoa(w.writers),
		"-snapshot", strconv.Itoa(t.quota/3 + 1), "-from", strconv.Itoa(file), "-lines", strconv.Itoa(w.lines),
		"-durable-reads=" + strconv.FormatBool(t.durable), "--"}
	cmd := exec.Command(self, append(args, t.roots...)...)
	cmd.Stderr = t.stderr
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
		return nil, fmt.Errorf("violation: the loading process ended by itself: %w", errors.Join(waitErr, errors.New("it had not loaded everything")))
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
		switch a := parseAck(string(buf[:])); {
		case a.writer < t.writers:
			run.acks = append(run.acks, a)
			t.show.set("%d acknowledged", len(run.acks))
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
			return run, fmt.Errorf("report of writer %d, but there are only %d writers", a.writer, t.writers)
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

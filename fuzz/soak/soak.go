package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// stuck is the longest time between two outcomes in a report.
const stuck = time.Minute

// parent starts the child processes and checks their logs.
type parent struct {
	settings
	stderr io.Writer

	mu      sync.Mutex
	out     io.Writer
	killed  *account // of the child that is killed
	lasting *account
	kills   int
	checks  int
}

// soak runs the two child processes for s.last.
func soak(ctx context.Context, s settings, stdout, stderr io.Writer) error {
	p := &parent{settings: s, out: stdout, stderr: stderr, killed: newAccount("killed"), lasting: newAccount("lasting")}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, s.last)
	defer cancel()
	p.say("two processes with %d writers each, for %v, in %s\n", s.writers, s.last, s.dir)

	var all sync.WaitGroup
	var killErr, lastErr error
	all.Go(func() {
		defer cancel()
		killErr = p.killing(ctx)
	})
	all.Go(func() {
		defer cancel()
		lastErr = p.round(ctx, p.lasting, 1, wal.SyncAlways, nil)
	})
	all.Go(func() { p.tell(ctx, began) })
	all.Wait()
	if err := errors.Join(killErr, lastErr); err != nil {
		return err
	}
	slopes, err := judgeSlopes(p.lasting.samples)
	p.say("%s\n%s\n", p.status(began), slopes)
	return err
}

func (p *parent) say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.out, format, args...)
}

// status returns a line about the run so far.
func (p *parent) status(began time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	k, l := p.killed, p.lasting
	return fmt.Sprintf("%v: %d acknowledged, 0 lost; %d reopen cycles (%d kills), %d checks; disk full %d times",
		time.Since(began).Round(time.Second), k.model.Acknowledged()+l.model.Acknowledged(),
		p.kills+l.reopened, p.kills, p.checks, k.episodes+l.episodes)
}

// tell prints the status and the last sample every minute.
func (p *parent) tell(ctx context.Context, began time.Time) {
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		line := p.status(began)
		p.mu.Lock()
		if n := len(p.lasting.samples); n > 0 {
			line += "; " + p.lasting.samples[n-1].String()
		}
		p.mu.Unlock()
		p.say("%s\n", line)
	}
}

// killing starts a child, kills it, and checks its log, again and again until ctx ends. It does not
// kill the last child.
func (p *parent) killing(ctx context.Context) error {
	for round := 1; ; round++ {
		after := rand.N(500 * time.Millisecond)
		if round%8 == 0 {
			after = rand.N(10 * time.Second)
		}
		policy := wal.SyncPolicy(round % 3)
		if err := p.round(ctx, p.killed, round, policy, &after); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// round runs a child and checks its log. The child runs until ctx ends. If after
// is not nil, it is killed that long after it has reported its first outcome.
func (p *parent) round(ctx context.Context, a *account, round int, policy wal.SyncPolicy, after *time.Duration) error {
	p.mu.Lock()
	a.round = round
	a.closed = false
	p.mu.Unlock()
	killed, err := p.run(ctx, a, policy, after)
	if err != nil {
		return fmt.Errorf("%s, round %d: %w", a.name, round, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if killed {
		p.kills++
	}
	if !killed && !a.closed {
		return fmt.Errorf("%s, round %d: violation: the process ended without closing the log", a.name, round)
	}
	if err := a.check(p.logDir(a.name)); err != nil {
		return fmt.Errorf("%s, round %d, policy %d: violation: %w", a.name, round, policy, err)
	}
	p.checks++
	return nil
}

// run starts a child and reads its report until it ends: see round.
func (p *parent) run(ctx context.Context, a *account, policy wal.SyncPolicy, after *time.Duration) (killed bool, err error) {
	self, err := os.Executable()
	if err != nil {
		return false, err
	}
	cmd := exec.Command(self, "-child", a.name, "-dir", p.dir,
		"-writers", strconv.Itoa(p.writers), "-rate", strconv.Itoa(p.rate),
		"-round", strconv.Itoa(a.round), "-policy", strconv.Itoa(int(policy)))
	var complaint strings.Builder
	cmd.Stderr = io.MultiWriter(p.stderr, &complaint)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return false, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return false, err
	}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	reported := make(chan struct{}, 1)
	ended := make(chan error, 1)
	go func() {
		err := p.take(stdout, a, reported)
		// After a violation in the report the child still runs. It may know the cause, so let it end in order.
		_ = stdin.Close()
		_, _ = io.Copy(io.Discard, stdout)
		ended <- err
	}()
	hung := time.NewTimer(stuck)
	defer hung.Stop()
	var due <-chan time.Time
	done := ctx.Done()
	for {
		select {
		case err := <-ended:
			waitErr := cmd.Wait()
			if waitErr != nil && (!killed || complaint.Len() > 0) {
				err = errors.Join(fmt.Errorf("%s %w", complaint.String(), waitErr), err)
			}
			return killed, err
		case <-reported:
			hung.Reset(stuck)
			if after != nil && due == nil && !killed {
				due = time.After(*after)
			}
		case <-done:
			done = nil
			due = nil
			_ = stdin.Close() // the child ends
		case <-due:
			due = nil
			killed = true
			_ = cmd.Process.Kill()
		case <-hung.C:
			_ = cmd.Process.Kill()
			return false, fmt.Errorf("violation: no call has returned for %v", stuck)
		}
	}
}

// take reads the report up to its end, which may be after the end of the child.
func (p *parent) take(r io.Reader, a *account, reported chan<- struct{}) error {
	lines := bufio.NewReaderSize(r, 64<<10)
	for {
		line, err := lines.ReadString('\n')
		if err != nil { // the child wrote only a part of the last line, or nothing
			return nil
		}
		p.mu.Lock()
		err = a.note(strings.TrimSuffix(line, "\n"))
		p.mu.Unlock()
		if err != nil {
			return fmt.Errorf("violation: %w", err)
		}
		if !judge.IsOutcome(line) { // the other lines go on while the log hangs
			continue
		}
		select {
		case reported <- struct{}{}:
		default:
		}
	}
}

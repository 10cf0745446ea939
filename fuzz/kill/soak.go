package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// parent starts the child processes of a soak, and checks their logs.
type parent struct {
	*trial

	mu      sync.Mutex
	out     io.Writer
	killed  *account // of the child that is killed
	lasting *account
	kills   int
	checks  int
}

// soak runs a child that is killed again and again, and one that lasts.
func soak(ctx context.Context, dir string, out io.Writer) error {
	p := &parent{trial: newTrial(ctx), out: out}
	defer p.end()
	p.killed = newAccount(soakJob{Log: filepath.Join(dir, "killed")})
	p.lasting = newAccount(soakJob{Log: filepath.Join(dir, "lasting"), Lasts: true})
	began := time.Now()
	p.say("two processes with %d writers each, in %s\n", soakWriters, dir)

	var all sync.WaitGroup
	all.Go(p.killing)
	all.Go(func() { p.must(p.round(p.lasting, wal.SyncAlways, never)) })
	all.Go(func() { p.tell(began) })
	all.Wait()
	if err := p.violation(); err != nil {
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
func (p *parent) tell(began time.Time) {
	for p.wait(time.Minute) {
		line := p.status(began)
		p.mu.Lock()
		if n := len(p.lasting.samples); n > 0 {
			line += "; " + p.lasting.samples[n-1].String()
		}
		p.mu.Unlock()
		p.say("%s\n", line)
	}
}

// killing starts a child, kills it, and checks its log, again and again. It does not kill the last child.
func (p *parent) killing() {
	for round := 1; p.ctx.Err() == nil; round++ {
		life := rand.N(500 * time.Millisecond)
		if round%8 == 0 {
			life = rand.N(10 * time.Second)
		}
		p.must(p.round(p.killed, wal.SyncPolicy(round%3), life))
	}
}

// never is the life of a child that is not killed.
const never = time.Duration(math.MaxInt64)

// round runs a child and checks its log. The child runs until the soak ends, or is killed at the end
// of its life. That begins with its first outcome.
func (p *parent) round(a *account, policy wal.SyncPolicy, life time.Duration) error {
	a.beginRound(policy)
	killed, err := p.run(a, life)
	if err != nil {
		return fmt.Errorf("%+v: %w", a.job, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if killed {
		p.kills++
	}
	if !killed && !a.closed {
		return fmt.Errorf("%+v: violation: the process ended without closing the log", a.job)
	}
	if err := a.check(); err != nil {
		return fmt.Errorf("%+v: violation: %w", a.job, err)
	}
	p.checks++
	return nil
}

// run starts a child and reads its report until it ends: see round.
func (p *parent) run(a *account, life time.Duration) (killed bool, err error) {
	c, err := startChild(soakRole, a.job)
	if err != nil {
		return false, err
	}
	reported := make(chan struct{}, 1)
	ended := make(chan error, 1)
	go func() {
		err := p.take(c.stdout, a, reported)
		// After a violation in the report the child still runs. It may know the cause, so let it end in order.
		c.stop()
		_, _ = io.Copy(io.Discard, c.stdout)
		ended <- errors.Join(c.wait(), err)
	}()
	hung := time.NewTimer(hang)
	defer hung.Stop()
	var due <-chan time.Time
	done := p.ctx.Done()
	for {
		select {
		case err := <-ended:
			return killed, err
		case <-reported:
			hung.Reset(hang)
			if due == nil {
				due = time.After(life)
			}
		case <-done:
			done = nil
			due = time.After(never)
			c.stop()
		case <-due:
			killed = true
			c.kill()
		case <-hung.C:
			c.kill()
			return false, fmt.Errorf("violation: no call has returned for %v", hang)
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

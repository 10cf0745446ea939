// Package killtest is the command kv crash. It kills a process that writes to a store, and then
// compares the store with the puts that the process had reported.
//
// A killed process loses nothing that it has written, since the operating system still has it.
// The test of package engine cuts the power.
package killtest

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
	"time"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

// stuck is the longest time that a child may take for its first put.
const stuck = 2 * time.Minute

// Test kills processes that write to one store.
type Test struct {
	Log         string // the directory of the store's log, which must not exist yet
	Rounds      int
	Out, Stderr io.Writer
}

// Run runs all rounds, and returns the first violation. The running program must pass [ChildCommand] to [Child].
func (t Test) Run() error {
	want := newExpected()
	for round := 1; round <= t.Rounds; round++ {
		before := want.acknowledged
		if err := t.killChild(round, want); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		// The reader finds the log as the kill has left it. The writer then recovers it.
		for _, o := range []wal.Options{{ReadOnly: true}, {MustExist: true}} {
			if err := t.compare(o, want); err != nil {
				return fmt.Errorf("round %d: %w", round, err)
			}
		}
		fmt.Fprintf(t.Out, "round %d: killed after %d acknowledged puts; all %d keys are right\n",
			round, want.acknowledged-before, len(want.entries))
	}
	_, err := fmt.Fprintf(t.Out, "%d puts acknowledged, 0 lost; %d more were in flight and survived\n", want.acknowledged, want.survived)
	return err
}

// killChild starts a child, and kills it at a random moment after its first put. It notes all reports in want.
func (t Test) killChild(round int, want *expected) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	child := exec.CommandContext(ctx, self, ChildCommand, t.Log, strconv.Itoa(round))
	child.Stderr = t.Stderr
	pipe, err := child.StdoutPipe()
	if err != nil {
		return err
	}
	if err := child.Start(); err != nil {
		return err
	}
	timer := time.AfterFunc(stuck, kill)
	defer timer.Stop()

	want.begin(round)
	reports := bufio.NewScanner(pipe) // it ends with the child, after the reports that are still in the pipe
	reported := false
	for reports.Scan() {
		if !reported {
			timer.Reset(100*time.Millisecond + rand.N(500*time.Millisecond))
			reported = true
		}
		if err := want.note(reports.Text()); err != nil {
			kill()
			return errors.Join(err, child.Wait())
		}
	}
	ended := child.Wait()
	switch {
	case ctx.Err() == nil:
		return fmt.Errorf("the writing process has ended by itself: %w", ended)
	case !reported:
		return fmt.Errorf("no put has returned within %v", stuck)
	}
	return reports.Err()
}

// compare opens the store, and compares it with want.
func (t Test) compare(o wal.Options, want *expected) error {
	s, err := open(t.Log, o)
	if err != nil {
		return fmt.Errorf("the store does not open: %w", err)
	}
	err = want.compare(s)
	return errors.Join(err, s.Close())
}

// open opens a store with small sizes, so that kills also hit snapshots, rotations and truncations.
func open(log string, o wal.Options) (engine.Store, error) {
	o.SegmentSize = 1 << 20
	return engine.Open(log, &machine.Options{Log: o, SaveAfter: 256 << 10, ShowUnsynced: true})
}

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
)

// waitFlags are the flags of the commands that wait for a cluster.
type waitFlags struct {
	NoWait  bool          `help:"Return once the change is durable. The partitions follow later."`
	Timeout time.Duration `default:"5m" help:"Stop waiting, and fail, if there is no progress for this long; 0 for never."`
}

// A goal returns what the cluster still has to do, or "".
type goal func(*client.Status) string

const changeGoesOn = "The cluster goes on with the change. \"tidemark status\" shows how far it is."

// A wait ends when its goal is reached, and its moves have ended.
type wait struct {
	goal    goal                    // may be nil
	moves   func(*client.Move) bool // nil matches none
	member  string                  // each fall of its lag counts as progress
	timeout time.Duration           // without progress; 0: none
	advice  string                  // for an error
}

// backlog is the work that a cluster has left. It has all moves, since one may wait for another.
type backlog struct {
	lag    uint64
	moves  int
	copied uint64
}

// run asks for the status until the wait ends. It starts with the given one. It reports the
// progress on stderr, once a second at most.
func (w wait) run(t *tool, server *client.Client, status *client.Status) (*client.Status, error) {
	var said string
	var before backlog
	for saidAt, progressAt := time.Now(), time.Now(); ; {
		missing, now, err := w.look(t.ctx, server, status)
		if now.lag < before.lag || now.moves < before.moves || now.copied > before.copied {
			progressAt = time.Now()
		}
		switch before = now; {
		case err != nil:
			return nil, advise(err, "%s", w.advice)
		case missing == "" && status.Moves > 0: // the status is older than the list of moves
			return server.Status(t.ctx)
		case missing == "":
			return status, nil
		case w.timeout > 0 && time.Since(progressAt) >= w.timeout:
			missing = strings.Join(append([]string{missing}, status.Warnings...), "; ")
			return nil, advise(fmt.Errorf("no progress for %v (--timeout): %s", w.timeout, missing), "%s", w.advice)
		case missing != said && time.Since(saidAt) >= time.Second && !t.json:
			said, saidAt = missing, time.Now()
			fmt.Fprintf(t.stderr, "Waiting: %s.\n", harmless(missing))
		}
		pause(t.ctx, time.Duration(100+min(now.moves, 2000))*time.Millisecond) // a long list costs the members more
		if status, err = server.Status(t.ctx); err != nil {
			return nil, advise(err, "%s", w.advice)
		}
	}
}

func (w wait) look(ctx context.Context, server *client.Client, status *client.Status) (missing string, b backlog, err error) {
	for _, m := range status.Members {
		if m.Id == w.member || m.Behind { // a change may wait for any laggard
			b.lag += m.LagEntries
		}
	}
	if w.goal != nil {
		missing = w.goal(status)
	}
	if status.Moves == 0 || w.moves == nil {
		return missing, b, nil
	}
	list, err := server.ListMoves(ctx)
	for _, m := range list.GetMoves() {
		b.moves, b.copied = b.moves+1, b.copied+m.CopiedBytes
	}
	if left := matching(list.GetMoves(), w.moves); len(left) > 0 {
		missing = "the plan still has " + sumOfMoves(left)
		for _, m := range status.Members {
			if !m.Live && !m.Leaving {
				missing += ", and " + m.Id + " does not answer"
			}
		}
		if status.Leaderless > 0 {
			missing += ", and there is no leader for " + count(uint64(status.Leaderless), "partition")
		}
		if i := slices.IndexFunc(left, func(m *client.Move) bool { return m.WaitsFor != "" }); i >= 0 {
			missing += fmt.Sprintf("; %s waits for %s", moveName(left[i]), left[i].WaitsFor)
		}
	}
	return missing, b, err
}

func moveName(m *client.Move) string {
	if m.Log == "" { // the caller has no right to it
		return "a move"
	}
	return fmt.Sprintf("log %s, partition %d", m.Log, m.Partition)
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

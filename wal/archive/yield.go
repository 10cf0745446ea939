package archive

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// This file keeps a writer from taking the archive of another one that runs.

// claimLasts is how long a writer counts as running after it has written HEAD.
const claimLasts = claimEvery + claimEvery/2

// errBusy is the error of yield.
var errBusy = errors.New("archive: another writer is at work")

// claimant is what a writer that waits has seen of the other one.
type claimant struct {
	token    string    // of HEAD
	since    time.Time // the store has shown that token at each look since then
	renewals int       // of the claim
	outage   bool      // the store has failed, so the other writer may have been unable to renew
}

func (c *claimant) saw(h head) {
	if h.Token == c.token {
		return
	}
	if c.token != "" && !h.Busy.IsZero() {
		c.renewals++
	}
	c.token = h.Token
	c.since = time.Now()
}

func (c *claimant) missed() {
	c.outage = true
	c.since = time.Now()
}

// left returns how long the claim in h still counts. A writer that was seen running must be silent for a whole term, by
// this writer's clock. So it keeps its archive through a restart, an outage, or a difference of the clocks.
func (c *claimant) left(h head) time.Duration {
	left := time.Until(h.Busy)
	if c.renewals > 0 || c.outage && !h.Busy.IsZero() || left > claimLasts {
		return claimLasts - time.Since(c.since)
	}
	return left
}

// hasSameLog reports whether the writer of HEAD had this very directory. If both are the log's own program, the other
// one has ended, since this one has the lock.
func (w *writer) hasSameLog() bool {
	if w.head.Lock == "" { // an older release has written it, or the file system has no ids
		return strings.HasPrefix(w.head.Writer, w.place)
	}
	return w.head.Lock == w.site.lock
}

// succeedsDead reports whether the writer of HEAD had this host and path, and its process is known to have ended.
func (w *writer) succeedsDead() bool {
	number, isHere := strings.CutPrefix(w.head.Writer, w.place)
	pid, err := strconv.Atoi(number)
	return isHere && err == nil && w.head.Pids != "" && w.head.Pids == w.host.pids && hasEnded(pid)
}

// yield returns an error if this writer must not take the place of one that runs. A read-only log also leaves the archive
// to the log's own program, which keeps segments and stores snapshots.
func (w *writer) yield() error {
	if w.claimed {
		return nil
	}
	w.claimant.saw(w.head)
	left := w.claimant.left(w.head)
	switch {
	case left <= 0 || w.succeedsDead():
		return nil
	case !w.hasSameLog():
		return &lapseError{w.head.Writer, left, w.claimant.renewals, w.tip.Timeline + 1}
	case w.head.Inside && !w.inside:
		return fmt.Errorf("%w: %s. If it has died, try again in %v", errBusy, w.head.Writer, left.Round(time.Second))
	}
	return nil
}

// lapseError is an errBusy for a writer in another place.
type lapseError struct {
	writer   string
	left     time.Duration
	renewals int
	timeline int // the next one
}

func (e *lapseError) Error() string {
	return fmt.Sprintf("%v: %s. If this log is a copy, run \"walctl archive -end\" on it, and give it another archive. "+
		"If that writer has died, this log takes over in %v. To take over at once, set Options.NewTimeline to %[4]d, or run walctl archive -new-timeline %[4]d",
		errBusy, e.writer, e.left.Round(time.Second), e.timeline)
}

func (e *lapseError) Unwrap() error { return errBusy }

// lookEvery is how often a caller that waits for a claim to lapse reads HEAD.
const lookEvery = time.Second

// flush is upload for a caller that waits. It outwaits the claim of a writer in another place, unless that writer renews it.
func (a *Archiver) flush(ctx context.Context, then func(context.Context) error) error {
	var first, now *lapseError
	for {
		err := a.upload(ctx, true, then)
		if !errors.As(err, &now) {
			return err
		}
		if first == nil {
			first = now
		}
		if now.renewals > first.renewals {
			return err
		}
		ended := sleep(ctx, min(now.left, lookEvery))
		if ended != nil {
			return fmt.Errorf("%w (%w)", err, ended)
		}
	}
}

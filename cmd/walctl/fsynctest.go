package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v3"
	"github.com/xhit/go-str2duration/v2"

	"github.com/tidemark/tidemark/cmd/walctl/internal/probe"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/shellquote"
)

var fsyncTestCommand = command{
	name: "fsync-test", args: "DIR", min: 1, max: 1,
	short: "measure how fast the disk makes appends durable",
	long: `
Measures each way in which the system can make a write of 4 KiB durable on the disk
of DIR, and prints percentiles. Then it opens a log there, and measures how many
appends of 256 bytes a second are durable with 1, 8 and 64 writers. Each writer
waits for its append before the next one. The last column says what the sync time
alone would allow: all writers share each sync, and nothing else takes time. Other
programs that use the disk meanwhile change all figures. On Windows, the clock is too
coarse for a fast write. Each time is then the mean of several writes.

fsync-test takes about ten times the time of -for. It writes up to 96 MiB at a time
into a new directory in DIR, and removes it, also after Ctrl-C. It refuses to start
if less than twice that is free. The name of the directory begins with
".walctl-probe-", and a log ignores such names. So DIR may be the directory of a
log in use, but its appends get slower meanwhile.

If a sync costs nothing, it does nothing: the disk is memory, or it lies. Then the
figures mean nothing either. See walctl doctor.`,
	examples: []example{
		{"walctl fsync-test /var/lib/app", "measures the disk in about 10 seconds"},
		{"walctl fsync-test -for 10s -json /var/lib/app", "measures longer, for a script"},
	},
	prints: []any{syncVerdict{}, syncTimes{}, appendRate{}},
	setup: func(t *tool, c *cli.Command) action {
		each := time.Second
		c.Flags = []cli.Flag{valueFlag("for", &each, str2duration.ParseDuration, "measure each way for this `TIME`")}
		return func(args []string) (int, error) {
			if each <= 0 {
				return exitError, fmt.Errorf("fsync-test: -for is %v, want more than 0", each)
			}
			r, err := measureDisk(t.ctx, t.out.progress, args[0], each)
			if err != nil {
				return exitError, fmt.Errorf("fsync-test: %w", err)
			}
			return exitSound, printDisk(t.out, r)
		}
	},
}

// syncVerdict is the first line of fsync-test.
type syncVerdict struct {
	_    struct{} `doc:"the result in short, which comes first"`
	Dir  string   `json:"dir" doc:"the directory"`
	Real bool     `json:"real" doc:"false: a sync costs nothing, so it does nothing"`
	Sync int64    `json:"sync_ns" doc:"median time of a write with the sync that the log uses, in nanoseconds"`

	one, many float64 // appends a second with the fewest and the most writers
	writers   int     // the most
}

func (v syncVerdict) String() string {
	took := probe.Micro(time.Duration(v.Sync))
	if !v.Real {
		return fmt.Sprintf("A write with a sync takes %s, as without one. So the sync does nothing, and a power loss takes\n"+
			"records that were acknowledged. See: walctl doctor %s\n", took, shellquote.Word(v.Dir))
	}
	return fmt.Sprintf("A sync takes %s. A writer that waits for each append gets %s durable appends a second, and\n"+
		"%d writers get %s together, since they share syncs.\n", took, grouped(v.one), v.writers, grouped(v.many))
}

// syncTimes are the times of a way to make a write durable.
type syncTimes struct {
	_         struct{} `doc:"a way to make a write of 4 KiB durable"`
	Way       string   `json:"way" doc:"the way: whether the file had the blocks before, and the call"`
	PerSecond float64  `json:"per_second,omitempty" doc:"writes a second"`
	P50       int64    `json:"p50_ns,omitempty" doc:"median time in nanoseconds"`
	P90       int64    `json:"p90_ns,omitempty" doc:"90 % of the writes take at most this"`
	P99       int64    `json:"p99_ns,omitempty" doc:"99 %"`
	P999      int64    `json:"p999_ns,omitempty" doc:"99.9 %"`
	Max       int64    `json:"max_ns,omitempty" doc:"the longest"`
	Error     string   `json:"error,omitempty" doc:"why the file system cannot do that"`
}

const timesFormat = "%-32s %10s %8s %8s %8s %8s %8s"

func (s syncTimes) String() string {
	if s.Error != "" {
		return fmt.Sprintf("%-32s not possible here: %s\n", s.Way, s.Error)
	}
	text := func(ns int64) string { return probe.Micro(time.Duration(ns)) }
	return fmt.Sprintf(timesFormat+"\n", s.Way, grouped(s.PerSecond), text(s.P50), text(s.P90), text(s.P99), text(s.P999),
		text(s.Max))
}

// appendRate says how fast a log is on the disk.
type appendRate struct {
	_         struct{} `doc:"durable appends of 256 bytes to a log"`
	Writers   int      `json:"writers" doc:"number of writers; each waits for its append before the next one"`
	PerSecond float64  `json:"per_second" doc:"appends a second of all writers together"`
	Limit     float64  `json:"limit_per_second,omitempty" doc:"what the sync time alone would allow, unless a sync costs nothing"`
}

const ratesFormat = "%7s %20s %26s"

func (r appendRate) String() string {
	limit := "-"
	if r.Limit > 0 {
		limit = grouped(r.Limit)
	}
	return fmt.Sprintf(ratesFormat+"\n", strconv.Itoa(r.Writers), grouped(r.PerSecond), limit)
}

// diskResult is all that fsync-test prints.
type diskResult struct {
	verdict syncVerdict
	times   []syncTimes
	rates   []appendRate
}

// measureDisk measures each way, and a log with each number of writers, for the time d.
func measureDisk(ctx context.Context, show progress.Display, dir string, d time.Duration) (r diskResult, err error) {
	if free, ok := probe.FreeSpace(dir); ok && free < 2*probe.NeedsSpace {
		return r, fmt.Errorf("%s has %s free, want %s", dir, words.Bytes(int64(free)), words.Bytes(2*probe.NeedsSpace))
	}
	bar := show.Start("", 0)
	defer bar.End()
	next := func(what string) { bar.Describe("measuring: " + what) }
	all, err := probe.Measure(ctx, dir, d, next)
	if err != nil {
		return r, err
	}
	var cost probe.Cost
	var syncs float64 // a second
	for _, way := range all {
		row := syncTimes{Way: way.Way, PerSecond: way.PerSecond, P50: int64(way.P50), P90: int64(way.P90), P99: int64(way.P99),
			P999: int64(way.P999), Max: int64(way.Max)}
		switch {
		case way.Err != nil && way.Way == probe.AsTheLog:
			return r, way.Err // the log cannot work here either
		case way.Err != nil:
			row.Error = cause(way.Err)
		case way.Way == probe.AsTheLog:
			cost.Synced = way.P50
			syncs = way.PerSecond
		case way.Way == probe.Unsynced:
			cost.Unsynced = way.P50
		}
		r.times = append(r.times, row)
	}
	for _, n := range []int{1, 8, 64} {
		next(words.Count(n, "writer"))
		rate, err := probe.Appends(ctx, dir, n, d)
		if err != nil {
			return r, err
		}
		row := appendRate{Writers: n, PerSecond: rate}
		if !cost.Free() {
			row.Limit = float64(n) * syncs
		}
		r.rates = append(r.rates, row)
	}
	last := r.rates[len(r.rates)-1]
	r.verdict = syncVerdict{Dir: dir, Real: !cost.Free(), Sync: int64(cost.Synced), one: r.rates[0].PerSecond,
		many: last.PerSecond, writers: last.Writers}
	return r, nil
}

func printDisk(out printer, r diskResult) error {
	err := out.put(r.verdict)
	out.say("")
	out.say(timesFormat, "a write of 4 KiB", "a second", "p50", "p90", "p99", "p99.9", "max")
	for _, row := range r.times {
		err = errors.Join(err, out.put(row))
	}
	out.say("")
	out.say(ratesFormat, "writers", "appends a second", "sync time alone allows")
	for _, row := range r.rates {
		err = errors.Join(err, out.put(row))
	}
	return err
}

// cause returns the innermost error as text. The path of a temporary file tells nobody anything.
func cause(err error) string {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err.Error()
}

// grouped returns a number without fraction, and with a comma before each three digits.
func grouped(f float64) string {
	s := strconv.FormatFloat(f, 'f', 0, 64)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

//go:build linux

package main

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/tidemark/tidemark/service/internal/check"
)

// appends returns the appends of some lanes that began within a span.
func (r *rig) appends(span check.Span, lanes ...string) (found []check.Append) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.mu.history.Appends // in the order of their starts
	for _, a := range all[sort.Search(len(all), func(i int) bool { return all[i].Start >= span.Start }):] {
		if a.Start > span.End {
			break
		} else if slices.Contains(lanes, r.mu.lanes[a.Value.Writer]) {
			found = append(found, a)
		}
	}
	return found
}

// acked returns the appends of some lanes that began and succeeded within a span.
func (r *rig) acked(span check.Span, lanes ...string) []check.Append {
	return slices.DeleteFunc(r.appends(span, lanes...), func(a check.Append) bool {
		return a.Outcome != check.Acked || a.End > span.End
	})
}

// probed returns the number of probes of a member that began and succeeded within a span.
func (r *rig) probed(span check.Span, m *member) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.mu.history.Probes {
		if p.Member == m.name && p.Start >= span.Start && p.End <= span.End {
			n++
		}
	}
	return n
}

func (r *rig) since(start time.Duration) check.Span { return check.Span{Start: start, End: r.now()} }

func (r *rig) allLanes() []string { return append(names(r.members), protocols...) }

func names(members []*member) (names []string) {
	for _, m := range members {
		names = append(names, m.name)
	}
	return names
}

// awaitWrites waits until a new append has succeeded on each protocol.
func (r *rig) awaitWrites() {
	start := r.now()
	for _, protocol := range protocols {
		r.await("an append over "+protocol, func() bool { return len(r.acked(r.since(start), protocol)) > 0 })
	}
}

// gaps returns, for each span, its longest time without an acknowledgement in the lanes. A row ends
// a span only when the writes go on again, so the end cuts no gap short.
func (r *rig) gaps(spans []check.Span, lanes ...string) (gaps durations) {
	var acks []time.Duration
	for _, a := range r.acked(r.since(0), lanes...) {
		acks = append(acks, a.End)
	}
	slices.Sort(acks)
	for _, span := range spans {
		from, _ := slices.BinarySearch(acks, span.Start)
		to, _ := slices.BinarySearch(acks, span.End)
		longest, last := time.Duration(0), span.Start
		for _, at := range acks[from:to] {
			longest, last = max(longest, at-last), at
		}
		gaps = append(gaps, max(longest, span.End-last))
	}
	return gaps
}

// slowest returns, for each span, the longest time that an append from it has taken.
func (r *rig) slowest(spans []check.Span, lanes ...string) (slowest durations) {
	for _, span := range spans {
		slowest = append(slowest, latencies(r.appends(span, lanes...)).quantile(1))
	}
	return slowest
}

func latencies(appends []check.Append) (d durations) {
	for _, a := range appends {
		d = append(d, a.End-a.Start)
	}
	return d
}

type durations []time.Duration

// quantile returns the least value that a share q of the values does not exceed, or 0 if there is
// none.
func (d durations) quantile(q float64) time.Duration {
	if len(d) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(d))[int(math.Ceil(q*float64(len(d))))-1]
}

func (d durations) String() string {
	return fmt.Sprintf("p50 %.2f s, p99 %.2f s, max %.2f s", d.quantile(0.5).Seconds(), d.quantile(0.99).Seconds(), d.quantile(1).Seconds())
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

var errNotKilled = errors.New("a mutant was not killed")

const tries = 3 // most runs of a mutant

// session runs mutants, and prints the outcome of each.
type session struct {
	tree    checkout
	jobs    int
	limit   time.Duration // 0: by package
	verbose bool

	mu    sync.Mutex
	out   io.Writer
	ended int
	total int
	alive map[*mutant]string // the mutants that were not killed, with the reason
}

// run runs the named tests without a patch, and then the mutants of those that pass. It returns
// errNotKilled unless all mutants are killed.
func (s *session) run(ctx context.Context, all []*mutant) error {
	start := time.Now()
	s.total = len(all)
	s.alive = map[*mutant]string{}

	each(ctx, s.jobs, groups(all), s.tryUnpatched)
	ready := slices.DeleteFunc(slices.Clone(all), func(m *mutant) bool { return s.alive[m] != "" })
	each(ctx, s.jobs, ready, s.tryMutant)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	fmt.Fprintf(s.out, "%d mutants, %d killed, %.0f s\n", len(all), len(all)-len(s.alive), time.Since(start).Seconds())
	for _, m := range all {
		if why := s.alive[m]; why != "" {
			fmt.Fprintf(s.out, "not killed: %s: %s\n", m.name, why)
		}
	}
	if len(s.alive) > 0 {
		return errNotKilled
	}
	return nil
}

// each calls do for all items, from jobs goroutines. It starts no call after ctx has ended.
func each[T any](ctx context.Context, jobs int, items []T, do func(context.Context, T)) {
	work := make(chan T, len(items))
	for _, item := range items {
		work <- item
	}
	close(work)
	var workers sync.WaitGroup
	for range jobs {
		workers.Go(func() {
			for item := range work {
				if ctx.Err() == nil {
					do(ctx, item)
				}
			}
		})
	}
	workers.Wait()
}

// groups returns the mutants in groups that have the same package and arguments. One call of go test
// can run the tests of a group.
func groups(all []*mutant) (groups [][]*mutant) {
	for _, m := range all {
		i := slices.IndexFunc(groups, func(g []*mutant) bool { return g[0].pkg == m.pkg && g[0].args == m.args })
		if i < 0 {
			groups = append(groups, []*mutant{m})
		} else {
			groups[i] = append(groups[i], m)
		}
	}
	return groups
}

// limitOf returns how long a test of pkg may take. The limit only ends a hang. Tests outside the log
// start servers or build programs, and get longer.
func (s *session) limitOf(pkg string) time.Duration {
	switch {
	case s.limit > 0:
		return s.limit
	case strings.HasPrefix(pkg, "./service/"):
		return 10 * time.Minute
	case strings.HasPrefix(pkg, "./adapter/"), pkg == "./fuzz", pkg == "./cmd/walctl":
		return 5 * time.Minute
	}
	return 2 * time.Minute
}

// tryUnpatched runs the tests of a group without a patch. It reports a mutant as not killed if its
// test does not pass.
func (s *session) tryUnpatched(ctx context.Context, group []*mutant) {
	start := time.Now()
	var patterns []string
	for _, m := range group {
		if !slices.Contains(patterns, m.pattern()) {
			patterns = append(patterns, m.pattern())
		}
	}
	r := testRun{pkg: group[0].pkg, args: group[0].args, pattern: strings.Join(patterns, "|")}
	r.limit = time.Duration(len(patterns)) * s.limitOf(r.pkg)
	res, err := s.tree.test(ctx, r)
	if ctx.Err() != nil {
		return
	}

	left := slices.DeleteFunc(slices.Clone(group), func(m *mutant) bool { return res.passed[m.test] })
	switch {
	case len(left) == 0:
		s.mu.Lock()
		defer s.mu.Unlock()
		fmt.Fprintf(s.out, "%-10s %5.1fs  without a patch: %s %s\n", "passed", time.Since(start).Seconds(), r.pkg, r.args)
	case len(patterns) > 1 && err == nil && res.built:
		// A panic ends all tests of the call, and a subtest fails its parent. So each test runs alone.
		for _, pattern := range patterns {
			same := slices.DeleteFunc(slices.Clone(left), func(m *mutant) bool { return m.pattern() != pattern })
			if len(same) > 0 {
				s.tryUnpatched(ctx, same)
			}
		}
	default:
		for _, m := range left {
			why := m.test + " does not pass without the patch"
			if err != nil {
				why += ": " + err.Error()
			}
			s.report(m, outcome{why: why, text: res.text}, time.Since(start))
		}
	}
}

// outcome is how a mutant has ended.
type outcome struct {
	why  string // why it was not killed, or empty
	runs int
	text string // the output of the last run
}

// tryMutant runs a mutant and reports it.
func (s *session) tryMutant(ctx context.Context, m *mutant) {
	start := time.Now()
	o, err := s.mutate(ctx, m)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		o.why = err.Error()
	}
	s.report(m, o, time.Since(start))
}

// mutate runs the test of m with the patch, until it kills m or has had all tries.
func (s *session) mutate(ctx context.Context, m *mutant) (o outcome, err error) {
	dir, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return o, err
	}
	defer os.RemoveAll(dir)
	r := testRun{pkg: m.pkg, args: m.args, pattern: m.pattern(), limit: s.limitOf(m.pkg)}
	if m.guard != "" {
		r.limit /= 4
	}
	r.overlay, err = s.tree.overlay(m, dir)
	if err != nil {
		return o, err
	}

	for o.runs < tries {
		// The first subtest that fails may not be the one with the text. So only one run ends there.
		r.failFast = o.runs == 0
		o.runs++
		res, err := s.tree.test(ctx, r)
		o.text = res.text
		if err != nil {
			return o, err
		}
		o.why = m.judge(res)
		if o.why == "" || !res.built {
			break
		}
	}
	return o, nil
}

// report notes and prints the outcome of m.
func (s *session) report(m *mutant, o outcome, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended++
	word := "killed"
	switch {
	case o.why != "":
		word = "NOT KILLED"
		s.alive[m] = o.why
	case o.runs > 1:
		word = fmt.Sprintf("killed/%d", o.runs)
	}
	fmt.Fprintf(s.out, "%-10s %5.1fs  %d/%d %s: %s %s\n", word, took.Seconds(), s.ended, s.total, m.name, m.pkg, m.test)
	if o.why != "" || s.verbose {
		detail := cmp.Or(o.why, lineWith(o.text, cmp.Or(m.says, m.guard)))
		fmt.Fprintf(s.out, "\t%s\n\t%s\n%s\n", m.rule, detail, tail(o.text, 60))
	}
}

// lineWith returns the first line of text that contains part.
func lineWith(text, part string) string {
	for line := range strings.Lines(text) {
		if strings.Contains(line, part) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

// tail returns the last n lines of text.
func tail(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// The command mutants breaks one rule of the log at a time, and verifies that a test fails:
//
//	go run ./fuzz/mutants                  run all mutants
//	go run ./fuzz/mutants front hold       run the mutants whose names match a regexp
//	go run ./fuzz/mutants -n 6             run six mutants, which the commit chooses
//	go run ./fuzz/mutants -patches DIR     run the mutants in another directory
//
// # A mutant
//
// Each mutant is a file in the directory patches: a unified diff after a few lines of text.
//
//	rule:  the rule of the log that the diff breaks
//	kills: the package and the test that must fail
//	run:   the pattern for go test -run; the default is the whole test
//	args:  more arguments of the test, such as -scale quick in place of -scale test
//	says:  a text that the failing test must print, from its own assertion
//	guard: instead of says, if the test hangs: a text in the panic or the timeout that ends it
//
// A mutant is killed if exactly this happens. If the mutant survives, a test is missing. If it does
// not build, or if another test fails, the patch is wrong.
//
// The order of goroutines can differ from run to run. So a mutant gets up to three runs, and
// killed/2 means that it took two. Before all mutants, the command runs the named tests without any
// patch, and stops if one fails.
//
// A patch applies if the old lines of each hunk are in the file exactly once. Line numbers in the
// diff do not matter. The tests of this package verify that every patch applies.
package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

func main() {
	n := flag.Int("n", 0, "run only this many mutants, chosen by -seed; 0: all")
	seed := flag.String("seed", "", "any text, which chooses the mutants for -n; the default is the commit at HEAD")
	jobs := flag.Int("jobs", 2, "how many mutants to run at the same time, each in a copy of the module")
	limit := flag.Duration("timeout", time.Minute, "how long a test may take; a quarter of it if the mutant has a guard")
	patches := flag.String("patches", "fuzz/mutants/patches", "the directory of the mutants, below the root of the module")
	verbose := flag.Bool("v", false, "print the output of the tests")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	s := &session{patches: *patches, jobs: max(1, *jobs), limit: *limit, verbose: *verbose}
	survivors, err := s.run(ctx, *n, *seed, flag.Args())
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(2)
	case survivors > 0:
		os.Exit(1)
	}
}

// session is one run of the command.
type session struct {
	root    string // of the module
	patches string // a directory below root
	jobs    int
	limit   time.Duration
	verbose bool

	mu    sync.Mutex
	alive []string // the mutants that were not killed, with the reason
}

// run runs the chosen mutants and returns how many were not killed.
func (s *session) run(ctx context.Context, n int, seed string, patterns []string) (survivors int, err error) {
	if s.root, err = moduleRoot(); err != nil {
		return 0, err
	}
	all, err := loadMutants(os.DirFS(filepath.Join(s.root, s.patches)))
	if err != nil {
		return 0, err
	}
	if all, err = matching(all, patterns); err != nil {
		return 0, err
	}
	if n > 0 {
		if seed == "" {
			if seed, err = headCommit(s.root); err != nil {
				return 0, err
			}
		}
		all = choose(all, n, seed)
		fmt.Printf("%d mutants, chosen by %s\n", len(all), seed)
	}
	start := time.Now()
	if err := s.runAll(ctx, all); err != nil {
		return 0, err
	}
	fmt.Printf("%d mutants, %d killed, %.0f s\n", len(all), len(all)-len(s.alive), time.Since(start).Seconds())
	for _, line := range s.alive {
		fmt.Println("not killed:", line)
	}
	return len(s.alive), nil
}

// runAll copies the module, runs the named tests without a patch, and then runs each mutant.
func (s *session) runAll(ctx context.Context, all []*mutant) error {
	temp, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	trees := make([]tree, min(s.jobs, len(all)))
	for i := range trees {
		trees[i] = tree{dir: filepath.Join(temp, fmt.Sprint(i))}
		if err := copyModule(s.root, trees[i].dir); err != nil {
			return err
		}
	}
	if len(trees) == 0 {
		return fmt.Errorf("no mutant has a name that matches")
	}
	start := time.Now()
	if err := s.green(ctx, trees[0], all); err != nil {
		return err
	}
	fmt.Printf("%-9s %5.1fs  all named tests without a patch\n", "passed", time.Since(start).Seconds())
	work := make(chan *mutant)
	var wg sync.WaitGroup
	for _, t := range trees {
		wg.Go(func() {
			for m := range work {
				s.one(ctx, t, m)
			}
		})
	}
	for _, m := range all {
		work <- m
	}
	close(work)
	wg.Wait()
	return ctx.Err()
}

// green runs the tests that the mutants name, without any patch. It returns an error if one fails.
func (s *session) green(ctx context.Context, t tree, all []*mutant) error {
	type group struct{ pkg, args string }
	runs := map[group][]string{}
	for _, m := range all {
		g := group{m.pkg, m.args}
		if !slices.Contains(runs[g], m.pattern()) {
			runs[g] = append(runs[g], m.pattern())
		}
	}
	for g, patterns := range runs {
		res, err := t.test(ctx, g.pkg, strings.Join(patterns, "|"), g.args, time.Duration(len(patterns))*s.limit)
		if err != nil {
			return err
		}
		for _, m := range all {
			if (m.pkg != g.pkg || m.args != g.args) || res.passed[m.test] {
				continue
			}
			return fmt.Errorf("%s: %s %s does not pass without the patch:\n%s", m.name, m.pkg, m.test, cmp.Or(res.output[m.test], res.text))
		}
	}
	return nil
}

const tries = 3 // most runs of a mutant

// one runs a mutant and prints the result.
func (s *session) one(ctx context.Context, t tree, m *mutant) {
	if ctx.Err() != nil {
		return
	}
	start := time.Now()
	var res result
	var err error
	why, runs := "", 0
	for runs < tries && (runs == 0 || why != "") && ctx.Err() == nil {
		runs++
		if res, err = t.mutate(ctx, m, s.limit); err != nil {
			why = err.Error()
			break
		}
		why = m.judge(res)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	word := "killed"
	switch {
	case why != "":
		word = "NOT KILLED"
		s.alive = append(s.alive, m.name+": "+why)
	case runs > 1:
		word = fmt.Sprintf("killed/%d", runs)
	}
	fmt.Printf("%-9s %5.1fs  %-52s %s %s\n%19s%s\n", word, time.Since(start).Seconds(), m.name, m.pkg, m.test, "", m.rule)
	if why != "" {
		fmt.Printf("%19s%s\n", "", why)
	} else {
		fmt.Printf("%19s%.160s\n", "", lineWith(res.text, cmp.Or(m.says, m.guard)))
	}
	if err == nil && (s.verbose || why != "") {
		fmt.Println(tail(res.text, 60))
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

// matching returns the mutants whose names match one of the patterns, or all if there is no
// pattern.
func matching(all []*mutant, patterns []string) ([]*mutant, error) {
	if len(patterns) == 0 {
		return all, nil
	}
	re, err := regexp.Compile(strings.Join(patterns, "|"))
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(m *mutant) bool { return !re.MatchString(m.name) }), nil
}

// choose returns n mutants, sorted by name. The same seed chooses the same ones.
func choose(all []*mutant, n int, seed string) []*mutant {
	rank := make(map[*mutant][]byte, len(all))
	for _, m := range all {
		sum := sha256.Sum256([]byte(seed + " " + m.name))
		rank[m] = sum[:]
	}
	chosen := slices.SortedFunc(slices.Values(all), func(a, b *mutant) int { return bytes.Compare(rank[a], rank[b]) })
	chosen = chosen[:min(n, len(chosen))]
	slices.SortFunc(chosen, func(a, b *mutant) int { return cmp.Compare(a.name, b.name) })
	return chosen
}

// moduleRoot returns the directory of the module that the working directory is in.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && filepath.Dir(dir) != dir; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", cmp.Or(err, fmt.Errorf("no go.mod in the working directory or above: run this command in the module"))
}

// headCommit returns the hash of HEAD.
func headCommit(root string) (string, error) {
	cmd := exec.Command("git", "rev-parse", "HEAD")
	cmd.Dir = root
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git rev-parse HEAD: %w; without git, use -seed", err)
	}
	return strings.TrimSpace(string(out)), nil
}

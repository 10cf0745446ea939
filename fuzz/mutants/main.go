// The command mutants breaks one rule at a time, and verifies that a test fails:
//
//	go run ./fuzz/mutants                  run all mutants
//	go run ./fuzz/mutants front hold       run those whose names match a regexp
//	go run ./fuzz/mutants -patches DIR     run those in one directory
//	go run ./fuzz/mutants -since main      run those of the packages that have changed since main
//	go run ./fuzz/mutants -part 2/5        run the second of five parts
//	go run ./fuzz/mutants -list            print the mutants, and run none
//
// These choices can be combined. The exit code is 0 if all chosen mutants are killed, 1 if one is
// not, and 2 if the command could not run them.
//
// # Which rules get a mutant
//
// A mutant costs a compilation in each run, and an edit whenever its lines change. So only a rule
// that protects data gets one:
//
//   - durability: each sync, rename and watermark, and the outcome that an append reports
//   - recovery: what Open, a repair or a reader keeps, cuts and refuses after a crash or damage
//   - raft: votes, terms, commits and changes of members
//   - copies: backups, checkpoints, archives, exports and restores
//   - access: locks, keys, authentication and rights
//
// One mutant is enough for a rule and its variants. Rules about speed, memory, disk space, messages and
// the parsing of input get only a test.
//
// # A mutant
//
// Each mutant is a file in fuzz/mutants/patches, or in a directory testdata/mutants. It has a few
// lines of text, an empty line, and a unified diff.
//
//	rule:  the rule that the diff breaks
//	kills: the package, and the test or subtest that must fail
//	run:   the pattern for go test -run; the default is the whole test
//	args:  more arguments of the test, such as -scale ci
//	says:  a text that the failing test must print, from its own assertion
//	guard: instead of says, if the test hangs: a text in the panic or the timeout that ends it
//
// A mutant is killed if exactly this happens. If the mutant survives, a test is missing. If it does
// not build, or if another test fails, the patch is wrong.
//
// A patch applies if the old lines of each hunk are in the file exactly once. Line numbers in the
// diff do not matter. In the night, the tests of this package verify that every patch applies, and that it names
// a test that exists. So does TEST_NIGHT=true go test ./fuzz/mutants.
//
// # A run
//
// The tests run in the checkout, with TEST_SCALE=test and TEST_NIGHT=true. The command changes no
// file there: it passes the patched files to the go command, as -overlay in GOFLAGS. So the build
// cache has all packages that do not depend on the patch, and a program that a test builds has the
// patch too. A test that reads a source file itself sees the original, and cannot kill a mutant.
//
// The command first runs the named tests without a patch. If one does not pass, its mutants count as
// not killed, and the others still run.
//
// The order of goroutines can differ from run to run. So a mutant gets up to three runs, and
// killed/2 means that it took two. The first run ends at the first subtest that fails.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

// options has the command line.
type options struct {
	choice
	list    bool
	jobs    int
	limit   time.Duration
	verbose bool
}

func main() {
	var o options
	flag.StringVar(&o.dir, "patches", "", "only the mutants in `DIR`, below the root of the repository")
	flag.StringVar(&o.since, "since", "", "only the mutants whose patch, patched package or killing package has changed since the commit `REF`")
	flag.Func("part", "only part `I/N` of the mutants, from 1/N to N/N", o.part.set)
	flag.BoolVar(&o.list, "list", false, "print the mutants, and run none")
	flag.IntVar(&o.jobs, "jobs", 2, "how many mutants to run at the same time")
	flag.DurationVar(&o.limit, "timeout", 0, "how long a test may take, and a quarter of it if the mutant has a guard (default 2m to 10m, by package)")
	flag.BoolVar(&o.verbose, "v", false, "print the output of the tests")
	flag.Parse()
	o.patterns = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root, err := moduleRoot()
	if err == nil {
		err = run(ctx, root, o, os.Stdout)
	}
	switch {
	case errors.Is(err, errNotKilled):
		os.Exit(1)
	case err != nil:
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(2)
	}
}

// run lists or runs the chosen mutants of the checkout at root.
func run(ctx context.Context, root string, o options, out io.Writer) error {
	chosen, err := o.mutants(root)
	if err != nil {
		return err
	}
	switch {
	case o.list:
		for _, m := range chosen {
			fmt.Fprintf(out, "%s\t%s\t%s\n", m.file, m.pkg, m.test)
		}
		return nil
	case len(chosen) == 0 && o.since != "":
		fmt.Fprintf(out, "0 mutants: the changes since %s concern none\n", o.since)
		return nil
	case len(chosen) == 0:
		fmt.Fprintln(out, "0 mutants: this part has none")
		return nil
	}
	tree, err := newCheckout(root)
	if err != nil {
		return err
	}
	s := &session{tree: tree, jobs: max(1, o.jobs), limit: o.limit, verbose: o.verbose, out: out}
	return s.run(ctx, chosen)
}

// moduleRoot returns the directory of the module that the working directory is in.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; filepath.Dir(dir) != dir; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("no go.mod in the working directory or above: run this command in the repository")
}

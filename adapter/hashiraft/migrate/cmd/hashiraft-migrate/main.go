// The command hashiraft-migrate copies a store of raft-boltdb or raft-wal to one of package
// hashiraft. Run it with -h for its usage.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/adapter/hashiraft/migrate"
	"github.com/tidemark/tidemark/adapter/hashiraft/migrate/internal/snapfiles"
)

const usage = `usage: hashiraft-migrate [flags] OLD NEW

Copies the entries, the term, the vote and all other keys of a stopped raft node, and verifies the
copy. OLD is the file of raft-boltdb, or the directory of raft-wal. NEW is a new directory.

Run it as the user of the node. If it is interrupted, run it again.
The exit code is 0 if the copy is complete, 1 if not, and 2 for wrong arguments.

`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) (exit int) {
	opts := hashiraft.ImportOptions{Progress: func(step string, done, total uint64) {
		if done == total || total >= 10_000 && done*10/total > (done-1)*10/total {
			fmt.Fprintf(stderr, "%-6s %3d %%  %d of %d entries\n", step, done*100/total, done, total)
		}
	}}
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprint(stderr, usage); flags.PrintDefaults() }
	flags.Func("base", "the `directory` that has the node's directory \"snapshots\"; the default is the one that has OLD",
		notEmpty(func(dir string) { opts.Snapshots = snapfiles.In(dir) }))
	flags.BoolVar(&opts.AcceptNoEntries, "accept-no-entries", false, "the node has no entries, and no second store")
	flags.Func("uint64", "a `key` in raft-wal that the application sets with SetUint64; may be repeated", appendTo(&opts.Uint64Keys))
	flags.Func("bytes", "a `key` in raft-wal with 8 bytes that the application sets with Set; may be repeated", appendTo(&opts.Keys))
	switch err := flags.Parse(args); {
	case err == flag.ErrHelp:
		return 0
	case err != nil:
		return 2
	case flags.NArg() != 2 || slices.Contains(flags.Args(), ""):
		flags.Usage()
		return 2
	}

	old, dir := flags.Arg(0), flags.Arg(1)
	got, err := migrate.From(context.Background(), old, dir, &opts)
	if errors.Is(err, migrate.ErrAmbiguous) {
		err = fmt.Errorf("%w; name it with -uint64 or -bytes", err)
	}
	if errors.Is(err, hashiraft.ErrIndex) {
		err = fmt.Errorf("%w; if the node's snapshots are elsewhere, set -base", err)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	if got.Gap {
		fmt.Fprintf(stdout, "The entries before %d were left out. A gap follows them, and a snapshot covers them.\n", got.First)
	}
	entries := "no entries"
	if got.Last != 0 {
		entries = fmt.Sprintf("the entries %d to %d", got.First, got.Last)
	}
	fmt.Fprintf(stdout, "%s has the term, the vote and %s.\nOnce the node has run there, never start it on %s again.\n", dir, entries, old)
	return 0
}

func appendTo(list *[]string) func(string) error {
	return notEmpty(func(s string) { *list = append(*list, s) })
}

// notEmpty refuses an empty value, which is most often a variable that is not set.
func notEmpty(set func(string)) func(string) error {
	return func(s string) error {
		if s == "" {
			return errors.New("give it a value, or leave it out")
		}
		set(s)
		return nil
	}
}

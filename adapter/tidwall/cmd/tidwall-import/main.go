// Command tidwall-import copies a log of github.com/tidwall/wal to a new Tidemark log, and compares
// every entry. It never changes the old log.
//
//	tidwall-import [-json] OLD NEW
//
// Progress goes to standard error, and the result to standard output. The exit code is 0 if the new
// log is complete and durable, 1 after an error, and 2 for wrong arguments.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"

	wal "github.com/tidemark/tidemark/adapter/tidwall"
)

const usage = `usage: tidwall-import [-json] OLD NEW

Copies the log of tidwall/wal in the directory OLD to a Tidemark log in NEW,
and compares every entry. OLD does not change. Stop the program that uses the
log first, and run this command as its user. If it is interrupted, run it again.

If the newest file ends inside an entry, the command leaves that entry out, and
says so. If an older file is cut, or one in the middle is missing, it fails.

`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("tidwall-import", flag.ContinueOnError)
	isJSON := flags.Bool("json", false, "the old log has the format JSON, not Binary")
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, usage)
		flags.PrintDefaults()
	}
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	case flags.NArg() != 2 || slices.Contains(flags.Args(), ""):
		flags.Usage()
		return 2
	}
	opts := wal.ImportOptions{Progress: progress(stderr)}
	if *isJSON {
		opts.Format = wal.JSON
	}
	found, err := wal.Import(context.Background(), flags.Arg(0), flags.Arg(1), &opts)
	if err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	describe(stdout, found)
	return 0
}

// progress returns a function that prints at most one line for each percent.
func progress(w io.Writer) func(wal.Progress) {
	var printed string
	return func(p wal.Progress) {
		line := fmt.Sprintf("%-5s %3d %% of %d bytes", p.Stage, 100*(p.Done+1)/(p.Total+1), p.Total) // Total may be 0
		if line != printed {
			fmt.Fprintln(w, line)
			printed = line
		}
	}
}

func describe(w io.Writer, found wal.Imported) {
	if found.First > found.Last {
		fmt.Fprintf(w, "Imported an empty log. The next index is %d.\n", found.First)
	} else {
		fmt.Fprintf(w, "Imported and compared the entries %d to %d.\n", found.First, found.Last)
	}
	if torn := found.Torn; torn.Size > 0 {
		fmt.Fprintf(w, "Left out an incomplete entry: %d bytes at offset %d of %s.\n", torn.Size, torn.Offset, torn.Path)
		fmt.Fprintln(w, "A crash or a full disk leaves one. If no entry is that large, the file is damaged.")
	}
	if found.EmptyAtEnd > 0 {
		fmt.Fprintf(w, "The entries from %d on are empty. They may be zeros that a power loss has left.\n", found.Last-found.EmptyAtEnd+1)
	}
}

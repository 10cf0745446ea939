// Walctl is the operator's tool for the directory of a Tidemark log. It says what is damaged,
// saves what can be read, and repairs what can be repaired. "walctl help" lists the commands.
//
// This package has the flags, the help and the output. The packages in its directory internal do the work:
// logdir, content and keyring read a log for the others, and stage replaces one. verify, repair, transfer, edit, archiving, census,
// compare, logmap and probe each serve one command or a few. The rest support these.
//
// # Where things are
//
//	main.go        the list of commands, the exit codes, and one run of the program
//	main_*.go      the parser, the flags, the input and the output that all commands share
//	NAME.go        the command NAME; NAME_*.go are its parts
//	help.go        the texts of the help, which package cli prints
//	kind_lines.go  what ls, stats and dump print about a set of streams, a state machine or a queue
//
// The tests of NAME.go are in NAME_test.go and NAME_*_test.go. These tests span several commands:
//
//	cross_*    one situation, such as damage, encryption or a live writer
//	kind_*     one kind of log: a set, a state machine, a queue, a journal, or the log of a raft node or a server
//	manual_*   the README, and the transcripts and recipes of the documents
//	helpers_*  what the tests share
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// The exit codes. exitCodes describes them.
const (
	exitSound       = 0
	exitError       = 1
	exitCorrupt     = 2
	exitTorn        = 3
	exitAmbiguous   = 4
	exitDegraded    = 5
	exitDiffers     = 6
	exitInterrupted = 130
)

// exitCodes is the table of all exit codes, in help, man page and documentation.
var exitCodes = []struct {
	code int
	text string
}{
	{exitSound, "done; from verify and repair: the log is sound"},
	{exitError, "the command failed: bad usage, no log there, a file that cannot be read, a newer format, a missing key, " +
		"another command that has not finished; " +
		"from doctor: the disk breaks an assumption"},
	{exitCorrupt, "durable records are damaged or missing"},
	{exitTorn, "a crash interrupted a write; Open cuts it off, and no acknowledged record is lost"},
	{exitAmbiguous, "Open will cut off the end of the log, which is an interrupted write or damaged records"},
	{exitDegraded, "all records are whole, but a second copy of something is damaged; repair writes it again"},
	{exitDiffers, "only from diff: the logs differ"},
	{exitInterrupted, "interrupted by Ctrl-C or SIGTERM"},
}

func main() {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // each command reports damage in its own words
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the program at once
	exit := runOn(ctx, vfs.OS(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(exit)
}

// runOn runs the command line on the file system fsys and returns the exit code.
func runOn(ctx context.Context, fsys vfs.FS, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	outside := journal.NewOutside(fsys)
	defer outside.Close() // it has only read
	t := &tool{ctx: ctx, fsys: logdir.KeepPerm(outside.FS()), base: fsys, outside: outside, stdin: &input{ctx: ctx, in: stdin}}
	t.out = printer{stdout: bufio.NewWriter(stdout), stderr: stderr, progress: progress.On(stderr)}
	exit := t.run(args)
	err := outside.Err()
	if err == nil {
		return exit
	}
	fmt.Fprintf(stderr, "walctl: the log may lack its newest records, since its journal cannot be read: %v\n", t.withRemedy(err))
	if exit == exitError || exit == exitCorrupt || exit == exitInterrupted {
		return exit
	}
	return exitOf(err) // the other codes are verdicts on a log that may be incomplete
}

// tool is one run of the program. The setup of a command takes from it what the command needs.
type tool struct {
	ctx     context.Context // ends when the user interrupts the program
	fsys    vfs.FS          // base, with the records of journals
	base    vfs.FS
	outside *journal.Outside
	stdin   *input
	out     printer

	words   []string      // of the command line
	keyFile string        // -keys; "": none
	keys    *keyring.Ring // set once the flags are parsed
	exit    int           // set once the command has run
}

func (t *tool) dir(path string) logdir.Dir { return logdir.Dir{FS: t.fsys, Path: path} }

func (t *tool) log(path string) content.Log { return content.Log{Dir: t.dir(path), Keys: t.keys} }

func (t *tool) target(path string) stage.Target {
	return stage.Target{Dir: t.dir(path), Command: t.words}
}

// command is a command of walctl. Its texts are those of the help and of the man page.
type command struct {
	name     string
	args     string // for the usage line, without the flags
	short    string // for the list of all commands
	long     string
	examples []example
	prints   []any  // an object of each kind that it prints with -json; nil: it has no -json
	min, max int    // number of arguments
	keys     string // the usage of -keys; "": it has no such flag

	// setup adds the flags to c, and returns the function that runs the command.
	setup func(t *tool, c *cli.Command) action
}

type example struct{ line, does string }

// action runs a command. If it returns an error, the exit code follows from the error.
type action func(args []string) (exit int, err error)

// sections lists the commands. Package cli adds help and completion.
var sections = []section{
	{"Look at a log", []*command{
		&verifyCommand,
		&lsCommand,
		&dumpCommand,
		&catCommand,
		&statsCommand,
		&diffCommand,
		&mapCommand,
		&holdsCommand,
		&consumersCommand,
		&keysCommand,
	}},
	{"Save and repair", []*command{
		&recoverCommand,
		&exportCommand,
		&importCommand,
		&repairCommand,
		&backupCommand,
		&acceptCommand,
	}},
	{"Archive", []*command{
		&archiveCommand,
		&historyCommand,
		&restoreCommand,
	}},
	{"Write to a log", []*command{
		&appendCommand,
		&truncateCommand,
		&rotateCommand,
		&dropCommand,
	}},
	{"Look at the disk", []*command{
		&doctorCommand,
		&fsyncTestCommand,
	}},
	{aboutWalctl, []*command{
		&manCommand,
		&versionCommand,
	}},
}

const aboutWalctl = "About walctl"

type section struct {
	title    string
	commands []*command
}

func (t *tool) run(args []string) int {
	t.words = append([]string{"walctl"}, args...)
	err := t.root().Run(t.ctx, t.words)
	if ferr := t.out.stdout.Flush(); err == nil {
		err = ferr
	}
	switch {
	case err == nil:
		return t.exit
	case errors.Is(err, context.Canceled) && t.ctx.Err() != nil:
		fmt.Fprintln(t.out.stderr, "walctl: interrupted")
		return exitInterrupted
	}
	fmt.Fprintf(t.out.stderr, "walctl: %v\n", t.withRemedy(err))
	return exitOf(err)
}

// withRemedy adds what the user of walctl can do about an error of the library.
func (t *tool) withRemedy(err error) error {
	switch {
	case errors.Is(err, wal.ErrNeedsJournal):
		for _, dir := range t.words[1:] {
			if server := kind.ServerOf(t.fsys, dir); server != "" {
				return fmt.Errorf("%s was not closed, and its journal is lost. Deal with the journal first. This says how: tidemark verify %s",
					dir, shellquote.Word(server))
			}
		}
	case errors.Is(err, codec.ErrNoKeys):
		return fmt.Errorf("%w: pass -keys FILE", err)
	case errors.Is(err, codec.ErrPlain):
		return fmt.Errorf("%w. Leave -keys out: only the log's program can turn encryption on", err)
	}
	return err
}

func exitOf(err error) int {
	if errors.Is(err, segment.ErrCorrupt) {
		return exitCorrupt
	}
	return exitError
}

// Tidemark serves logs over gRPC, HTTP and Kafka's protocol. It is also a client of such a server,
// and checks its data directory. "tidemark --help" lists the commands.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// commands is the grammar of the command line.
type commands struct {
	JSON bool `help:"Print JSON, one object a line. An error goes to stderr as {\"error\": ...}."`

	Serve  serveCommand `cmd:"" group:"Run a server" help:"Serve logs over gRPC, HTTP and Kafka's protocol."`
	Dev    devCommand   `cmd:"" group:"Run a server" help:"Run a cluster on this machine, to try it."`
	Config struct {
		Check checkCommand `cmd:"" help:"Check the flags and files of serve, and change nothing."`
	} `cmd:"" group:"Run a server" help:"Check a configuration."`
	Certs struct {
		Dev certsCommand `cmd:"" help:"Make a CA and certificates to try TLS."`
	} `cmd:"" group:"Run a server" help:"Make certificates."`
	Token tokenCommand `cmd:"" group:"Run a server" help:"Make a bearer token."`
	Keys  struct {
		Add addKeyCommand `cmd:"" help:"Make a key that encrypts the data, or rotate to a new one."`
	} `cmd:"" group:"Run a server" help:"Make keys for encryption."`

	Append       appendCommand       `cmd:"" group:"Use a server" help:"Append records from arguments or a file."`
	Read         readCommand         `cmd:"" group:"Use a server" help:"Print records, up to the end of the log."`
	Tail         tailCommand         `cmd:"" group:"Use a server" help:"Print the last records, and wait for more."`
	Offsets      offsetsCommand      `cmd:"" group:"Use a server" help:"Print where a log starts and ends, or the offset at a time."`
	Trim         trimCommand         `cmd:"" group:"Use a server" help:"Drop the records below an offset, for good."`
	Logs         logsCommand         `cmd:"" group:"Use a server" help:"List, create, update and delete logs."`
	Groups       groupsCommand       `cmd:"" group:"Use a server" help:"List, describe, reset and delete consumer groups."`
	Producers    producersCommand    `cmd:"" group:"Use a server" help:"List and delete the names of producers."`
	Transactions transactionsCommand `cmd:"" group:"Use a server" help:"List and abort the transactions of Kafka's producers."`
	Status       statusCommand       `cmd:"" group:"Use a server" help:"Print the health, and the members, leaders and lag."`

	Members   membersCommand   `cmd:"" group:"Operate a cluster" help:"List, add, replace, drain and remove members."`
	Rebalance rebalanceCommand `cmd:"" group:"Operate a cluster" help:"Spread the partitions evenly over the members."`
	Transfer  transferCommand  `cmd:"" group:"Operate a cluster" help:"Let one member lead all partitions that it has."`
	Promote   promoteCommand   `cmd:"" group:"Operate a cluster" help:"Choose the leader of a cluster with --elect manual."`
	Updater   updaterCommand   `cmd:"" hidden:"" help:"Replace the outdated pods of the Helm chart, one at a time. The chart runs this command."`

	Backup  backupCommand  `cmd:"" group:"Back up" help:"Copy a running server or cluster to a directory or to S3."`
	Restore restoreCommand `cmd:"" group:"Back up" help:"Make the data directory of a new server from a backup."`

	Verify verifyCommand `cmd:"" group:"Look at a data directory" help:"Check all files; say what is damaged and what to do."`
	Dump   dumpCommand   `cmd:"" group:"Look at a data directory" help:"Print the records that the files have, also after damage."`

	Version    versionCommand    `cmd:"" group:"About tidemark" help:"Print the version."`
	Completion completionCommand `cmd:"" group:"About tidemark" help:"Print the completion script for bash, zsh or fish."`
}

// The exit codes. exitCodes describes them.
const (
	exitDone        = 0
	exitError       = 1
	exitDamaged     = 2
	exitDoubtful    = 3
	exitConflict    = 4
	exitUnknown     = 5
	exitUnavailable = 6
	exitInterrupted = 130
)

// exitCodes is the table in the help.
var exitCodes = []struct {
	code int
	text string
}{
	{exitDone, "done; also if a signal stopped serve, or the output's pipe was closed"},
	{exitError, "bad usage, a refused request, or any other error"},
	{exitDamaged, "stored data is damaged or missing"},
	{exitDoubtful, "from verify and dump: the verdict is doubtful, as after an interrupted write; from restore: a partition may lack records"},
	{exitConflict, "another writer came first, or the cluster's state forbids the change"},
	{exitUnknown, "the change may or may not have happened"},
	{exitUnavailable, "the server is unreachable, stopping or overloaded; try again later"},
	{exitInterrupted, "interrupted by Ctrl-C or SIGTERM"},
}

// inputHelp is the text of "tidemark help input".
const inputHelp = `Flags, arguments, environment variables and the file of --config take these forms:

  number      10                          decimal, so 010 is ten
  size        4096   10MB   1.5GiB        MB is 1000 kB, and MiB is 1024 KiB; no comma
  rate        50MiB   50MiB/s             bytes a second
  percentage  5%   2.5%                   for --reserve
  duration    0   90s   1.5h   7d   2w    a day has 24 hours
  time        2026-01-31T12:00:00Z        RFC 3339, with seconds and a zone
              2026-01-31T13:00:00+01:00
              15m                         so long ago

A text is in UTF-8, or in UTF-16 with a byte-order mark. Its lines end in LF or CRLF.
"tidemark append" stores the lines of any other encoding with their bytes. With --raw, it
also keeps a byte-order mark and each CR.

The configuration, the ACL, the tokens, the keys, --token-file and all PEM files are
refused in any other encoding. "tidemark token" and "tidemark keys add" write their line
in the encoding of the file.

The configuration is JSON, so write a path of Windows as "C:\\new" or "C:/new".
"C:\new" has a newline, and is refused.

tidemark warns of a misspelt TIDEMARK_ variable. "serve" and "config check" refuse each
such variable that no command reads, and an empty or repeated setting.

The HTTP API takes only UTF-8 as JSON.`

// exit is the error of a command that has said everything already.
type exit int

func (e exit) Error() string { return fmt.Sprint("exit code ", int(e)) }

func main() {
	signal.Ignore(syscall.SIGPIPE) // a server must outlive the reader of its output
	signalled, restore := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, interrupt := context.WithCancel(context.Background())
	context.AfterFunc(signalled, func() {
		restore() // a second signal ends the program at once
		interrupt()
	})
	t := &tool{ctx: ctx, program: programName(), systemd: findSystemd(), stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr}
	os.Exit(t.run(os.Args[1:]))
}

// tool is one run of the program.
type tool struct {
	// Set by the caller of run.
	ctx            context.Context // ends when the user interrupts the program
	program        string          // starts this program in the user's shell
	systemd        systemd
	stdin          io.Reader
	stdout, stderr io.Writer
	parserOptions  []kong.Option // set only by tests

	// Set by run.
	out  *bufio.Writer // to stdout; its first error stays
	json bool
}

// run runs a command line, and returns the exit code.
func (t *tool) run(args []string) int {
	t.out = bufio.NewWriterSize(t.stdout, 64<<10)
	err := t.dispatch(args)
	if _, said := errors.AsType[exit](err); err == nil || said {
		if failed := t.out.Flush(); failed != nil && !isClosedPipe(failed) {
			err = failed
		}
	}
	broken := t.out.Flush()
	if code, said := errors.AsType[exit](err); said {
		return int(code)
	} else if err == nil || isClosedPipe(broken) && errors.Is(err, broken) {
		return exitDone
	}
	code := t.exitCode(err)
	if code != exitInterrupted || err != context.Canceled {
		t.printError(err)
	}
	return code
}

func (t *tool) dispatch(args []string) error {
	if slices.Equal(args, []string{"help", "input"}) {
		_, err := fmt.Fprintln(t.out, inputHelp)
		return err
	}
	if len(args) == 0 || args[0] == "help" {
		args = slices.Concat(args[min(1, len(args)):], []string{"--help"})
	}
	// An error of the parser should be JSON too.
	t.json = slices.Contains(args, "--json")

	var grammar commands
	finished := false // kong has printed the help
	options := []kong.Option{kong.Writers(t.out, t.stderr), kong.Exit(func(int) { finished = true })}
	parser := newParser(&grammar, append(options, t.parserOptions...)...)
	if complete(parser); finished {
		return nil
	}
	line, err := parser.Parse(args)
	if finished {
		return nil
	} else if err != nil {
		return usageError(err)
	}
	t.json = grammar.JSON
	if err := checkPaths(line.Selected()); err != nil {
		return err
	}
	t.warnOfVariables(line.Selected())
	return line.Selected().Target.Addr().Interface().(command).Run(t)
}

// command is a leaf of the grammar.
type command interface{ Run(*tool) error }

func newParser(grammar *commands, options ...kong.Option) *kong.Kong {
	return kong.Must(grammar, append(append(numberForms(), options...),
		kong.Name("tidemark"),
		kong.Description("A durable log for gRPC, HTTP and Kafka clients. To begin, run \"tidemark serve\"."),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 110}),
		kong.Help(printHelp),
	)...)
}

func printHelp(options kong.HelpOptions, line *kong.Context) error {
	if err := kong.DefaultHelpPrinter(options, line); err != nil || line.Selected() != nil {
		return err
	}
	fmt.Fprintln(line.Stdout, "\nNumbers are decimal. \"tidemark help input\" lists the forms of sizes, durations, times and text.")
	fmt.Fprintln(line.Stdout, "\nExit codes:")
	for _, e := range exitCodes {
		fmt.Fprintf(line.Stdout, "  %3d  %s\n", e.code, e.text)
	}
	return nil
}

func usageError(err error) error {
	name := "tidemark"
	if parse, ok := errors.AsType[*kong.ParseError](err); ok && parse.Context != nil && parse.Context.Selected() != nil {
		name += " " + parse.Context.Selected().Path()
	}
	return advise(err, "See \"%s --help\".", name)
}

func (t *tool) exitCode(err error) int {
	switch r := reason.Of(err); {
	case r == reason.UnknownOutcome:
		return exitUnknown
	case t.ctx.Err() != nil && errors.Is(err, context.Canceled):
		return exitInterrupted
	case r == reason.Corrupt:
		return exitDamaged
	case r == reason.Conflict || r == reason.Fenced:
		return exitConflict
	case r == reason.Stopping || r == reason.Overloaded || r == reason.NotLeader || errors.Is(err, client.ErrUnreachable):
		return exitUnavailable
	}
	return exitError
}

// Tidemark serves logs over gRPC and HTTP. It is also a client of such a server, and checks its data
// directory. "tidemark --help" lists the commands.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/service/reason"
)

// The exit codes. exitCodes describes them.
const (
	exitDone        = 0
	exitError       = 1
	exitDamage      = 2
	exitInterrupted = 130
)

// commands is the grammar of the command line.
type commands struct {
	JSON bool `help:"Print JSON, one object a line. Errors go to stderr as {\"error\": ...}."`

	Serve serveCommand `cmd:"" group:"server" help:"Serve logs over gRPC and HTTP."`
}

func main() {
	signal.Ignore(syscall.SIGPIPE) // a server must outlive the reader of its output
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

type tool struct {
	ctx    context.Context
	stdout *bufio.Writer
	stderr io.Writer
}

func run(ctx context.Context, args []string, _ io.Reader, stdout, stderr io.Writer) int {
	t := &tool{ctx: ctx, stdout: bufio.NewWriter(stdout), stderr: stderr}
	line, err := kong.Must(new(commands), kong.Name("tidemark"), kong.Writers(stdout, stderr)).Parse(args)
	if err == nil {
		err = line.Run(t)
	}
	if err == nil {
		return exitDone
	}
	fmt.Fprintln(stderr, "tidemark:", strings.TrimSpace(err.Error()))
	switch {
	case reason.Of(err) == reason.Corrupt:
		return exitDamage
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	}
	return exitError
}

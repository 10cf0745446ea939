package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/archiving"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/internal/localpath"
)

// The usages of -keys.
const (
	keysToRead     = "decrypt with the keys in `FILE`"
	keysForStreams = "look into the streams of an encrypted set, with the keys in `FILE`"
	keysForWhole   = "check that an encrypted set has all its state in the log, with the keys in `FILE`"
)

// aboutParts is the paragraph about -log-only in the help of the commands that copy a log.
const aboutParts = `Some programs keep a part of their state outside of the log: a machine with a store, also
on a stream, a Pebble database, and etcdraft groups with snapshot files. The command
refuses such a log, and names the call with which the program copies all. Only -keys shows
the streams of an encrypted set. With -log-only it copies the log all the same. That copy
serves "walctl repair -from", but the program cannot start from it alone.`

// refusePart is [content.Log.RefusePart] or [content.Log.RefuseArchivedPart].
type refusePart func(log content.Log, ctx context.Context, command string) error

// wholeOrLogOnly adds -log-only to c, and returns an action that runs do. Without that flag, it first lets refuse judge the log in
// the first argument.
func (t *tool) wholeOrLogOnly(c *cli.Command, refuse refusePart, do action) action {
	var logOnly bool
	c.Flags = append(c.Flags, boolFlag("log-only", &logOnly, "copy the log although a part of the program's state lies outside of it"))
	return func(args []string) (int, error) {
		if logOnly {
			return do(args)
		}
		if err := refuse(t.log(args[0]), t.ctx, c.Name); err != nil {
			return exitError, err
		}
		return do(args)
	}
}

func boolFlag(name string, to *bool, usage string) cli.Flag {
	return &cli.BoolFlag{Name: name, Destination: to, Usage: usage}
}

func textFlag(name string, to *string, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Destination: to, Usage: usage}
}

// pathFlag is a flag for a path on this machine.
func pathFlag(name string, to *string, usage string) cli.Flag {
	return &cli.StringFlag{Name: name, Destination: to, Usage: usage, TakesFile: true}
}

func streamFlag(to *string, usage string) cli.Flag {
	return textFlag("stream", to, "in a set of streams: "+usage)
}

// valueFlag is a flag whose text goes through parse. Its default is the present value of *to.
// The flags of package cli would read 010 as octal, and know neither 1MiB nor 7d.
func valueFlag[T any](name string, to *T, parse func(string) (T, error), usage string) cli.Flag {
	return &cli.FlagBase[T, func(string) (T, error), value[T]]{Name: name, Value: *to, Destination: to, Config: parse, Usage: usage}
}

// value is the [cli.Value] of a [valueFlag], and its [cli.ValueCreator].
type value[T any] struct {
	to    *T
	parse func(string) (T, error)
}

func (value[T]) Create(_ T, to *T, parse func(string) (T, error)) cli.Value {
	return value[T]{to, parse}
}

// ToString keeps the default out of the help. The usage names it, if it matters.
func (value[T]) ToString(T) string { return "" }

func (v value[T]) Get() any       { return *v.to }
func (v value[T]) String() string { return fmt.Sprint(*v.to) }

func (v value[T]) Set(text string) (err error) {
	*v.to, err = v.parse(text)
	return err
}

func parseUint[T ~uint64](text string) (T, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w, want decimal digits", errors.Unwrap(err))
	}
	return T(n), nil
}

func parseInt(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("%w, want decimal digits", errors.Unwrap(err))
	}
	return n, nil
}

func parseSize(text string) (int64, error) {
	if strings.Contains(text, ",") { // ParseBytes would read 1,5GB as 15 GB
		return 0, errors.New("a comma may mark decimals or thousands: write 1.5GB or 1500MB")
	}
	size, err := humanize.ParseBytes(text)
	if err != nil || size > math.MaxInt64 {
		return 0, errors.New("want a size below 8EiB, such as 4096, 10MB or 1MiB")
	}
	if size < 1000 && strings.Contains(text, ".") { // 500.000 would be 500 bytes, and 0.5 no limit
		return 0, errors.New("the size is below 1kB: write a whole number of bytes, or a larger unit")
	}
	return int64(size), nil
}

// checkFlags refuses an empty flag, which is most often a variable that is not set. A command would take it for no flag.
// It also refuses a path that is not on this machine. words are those of the command line.
func checkFlags(c *cli.Command, words []string) error {
	for _, f := range c.Flags {
		name := f.Names()[0]
		isEmpty := false
		switch f := f.(type) {
		case *cli.BoolFlag: // package cli takes -replace= for -replace
			isEmpty = f.IsSet() && (slices.Contains(words, "-"+name+"=") || slices.Contains(words, "--"+name+"="))
		case *cli.StringFlag:
			isEmpty = f.IsSet() && *f.Destination == ""
			if err := localpath.Check(*f.Destination); err != nil && f.TakesFile {
				return fmt.Errorf("-%s: %w", name, err)
			}
		}
		if isEmpty {
			return fmt.Errorf("-%s is empty: give it a value, or leave it out", name)
		}
	}
	return nil
}

// checkArgs is checkFlags for the other arguments. A command would take an empty one for the working directory.
func (c *command) checkArgs(args []string) error {
	if len(args) < c.min || len(args) > c.max {
		return fmt.Errorf("got %d arguments, want: %s", len(args), c.usage())
	}
	names := strings.Fields(c.args)
	for i, arg := range args {
		name := strings.Trim(names[min(i, len(names)-1)], "[].")
		if arg == "" {
			return fmt.Errorf("%s is empty, want: %s", name, c.usage())
		}
		if err := localpath.Check(arg); err != nil && (name != "STORE" || !archiving.IsURL(arg)) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

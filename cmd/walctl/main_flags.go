package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/internal/human"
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

// wholeOrLogOnly declares -log-only, and returns an action that runs do. Without that flag, it first lets refuse judge the log in
// the first argument.
func (t *tool) wholeOrLogOnly(flags *flag.FlagSet, refuse refusePart, do action) action {
	logOnly := flags.Bool("log-only", false, "copy the log although a part of the program's state lies outside of it")
	return func(args []string) (int, error) {
		if *logOnly {
			return do(args)
		}
		if err := refuse(t.log(args[0]), t.ctx, flags.Name()); err != nil {
			return exitError, err
		}
		return do(args)
	}
}

// streamFlag declares -stream.
func streamFlag(flags *flag.FlagSet, name *string, usage string) {
	flags.Func("stream", "in a set of streams: "+usage, func(text string) error {
		*name = text
		if text == "" {
			return errors.New("want the name of a stream")
		}
		return nil
	})
}

// isGiven reports whether the command line has the flag.
func isGiven(flags *flag.FlagSet, name string) (given bool) {
	flags.Visit(func(f *flag.Flag) {
		if f.Name == name {
			given = true
		}
	})
	return given
}

// humanize makes a flag that holds a number or a duration accept the forms of package human. By
// itself, package flag reads 010 as octal. A flag whose usage names its value `BYTES` takes a size.
func humanize(f *flag.Flag) {
	value, ok := f.Value.(flag.Getter)
	if !ok {
		return
	}
	switch value.Get().(type) {
	case int, int64, uint, uint64, time.Duration:
		name, _ := flag.UnquoteUsage(f)
		f.Value = humanValue{value, name == "BYTES"}
	}
}

// humanValue passes a text to a value of package flag, in the form that has one meaning there.
type humanValue struct {
	flag.Getter
	isSize bool
}

// Set implements [flag.Value].
func (v humanValue) Set(text string) error {
	plain, err := v.plain(text)
	if err != nil {
		return err
	}
	return v.Getter.Set(plain)
}

func (v humanValue) plain(text string) (string, error) {
	switch v.Get().(type) {
	case time.Duration:
		d, err := human.Duration(text)
		return d.String(), err
	case uint, uint64:
		if !v.isSize {
			n, err := human.Uint(text, math.MaxUint64)
			return fmt.Sprint(n), err
		}
	}
	n, err := human.Int(text, math.MinInt64, math.MaxInt64)
	if err != nil && v.isSize {
		n, err = human.Size(text)
	}
	return fmt.Sprint(n), err
}

// refuseEmpty refuses an empty flag or argument, which is most often a variable that is not set. A command would take it for
// no flag, or for the working directory.
func (c *command) refuseEmpty(flags *flag.FlagSet, args []string) (err error) {
	flags.Visit(func(f *flag.Flag) {
		if value, ok := f.Value.(flag.Getter); ok && value.Get() == "" {
			err = fmt.Errorf("%s: -%s is empty: give it a value, or leave it out", c.name, f.Name)
		}
	})
	at := slices.Index(args, "")
	if at < 0 {
		return err
	}
	names := strings.Fields(c.args)
	return fmt.Errorf("%s: %s is empty, want: %s", c.name, strings.Trim(names[min(at, len(names)-1)], "[]."), c.usage(flags))
}

// pathNames are the words of a usage that stand for a path on this machine.
var pathNames = []string{"DIR", "FILE", "DIR|FILE", "IN", "OUT", "COPY", "A", "B"}

// checkPaths refuses a URL or a path on another host where c wants a local one. It warns of a doubtful path.
func (c *command) checkPaths(out printer, flags *flag.FlagSet, args []string) (err error) {
	check := func(name, value string) {
		isPath := slices.Contains(pathNames, name)
		if remote := human.Local(value); remote != nil && isPath {
			err = fmt.Errorf("%s: %s: %w", c.name, name, remote)
		}
		if warning := human.PlaceWarning(value); warning != "" && (isPath || name == "STORE") {
			out.warn("%s: warning: %s: %s", c.name, name, warning)
		}
	}
	flags.Visit(func(f *flag.Flag) {
		name, _ := flag.UnquoteUsage(f)
		check(name, f.Value.String())
	})
	for i, name := range strings.Fields(c.args) {
		if i < len(args) {
			check(strings.Trim(name, "[]"), args[i])
		}
	}
	return err
}

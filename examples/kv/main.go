// Command kv is a small storage engine on top of Tidemark: a map in memory, which package wal/machine makes durable.
// Read internal/engine first. It is the whole engine, with a test that cuts the power at each call.
//
// The commands load, get, scan, put, delete and snapshot use a store from the shell. With -archive, package wal/archive
// copies the log to another directory, and the command restore makes the store again from there (archive.go).
//
// The command crash kills a process that writes, and checks that no acknowledged put is lost (internal/killtest).
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/examples/kv/internal/killtest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
)

const usage = `kv is a small storage engine on top of a write-ahead log.

usage: kv [-dir DIR] [-archive DIR] COMMAND

  load FILE...      put each line of the files; the key is FILE:LINE
  put KEY VALUE     set a key
  get KEY           print the value of a key
  delete KEY        delete a key
  scan [FROM [N]]   print at most N keys and values, starting at the key FROM
  snapshot          save the map now, and drop the records it covers
  restore [-lsn N] [-time T]
                    make the store again from the archive: as it was last, at
                    LSN N, or at a time such as 2026-01-31T12:00:00Z
  crash [-rounds N] kill a process N times while it writes to a new store, and
                    check that no acknowledged put is lost; the default is 5

-dir is the directory of the store. The default is kv.data, or a temporary
directory for crash. get and scan change nothing, and work while another process
writes.

-archive is the directory of the archive, best on another disk. load, put, delete
and snapshot copy the store there. If that fails, the exit code is 1, and the next
such command catches up. restore needs an empty or new -dir. load puts its lines in
batches, and -lsn must be the end of one; the error names the nearest.
The store keeps what its archive lacks, also in runs without -archive. To end
that, run "walctl archive -end DIR/log".
`

const defaultDir = "kv.data"

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// errUsage means that the command line was wrong. The message has already been printed.
var errUsage = errors.New("usage")

// run runs the command line and returns the exit code.
func run(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("kv", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprint(stderr, usage) }
	var dir, archiveDir string
	flags.Func("dir", "", pathFlag(&dir))
	flags.Func("archive", "", pathFlag(&archiveDir))
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	case flags.NArg() == 0:
		flags.Usage()
		return 2
	}
	c := &command{dir: dir, archive: archiveDir, name: flags.Arg(0), args: flags.Args()[1:], stdout: stdout, stderr: stderr}
	err := c.run(context.Background())
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errUsage):
		return 2
	case err != nil:
		fmt.Fprintf(stderr, "kv: %v\n", err)
		return 1
	}
	return 0
}

// pathFlag refuses an empty path. Otherwise a variable that is not set would turn the archive off.
func pathFlag(path *string) func(string) error {
	return func(text string) error {
		if text == "" {
			return errors.New("want a path")
		}
		*path = text
		return nil
	}
}

// command is one command line.
type command struct {
	dir     string // "": not given
	archive string // "": not given
	name    string
	args    []string
	stdout  io.Writer
	stderr  io.Writer
}

func (c *command) run(ctx context.Context) error {
	type handler struct {
		min, max int // number of arguments; max -1: no limit
		readOnly bool
		create   bool
		run      func(context.Context, engine.Store) error
	}
	handlers := map[string]handler{
		"load":     {min: 1, max: -1, create: true, run: c.load},
		"put":      {min: 2, max: 2, create: true, run: c.put},
		"get":      {min: 1, max: 1, readOnly: true, run: c.get},
		"delete":   {min: 1, max: 1, run: c.delete},
		"scan":     {min: 0, max: 2, readOnly: true, run: c.scan},
		"snapshot": {min: 0, max: 0, run: c.snapshot},
	}
	switch c.name {
	case "restore":
		return c.restore(ctx)
	case "crash":
		return c.crash()
	case killtest.ChildCommand:
		return killtest.Child(c.args, c.stdout)
	}
	h, ok := handlers[c.name]
	if !ok {
		return c.misused("no command %q", c.name)
	}
	if n := len(c.args); n < h.min || h.max >= 0 && n > h.max {
		return c.misused("%s does not take %d arguments", c.name, n)
	}
	if c.name == "load" {
		if err := checkFiles(c.args); err != nil {
			return err
		}
	}
	archives := c.archive != "" && !h.readOnly
	c.dir = cmp.Or(c.dir, defaultDir)
	s, err := openStore(files.OS(), c.dir, wal.Options{MustExist: !h.create, ReadOnly: h.readOnly, AwaitArchive: archives})
	if err != nil {
		return err
	}
	if archives {
		logger := slog.New(slog.NewTextHandler(c.stderr, nil))
		err = archived(ctx, s.Log(), archive.Dir(c.archive), logger, func() error { return h.run(ctx, s) })
	} else {
		err = h.run(ctx, s)
	}
	return cmp.Or(err, s.Close())
}

// parse reads the flags of a command that takes no other arguments.
func (c *command) parse(flags *flag.FlagSet) error {
	flags.SetOutput(c.stderr)
	flags.Usage = func() { fmt.Fprint(c.stderr, usage) }
	err := flags.Parse(c.args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return errUsage
	case flags.NArg() > 0:
		return c.misused("%s does not take %d arguments", c.name, flags.NArg())
	}
	return nil
}

// misused prints the error and the usage.
func (c *command) misused(format string, args ...any) error {
	fmt.Fprintf(c.stderr, "kv: "+format+"\n\n%s", append(args, usage)...)
	return errUsage
}

func (c *command) put(ctx context.Context, s engine.Store) error {
	_, err := s.Put(ctx, c.args[0], c.args[1])
	return err
}

func (c *command) get(_ context.Context, s engine.Store) error {
	e, err := c.find(s)
	if err == nil {
		_, err = fmt.Fprintln(c.stdout, e.Value)
	}
	return err
}

func (c *command) delete(ctx context.Context, s engine.Store) error {
	e, err := c.find(s)
	if err != nil {
		return err
	}
	return s.Delete(ctx, e.Key)
}

// find returns the entry that the first argument names.
func (c *command) find(s engine.Store) (engine.Entry, error) {
	e, ok, err := s.Get(c.args[0])
	if err == nil && !ok {
		err = fmt.Errorf("no key %q in %s", c.args[0], c.dir)
	}
	return e, err
}

func (c *command) scan(_ context.Context, s engine.Store) (err error) {
	from, n := "", math.MaxInt
	if len(c.args) > 0 {
		from = c.args[0]
	}
	if len(c.args) > 1 {
		n, err = strconv.Atoi(c.args[1])
	}
	if err != nil || n < 0 {
		return c.misused("scan: N is %q, want a number of entries", c.args[1])
	}
	entries, err := s.Scan(from)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(c.stdout)
	for _, e := range entries[:min(n, len(entries))] {
		fmt.Fprintf(out, "%s\t%s\n", e.Key, e.Value)
	}
	return out.Flush()
}

func (c *command) snapshot(ctx context.Context, s engine.Store) error {
	if err := s.Save(ctx); err != nil {
		return err
	}
	saved, err := s.Summary()
	if err == nil {
		_, err = fmt.Fprintf(c.stdout, "%d keys as of LSN %d\n", saved.Keys, saved.Last)
	}
	return err
}

func (c *command) restore(ctx context.Context) error {
	var o archive.RestoreOptions
	flags := flag.NewFlagSet("kv restore", flag.ContinueOnError)
	flags.Func("time", "", func(text string) error { return o.Time.UnmarshalText([]byte(text)) })
	flags.Func("lsn", "", func(text string) error {
		lsn, err := strconv.ParseUint(text, 10, 64)
		o.LSN = wal.LSN(lsn)
		if err != nil || lsn == 0 { // 0 would restore the newest record
			return errors.New("want a number from 1 on")
		}
		return nil
	})
	if err := c.parse(flags); err != nil {
		return err
	}
	if c.archive == "" {
		return c.misused("restore needs -archive before the command")
	}
	p, err := restoreStore(ctx, files.OS(), archive.Dir(c.archive), cmp.Or(c.dir, defaultDir), o)
	if err == nil {
		_, err = fmt.Fprintf(c.stdout, "restored up to LSN %d, archived at %s\n", p.Last, p.Time.Format(time.RFC3339Nano))
	}
	return err
}

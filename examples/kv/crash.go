package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/examples/kv/internal/killtest"
)

// crash runs the kill test on a new store. It keeps the store if -dir names it, or if the test fails.
func (c *command) crash() error {
	flags := flag.NewFlagSet("kv crash", flag.ContinueOnError)
	rounds := flags.Int("rounds", 5, "")
	if err := c.parse(flags); err != nil {
		return err
	}
	switch {
	case c.archive != "":
		return c.misused("crash does not take -archive")
	case *rounds < 1:
		return c.misused("crash: -rounds is %d, want at least 1", *rounds)
	case c.dir != "":
		return c.crashIn(c.dir, *rounds)
	}
	dir, err := os.MkdirTemp("", "kv-crash-")
	if err != nil {
		return err
	}
	if err := c.crashIn(dir, *rounds); err != nil {
		return fmt.Errorf("%w\nthe store is still in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

func (c *command) crashIn(dir string, rounds int) error {
	list, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(list) > 0 {
		return fmt.Errorf("crash: %s is not empty: it has %s", dir, list[0].Name())
	}
	return killtest.Test{Log: filepath.Join(dir, logName), Rounds: rounds, Out: c.stdout, Stderr: c.stderr}.Run()
}

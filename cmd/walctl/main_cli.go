package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
)

// root returns walctl for package cli, which parses the command line, prints the help and completes words.
// The command that runs sets t.exit.
func (t *tool) root() *cli.Command {
	return &cli.Command{
		Name:        "walctl",
		Usage:       "inspect, save and repair the directory of a Tidemark log",
		UsageText:   "walctl COMMAND [options] [arguments]",
		Description: about(),
		Writer:      t.out.stdout,
		ErrWriter:   t.out.stderr,

		EnableShellCompletion:           true,
		ConfigureShellCompletionCommand: configureCompletion,

		Commands:       t.commands(),
		Action:         t.refuseRoot,
		OnUsageError:   usageError,
		ExitErrHandler: func(context.Context, *cli.Command, error) {}, // the default exits, with codes that mean damage here
	}
}

// commands returns the commands that the command line may need. To declare them all takes about 1 ms,
// and the tests run walctl thousands of times.
func (t *tool) commands() (list []*cli.Command) {
	for _, s := range sections {
		for _, c := range s.commands {
			if len(t.words) > 1 && t.words[1] == c.name && c.name != "man" {
				return []*cli.Command{t.declare(c, s.title)}
			}
		}
	}
	for _, s := range sections {
		for _, c := range s.commands {
			list = append(list, t.declare(c, s.title))
		}
	}
	return append(list, &cli.Command{
		Name:        "input",
		Category:    aboutWalctl,
		Usage:       "describe the forms of numbers, times and text",
		Description: aboutInput,
	})
}

// refuseRoot runs if the command line names no command.
func (t *tool) refuseRoot(_ context.Context, root *cli.Command) error {
	if root.Args().Present() {
		return fmt.Errorf("no command %q: see walctl help", root.Args().First())
	}
	t.exit = exitError
	root.Writer = t.out.stderr
	return cli.ShowRootCommandHelp(root)
}

// usageError keeps package cli from printing the whole help, which would scroll the error away.
func usageError(_ context.Context, c *cli.Command, err error, _ bool) error {
	return fmt.Errorf("%w\nsee: %s -h", err, c.FullName())
}

// declare returns c for package cli.
func (t *tool) declare(c *command, category string) *cli.Command {
	declared := &cli.Command{
		Name:            c.name,
		Category:        category,
		Usage:           c.short,
		UsageText:       c.usage(),
		Description:     c.description(),
		HideHelpCommand: true, // a log may have the name help, or h
		OnUsageError:    usageError,
		CommandNotFound: func(ctx context.Context, declared *cli.Command, _ string) { // as in: walctl ls DIR -h
			_ = cli.ShowCommandHelp(ctx, declared.Root(), c.name) // it fails only for an unknown name
		},
	}
	do := c.setup(t, declared)
	if c.keys != "" {
		declared.Flags = append(declared.Flags, pathFlag("keys", &t.keyFile, c.keys))
	}
	if c.prints != nil {
		declared.Flags = append(declared.Flags, boolFlag("json", &t.out.json, "print JSON, one object a line"))
	}
	declared.Action = func(context.Context, *cli.Command) (err error) {
		args := declared.Args().Slice()
		if err := cmp.Or(checkFlags(declared, t.words), c.checkArgs(args)); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		t.keys, err = keyring.Open(t.keyFile)
		if err != nil {
			return err
		}
		t.exit, err = do(args)
		return err
	}
	return declared
}

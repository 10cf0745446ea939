package main

import (
	docs "github.com/urfave/cli-docs/v3"
	"github.com/urfave/cli/v3"
)

var manCommand = command{
	name:  "man",
	short: "print the man page",
	long:  `Prints the man page of walctl. It has the same texts as "walctl help".`,
	examples: []example{
		{"walctl man > /usr/local/share/man/man1/walctl.1", "installs the man page"},
		{"walctl man | man -l -", "shows it"},
	},
	setup: func(t *tool, c *cli.Command) action {
		return func([]string) (int, error) {
			page, err := manPage(c.Root())
			if err != nil {
				return exitError, err
			}
			_, err = t.out.stdout.WriteString(page)
			return exitSound, err
		}
	},
}

// manPage returns the man page. It moves each description into the usage, since package docs prints only that as it is.
func manPage(root *cli.Command) (string, error) {
	for _, c := range append(root.VisibleCommands(), root) {
		c.UsageText += "\n\n" + c.Description
		c.Description = ""
	}
	return docs.ToManWithSection(root, 1)
}

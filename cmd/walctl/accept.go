package main

import (
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/edit"
)

var acceptCommand = command{
	name: "accept", args: "DIR", min: 1, max: 1,
	short: "let a program start from a copy that it refuses",
	long: `
A backup, a restore, an import, and a log that has given up records all have a mark:
the log may be in an earlier state than it once was. A raft node refuses such a log. So
does a program with RefuseRestored, and one whose snapshot would undo a restore.

accept removes the mark, once: the next copy has it again. In a set of streams it
accepts all raft nodes. It needs no key. The program must not run.

A raft node that goes back may vote twice, and lose entries that its group has
committed. So accept one only if no other node is left, if you restore all nodes, or if
the node has not run since the copy was made. Otherwise let it join as a new node.

Afterwards DIR is an ordinary log, and no backup. So accept a copy of your backup.`,
	examples: []example{
		{"walctl accept /var/lib/node/raft", "lets the last node of a raft group start from its backup"},
	},
	prints: []any{acceptedLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) {
			accepted, err := edit.Accept(t.ctx, t.dir(args[0]))
			if err != nil {
				return exitError, err
			}
			return exitSound, t.out.put(acceptedLine{Dir: args[0], Accepted: accepted})
		}
	},
}

type acceptedLine struct {
	_        struct{} `doc:"the log"`
	Dir      string   `json:"dir" doc:"its directory"`
	Accepted bool     `json:"accepted" doc:"false: there was nothing to accept"`
}

func (l acceptedLine) String() string {
	if l.Accepted {
		return fmt.Sprintf("accepted: the program can start from %s\n", l.Dir)
	}
	return fmt.Sprintf("nothing to accept: no program refuses %s as a copy\n", l.Dir)
}

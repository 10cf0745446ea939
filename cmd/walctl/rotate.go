package main

import (
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/edit"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
)

var rotateCommand = command{
	name: "rotate", args: "DIR", min: 1, max: 1,
	short: "end the newest segment, so that no record is added to it",
	long: `
Repairs what a crash has left of the log in DIR, and ends its newest segment. The next
record begins another file. So you can copy or archive the files that are there.

A program that opens the log does the same. A program that has the log open can call
Rotate itself: then this command fails.`,
	examples: []example{{"walctl rotate /var/lib/db/wal", "ends the newest segment"}},
	prints:   []any{rotatedLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) {
			ended, err := edit.Rotate(t.dir(args[0]))
			if err != nil {
				return exitError, err
			}
			return exitSound, t.out.put(rotatedLine(ended))
		}
	},
}

type rotatedLine edit.Rotated

func (l rotatedLine) String() string {
	if l.Segment == 0 {
		return "the log has no segment yet\n"
	}
	return fmt.Sprintf("ended: segment %d, %s: %s\n", l.Segment, l.Path, words.Span(l.First, l.Last))
}

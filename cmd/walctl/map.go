package main

import (
	"context"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logmap"
	"github.com/tidemark/tidemark/cmd/walctl/internal/outfile"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
)

var mapCommand = command{
	name: "map", args: "DIR", min: 1, max: 1,
	short: "draw the log as an HTML page, for an incident report",
	long: `
Reads the whole log in DIR, and draws it: the segments to scale with their LSNs, the
groups, how much is known to be durable, damage, missing files, an interrupted write,
what a truncation has dropped, and the sizes of records and groups. The verdict is at
the top. For a set of streams, it shows the 20 streams that hold the most of the log.

The page is one file of at most about 1 MB, whatever the size of the log. It has no
script, loads nothing, and can be printed. It has no data of the records.

Without -o, map prints the page. With -o, it prints the verdict. It does not overwrite
a file. With -json, it prints the data of the page, and writes the page only with -o.

map changes nothing in DIR. The exit code is 0 even if the log is damaged: see
"walctl verify".`,
	examples: []example{
		{"walctl map -o map.html /var/lib/app/log", "draw the log into a new file"},
		{"walctl map -json /var/lib/app/log | jq .findings", "list what is wrong"},
	},
	keys: keysForStreams,
	prints: []any{picture.Log{}, picture.Segment{}, picture.Group{}, picture.Finding{}, picture.Hold{}, picture.Bar{},
		picture.Set{}, picture.Stream{}},
	setup: func(t *tool, c *cli.Command) action {
		var path string
		c.Flags = []cli.Flag{pathFlag("o", &path, "write the page to a new `FILE`")}
		return func(args []string) (int, error) { return exitSound, runMap(t.ctx, t.out, t.log(args[0]), path) }
	},
}

func runMap(ctx context.Context, out printer, log content.Log, path string) error {
	drawn, err := logmap.Read(ctx, log, out.progress)
	if err != nil {
		return err
	}
	if path == "" && !out.json {
		return picture.Write(out.stdout, drawn)
	}
	if path != "" {
		file, err := outfile.Create(log.FS, path)
		if err != nil {
			return err
		}
		if err := file.Finish(picture.Write(file, drawn)); err != nil {
			return err
		}
	}
	return out.put(drawn)
}

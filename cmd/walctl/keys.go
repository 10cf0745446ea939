package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/tidemark/tidemark/cmd/walctl/internal/census"
	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
)

var keysCommand = command{
	name: "keys", args: "DIR", min: 1, max: 1,
	short: "list the keys that a log needs, and what is not encrypted",
	long: `
Reads the whole log in DIR, and prints a line for each key that its files have used:
the id, and what needs the key. Another line says what is not encrypted. That needs no
key. FRONT is the file in which the log notes a recent key, for Open to check. You may
retire a key once no log and no backup lists it.

Replaced metas, and records before the first LSN, count until their segment is gone.
Records that were dropped at the end do not count, although a file may still have them.
keys does not see earlier backups, or the blocks of deleted files.

With -keys, it also decrypts every record, meta and snapshot, and says for each key
where FILE has it. The exit code is 1 if a key is missing. It is 2 if records are
damaged, or were changed after their encryption.

A key file has one key a line, in 64 hexadecimal digits. A # begins a comment. The last
key encrypts. To make the file, or to add a key at its end:

  openssl rand -hex 32 >> FILE

The commands dump, cat, diff, append and drop -consumer need -keys for an encrypted log.
So does truncate, if the log has a meta. The others need keys only for the streams of a
set, the ages in a queue, or a snapshot in an archive. Copies and exports stay encrypted.
This makes a plain copy, except of an etcdraft node with a snapshot:

  walctl dump -keys FILE -json DIR | walctl import - NEW`,
	examples: []example{
		{"walctl keys DIR", "lists the ids of the keys in use"},
		{"walctl keys -keys /etc/db/keys /backup/db-wal", "checks that these keys read a backup"},
	},
	keys:   "check that the keys in `FILE` decrypt everything",
	prints: []any{keyLine{}, lostLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func(args []string) (int, error) { return runKeys(t.ctx, t.out, t.log(args[0])) }
	},
}

func runKeys(ctx context.Context, out printer, log content.Log) (int, error) {
	exit := exitSound
	uses, err := census.Keys(ctx, log, out.progress, func(lost logdir.Piece) error {
		exit = exitCorrupt
		return out.put(newLostLine(lost))
	})
	if err != nil {
		return exitError, err
	}
	names, _ := log.FS.List(log.Path) // Keys has listed them
	for _, name := range names {
		if strings.HasPrefix(name, logdir.AsidePrefix) {
			out.warn("keys: %s may have other keys or plain text: run keys on it too, or delete it", filepath.Join(log.Path, name))
		}
	}
	if len(uses) == 0 {
		out.say("the log has neither records nor metas")
	}
	for _, use := range uses {
		if use.IsMissing() {
			exit = max(exit, exitError)
		}
		if err := out.put(keyLine(*use)); err != nil {
			return exitError, err
		}
	}
	return exit, nil
}

type keyLine census.KeyUse

func (l keyLine) String() string {
	var uses []string
	if l.Records > 0 {
		uses = append(uses, fmt.Sprintf("%s from LSN %d to %d", words.Count(l.Records, "record"), l.First, l.Last))
	}
	if l.Metas > 0 {
		uses = append(uses, words.Count(l.Metas, "meta"))
	}
	name := "key " + l.Key
	text := cmp.Or(strings.Join(append(uses, l.Files...), ", "), "not used")
	switch {
	case l.Key == census.NoKey:
		name = "not encrypted"
	case census.KeyUse(l).IsMissing():
		name += ", MISSING in the file"
	case l.Encrypts:
		name += fmt.Sprintf(", number %d in the file, encrypts new data", *l.Number)
	case l.Number != nil:
		name += fmt.Sprintf(", number %d in the file", *l.Number)
	}
	return name + ": " + text + "\n"
}

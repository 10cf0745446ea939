package main

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/decompress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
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
The others need keys only for the streams of a set, the ages in a queue, or a snapshot in
an archive. Copies and exports stay encrypted. This makes a plain copy, except of an
etcdraft node with a snapshot:

  walctl dump -keys FILE -json DIR | walctl import - NEW

To show compressed records, walctl runs the program ` + decompress.Name + `. It looks for
that beside itself, and in the PATH. To install it:

  ` + decompress.Install,
	examples: []example{
		{"walctl keys DIR", "lists the ids of the keys in use"},
		{"walctl keys -keys /etc/db/keys /backup/db-wal", "checks that these keys read a backup"},
	},
	keys:   "check that the keys in `FILE` decrypt everything",
	prints: []any{keyLine{}, lostLine{}},
	setup: func(t *tool, _ *flag.FlagSet) action {
		return func(args []string) (int, error) { return (&keyCensus{tool: t, dir: args[0]}).run() }
	},
}

type keyLine struct {
	_        struct{}    `doc:"a key, or all that is not encrypted"`
	Key      string      `json:"key" doc:"its id, or \"none\""`
	Records  int64       `json:"records" doc:"how many records have it"`
	First    segment.LSN `json:"first,omitempty" doc:"the first of them"`
	Last     segment.LSN `json:"last,omitempty" doc:"the last of them"`
	Metas    int64       `json:"metas" doc:"how many metas have it"`
	Files    []string    `json:"files,omitempty" doc:"the snapshot files that have it, and FRONT if Open asks for it"`
	Number   *int        `json:"number,omitempty" doc:"with -keys: its place among the keys in FILE, from 1; 0: FILE lacks it"`
	Encrypts bool        `json:"encrypts,omitempty" doc:"with -keys, true: it is the last key in FILE"`
}

func (l keyLine) String() string {
	var uses []string
	if l.Records > 0 {
		uses = append(uses, fmt.Sprintf("%s from LSN %d to %d", count(l.Records, "record"), l.First, l.Last))
	}
	if l.Metas > 0 {
		uses = append(uses, count(l.Metas, "meta"))
	}
	name, text := "key "+l.Key, cmp.Or(strings.Join(append(uses, l.Files...), ", "), "not used")
	switch {
	case l.Key == noKey:
		name = "not encrypted"
	case l.isMissing():
		name += ", MISSING in the file"
	case l.Encrypts:
		name += fmt.Sprintf(", number %d in the file, encrypts new data", *l.Number)
	case l.Number != nil:
		name += fmt.Sprintf(", number %d in the file", *l.Number)
	}
	return name + ": " + text + "\n"
}

func (l keyLine) isMissing() bool { return l.Number != nil && *l.Number == 0 }

const noKey = "none"

// keyCensus is one run of keys.
type keyCensus struct {
	*tool
	dir   string
	lines []*keyLine // in the order of their first use
	byID  map[segment.KeyID]*keyLine
	given []segment.KeyID // the keys in the file
	exit  int
}

func (c *keyCensus) run() (int, error) {
	c.byID = map[segment.KeyID]*keyLine{}
	log, err := c.look(c.dir)
	if err == nil && c.keys != "" {
		var keys []codec.Key
		keys, err = c.keyFile()
		for _, key := range keys {
			c.given = append(c.given, key.ID())
		}
	}
	if err == nil {
		err = c.countFrames(log)
	}
	if err == nil {
		err = c.countFiles(log)
	}
	if err != nil {
		return exitError, err
	}
	for _, id := range c.given {
		c.of(id)
	}
	if len(c.lines) == 0 {
		c.say("the log has neither records nor metas")
	}
	for _, l := range c.lines {
		if l.isMissing() {
			c.exit = max(c.exit, exitError)
		}
		err = cmp.Or(err, c.put(l))
	}
	return c.exit, err
}

// of returns the line of a key.
func (c *keyCensus) of(id segment.KeyID) *keyLine {
	l := c.byID[id]
	if l == nil {
		l = &keyLine{Key: id.String()}
		if number := 1 + slices.Index(c.given, id); id == 0 {
			l.Key = noKey
		} else if c.keys != "" {
			l.Number, l.Encrypts = &number, id == c.given[len(c.given)-1]
		}
		c.lines, c.byID[id] = append(c.lines, l), l
	}
	return l
}

// checks reports whether the census decodes the data of the key of l.
func (c *keyCensus) checks(l *keyLine) bool { return c.keys != "" && !l.isMissing() }

func (c *keyCensus) countFrames(log *survey) error {
	progress := c.progress("keys", log.size())
	defer progress.end()
	r := &reader{tool: c.tool, dir: c.dir, s: log, all: true, rescue: true}
	r.group = func(_ segment.Group, before int64) { progress.at(before) }
	for p, err := range r.pieces() {
		if err == nil && p.kind <= pieceMeta {
			l := c.of(keyOf(p.kind == pieceMeta, p.codec, p.data))
			if p.kind == pieceMeta {
				l.Metas++
			} else {
				l.Records, l.First, l.Last = l.Records+1, cmp.Or(l.First, p.lsn), p.lsn
			}
			if c.checks(l) {
				p, err = c.decodedOrLost(p)
			}
		}
		if err == nil && p.kind == pieceLost {
			c.exit, err = exitCorrupt, c.put(newLostLine(p))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// countFiles counts FRONT and the snapshot files of etcdraft.
func (c *keyCensus) countFiles(log *survey) error {
	if log.front.Key != 0 {
		l := c.of(log.front.Key)
		l.Files = append(l.Files, segment.FrontName)
	}
	names, err := c.fsys.List(c.dir)
	for _, name := range names {
		if err == nil && (raftfile.IsName(name) || raftfile.IsGroupName(name)) {
			err = c.countSnapshot(name)
		}
	}
	return err
}

func (c *keyCensus) countSnapshot(name string) error {
	f := openNamed(recovery.Config{FS: c.fsys, Dir: c.dir}, name)
	if f.err != nil {
		return f.err
	}
	defer f.close()
	file, err := io.ReadAll(io.NewSectionReader(f.file, 0, math.MaxInt64))
	if err != nil {
		return err
	}
	label, data := raftfile.Encoded(file)
	l := c.of(codec.KeyOfFile(data))
	if l.Files = append(l.Files, name); data != nil && c.checks(l) {
		if _, err = (*wal.Codec)(c.codec).DecodeFile(label, data); err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
	}
	return nil
}

package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// varied returns a log with a batch, metas, a rotation, and truncations at both ends. It was closed.
func varied(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	appendAll(t, l, "alpha", "beta\x00\xff", "")
	var b wal.Batch
	b.SetMeta([]byte("term 1"))
	b.Add([]byte("in a batch"))
	b.Add([]byte("of two"))
	_, err := l.AppendBatch(&b)
	require.NoError(t, err)
	require.NoError(t, l.TruncateBack(4))
	appendAll(t, l, "instead")
	require.NoError(t, l.Rotate())
	b.Reset()
	b.SetMeta([]byte("term 2"))
	_, err = l.AppendBatch(&b)
	require.NoError(t, err)
	appendAll(t, l, strings.Repeat("long", 30))
	require.NoError(t, l.TruncateFront(2))
	require.NoError(t, l.Close())
	return fsys
}

// looks are the command lines that show a log.
var looks = []string{"verify log", "ls log", "dump log", "dump -groups log", "dump log/FRONT", "cat log 1 4", "stats log",
	"diff log origin", "holds log", "keys log", "map log", "repair -n log", "truncate -n -before 3 log"}

// saves are the command lines that write something elsewhere. Each one goes on from the one before.
var saves = []string{"recover log saved", "import saved new", "import -keep-to-gap saved new", "dump new", "export log out", "backup log copy", "ls copy"}

// changes are the command lines that write to a log.
var changes = []string{"repair log", "truncate -before 3 log", "truncate -after 4 log", "rotate log", "append log"}

// states are the directories that every command is shown on.
var states = []struct {
	name string
	make func(t *testing.T) *memfs.Mem
}{
	{"sound", varied},
	{"torn", func(t *testing.T) *memfs.Mem {
		fsys := crashed(t, "one", "two", string(make([]byte, 2000)))
		b := read(t, fsys, path(1))
		clear(b[4416:5632]) // sectors of the last group that never reached the disk
		b[6000] = 1
		write(t, fsys, path(1), b)
		return fsys
	}},
	{"damaged", func(t *testing.T) *memfs.Mem {
		fsys := varied(t)
		flip(t, fsys, path(1), "in a batch")
		remove(t, fsys, path(2))
		zero(t, fsys, "log/FRONT", 4096, 4200)
		return fsys
	}},
	{"bare", func(t *testing.T) *memfs.Mem { // a log without records
		fsys := memfs.NewMem()
		require.NoError(t, open(t, fsys).Close())
		return fsys
	}},
	{"empty", emptyDir},
	{"foreign", func(t *testing.T) *memfs.Mem {
		fsys := emptyDir(t)
		write(t, fsys, "log/main.go", []byte("package main"))
		write(t, fsys, "log/FRONT", []byte("a book about the coast"))
		return fsys
	}},
}

func TestEveryCommandOnEveryState(t *testing.T) {
	for _, s := range states {
		t.Run(s.name, func(t *testing.T) {
			inFixedWorld(t, func(t *testing.T) {
				fsys := s.make(t)
				copyDir(t, varied(t), "log", fsys, "origin")
				before := fsys.Hash()
				var look, change strings.Builder
				for _, line := range looks {
					if line != "map log" { // a page
						look.WriteString(session(fsys, line))
					}
					look.WriteString(session(fsys, inJSON(line)))
				}
				require.Equal(t, before, fsys.Hash(), "looking changes nothing")
				golden(t, "look-"+s.name, look.String())

				text, objects := fsys.Clone(), fsys.Clone()
				save := session(text, saves...)
				for _, line := range saves {
					save += session(objects, inJSON(line))
				}
				for _, line := range []string{"recover -json log -", "export -json log -"} {
					save += session(fsys, line)
				}
				require.Equal(t, before, fsys.Hash(), "saving changes nothing")
				golden(t, "save-"+s.name, save)

				for _, line := range changes {
					change.WriteString(session(fsys.Clone(), line) + session(fsys.Clone(), inJSON(line)))
				}
				golden(t, "change-"+s.name, change.String())
				requireDocumented(t, look.String()+save+change.String())
			})
		})
	}
}

// inJSON returns the command line with -json, if the command knows it.
func inJSON(line string) string {
	name, rest, _ := strings.Cut(line, " ")
	return name + " -json " + rest
}

// otherGoldens are the commands that need no plain log, or the disk itself. They have goldens of their own.
var otherGoldens = []string{"archive", "history", "restore", "accept", "drop", "consumers", "doctor", "fsync-test", "help", "man", "completion", "version"}

func TestEveryCommandHasAGolden(t *testing.T) {
	shown := slices.Concat(looks, saves, changes, otherGoldens)
	for _, c := range all() {
		require.True(t, slices.ContainsFunc(shown, func(line string) bool { return strings.Fields(line)[0] == c.name }), c.name)
	}
}

// requireDocumented fails if a line of JSON has a field that the help of its command lacks.
func requireDocumented(t *testing.T, session string) {
	var c *command
	for line := range strings.Lines(session) {
		if rest, ok := strings.CutPrefix(line, "$ walctl "); ok {
			name, _, _ := strings.Cut(rest, " ")
			c = find(name)
		}
		var object map[string]any
		if !strings.HasPrefix(line, "{") || json.Unmarshal([]byte(line), &object) != nil {
			continue
		}
		require.True(t, slices.ContainsFunc(c.prints, func(v any) bool {
			_, fields := fieldsOf(v)
			for name := range object {
				if !slices.ContainsFunc(fields, func(f field) bool { return f.name == name }) {
					return false
				}
			}
			return true
		}), "%s prints an object that its help does not describe: %s", c.name, line)
	}
}

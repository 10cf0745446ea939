package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// batches returns a log that begins at LSN 3 and has two batches with metas.
func batches(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		appendAll(t, l, "one", "two", "three", "four")
		require.NoError(t, l.TruncateFront(3))
		for _, name := range []string{"a", "b"} {
			var b wal.Batch
			b.SetMeta([]byte("meta " + name))
			b.Add([]byte(name + "1"))
			b.Add([]byte(name + "2"))
			_, err := l.AppendBatch(&b)
			require.NoError(t, err)
			require.NoError(t, l.Rotate())
		}
		appendAll(t, l, "last")
		require.NoError(t, l.Close())
	})
	return fsys
}

func TestImportMakesTheLogThatWasSaved(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		want := "records 3 to 9: three four a1+ a2 b1+ b2 last meta meta b"
		require.Equal(t, want, contents(t, fsys, dir))
		for _, save := range []string{"export", "recover", "export -json", "recover -json"} {
			saved := walctl(fsys, "", append(strings.Fields(save), dir, "-")...)
			require.Equal(t, result{0, saved.out, "7 records, 21 bytes, from LSN 3 to 9\n"}, saved, save)
			r := walctl(fsys, saved.out, "import", "-", "copy")
			require.Equal(t, result{0, "copy: records 3 to 9\n", ""}, r)
			require.Equal(t, want, contents(t, fsys, "copy"))
			require.Equal(t, 0, walctl(fsys, "", "verify", "copy").exit)
			removeDir(t, fsys, "copy")
		}
	})
}

func TestEmptyLogKeepsItsNextLSN(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		require.NoError(t, l.Reset(501))
		require.NoError(t, l.Close())
		for _, json := range []string{"-json=true", "-json=false"} {
			saved := walctl(fsys, "", "export", json, dir, "-")
			require.Equal(t, 0, saved.exit)
			require.Equal(t, "copy: no records, the next one gets LSN 501\n", walctl(fsys, saved.out, "import", "-", "copy").out)
			removeDir(t, fsys, "copy")
		}
	})
}

func TestImportAsksWhatToDoAtAGap(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		flip(t, fsys, path(1), "a2")
		require.Equal(t, 2, walctl(fsys, "", "export", dir, "-").exit)
		r := walctl(fsys, "", "recover", dir, "saved")
		require.Equal(t, 2, r.exit)
		require.Contains(t, r.out, "6 records, 19 bytes, from LSN 3 to 9\nmissing: record 6: ")
		for flags, want := range map[string]string{
			"":             "record 6; pass -keep-to-gap",
			"-keep-to-gap": "records 3 to 4: three four meta ",
			"-renumber":    "records 3 to 8: three four a1 b1+ b2 last meta meta b",
			"-from 7":      "records 7 to 9: b1+ b2 last meta meta b",
			"-from 9":      "record 9: last meta meta b",
			"-to 4":        "records 3 to 4: three four meta ",
		} {
			r := walctl(fsys, "", append(strings.Fields("import "+flags), "saved", "copy")...)
			if flags == "" {
				require.Equal(t, 1, r.exit)
				require.Contains(t, r.errors, want)
				_, err := fsys.List("copy")
				require.Error(t, err, "nothing is left")
				continue
			}
			require.Equal(t, 0, r.exit, "%s: %s", flags, r.errors)
			require.Equal(t, want, contents(t, fsys, "copy"), flags)
			removeDir(t, fsys, "copy")
		}
	})
}

// A raft node that starts with an old meta could vote twice in one term.
func TestImportSaysThatAMetaMayBeLost(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		for damaged, isOld := range map[string]bool{"older": false, "newer": true} {
			fsys := memfs.NewMem()
			l := open(t, fsys)
			for _, meta := range []string{"older", "newer"} {
				var b wal.Batch
				b.SetMeta([]byte(meta))
				_, err := l.AppendBatch(&b)
				require.NoError(t, err)
				appendAll(t, l, "one")
			}
			require.NoError(t, l.Close())
			flip(t, fsys, path(1), damaged)
			saved := walctl(fsys, "", "recover", dir, "-")
			require.Equal(t, 2, saved.exit)
			r := walctl(fsys, saved.out, "import", "-", "copy")
			require.Equal(t, 0, r.exit, r.errors)
			require.Equal(t, isOld, strings.Contains(r.out, "may go back to an older meta"), "%s: %s", damaged, r.out)
		}
	})
}

func TestImportChangesNothingThatIsThere(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		saved := walctl(fsys, "", "export", dir, "-").out
		before := fsys.Hash()
		r := walctl(fsys, saved, "import", "-", dir)
		require.Equal(t, 1, r.exit)
		require.Contains(t, r.errors, "is not empty: it has a log")
		require.Equal(t, 1, walctl(fsys, "", "export", dir, path(1)).exit)
		require.Equal(t, before, fsys.Hash())
	})
}

// TestKilledImportCanBeRepeated ends an import at each call that changes something. Nothing cleans up
// after it.
func TestKilledImportCanBeRepeated(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		saved := walctl(raftNode(t), "", "export", dir, "-").out
		for calls, done := 0, false; !done; calls++ {
			fsys := memfs.NewMem()
			var left atomic.Int64
			left.Store(int64(calls))
			killed := vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op.Mutates() && left.Add(-1) < 0 {
					return 0, errors.New("killed")
				}
				return do(int(c.Size))
			})
			done = walctl(killed, saved, "import", "-segment-size", "8192", "-", "copy").exit == 0
			if r := walctl(fsys, saved, "import", "-", "copy"); r.exit != 0 {
				require.Contains(t, r.errors, "is not empty", "call %d", calls)
			}
			require.Equal(t, "records 1 to 3: one two three meta "+raftMeta(1), contents(t, fsys, "copy"), "call %d", calls)
			require.Equal(t, 0, walctl(fsys, "", "verify", "copy").exit)
		}
	})
}

func TestImportReadsADump(t *testing.T) {
	fsys := varied(t)
	lines := walctl(fsys, "", "dump", "-json", dir).out
	r := walctl(fsys, lines, "import", "-", "new")
	require.Equal(t, 0, r.exit, r.errors)
	require.Equal(t, result{out: "equal: records 2 to 6\n"}, walctl(fsys, "", "diff", dir, "new"))
}

func TestPlainCopyOfALogWithoutRecordsGoesOnAtItsLSN(t *testing.T) {
	for _, meta := range []string{"", "format 1"} {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		if meta != "" {
			appendMeta(l, meta)
		}
		appendAll(t, l, "one", "two")
		require.NoError(t, errors.Join(l.TruncateFront(3), l.Close()))
		r := walctl(fsys, succeeds(t, fsys, "dump", "-json", dir), "import", "-json", "-", "copy")
		require.Contains(t, r.out, `"first":3,"last":2`, r.errors)
	}
}

func TestImportTakesAMetaOnlyOnALineOfItsOwn(t *testing.T) {
	fsys := memfs.NewMem()
	r := walctl(fsys, `{"lsn":1,"data":"b25l","meta":"bQ=="}`, "import", "-", dir)
	require.Equal(t, exitError, r.exit)
	require.Empty(t, must(fsys.List(".")))

	require.Zero(t, walctl(fsys, `{"lsn":1,"data":"b25l"}`+"\n"+`{"meta":"bQ=="}`, "import", "-", dir).exit)
	l := open(t, fsys)
	defer l.Close()
	require.EqualValues(t, 1, l.LastLSN())
	require.Equal(t, "m", string(l.Meta()))
}

// TestStoredExportsAreImported reads files that walctl has written. Never rewrite them.
func TestStoredExportsAreImported(t *testing.T) {
	const batches = "records 3 to 7: three a1+ a2 b1+ b2 meta meta b"
	name, snapshot := raftSnapshot(1)
	for sample, want := range map[string]string{
		"2797597.wal":        batches,
		"2797597.json":       batches,
		"2797597-empty.json": "no records, the next one gets LSN 501: meta ",
		"snapshot.wal":       "records 1 to 3: one two three meta " + raftMeta(1),
		"snapshot.json":      "records 1 to 3: one two three meta " + raftMeta(1),
	} {
		inStillTime(t, func(t *testing.T) {
			fsys := memfs.NewMem()
			write(t, fsys, "in", must(os.ReadFile(filepath.Join("testdata", "released", sample))))
			r := walctl(fsys, "", "import", "in", "copy")
			require.Zero(t, r.exit, "%s: %s", sample, r.errors)
			require.Equal(t, want, contents(t, fsys, "copy"), sample)
			if strings.HasPrefix(sample, "snapshot") {
				require.Equal(t, snapshot, read(t, fsys, filepath.Join("copy", name)))
			}
		})
	}
}

// The samples are exports of a set that has accepted a loss. They end with an empty gap.
func TestStoredExportsKeepTheMarkOfALoss(t *testing.T) {
	for _, sample := range []string{"1a442383-restored.wal", "1a442383-restored.json"} {
		inStillTime(t, func(t *testing.T) {
			fsys := memfs.NewMem()
			write(t, fsys, "in", must(os.ReadFile(filepath.Join("testdata", "released", sample))))
			succeeds(t, fsys, "import", "in", "copy")
			_, err := streams.Open("copy", &streams.Options{Log: wal.Options{FS: fsys, RefuseRestored: true}})
			require.ErrorIs(t, err, wal.ErrRestored, sample)

			set := must(streams.Open("copy", &streams.Options{Log: wal.Options{FS: fsys}}))
			defer set.Close()
			require.Len(t, set.Nameless(), 2, sample)
			require.Equal(t, "busy 2", string(must(set.Nameless()[0].Read(2, nil))), sample)
			whole := must(set.Stream("whole"))
			require.Equal(t, "whole 1", string(must(whole.Read(1, nil))), sample)
			require.EqualValues(t, 2, must(whole.Append([]byte("new"))), sample)
		})
	}
}

func TestImportGivesNoLowerLSNsSilently(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		saved := walctl(batches(t), "", "export", "-json", dir, "-").out
		without := func(words ...string) string {
			return strings.Join(slices.DeleteFunc(strings.SplitAfter(saved, "\n"), func(line string) bool {
				return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(line, word) })
			}), "")
		}
		const gapThenMeta = `{"data":""} {"lost":[2,5]} {"meta":"eA==","next":6}`
		for _, c := range []struct{ in, flags, want string }{
			{saved, "-from 120", "no records, the next one gets LSN 120: meta meta b"},
			{saved, "-from 120 -renumber", "no records, the next one gets LSN 120: meta meta b"},
			{saved, "-from 5 -to 4", "no records, the next one gets LSN 5: meta "},
			{saved, "-from 6 -to 4", "-to 4 is before -from 6"},
			{saved, "-snapshot file", "no meta of this log names a snapshot"},
			{saved, "-to 1", "-to 1 is before the first LSN, 3"},
			{saved, "-from 18446744073709551615", "want at most"},
			{`{"lost":[4,null]}`, "-from 9 -keep-to-gap", "the next one gets LSN 9:"},
			{gapThenMeta, "-to 1", "record 1:  meta \n"},
			{`{"meta":"eA==","next":1} {"lsn":7,"data":""}`, "", "record 7:  meta x"},
			{`{"meta":"eA==","next":1} {"lsn":7,"data":"","more":true}`, "-from 7", "the next one gets LSN 7: meta x"},
			{`{"data":""} {"lost":[5,4]} {"lsn":5,"data":""}`, "", "missing: records 2 to 4"},
			{`{"data":""} {"lsn":1,"data":""}`, "-renumber", "LSN 1 follows LSN 1"},
			{without("export", "meta"), "", "records 3 to 9: three four a1+ a2 b1+ b2 last meta \n"},
			{without(`"lsn":4`), "", "missing: record 4; pass"},
			{without(`"lsn":4`), "-renumber", "records 3 to 8: three a1+"},
			{without(`"lsn":3`), "", "records 4 to 9: four a1+"},
		} {
			require.Contains(t, imported(t, c.in, strings.Fields(c.flags)...)+"\n", c.want, "%s of %s", c.flags, c.in)
		}
		for _, c := range []struct{ in, flags, want string }{
			{saved, "-to 5", "ends at LSN 5. New records get the LSNs from 5 on"},
			{saved, "-to 20", "ends at LSN 20. New records get the LSNs from 10 on"},
			{without(`"lsn":9`), "", "ends at LSN 9. New records get the LSNs from 9 on"},
			{saved, "-from 1", "the input lacks records 1 to 2"},
			{saved, "-from 3 -partial -json", `"left_out":0}`},
			{without(`"end"`), "-partial", "The input was cut off"},
			{"\xff\xfe{\x00\"\x00", "-partial -json", `"cut":true`},
		} {
			require.Contains(t, walctl(memfs.NewMem(), c.in, strings.Fields("import - copy "+c.flags)...).out, c.want)
		}
	})
}

func TestSecondImportLeavesTheFirstAlone(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		saved := walctl(fsys, "", "export", dir, "-").out
		var second result
		r := walctl(vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.Rename && c.To == filepath.Join("copy", "FRONT") {
				second = walctl(fsys, `{"data":""}`, "import", "-", "copy")
			}
			return do(int(c.Size))
		}), saved, "import", "-", "copy")
		require.Contains(t, second.errors, "a program has the log in copy open")
		require.Zero(t, r.exit, r.errors)
		require.Equal(t, contents(t, fsys, dir), contents(t, fsys, "copy"))
	})
}

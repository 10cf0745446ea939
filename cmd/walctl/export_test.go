package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// beside runs the command line once for each read that it makes, or for each third one at scale quick.
// Before that read, change runs in the program that has the log open. build makes that log.
func beside(t *testing.T, line string, build, change func(*testing.T, vfs.FS, *wal.Log), check func(t *testing.T, r result, before, after string)) {
	for at, reached := scale.Pick[int64](t, 2, 1, 1, 1), true; reached; at += scale.Pick[int64](t, 3, 1, 1, 1) {
		inStillTime(t, func(t *testing.T) {
			fsys := memfs.NewMem()
			l := open(t, fsys)
			build(t, fsys, l)
			synctest.Wait()
			before := contents(t, fsys, dir)
			var calls atomic.Int64
			r := walctl(vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op != vfs.Close && c.Op != vfs.Stat && calls.Add(1) == at {
					change(t, fsys, l)
					synctest.Wait() // for seals and removals
				}
				return do(int(c.Size))
			}), "", strings.Fields(line)...)
			reached = calls.Load() >= at
			require.NoError(t, l.Close())
			check(t, r, before, contents(t, fsys, dir))
		})
	}
}

func appendMeta(l *wal.Log, meta string) {
	var b wal.Batch
	b.SetMeta([]byte(meta))
	must(l.AppendBatch(&b))
}

// imported returns the contents of the log that import makes of in, or its error.
func imported(t *testing.T, in string, flags ...string) string {
	fsys := memfs.NewMem()
	if r := walctl(fsys, in, append([]string{"import", "-", "copy"}, flags...)...); r.exit != 0 {
		require.Equal(t, exitError, r.exit, r.errors)
		_, err := fsys.List("copy")
		require.Error(t, err, "nothing is left")
		return r.errors
	}
	return contents(t, fsys, "copy")
}

func TestSavingBesideATruncationIsWholeOrSaysSo(t *testing.T) {
	build := func(t *testing.T, _ vfs.FS, l *wal.Log) {
		for _, name := range []string{"a", "b"} {
			appendAll(t, l, name+"1", name+"2")
			require.NoError(t, l.Rotate())
		}
		appendMeta(l, "vote") // alone in its segment
	}
	for name, truncate := range map[string]func(l *wal.Log) error{
		"front":      func(l *wal.Log) error { return l.TruncateFront(5) },
		"back":       func(l *wal.Log) error { return l.TruncateBack(1) },
		"back twice": func(l *wal.Log) error { return errors.Join(l.TruncateBack(2), l.TruncateBack(1)) },
		"reset":      func(l *wal.Log) error { return l.Reset(500) },
		"reset to 1": func(l *wal.Log) error { return l.Reset(1) },
	} {
		change := func(t *testing.T, _ vfs.FS, l *wal.Log) {
			require.NoError(t, truncate(l))
			appendAll(t, l, "n1", "n2", "n3", "n4")
		}
		t.Run(name, func(t *testing.T) {
			failed := 0
			beside(t, "export log -", build, change, func(t *testing.T, r result, before, after string) {
				if r.exit == exitSound {
					require.Contains(t, []string{before, after}, imported(t, r.out))
					return
				}
				failed++
				require.Equal(t, exitError, r.exit, r.errors)
				require.Contains(t, r.errors, "a program has truncated the log")
				require.NotContains(t, r.errors, "record 1 is gone", "export can begin again")
				require.Contains(t, imported(t, r.out), "cut off")
			})
			require.NotZero(t, failed)
			beside(t, "recover -json log -", build, change, func(t *testing.T, r result, before, after string) {
				if r.exit == exitSound {
					const both = "records 1 to 8: a1 a2 b1 b2 n1 n2 n3 n4 meta vote" // recover reads on after the plan
					require.Contains(t, []string{before, after, both}, imported(t, r.out))
					return
				}
				require.Equal(t, exitCorrupt, r.exit, r.errors)
				require.Contains(t, r.out, `{"lost":`)
				require.True(t, strings.HasPrefix(imported(t, r.out, "-renumber"), "record"))
			})
		})
	}
}

func TestFailedExportIsNotImported(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, strings.Repeat("x", 5000), strings.Repeat("y", 5000), "bad")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "last")
		require.NoError(t, l.Close())
		require.Zero(t, walctl(fsys, "", "export", dir, "earlier").exit)
		flip(t, fsys, path(3), "bad") // each long record fills a segment
		for _, json := range []string{"-json=true", "-json=false"} {
			r := walctl(fsys, "", "export", json, dir, "-")
			require.Equal(t, exitCorrupt, r.exit)
			require.NotEmpty(t, r.out)
			for _, flag := range []string{"-json=false", "-renumber", "-keep-to-gap", "-to=1"} {
				require.Contains(t, imported(t, r.out, flag), "cut off")
			}
			require.Contains(t, imported(t, r.out, "-partial"), ": xxx")
		}
		before := fsys.Hash()
		require.NotZero(t, walctl(fsys, "", "export", dir, "earlier").exit)
		require.NotZero(t, walctl(fsys, "", "export", dir, "later").exit)
		require.Equal(t, before, fsys.Hash())
	})
}

func TestExportDoesNotCallAForbiddenFileMissing(t *testing.T) {
	r := walctl(vfs.Wrap(threeSegments(t), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Open && c.Name == path(1) {
			return 0, fs.ErrPermission
		}
		return do(int(c.Size))
	}), "", "export", dir, "-")
	require.Equal(t, exitError, r.exit)
	require.Contains(t, r.errors, "permission denied")
	require.NotContains(t, r.errors, "recover")
}

// raftMeta is the meta of an etcdraft node with the entries 1 to 3, and a snapshot at index.
func raftMeta(index byte) string {
	return "etcdraft/1\n" + string([]byte{1, 0, 3, 0, 0, 3, 1, 1, index, 0, 0, 0})
}

// raftSnapshot returns the name and the bytes of the snapshot file at index.
func raftSnapshot(index byte) (name string, b []byte) {
	b = append([]byte("etcdraft snapshot/1\n\x04\x10"), index, 0x18, 1)
	b = append(b, "state"...)
	return fmt.Sprintf("snapshot-%020d", index), binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// takeSnapshot does what the node does: it writes the file, then the meta, and removes the older file.
func takeSnapshot(t *testing.T, fsys vfs.FS, l *wal.Log, index byte) {
	name, b := raftSnapshot(index)
	write(t, fsys, filepath.Join(dir, name), b)
	appendMeta(l, raftMeta(index))
	if older, _ := raftSnapshot(index - 1); index > 1 {
		require.NoError(t, fsys.Remove(filepath.Join(dir, older)))
	}
}

func buildRaftNode(t *testing.T, fsys vfs.FS, l *wal.Log) {
	appendAll(t, l, "one", "two", "three")
	takeSnapshot(t, fsys, l, 1)
}

func raftNode(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	buildRaftNode(t, fsys, l)
	require.NoError(t, l.Close())
	return fsys
}

func TestSnapshotThatANodeReplacesIsNotMissing(t *testing.T) {
	change := func(t *testing.T, fsys vfs.FS, l *wal.Log) { takeSnapshot(t, fsys, l, 2) }
	beside(t, "verify log", buildRaftNode, change, func(t *testing.T, r result, _, _ string) {
		require.Zero(t, r.exit, r.out)
		require.NotContains(t, r.out, "Not part of the log")
	})
	for _, line := range []string{"export log -", "recover -json log -"} {
		beside(t, line, buildRaftNode, change, func(t *testing.T, r result, before, after string) {
			require.Zero(t, r.exit, r.errors)
			require.Contains(t, []string{before, after}, imported(t, r.out))
		})
	}
}

func TestLostSnapshotIsReported(t *testing.T) {
	name, whole := raftSnapshot(1)
	_, other := raftSnapshot(2)
	for what, b := range map[string][]byte{"missing": nil, "cut": whole[:len(whole)-1], "another": other} {
		inStillTime(t, func(t *testing.T) {
			fsys := raftNode(t)
			require.NoError(t, fsys.Rename(filepath.Join(dir, name), "kept"))
			if b != nil {
				write(t, fsys, filepath.Join(dir, name), b)
			}
			for _, line := range []string{"verify log", "repair log", "export log out", "recover log saved"} {
				r := walctl(fsys, "", strings.Fields(line)...)
				require.Equal(t, exitCorrupt, r.exit, "%s: %s", what, line)
				require.Contains(t, r.out+r.errors, name)
			}
			require.Contains(t, walctl(fsys, "", "import", "saved", "copy").errors, "needs the file "+name)
			require.Zero(t, walctl(fsys, "", "import", "-records-only", "saved", "bare").exit)
			require.Zero(t, walctl(fsys, "", "import", "-snapshot", "kept", "saved", "copy").exit)
			require.Equal(t, whole, read(t, fsys, filepath.Join("copy", name)))
		})
	}
}

func TestImportRefusesALogThatTheNodeWould(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		saved := walctl(raftNode(t), "", "export", dir, "-").out
		require.Contains(t, imported(t, saved, "-from=3"), "the raft node needs the records 1 to 3")
		require.Contains(t, imported(t, saved, "-from=3", "-records-only"), "record 3: three")
	})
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
			{"\xff\xfe{\x00\"", "-partial -json", `"cut":true`},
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
		require.Contains(t, second.errors, "locked")
		require.Zero(t, r.exit, r.errors)
		require.Equal(t, contents(t, fsys, dir), contents(t, fsys, "copy"))
	})
}

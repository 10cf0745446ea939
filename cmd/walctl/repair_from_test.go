package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const copyOfLog = "copy"

func copyPath(id uint64) string { return segment.Path(copyOfLog, id) }

// backUp makes a backup without hard links.
func backUp(t *testing.T, fsys vfs.FS, to string) {
	require.Zero(t, walctl(fsys, "", "backup", dir, to+".linked").exit)
	copyDir(t, fsys, to+".linked", fsys, to)
}

// withBackup returns the log of threeSegments and a backup of it.
func withBackup(t *testing.T) *memfs.Mem {
	fsys := threeSegments(t)
	backUp(t, fsys, copyOfLog)
	return fsys
}

func cutFile(t *testing.T, fsys vfs.FS, name string, size int) {
	write(t, fsys, name, read(t, fsys, name)[:size])
}

func filesOf(t *testing.T, fsys vfs.FS, dir string) map[string][]byte {
	files := map[string][]byte{}
	for _, name := range must(fsys.List(dir)) {
		if !segment.IsHidden(name) && name != segment.LockName {
			files[name] = read(t, fsys, dir+"/"+name)
		}
	}
	return files
}

// repairFrom repairs the log, and checks that the copy stays as it is.
func repairFrom(t *testing.T, fsys vfs.FS, from string) result {
	before := filesOf(t, fsys, from)
	r := walctl(fsys, "", "repair", "-search", "0", "-from", from, dir)
	require.Equal(t, before, filesOf(t, fsys, from))
	return r
}

const sixRecords = "records 1 to 6: one two three four five six meta "

// inCopy are damages that a copy repairs.
var inCopy = map[string]func(t *testing.T, fsys vfs.FS){
	"a record":           func(t *testing.T, fsys vfs.FS) { zero(t, fsys, path(2), 4370, 4390) },
	"an opening group":   func(t *testing.T, fsys vfs.FS) { zero(t, fsys, path(2), 4096, 4200) },
	"all of a file":      func(t *testing.T, fsys vfs.FS) { zero(t, fsys, path(2), 0, 1<<20) },
	"the newest head":    func(t *testing.T, fsys vfs.FS) { zero(t, fsys, path(3), 0, 4200) },
	"a short file":       func(t *testing.T, fsys vfs.FS) { cutFile(t, fsys, path(1), 4200) },
	"a short newest one": func(t *testing.T, fsys vfs.FS) { cutFile(t, fsys, path(3), 4200) },
	"two missing files":  func(t *testing.T, fsys vfs.FS) { remove(t, fsys, path(1)); remove(t, fsys, path(2)) },
	"FRONT and a record": func(t *testing.T, fsys vfs.FS) { remove(t, fsys, "log/FRONT"); zero(t, fsys, path(2), 4370, 4390) },
	"a swap and a record": func(t *testing.T, fsys vfs.FS) {
		zero(t, fsys, path(2), 4370, 4390)
		swap(t, fsys, path(1), path(2))
	},
	"other places in the copy": func(t *testing.T, fsys vfs.FS) {
		zero(t, fsys, path(2), 4370, 4390)
		zero(t, fsys, copyPath(2), 0, 4200)
	},
}

func TestCopyRepairsTheLog(t *testing.T) {
	sound := withBackup(t)
	for name, harm := range inCopy {
		fsys := sound.Clone()
		harm(t, fsys)
		damaged := fsys.Hash()
		r := walctl(fsys, "", "repair", "-n", "-json", "-from", copyOfLog, dir)
		require.Contains(t, r.out, `"done":false`, name)
		require.Equal(t, damaged, fsys.Hash(), "%s: -n changes nothing", name)

		r = repairFrom(t, fsys, copyOfLog)
		require.Zero(t, r.exit, "%s: %s%s", name, r.out, r.errors)
		require.NotContains(t, r.out, "not repaired", name)
		require.NotContains(t, repairFrom(t, fsys, copyOfLog).out, "repaired", name)
		require.Zero(t, walctl(fsys, "", "verify", dir).exit, name)
		require.Equal(t, sixRecords, contents(t, fsys, dir), name)
	}
}

// The copy is as a restored archive: its segments have no seals.
func TestCopyGivesTheSameBytesBack(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		sound := must(crashedLog(t, 300, 100).Write(dir))
		backUp(t, sound, copyOfLog)
		ends := map[uint64]int{}
		for _, p := range must(logdir.Dir{FS: sound, Path: copyOfLog}.Survey()).Segments {
			ends[p.ID] = int(p.End.Length)
			cutFile(t, sound, p.Path, ends[p.ID])
		}
		for seed := range uint64(scale.Pick(t, 20, 40, 2000, 20000)) {
			fsys, random := sound.Clone(), rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
			pick := rand.New(random)
			for range 1 + pick.IntN(5) {
				id := 1 + pick.Uint64N(3)
				b := read(t, fsys, path(id))
				end := ends[id] - map[uint64]int{3: 2500}[id] // the last header of the newest segment stays
				from := pick.IntN(end)
				harmed := b[from:min(end, from+1<<pick.IntN(15))]
				if clear(harmed); pick.IntN(2) == 0 {
					must(random.Read(harmed))
				}
				write(t, fsys, path(id), b)
			}
			r := repairFrom(t, fsys, copyOfLog)
			require.Zero(t, r.exit, "seed %d: %s%s", seed, r.out, r.errors)
			for id := range ends {
				got, want := read(t, fsys, path(id)), read(t, sound, path(id))
				require.True(t, bytes.Equal(got, want), "seed %d: segment %d: %s", seed, id, r.out)
			}
		}
	})
}

func TestRepairFromACopySavesWhatItWritesOver(t *testing.T) {
	fsys := withBackup(t)
	b := read(t, fsys, path(2))
	copy(b[4384:], "XXX")
	write(t, fsys, path(2), b)
	name := savedBytesIn.FindStringSubmatch(repairFrom(t, fsys, copyOfLog).out)[1]
	require.Equal(t, `{"file":"0000000000000002.seg","offset":4384,"old":"WFhY"}`+"\n", string(read(t, fsys, name)))
}

// reopen runs do with the log in dir.
func reopen(t *testing.T, fsys vfs.FS, dir string, do func(l *wal.Log)) {
	inStillTime(t, func(t *testing.T) {
		l := must(wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 8 << 10}))
		do(l)
		require.NoError(t, l.Close())
	})
}

func TestCopyThatDoesNotHelpChangesNothing(t *testing.T) {
	sound := withBackup(t)
	record := func(fsys vfs.FS, name string) { zero(t, fsys, name, 4370, 4390) }
	for says, harm := range map[string]func(fsys *memfs.Mem){
		"damaged at the same place": func(fsys *memfs.Mem) { record(fsys, path(2)); record(fsys, copyPath(2)) },
		"ends at 4304: the copy is too old": func(fsys *memfs.Mem) {
			record(fsys, path(2))
			cutFile(t, fsys, copyPath(2), 4304)
		},
		"the copy is too old, or has dropped": func(fsys *memfs.Mem) { remove(t, fsys, path(2)); remove(t, fsys, copyPath(2)) },
		"is a hard link": func(fsys *memfs.Mem) { // repair alone would write the header again
			remove(t, fsys, copyPath(2))
			require.NoError(t, fsys.Link(path(2), copyPath(2)))
			zero(t, fsys, path(2), 0, 2048)
			record(fsys, path(2))
		},
		"is a copy of another log": func(fsys *memfs.Mem) {
			record(fsys, path(2))
			write(t, fsys, "copy/FRONT", read(t, threeSegments(t), "log/FRONT"))
		},
		"is a segment of another log": func(fsys *memfs.Mem) {
			record(fsys, path(2))
			write(t, fsys, copyPath(2), read(t, threeSegments(t), path(2)))
		},
		"only this file says which records were dropped": func(fsys *memfs.Mem) { remove(t, fsys, path(1)); remove(t, fsys, "log/FRONT") },
	} {
		fsys := sound.Clone()
		harm(fsys)
		before := filesOf(t, fsys, dir)
		r := repairFrom(t, fsys, copyOfLog)
		require.NotZero(t, r.exit, says)
		require.Contains(t, r.out+r.errors, says)
		require.Equal(t, before, filesOf(t, fsys, dir), says)
	}
	require.Contains(t, walctl(sound, "", "repair", "-from", dir, dir).errors, "want two directories")
}

func TestTwoDamagedCopiesRepairALog(t *testing.T) {
	fsys := withBackup(t)
	backUp(t, fsys, "other")
	zero(t, fsys, path(2), 4096, 4416)
	zero(t, fsys, copyPath(2), 4096, 4200)
	zero(t, fsys, segment.Path("other", 2), 4370, 4390)
	require.Equal(t, exitCorrupt, repairFrom(t, fsys, copyOfLog).exit)
	require.Zero(t, repairFrom(t, fsys, "other").exit)
	require.Equal(t, sixRecords, contents(t, fsys, dir))
}

func TestCopyOfAnotherTimelineIsNotTaken(t *testing.T) {
	sound := withBackup(t)
	for _, d := range []string{dir, copyOfLog} { // both get the segments 4 and 5, with the same lengths
		reopen(t, sound, d, func(l *wal.Log) { appendAll(t, l, d[:3]); must(0, l.Rotate()); appendAll(t, l, d[:3]) })
	}
	for i, harm := range []func(fsys vfs.FS){
		func(fsys vfs.FS) { zero(t, fsys, path(4), 4100, 4200) },
		func(fsys vfs.FS) { remove(t, fsys, path(4)) },
		func(fsys vfs.FS) { remove(t, fsys, path(5)) },
		func(fsys vfs.FS) { zero(t, fsys, path(5), 0, 1<<20) },
	} {
		fsys := sound.Clone()
		harm(fsys)
		before := filesOf(t, fsys, dir)
		r := repairFrom(t, fsys, copyOfLog)
		require.Equal(t, exitCorrupt, r.exit, i)
		require.Regexp(t, "not repaired: .* restore", r.out, i)
		require.Equal(t, before, filesOf(t, fsys, dir), i)
	}
}

func TestCopyBringsNoDroppedRecordBack(t *testing.T) {
	sound := memfs.NewMem()
	reopen(t, sound, dir, func(l *wal.Log) {
		appendAll(t, l, "dropped")
		must(0, l.Rotate())
		appendAll(t, l, "two")
		var b wal.Batch // the truncation is inside its group
		b.Add([]byte("three"))
		b.Add([]byte("dropped"))
		must(l.AppendBatch(&b))
		must(0, l.Rotate())
		appendAll(t, l, "dropped")
	})
	backUp(t, sound, copyOfLog)
	reopen(t, sound, dir, func(l *wal.Log) { must(0, l.TruncateBack(3)); must(0, l.TruncateFront(2)); appendAll(t, l, "new") })
	names := must(sound.List(dir))
	newest := dir + "/" + names[1]
	for exit, harm := range map[int]func(fsys vfs.FS){
		exitSound:   func(fsys vfs.FS) { remove(t, fsys, path(2)) },
		exitCorrupt: func(fsys vfs.FS) { cutFile(t, fsys, path(2), 4380); remove(t, fsys, newest) },
	} {
		fsys := sound.Clone()
		harm(fsys)
		require.Equal(t, exit, repairFrom(t, fsys, copyOfLog).exit)
		for name, b := range filesOf(t, fsys, dir) {
			require.NotContains(t, string(b), "dropped", name)
		}
		if exit == exitSound {
			require.Equal(t, "records 2 to 4: two three new meta ", contents(t, fsys, dir))
		}
	}
}

// After a crash nothing says where the log ended. A raft node must learn that it has lost records.
func TestOldCopyDoesNotHideALoss(t *testing.T) {
	var sound *memfs.Mem
	fsys := memfs.NewMem()
	reopen(t, fsys, dir, func(l *wal.Log) {
		appendAll(t, l, "one", "two")
		backUp(t, fsys, copyOfLog)
		appendAll(t, l, "three")
		must(0, l.TruncateFront(1)) // FRONT names the segment
		sound = fsys.Clone()
	})
	for says, harm := range map[string]func(fsys vfs.FS){
		"the file is cut short":     func(fsys vfs.FS) { cutFile(t, fsys, path(1), 4380) },
		"the copy may lack records": func(fsys vfs.FS) { zero(t, fsys, path(1), 4170, 1<<20) },
	} {
		fsys := sound.Clone()
		harm(fsys)
		r := repairFrom(t, fsys, copyOfLog)
		require.Equal(t, exitCorrupt, r.exit, r.out)
		require.Contains(t, r.out, says)
	}
}

func TestCrashDuringARepairFromACopyLosesNothing(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		mem := withBackup(t)
		remove(t, mem, path(1))
		zero(t, mem, path(2), 0, 4200)
		cutFile(t, mem, path(3), 4380)
		states := statesOf(memfs.NewCrashFrom(mem, 512), func(fsys vfs.FS) { repairFrom(t, fsys, copyOfLog) })
		for i, state := range states {
			state.Each(scale.Pick(t, 2, 4, 50, 500), uint64(i), func(picks []int) bool {
				image, where := state.Image(picks), fmt.Sprintf("call %d:\n%s", i, state.Describe(picks))
				walctl(image, "", "recover", dir, "out")
				require.Contains(t, string(read(t, image, "out")), "four", where)
				whole := walctl(image, "", "repair", "-n", "-search", "0", dir).exit == exitSound
				require.True(t, whole || i < len(states)-1, "all is durable at the end: %s", where)
				if pass(); !whole { // the time is in the name of a file
					require.Zero(t, repairFrom(t, image, copyOfLog).exit, where)
				}
				require.Equal(t, sixRecords, contents(t, image, dir), where)
				return true
			})
		}
	})
}

func TestRepairFromACopyNeedsNoKey(t *testing.T) {
	fsys := encrypted(t)
	backUp(t, fsys, copyOfLog)
	want := filesOf(t, fsys, dir)
	zero(t, fsys, path(2), 4096, 4300)
	require.Zero(t, repairFrom(t, fsys, copyOfLog).exit)
	require.Equal(t, want, filesOf(t, fsys, dir))
}

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// evenLog returns a log with the records of longLog in four segments. Each group has that many records.
func evenLog(t *testing.T, group wal.LSN, ready bool) map[string]*memfs.Mem {
	mem := memfs.NewMem()
	l := must(wal.Open(dir, &wal.Options{FS: mem, SegmentSize: 32 << 10, KeepReady: ready}))
	setMeta(t, l, "meta")
	logs := map[string]*memfs.Mem{"closed": mem}
	var b wal.Batch
	for lsn := wal.LSN(1); lsn <= longLast; lsn++ {
		b.Add([]byte(longRecord(lsn)))
		if lsn%group == 0 {
			must(l.AppendBatch(&b))
			b.Reset()
		}
		if lsn%15 == 0 && lsn < longLast {
			require.NoError(t, l.Rotate())
			pass() // for the seal
		}
	}
	logs["killed"] = mem.Clone()
	require.NoError(t, l.Close())
	return logs
}

// withoutStarts returns mem with bad sectors in the first pages of those segments, and the records that they hide.
func withoutStarts(t *testing.T, mem *memfs.Mem, pages int64, ids ...uint64) (fsys vfs.FS, hidden []wal.LSN) {
	fsys = mem.Clone()
	for _, id := range ids {
		s := sector{path(id), 0, pages * page}
		hidden = append(hidden, hiddenBy(t, mem, s)...)
		fsys = s.on(fsys)
	}
	return fsys, hidden
}

// repairAll runs repair. If a bad sector is left, it gives that up. It returns what repair has said.
func repairAll(t *testing.T, fsys vfs.FS) string {
	r := walctl(fsys, "", "repair", "-search", "0", dir)
	if r.exit == exitError {
		return r.out + choose(t, fsys, dir, verify.Gaps)
	}
	return r.out
}

// keepsAllBut checks that recover and repair lose only the hidden records of longLog.
func keepsAllBut(t *testing.T, fsys vfs.FS, hidden []wal.LSN, where string) {
	r := walctl(fsys, "", "recover", dir, "-")
	for lsn := longFirst; lsn <= longLast; lsn++ {
		require.Equal(t, !slices.Contains(hidden, lsn), strings.Contains(r.out, longRecord(lsn)), "%sLSN %d: %s", where, lsn, r.errors)
	}
	where += repairAll(t, fsys)
	require.Equal(t, hidden, lacking(t, fsys, where), where)
	require.Subset(t, inRanges(where), hidden, where)
}

func TestBadStartsOfSegmentsCostOnlyTheirRecordsIfAFileHasTheSalt(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		for _, ready := range []bool{false, true} {
			for _, group := range []wal.LSN{1, 15} {
				for ending, mem := range evenLog(t, group, ready) {
					for _, ids := range [][]uint64{{4}, {2, 3}, {3, 4}, {2, 3, 4}} {
						where := fmt.Sprintf("%s, ready %t, groups of %d, segments %v\n", ending, ready, group, ids)
						fsys, _ := withoutStarts(t, mem, 1, ids...)
						require.Empty(t, lacking(t, fsys, where), where)
						for pages := int64(1); pages <= 2; pages++ {
							fsys, hidden := withoutStarts(t, mem, pages, ids...)
							keepsAllBut(t, fsys, hidden, where)
						}
					}
				}
			}
		}
	})
}

func TestTheSaltInFrontSavesTheOnlyGroupOfASegment(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := must(wal.Open(dir, &wal.Options{FS: mem}))
		defer l.Close()
		setMeta(t, l, "meta")
		var last wal.Batch
		for lsn := wal.LSN(1); lsn <= longLast; lsn++ {
			if lsn > 40 {
				last.Add([]byte(longRecord(lsn)))
			} else {
				appendAll(t, l, longRecord(lsn))
			}
		}
		require.NoError(t, l.Close())
		l = must(wal.Open(dir, &wal.Options{FS: mem}))
		defer l.Close()
		require.NoError(t, l.Rotate())
		require.NoError(t, l.TruncateFront(longFirst))
		must(l.AppendBatch(&last))
		killed := mem.Clone()
		sealed := read(t, killed, path(1))
		fsys, hidden := withoutStarts(t, killed, 2, 2)
		seal := sector{path(1), int64(len(sealed)-1) / page * page, page}
		keepsAllBut(t, seal.on(fsys), append(hiddenBy(t, killed, seal), hidden...), "")
	})
}

func TestRepairSaysThatASegmentWithoutASaltIsLost(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		logs := evenLog(t, 1, false)
		first, _ := withoutStarts(t, logs["closed"], 2, 1, 2)
		last, _ := withoutStarts(t, logs["killed"], 1, 3, 4)
		seal := sector{path(2), int64(len(read(t, logs["killed"], path(2)))-1) / page * page, page}
		for name, fsys := range map[string]vfs.FS{path(1): first, path(3): seal.on(last)} {
			out := repairAll(t, fsys)
			require.Contains(t, out, "Nothing in "+filepath.ToSlash(name)+" verifies")
			require.NotRegexp(t, "is whole|Loses: +no record", out)
		}
	})
}

func TestRepairNamesEachFileThatItKeeps(t *testing.T) {
	mem := crashed(t, "one", "two")
	for _, suffix := range []string{"", ".2", ".3"} {
		kept := ".unreadable-" + filepath.Base(path(1)) + suffix
		fsys := sector{path(1), 0, page}.on(mem)
		answers(t, fsys, "repair -n log", exitError, "keep the old one as "+kept+"\n")
		answers(t, fsys, "repair log", exitSound, "keep the old one as "+kept+"\n")
		require.True(t, vfs.HasFile(mem, filepath.Join(dir, kept)))
	}
}

func TestRepairFromACopyCountsOnlyTheUnreadableBytesOfAGroup(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := evenLog(t, 15, false)["closed"]
		backUp(t, mem, copyOfLog)
		r := repairFrom(t, sector{path(2), 2 * page, page}.on(mem), copyOfLog)
		require.Contains(t, r.out, "the disk cannot read 4096 bytes")
		require.NotContains(t, r.out, "do not verify")
	})
}

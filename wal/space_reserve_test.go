package wal

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

const kib, mib = 1 << 10, 1 << 20

// kindsOfLog runs f in a bubble for each way in which a log makes its segments. Its disk has that
// many bytes (0: no limit), and lets the log reuse files.
func kindsOfLog(t *testing.T, bytes int64, f func(t *testing.T, disk *memfs.Mem, o Options)) {
	for name, o := range map[string]Options{"durable": {}, "ready": {KeepReady: true}, "relaxed": {Sync: SyncNone}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := diskOf(bytes)
				o.FS, o.SegmentSize = disk, DefaultSegmentSize
				f(t, disk, o)
			})
		})
	}
}

func diskOf(bytes int64) *memfs.Mem {
	disk := memfs.NewMem()
	disk.UseZeros()
	disk.SetLimit(bytes)
	return disk
}

// write appends that many bytes in records of 16 KiB. The background work keeps up with it.
func (l *testLog) write(bytes int) {
	l.t.Helper()
	record := make([]byte, 16*kib)
	for range bytes / len(record) {
		require.NoError(l.t, second(l.Append(record)))
		pass(10 * time.Millisecond)
	}
}

func (l *testLog) dropAll() {
	l.t.Helper()
	require.NoError(l.t, l.TruncateFront(l.LastLSN()+1))
	synctest.Wait()
}

// unused returns the bytes of disk that the segments of l have not written.
func (l *testLog) unused(disk *memfs.Mem) int64 {
	synctest.Wait()
	bytes := disk.Used()
	for _, s := range l.Segments() {
		bytes -= s.Size
	}
	return bytes
}

func freeOn(t *testing.T, disk *memfs.Mem) int64 {
	synctest.Wait()
	space, err := vfs.SpaceOf(disk, "log")
	require.NoError(t, err)
	return space.Free
}

// An engine needs the rest of the disk for its snapshot. Without one it cannot truncate.
func TestLogReservesAQuarterOfTheFreeSpace(t *testing.T) {
	kindsOfLog(t, 6*mib, func(t *testing.T, disk *memfs.Mem, o Options) {
		l := open(t, o)
		for range 3 {
			for range 12 {
				l.write(128 * kib)
				unused := l.unused(disk)
				require.LessOrEqual(t, unused, (freeOn(t, disk)+unused)/4, "unused bytes")
			}
			l.dropAll()
		}
	})
}

func TestManySmallLogsShareADisk(t *testing.T) {
	kindsOfLog(t, 32*mib, func(t *testing.T, disk *memfs.Mem, o Options) {
		const logs = 12
		for i := range logs {
			openAt(t, fmt.Sprint("log", i), o).write(48 * kib)
		}
		require.Less(t, disk.Used(), int64(logs*(2*supply.FirstSize+16*kib)), "bytes of all logs")
	})
}

// The disk has no limit. A queue drops its records as soon as it has written them.
func TestSegmentsFollowTheLiveData(t *testing.T) {
	kindsOfLog(t, 0, func(t *testing.T, disk *memfs.Mem, o Options) {
		o.FirstSegmentSize = 32 * kib
		l := open(t, o)
		l.write(mib)
		require.Greater(t, disk.Used(), int64(mib+512*kib), "segments grow with the live data")
		for range 64 {
			l.write(32 * kib)
			l.dropAll()
		}
		require.Less(t, disk.Used(), int64(4*2*40*kib), "bytes of a log with 32 KiB of live data")
	})
}

func TestSegmentsOfAnEmptyQueueStopAtFourMiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, made := openMaking(t, Options{SegmentSize: DefaultSegmentSize}, 0)
		for len(made()) < 5 {
			l.write(128 * kib)
			l.dropAll()
		}
		require.Equal(t, []int64{4096, 4096}, []int64{made()[3].kib, made()[4].kib}, "KiB of the segments")
	})
}

// The next segment never gets ready, so the active one grows. It must not grow for ever: its
// dropped records keep their space.
func TestActiveSegmentGrowsWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := slow(diskOf(4*mib), on(vfs.SyncDir), time.Hour)
		l := open(t, Options{FS: disk, Sync: SyncNone, SegmentSize: DefaultSegmentSize})
		l.write(mib)
		require.LessOrEqual(t, l.Segments()[0].Size, int64(4*mib/16), "bytes of the first segment")
	})
}

func TestSteadyLogReusesFilesOfFullSize(t *testing.T) {
	for name, drop := range map[string]func(l *testLog, before LSN){
		"the older half": func(l *testLog, before LSN) { require.NoError(l.t, l.TruncateFront(before)) },
		"all":            func(l *testLog, _ LSN) { l.dropAll() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const size, rounds = 256 * kib, 9
				var created atomic.Int64
				l := open(t, Options{SegmentSize: size, FirstSegmentSize: small, FS: intercept(diskOf(64*mib), func(c vfs.Call) error {
					if c.Op == vfs.Create {
						created.Add(1)
					}
					return nil
				})})
				run := func() (rotations uint64) {
					created.Store(0)
					rotations = l.Stats().Rotations
					for range rounds {
						before := l.LastLSN() + 1
						l.write(20 * 16 * kib) // 15 records fill a segment, so truncations fall into all its parts
						drop(l, before)
						synctest.Wait()
					}
					return l.Stats().Rotations - rotations
				}
				run()
				require.EqualValues(t, rounds*20/15, run(), "segments begun")
				require.Zero(t, created.Load(), "new files")
			})
		})
	}
}

func TestUnusedFilesGoWhenOthersFillTheDisk(t *testing.T) {
	for name, notice := range map[string]func(l *testLog){
		"truncation": func(l *testLog) { require.NoError(l.t, l.TruncateFront(l.FirstLSN())) },
		"appends":    func(l *testLog) { l.write(mib) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := diskOf(0)
				l := open(t, Options{FS: disk, SegmentSize: 2 * mib, FirstSegmentSize: 2 * mib, KeepReady: true})
				require.NoError(t, second(l.Append(make([]byte, 1600*kib))))
				require.NoError(t, l.Rotate())
				l.append("two").settle()
				l.dropAll()
				require.Greater(t, l.unused(disk), int64(5*mib), "the active file, the ready one, and one for reuse")
				l.spaceLeft(100 * kib)
				notice(l)
				require.Less(t, l.unused(disk), int64(2*mib+512*kib), "unused bytes")
				l.append("three")
				require.NoError(t, l.Rotate())
				l.append("four").reopen()
				require.Equal(t, "four", string(l.read(l.LastLSN())))
			})
		})
	}
}

func TestFirstSegmentSizeAndNoZeros(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, made := openMaking(t, Options{FirstSegmentSize: 64 * kib, NoZeros: true}, 0)
		l.write(mib)
		require.EqualValues(t, 64, made()[0].kib)
		require.EqualValues(t, 64, made()[1].kib, "only live data makes it larger")
		for _, m := range made() {
			require.Zero(t, m.pieces, "pieces of zeros")
		}
	})
}

func TestRecordsLeaveSpaceFree(t *testing.T) {
	const keep, room = 256 * kib, 512 * kib
	kindsOfLog(t, keep+room, func(t *testing.T, disk *memfs.Mem, o Options) {
		var logged lines
		o.KeepFree, o.Logger = keep, logged.logger()
		l := open(t, o)
		for _, size := range []int{200 * kib, 5 * kib, 0} {
			for l.tries(size) {
				require.Greater(t, freeOn(t, disk), int64(keep-kib), "free bytes") // seals and marks may take some
			}
		}
		require.Less(t, freeOn(t, disk), int64(keep+16*kib), "the log uses the rest")
		failsWith(t, l.Err(), ErrNoSpace, "Options.KeepFree")

		resumed := len(logged.with("written again"))
		l.spaceLeft(keep + kib)
		l.setMeta("vote")
		require.Less(t, freeOn(t, disk), int64(keep), "a batch without records takes the space")
		require.Len(t, logged.with("written again"), resumed)
		require.False(t, l.tries(0), "a record follows it")
		var note Batch
		note.Add([]byte("dead"))
		note.UseKeptSpace()
		require.NoError(t, second(l.AppendBatch(&note)))
		require.False(t, l.tries(0), "a record follows a batch that may take the space")
		l.truncateBack(l.LastLSN() - 1)
		l.truncateBack(l.LastLSN() - 1)
		l.batch(0, func(b *Batch) { b.TruncateBack(l.LastLSN() - 1); b.SetMeta([]byte("another vote")) })

		first, last := l.Bounds()
		l.reopen().is(first, last)
		require.Equal(t, "another vote", string(l.Meta()))
		require.False(t, l.tries(100*kib))
		l.truncateFront(last)
		require.True(t, l.tries(100*kib), "the truncation has made room")
	})
}

func TestRecordsDoNotFollowAMetaIntoTheSpaceLeftFree(t *testing.T) {
	l := open(t, Options{KeepFree: mib})
	l.spaceLeft(mib + kib)
	l.setMeta("vote")
	require.False(t, l.tries(0), "a record follows it")
}

// Nothing is reserved on such a disk, and others write to it too.
func TestSpaceIsLeftFreeOnADiskThatCopiesOnWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := diskOf(0)
		disk.CopyOnWrite()
		l := open(t, Options{FS: disk, KeepFree: 8 * mib, SegmentSize: 4 * mib, FirstSegmentSize: 4 * mib})
		l.append("one").spaceLeft(7 * mib)
		for l.tries(64 * kib) {
		}
		require.Greater(t, freeOn(t, disk), int64(6*mib-128*kib), "free bytes")
		l.reset(100)
	})
}

func TestKeepFreeAsksTheRealDisk(t *testing.T) {
	l := openAt(t, filepath.Join(t.TempDir(), "log"), Options{KeepFree: 1 << 62, KeepReady: true})
	require.False(t, l.tries(0))
	l.setMeta("vote")
	l.close()
	l.opts.KeepFree = 1
	l.openAgain().append("one")
}

func TestOnlyRecordsTakeTheHeadroom(t *testing.T) {
	kindsOfLog(t, 16*mib, func(t *testing.T, disk *memfs.Mem, o Options) {
		const headroom = 4 * mib
		owner.SetHeadroom(&o, headroom)
		var logs []*testLog
		for i := range 20 {
			logs = append(logs, openAt(t, fmt.Sprint("log", i), o))
		}
		for freeOn(t, disk) > headroom {
			logs[0].write(16 * kib)
			logs = append(logs[1:], logs[0])
		}
		before := freeOn(t, disk)
		require.Greater(t, before, int64(headroom-64*kib), "free bytes")

		late := openAt(t, "late", o)
		late.write(mib)
		pass(time.Second)
		require.Greater(t, freeOn(t, disk), before-mib*3/2, "free bytes after 1 MiB of records")
		require.Less(t, late.unused(disk)-(16*mib-before), int64(32*kib), "bytes reserved in the headroom")
	})
}

package engine

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestReadersAndRepetitionsWaitForTheSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.disk.SetSyncTime(time.Minute)
		original, err := r.a().Append(batchAt(0, 1), by(7, 0, 0))
		require.NoError(t, err)
		repeated, err := r.a().Append(batchAt(0, 1), by(7, 0, 0))
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Equal(t, Bounds{Start: 0, HighWatermark: 0, Next: 1, Epoch: 1}, r.bounds())
		require.False(t, original.Done() || repeated.Done())

		impatient, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		requireReason(t, reason.UnknownOutcome, repeated.Wait(impatient))
		require.NoError(t, repeated.Wait(ctx))
		r.holds(0, 1)
	})
}

func TestFailedSyncIsNeverAcknowledged(t *testing.T) {
	r := simulated(t, nil)
	_, err := r.CreateLog("b", nil)
	require.NoError(t, err)
	r.put(batchAt(0, 1), by(7, 0, 0))
	r.disk.Fail(waltest.Fault{Match: isSyncOfA, Sticky: true})
	_, err = try(r.a(), batchAt(1, 1), by(7, 0, 1))
	require.Contains(t, []reason.Reason{reason.UnknownOutcome, reason.Failed}, reason.Of(err))

	r.refuses(reason.Failed, batchAt(2, 1), by(7, 0, 2))
	requireReason(t, reason.Failed, r.Err())
	requireReason(t, reason.Failed, r.a().Stats().Err)
	r.holds(0, 1)
	_, err = try(partitionOf(t, r.Engine, "b"), batchAt(0, 1), Conditions{})
	require.NoError(t, err)

	require.Error(t, r.Close())
	r.disk.Heal()
	r.open()
	r.put(batchAt(1, 1), by(7, 0, 1))
	r.holds(0, 2)
}

// fillDisk appends with a producer, several batches at a time, until the disk is full. It returns
// the number of acknowledged records.
func (r *rig) fillDisk() (acked uint64) {
	r.disk.SetLimit(r.disk.Used() + 1<<20)
	for acked = r.bounds().Next; ; {
		var tickets []Ticket
		var refusal error
		for next := acked; len(tickets) < 4 && refusal == nil; next += 3 {
			var ticket Ticket
			if ticket, refusal = r.a().Append(batchAt(next, 3), by(7, 0, uint32(next))); refusal == nil {
				tickets = append(tickets, ticket)
			}
		}
		for _, ticket := range tickets {
			if err := ticket.Wait(ctx); err != nil {
				requireReason(r.t, reason.NoSpace, err)
				return acked
			}
			acked += 3
		}
		if refusal != nil {
			requireReason(r.t, reason.NoSpace, refusal)
			return acked
		}
	}
}

func TestFullDiskRefusesAndLeavesNoGap(t *testing.T) {
	r := simulated(t, small())
	acked := r.fillDisk()
	r.holds(0, acked)
	require.NotZero(t, r.a().Stats().Lost)
	require.NoError(t, r.Err())

	r.disk.SetLimit(0)
	require.False(t, r.put(batchAt(acked, 3), by(7, 0, uint32(acked))).Duplicate)
	r.losePower()
	r.holds(0, acked+3)
}

func TestAppendAfterAnUnnoticedLossTakesItsOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, small())
		r.fill(1, 1)
		synctest.Wait()
		r.disk.SetLimit(r.disk.Used())
		lost, err := r.a().Append(pack(&pb.Record{Value: make([]byte, 1<<20)}), Conditions{})
		require.NoError(t, err)
		time.Sleep(5 * time.Millisecond) // the log has tried to write it, and the partition has not looked
		r.disk.SetLimit(0)
		require.EqualValues(t, 1, r.put(batchAt(1, 1), Conditions{}).Base)
		requireReason(t, reason.NoSpace, lost.Wait(ctx))
		r.holds(0, 2)
	})
}

func TestTrimAndDeleteWorkAfterAStartOnAFullDisk(t *testing.T) {
	for name, free := range map[string]func(r *rig, acked uint64){
		"trim":   func(r *rig, acked uint64) { r.trim(acked - 1); r.holds(acked-1, acked) },
		"delete": func(r *rig, _ uint64) { require.NoError(r.t, r.DeleteLog("a")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := simulated(t, small())
			acked := r.fillDisk()
			r.Close()
			used := r.disk.Used()
			r.disk.SetLimit(used) // another program has taken what Close has freed
			r.open()
			r.holds(0, acked)
			free(r, acked)
			r.restart()
			_, err := r.CreateLog("b", small())
			require.NoError(t, err)
		})
	}
}

func TestReserveStopsAppendsUnlessTheLogIgnoresIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		free.Store(51 << 20)
		disk := diskOf(waltest.New(512))
		disk.Space = func(string) (int64, int64, error) { return free.Load(), 1000 << 20, nil }
		r := start(t, Options{Dir: "data", Disk: disk}, nil)
		r.put(batchAt(0, 2), by(7, 0, 0))

		free.Store(50 << 20)
		time.Sleep(2 * time.Second)
		r.refuses(reason.NoSpace, batchAt(2, 1), Conditions{})
		requireReason(t, reason.NoSpace, r.Full())
		require.True(t, r.put(batchAt(0, 2), by(7, 0, 0)).Duplicate)
		r.trim(1)
		_, err := r.CreateLog("b", nil)
		requireReason(t, reason.NoSpace, err)
		_, err = r.UpdateLog("a", &pb.LogConfig{IgnoreReserve: true})
		require.NoError(t, err)
		r.fill(1, 1)
		r.holds(1, 3)
	})
}

func TestMemoryHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Options{Memory: 300 << 10}, &pb.LogConfig{SegmentBytes: 16 << 10, IgnoreReserve: true})
		var err error
		for err == nil {
			_, err = try(r.a(), batchAt(r.bounds().Next, 10), Conditions{})
			require.Less(t, r.bounds().Next, uint64(2000))
		}
		requireReason(t, reason.NoSpace, err)
		r.trim(r.bounds().Next)
		time.Sleep(time.Second)
		r.fill(1, 1)
	})
}

func TestRetentionByAgeRunsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, &pb.LogConfig{Delete: true, RetentionMs: 60_000})
		r.options.MaintainEvery = 0
		r.restart()
		r.fill(3, 2)
		time.Sleep(40 * time.Second)
		r.fill(1, 2)
		r.holds(0, 8)
		time.Sleep(30 * time.Second)
		r.holds(6, 8)
		time.Sleep(40 * time.Second)
		r.holds(8, 8)
	})
}

func TestDamagedEntryHidesNoOther(t *testing.T) {
	r := onFiles(t, small())
	r.fill(99, 1)
	require.NoError(t, r.Close())
	r.flip(49) // each search looks there first
	r.open()
	for offset := range uint64(99) {
		if err := checkValues(r.a(), offset, offset+1); offset != 49 {
			require.NoError(t, err)
		} else {
			info := requireReason(t, reason.Corrupt, err)
			require.EqualValues(t, 50, info.Lsn)
			require.FileExists(t, info.Path)
		}
	}
	r.restart() // without the hints of these reads
	require.NoError(t, checkValues(r.a(), 50, 51))
	_, err := r.a().Cursor(49)
	requireReason(t, reason.Corrupt, err)
	r.trim(50)
	r.holds(50, 99)
}

func TestOpenRefusesADirectoryThatIsNotItsOwn(t *testing.T) {
	t.Parallel()
	write := func(name, content string) func(*rig) {
		return func(r *rig) {
			require.NoError(t, os.WriteFile(filepath.Join(r.options.Dir, name), []byte(content), 0o600))
		}
	}
	remove := func(name string) func(*rig) {
		return func(r *rig) { require.NoError(t, os.RemoveAll(filepath.Join(r.options.Dir, name))) }
	}
	for want, spoil := range map[string]func(*rig){
		"use a newer tidemark":    write(identityName, `{"format":7,"server_id":{}}`),
		"That loses no record":    write(identityName, `{"form`),
		"put the right directory": write(identityName, `{"format":1,"server_id":"other"}`),
		"but no server.json":      remove(identityName),
		"the meta log: ":          remove(metaDirName),
		"another server is using": func(r *rig) { r.open() },
		`belongs to the server "one"`: func(r *rig) {
			r.options.Name = "one"
			r.open()
			r.Close()
			r.options.Name = "two"
		},
		"not a data directory": func(r *rig) { r.options.Dir = filepath.Dir(r.options.Dir) },
		"may be an older copy": func(r *rig) {
			meta, older := filepath.Join(r.options.Dir, metaDirName), t.TempDir()
			require.NoError(t, os.CopyFS(older, os.DirFS(meta)))
			r.open()
			r.CreateLog("b", nil)
			try(partitionOf(t, r.Engine, "b"), batchAt(0, 1), Conditions{})
			r.Close()
			remove(metaDirName)(r)
			require.NoError(t, os.CopyFS(meta, os.DirFS(older)))
		},
	} {
		r := onFiles(t, nil)
		r.fill(1, 1)
		require.NoError(t, r.Close())
		checkpoint := r.path("checkpoint")
		spoil(r)
		_, err := Open(r.options)
		require.ErrorContains(t, err, want)
		require.FileExists(t, checkpoint)
	}
}

func TestLostPartitionIsBrokenAndNotEmpty(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*rig, string){
		"missing": func(*rig, string) {},
		"of another log": func(r *rig, _ string) {
			require.NoError(t, os.Remove(r.path("checkpoint")))
			require.NoError(t, os.CopyFS(r.path("wal"), os.DirFS(filepath.Join(r.options.Dir, logsDirName, "2", "0", "wal"))))
		},
		"older than its checkpoint": func(r *rig, older string) { require.NoError(t, os.CopyFS(r.path("wal"), os.DirFS(older))) },
	} {
		r, older := onFiles(t, nil), t.TempDir()
		r.CreateLog("b", nil)
		require.NoError(t, r.Close())
		require.NoError(t, os.CopyFS(older, os.DirFS(r.path("wal"))))
		r.open()
		r.fill(1, 1)
		require.NoError(t, r.Close())
		require.NoError(t, os.RemoveAll(r.path("wal")))
		spoil(r, older)

		r.open()
		require.Error(t, r.a().Stats().Err, name)
		r.refuses(reason.Corrupt, batchAt(0, 1), Conditions{})
		_, err := try(partitionOf(t, r.Engine, "b"), batchAt(0, 1), Conditions{})
		require.NoError(t, err)
		require.NoError(t, r.DeleteLog("a"))
	}
}

// Each call of the file system fails once. Whatever was acknowledged must survive that.
func TestAnyFailedCallLosesNothing(t *testing.T) {
	t.Parallel()
	every := scale.Pick(t, 7, 1, 1, 1)
	for i, cause := range []error{syscall.EIO, syscall.ENOSPC} {
		for at := i * (every / 2); ; at += every {
			r := simulated(t, small())
			r.disk.Fail(waltest.Fault{Match: waltest.Call.Changes, At: at, Err: cause})
			var acked, start uint64
			for range 6 {
				if _, err := try(r.a(), batchAt(acked, 12), by(7, 0, uint32(acked))); err == nil {
					acked += 12
				}
			}
			if trimmed, err := r.a().Trim(ctx, min(acked, 50)); err == nil {
				start = trimmed
			}
			_, created := r.CreateLog("b", small())
			r.Close()
			failed := r.disk.Failed()

			r.losePower()
			b := r.bounds()
			require.True(t, b.Start >= start && b.Start <= 50 && b.Next >= acked, "call %d: %+v, acknowledged %d to %d", at, b, start, acked)
			r.put(batchAt(acked, 12), by(7, 0, uint32(acked)))
			r.holds(b.Start, acked+12)
			if _, err := r.CreateLog("b", small()); created == nil || err != nil {
				requireReason(t, reason.LogExists, err)
			}
			require.NoError(t, partitionOf(t, r.Engine, "b").Stats().Err)
			if r.Close(); failed == 0 {
				require.Greater(t, at, 30)
				break
			}
		}
	}
}

// FuzzOpen lets Open read any server.json, any command and any entry.
func FuzzOpen(f *testing.F) {
	command := entry.Entry{Header: entry.Header{Kind: entry.KindCommand}}
	f.Add("", append(command.Append(nil), 0x12, 7, 8, 1, 0x12, 1, 'a', 0x1a, 0), entry.Trim(0).Append(nil))
	f.Add(`{"format":1}`, []byte{}, []byte{})
	f.Fuzz(func(t *testing.T, identity string, command, record []byte) {
		r := simulated(t, small())
		if len(command) > 0 {
			r.metaLog().Append(command)
		}
		r.a().Stats().WAL.Append(record)
		r.Close()
		if strings.TrimSpace(identity) != "" {
			replaceFile(t, r.disk, filepath.Join("data", identityName), []byte(identity))
		}
		if e, err := Open(r.options); err == nil {
			for _, log := range e.Logs() {
				p, err := log.Partition(0)
				require.NoError(t, err)
				read(p, 0, 10)
			}
			e.Close()
		}
	})
}

func TestDeletedLogInMemoryIsFreedAlthoughItWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := inMemory(t, nil)
		r.fill(1, 2)
		r.holds(0, 2)
		log := weak.Make(r.a().Stats().WAL)
		require.NoError(t, r.DeleteLog("a"))
		for i := 0; log.Value() != nil; i++ {
			require.Less(t, i, 10, "the log is still in use")
			time.Sleep(time.Minute) // timers refer to it
			runtime.GC()
		}
	})
}

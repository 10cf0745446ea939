package engine

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/segment"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about the logs of a single server that have many partitions.

const (
	filelessFrom = 17  // partitions
	openedLater  = 300 // the number of a partition that the start does not wait for
	dirOfA       = "data/logs/1"
	listOfA      = dirOfA + "/fileless"
)

func withPartitions(n uint32) *pb.LogConfig {
	config := small()
	config.Partitions = n
	return config
}

func withWide(t *testing.T, partitions uint32, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) { test(t, simulated(t, withPartitions(partitions))) })
}

// nth returns a partition of log "a".
func (r *rig) nth(n int) Partition {
	log, err := r.Log("a")
	require.NoError(r.t, err)
	return logset.PartitionsOf(log)[n]
}

// takesFirst requires that partition n is empty, and appends a record.
func (r *rig) takesFirst(n int) {
	r.t.Helper()
	_, err := try(r.nth(n), batchAt(0, 1), Conditions{Expect: new(uint64(0))})
	require.NoError(r.t, err, "a first append")
	require.NoError(r.t, checkValues(r.nth(n), 0, 1))
}

// lose starts again without a file or a directory.
func (r *rig) lose(path string) {
	require.NoError(r.t, r.Close())
	require.NoError(r.t, r.disk.RemoveAll(path))
	r.open()
}

func (r *rig) hasLost(n int) {
	r.t.Helper()
	_, err := try(r.nth(n), batchAt(0, 1), Conditions{})
	require.Equal(r.t, reason.Corrupt, reason.Of(err), "a lost partition passes for an empty one")
}

func rigOn(t *testing.T, d *waltest.Disk) *rig {
	r := &rig{t: t, disk: d, options: Options{Dir: "data", Disk: diskOf(d)}}
	r.open()
	return r
}

func TestEmptyPartitionsOfAWideLogHaveNoFiles(t *testing.T) {
	config := withPartitions(filelessFrom)
	config.Compact = true
	r := simulated(t, config)
	r.losePower()
	r.holds(0, 0)
	r.trim(0)
	_, err := r.a().FindTime(ctx, 1)
	require.NoError(t, err)
	require.NoError(t, r.Maintain(ctx))
	require.NoError(t, r.CompactLog(ctx, "a"))
	require.NoError(t, r.Err())
	r.restart()
	require.Equal(t, []string{"fileless"}, r.names(dirOfA))
	require.Equal(t, 5, r.Identity().Format)

	waiting, err := r.a().Cursor(0)
	require.NoError(t, err)
	require.NoError(t, pipeline(r.a(), 0, 3*batchSize))
	records, err := take(waiting, 100)
	require.NoError(t, err)
	require.Len(t, records, 3*batchSize)
	require.Equal(t, []string{"0", "fileless"}, r.names(dirOfA))
}

func TestLostPartitionOfAWideLogIsNotEmpty(t *testing.T) {
	for _, path := range []string{dirOfA + "/0/wal", dirOfA + "/0", dirOfA} {
		withWide(t, filelessFrom, func(t *testing.T, r *rig) {
			r.takesFirst(0)
			d := r.disk.Kill().State().Oldest().Disk()
			require.NoError(t, d.RemoveAll(path))
			rigOn(t, d).hasLost(0)
		})
	}
}

func TestOlderListHidesNoRecords(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		older, err := r.disk.ReadFile(listOfA)
		require.NoError(t, err)
		r.takesFirst(0)
		replaceFile(t, r.disk, listOfA, older)
		r.losePower()
		require.NoError(t, checkValues(r.a(), 0, 1), "the list has hidden a record")
		r.lose(dirOfA + "/0")
		r.hasLost(0)
	})
}

func TestLostListSparesThePartitionsWithFiles(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.takesFirst(0)
		r.lose(listOfA)
		r.holds(0, 1)
		r.hasLost(1)
	})
}

func TestPowerCutsWhileAWideLogGetsItsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := rigOn(t, waltest.New(512))
		var mu sync.Mutex
		var states []*waltest.State
		r.disk.OnChange(func(waltest.Call) {
			mu.Lock()
			defer mu.Unlock()
			states = append(states, r.disk.State())
		})
		_, err := r.CreateLog("a", withPartitions(filelessFrom))
		require.NoError(t, err)
		r.takesFirst(0)
		require.NoError(t, r.Close())

		for i, state := range states {
			for _, image := range []waltest.Image{state.Oldest(), state.Newest(), state.Draw(uint64(i))} {
				next := rigOn(t, image.Disk())
				if next.IsNew() { // this log meets what the first attempt has left
					_, err := next.CreateLog("a", small())
					require.NoError(t, err)
				}
				if bounds, _ := next.a().Bounds(); bounds.Next == 0 {
					next.takesFirst(0)
				}
				next.holds(0, 1)
				next.lose(dirOfA + "/0")
				next.hasLost(0)
				next.Close()
			}
		}
	})
}

func TestFirstAppendThatFindsNoSpaceCanBeRepeated(t *testing.T) {
	needsSpace := func(c waltest.Call) bool {
		return c.Changes() && strings.Contains(c.Name, logsDirName) && c.Op != waltest.SyncDir && c.Op != waltest.Sync
	}
	for at, listed := 0, true; listed; at++ {
		withWide(t, filelessFrom, func(t *testing.T, r *rig) {
			r.disk.Fail(waltest.Fault{Match: needsSpace, At: at, Sticky: true, Err: syscall.ENOSPC})
			_, err := try(r.a(), batchAt(0, 1), by(7, 0, 0))
			requireReason(t, reason.NoSpace, err)
			r.disk.Heal()
			list, _ := r.disk.ReadFile(listOfA)
			listed = strings.HasPrefix(string(list), "1ffff") // later faults are those of any log
			r.holds(0, 0)
			require.False(t, r.put(batchAt(0, 1), by(7, 0, 0)).Duplicate)
			r.lose(dirOfA + "/0")
			r.hasLost(0)
		})
	}
}

func TestPartitionsAddedAfterAFailedAttemptSurvive(t *testing.T) {
	withWide(t, 1, func(t *testing.T, r *rig) {
		changesList := func(c waltest.Call) bool { return c.Changes() && strings.Contains(c.Name, "fileless") }
		r.disk.Fail(waltest.Fault{Match: changesList, Sticky: true})
		_, err := r.UpdateLog("a", withPartitions(40))
		require.Error(t, err)
		r.disk.Heal()
		for _, n := range []int{2, 40} {
			_, err = r.UpdateLog("a", withPartitions(uint32(n)))
			require.NoError(t, err)
			r.losePower()
			r.takesFirst(n - 1)
		}
		require.Equal(t, []string{"0", "1", "39", "fileless"}, r.names(dirOfA))
	})
}

func TestDeletionDuringFirstAppendsLeavesNoFiles(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		unused := r.a()
		for n := 1; n < filelessFrom; n++ {
			_, err := r.nth(n).Append(batchAt(0, 1), Conditions{})
			require.NoError(t, err)
		}
		require.NoError(t, r.DeleteLog("a"))
		_, err := try(unused, batchAt(0, 1), Conditions{})
		requireReason(t, reason.NoSuchLog, err)
		synctest.Wait()
		require.Empty(t, r.names("data/logs"))

		_, err = r.CreateLog("a", withPartitions(filelessFrom))
		require.NoError(t, err)
		r.takesFirst(1)
	})
}

func TestFirstAppendCopiesItsBatchAndDoesNotWait(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.disk.SetSyncTime(time.Millisecond)
		began, batch := time.Now(), batchAt(0, 1)
		_, err := r.a().Append(batch, Conditions{})
		require.NoError(t, err)
		require.Zero(t, time.Since(began))
		clear(batch.Payload)
		<-r.a().Changed()
		r.disk.SetSyncTime(0)
		r.losePower()
		r.holds(0, 1)
	})
}

func TestBackupOfAWideLogIsWhole(t *testing.T) {
	withVault(t, withPartitions(filelessFrom), func(r *rig, v *vault) {
		v.run()
		r.takesFirst(0)
		v.run()
		restored := v.restored()
		restored.holds(0, 1)
		restored.takesFirst(1)
	})
}

func TestServerWithFilelessPartitionsFoundsACluster(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		require.NoError(t, r.Close())
		f := newFleet(t)
		founder := f.spare(r.disk)
		f.settle()
		founder.takesFirst(0)
	})
}

func TestVerifyTellsFilelessPartitionsFromLostOnes(t *testing.T) {
	codec := codecOf(t, wal.Key{1})
	r := start(t, Options{Dir: filepath.Join(t.TempDir(), "data"), Reserve: -1, Codec: codec}, withPartitions(filelessFrom))
	r.takesFirst(0)
	r.takesFirst(2)
	r.restart()
	require.NoError(t, r.Close())
	require.NoError(t, os.RemoveAll(r.path()))
	reports, err := Verify(ctx, r.options.Dir, codec, func(int64, int64) {})
	require.NoError(t, err)
	require.Len(t, reports, 1+filelessFrom)
	for _, report := range reports[1:] {
		require.Equal(t, report.Partition == 0, report.Verdict != Sound, report)
	}
}

// stalledDisk holds the reads of the checkpoints of the partitions 256 to 299, and with them the background of a start.
type stalledDisk struct {
	*waltest.Disk
	released chan struct{}
}

func (d stalledDisk) ReadFile(name string) ([]byte, error) {
	var n int
	_, err := fmt.Sscanf(filepath.ToSlash(name), dirOfA+"/%d/checkpoint", &n)
	if err == nil && 256 <= n && n < openedLater {
		<-d.released
	}
	return d.Disk.ReadFile(name)
}

func TestCallOpensItsPartitionAheadOfTheOthers(t *testing.T) {
	withWide(t, openedLater+7, func(t *testing.T, r *rig) {
		for n := 256; n < openedLater+7; n++ {
			r.takesFirst(n)
		}
		d := stalledDisk{r.disk.Kill(), make(chan struct{})}
		defer close(d.released)
		r.Close()
		require.NoError(t, d.RemoveAll(fmt.Sprint(dirOfA, "/", openedLater)))
		r.options.Disk = &Disk{Files: d, Logs: d.FS()}
		r.open()
		require.NoError(t, r.Err())
		require.True(t, r.nth(256).Leader().Here)

		r.hasLost(openedLater)
		appended, _ := try(r.nth(openedLater+1), batchAt(1, 1), Conditions{})
		bounds, _ := r.nth(openedLater + 2).Bounds()
		records, _ := read(r.nth(openedLater+3), 0, 9)
		found, _ := r.nth(openedLater+4).FindTime(ctx, math.MaxInt64)
		start, _ := r.nth(openedLater+5).Trim(ctx, 1)
		ends := []uint64{appended.Base, bounds.Next, uint64(len(records)), found, start, r.nth(openedLater + 6).Stats().Next}
		require.Equal(t, []uint64{1, 1, 1, 1, 1, 1}, ends, "a call has seen a partition before it was open")
	})
}

func TestStartGoesOnWithoutACall(t *testing.T) {
	withWide(t, openedLater+1, func(t *testing.T, r *rig) {
		r.takesFirst(openedLater)
		r.restart()
		require.NoError(t, r.Close()) // while it starts
		r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return filepath.Base(c.Name) == "checkpoint" }})
		r.open()
		synctest.Wait()
		requireReason(t, reason.Failed, r.Err())

		r.restart()
		require.NoError(t, r.DeleteLog("a")) // the same
		synctest.Wait()
		require.Empty(t, r.names("data/logs"))
	})
}

func TestMissingKeyOfAnyPartitionStopsTheStart(t *testing.T) {
	withWide(t, openedLater+1, func(t *testing.T, r *rig) {
		f := r.useKeys(1)
		r.restart()
		for _, numbers := range [][]byte{{1}, {1, 2}, {1, 2, 3}} { // only the replay after the crash needs the key 2
			require.NoError(t, f.reload(numbers...))
			_, err := try(r.nth(openedLater), batchAt(0, 1), Conditions{})
			require.NoError(t, err)
		}
		r.options.Disk = diskOf(r.disk.Kill())
		r.Close()

		r.options.Codec = nil
		e, err := Open(r.options)
		if err == nil {
			e.Close()
		}
		require.ErrorIs(t, err, wal.ErrKey, "a start without keys")
		r.options.LostKeys = []segment.KeyID{wal.Key{2}.ID()}
		requireMissingKey(t, 2, r.openWithKeys(1, 3))
	})
}

// leaveRoom sets the bytes that the next start finds beside the reserve.
func (r *rig) leaveRoom(room int64) {
	const reserve = 100 << 20
	r.options.Reserve = reserve
	r.options.Disk.Space = func(string) (int64, int64, error) { return reserve + room, 1 << 30, nil }
}

func TestFirstAppendBooksItsFilesBeforeItIsAccepted(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.leaveRoom(storage.NewPartitionSize * 3 / 2)
		r.restart()
		r.takesFirst(0)
		_, err := r.nth(1).Append(batchAt(0, 1), Conditions{})
		requireReason(t, reason.NoSpace, err)
		r.fill(1, 1)
	})
}

func TestFilelessPartitionsFoundAClusterInsideTheReserve(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.leaveRoom(-1)
		r.options.Name = "a"
		r.options.Cluster = &Cluster{Network: link{newFleet(t), "a"}, PeerAddress: "a", ClientAddress: "http://a", Bootstrap: true}
		r.restart()
		synctest.Wait() // an election may be replacing the vote file
		require.Equal(t, []string{"fileless", "votes-0"}, r.names(dirOfA))
	})
}

func TestStartRewritesADamagedCopyOfTheList(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		for half := range 2 {
			list, err := r.disk.ReadFile(listOfA)
			require.NoError(t, err)
			list[half*len(list)/2] ^= 1
			replaceFile(t, r.disk, listOfA, list)
			r.losePower()
		}
		r.takesFirst(0)
	})
}

func TestErrorsNameADamagedList(t *testing.T) {
	r := onFiles(t, withPartitions(filelessFrom))
	r.takesFirst(0)
	list := r.path("..", "fileless")
	require.NoError(t, os.WriteFile(list, []byte("damage"), 0o600))
	r.restart()
	r.holds(0, 1)
	_, err := r.nth(1).Bounds()
	require.Contains(t, requireReason(t, reason.Corrupt, err).Message, list)

	require.NoError(t, r.Close())
	reports, err := Verify(ctx, r.options.Dir, nil, func(int64, int64) {})
	require.NoError(t, err)
	require.Equal(t, Sound, reports[1].Verdict)
	require.Contains(t, reports[2].Findings[0].Problem, list)
}

func (r *rig) verifyPartition(n int) Report {
	reports, err := Verify(ctx, r.options.Dir, nil, func(int64, int64) {})
	require.NoError(r.t, err)
	return reports[1+n]
}

func TestVerifyNamesTheRepairsOfAList(t *testing.T) {
	r := onFiles(t, withPartitions(filelessFrom))
	path := r.path("..", "fileless")
	require.NoError(t, r.Close())
	list, err := os.ReadFile(path)
	require.NoError(t, err)
	list[0] ^= 1
	require.NoError(t, os.WriteFile(path, list, 0o600))
	require.Equal(t, Doubtful, r.verifyPartition(0).Verdict)

	require.NoError(t, os.Remove(path))
	require.Contains(t, r.verifyPartition(1).Findings[0].Advice, "echo rebuild > "+shellquote.Word(path))
	require.NoError(t, os.WriteFile(path, []byte("rebuild\n"), 0o600))
	require.Equal(t, Sound, r.verifyPartition(1).Verdict)
}

func TestRebuiltListExcusesNoLaterLoss(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.takesFirst(0)
		replaceFile(t, r.disk, listOfA, []byte("rebuild\n"))
		r.losePower()
		r.holds(0, 1)
		r.lose(dirOfA + "/0")
		r.hasLost(0)
		r.takesFirst(1)
		r.lose(dirOfA + "/1")
		r.hasLost(1)
		r.takesFirst(filelessFrom - 1)
	})
}

func TestRebuiltListExcusesNoLostSegments(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.takesFirst(0)
		require.NoError(t, r.Close())
		front := dirOfA + "/0/wal/" + segment.FrontName
		require.NoError(t, r.disk.Rename(front, "data/kept"))
		require.NoError(t, r.disk.RemoveAll(dirOfA+"/0"))
		require.NoError(t, r.disk.MkdirAll(dirOfA+"/0/wal", 0o700))
		require.NoError(t, r.disk.Rename("data/kept", front))
		replaceFile(t, r.disk, listOfA, []byte("rebuild\n"))
		r.open()
		_, err := r.nth(0).Bounds()
		require.Equal(t, reason.Corrupt, reason.Of(err), "a lost partition passes for an empty one")
	})
}

func TestDamagedListSparesAnEmptyPartitionWithFiles(t *testing.T) {
	withWide(t, 1, func(t *testing.T, r *rig) {
		replaceFile(t, r.disk, listOfA, []byte("damage"))
		r.losePower()
		r.takesFirst(0)
	})
}

package engine

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func named(part string) func(waltest.Call) bool {
	return func(c waltest.Call) bool { return strings.Contains(c.Name, part) }
}

// eachKill kills a copy of r's server at each call of do, and starts it again for check.
func (r *rig) eachKill(do, check func(*rig)) {
	state := r.disk.State()
	for n, killed := 0, true; killed; n++ {
		c := &rig{t: r.t, options: r.options, disk: state.Newest().Disk()}
		c.options.Disk = diskOf(c.disk)
		c.open()
		c.disk.KillAt(n)
		do(c)
		killed, c.disk = c.disk.Killed(), c.disk.Kill()
		c.Close()
		c.options.Disk = diskOf(c.disk)
		c.open()
		check(c)
		c.Close()
	}
}

func TestKillInATrimAndThenAPowerLossForgetsNoProducer(t *testing.T) {
	r := simulated(t, small())
	r.put(batchAt(0, 1), by(7, 0, 0))
	r.fill(100, 1)
	r.eachKill(func(r *rig) { r.a().Trim(ctx, 90) }, func(r *rig) {
		require.NoError(t, r.Maintain(ctx))
		r.losePower()
		require.True(t, r.put(batchAt(0, 1), by(7, 0, 0)).Duplicate)
	})
}

// On a full disk a trim drops entries before it writes its own, and may fail to write a checkpoint.
func TestKillInATrimOnAFullDiskKeepsTheRest(t *testing.T) {
	t.Parallel()
	for _, later := range []int{1, 60} { // entries after the checkpoint
		r := simulated(t, small())
		r.fill(61-later, 3)
		r.restart()
		r.fill(later, 3)
		r.eachKill(func(r *rig) {
			r.disk.Fail(waltest.Fault{Err: syscall.ENOSPC, Sticky: true, Match: func(c waltest.Call) bool {
				return c.Op == waltest.Allocate || named("checkpoint")(c)
			}})
			_, err := r.a().Trim(ctx, 151)
			if reason.Of(err) != reason.NoSpace {
				return
			}
			bounds, err := r.a().Bounds()
			err = errors.Join(err, checkValues(r.a(), 150, 183))
			if !r.disk.Killed() { // the kill may come during the read, with a call in the background
				require.NoError(t, err)
				require.Equal(t, Bounds{Start: 150, HighWatermark: 183, Next: 183, Epoch: r.a().Leader().Epoch}, bounds)
			}
		}, func(r *rig) {
			require.Contains(t, []uint64{0, 150, 151}, r.bounds().Start)
			r.holds(r.bounds().Start, 183)
		})
	}
}

func TestPassingErrorAtOpenIsReportedAndCostsNothing(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"checkpoint", "0/wal"} {
		r := simulated(t, small())
		r.put(batchAt(0, 1), by(7, 0, 0))
		r.fill(100, 1)
		r.trim(90)
		require.NoError(t, r.Close())
		r.disk.Fail(waltest.Fault{Err: syscall.EMFILE, Sticky: true, Match: named(file)})
		r.open()
		require.ErrorIs(t, r.Err(), syscall.EMFILE)
		r.disk.Heal()
		r.restart()
		require.True(t, r.put(batchAt(0, 1), by(7, 0, 0)).Duplicate)
	}
}

func TestMetaLogWithoutItsStartIsRefused(t *testing.T) {
	for left := range wal.LSN(2) {
		r := simulated(t, nil)
		require.NoError(t, r.DeleteLog("a"))
		require.NoError(t, r.metaLog().TruncateFront(r.metaLog().LastLSN()+1-left))
		require.NoError(t, r.Close())
		_, err := Open(r.options)
		requireReason(t, reason.Corrupt, err)
		require.ErrorContains(t, err, "the commands before it are missing")
	}
}

func TestNewPartitionDoesNotAdoptRecords(t *testing.T) {
	r := simulated(t, nil)
	stray, err := r.dir.CreatePartition(r.dir.Locate(r.meta.Find("a"), 1), nil)
	require.NoError(t, err)
	_, err = stray.Append(entry.Trim(0).Append(nil))
	require.NoError(t, errors.Join(err, stray.Close()))
	_, err = r.UpdateLog("a", &pb.LogConfig{Partitions: 2})
	requireReason(t, reason.Corrupt, err)
}

func TestLogThatMayBeDeletedTakesNoAppends(t *testing.T) {
	r := simulated(t, nil)
	require.NoError(t, r.metaLog().Sync())
	r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync && named(metaDirName)(c) }})
	if err := r.DeleteLog("a"); reason.Of(err) != reason.Failed { // a background sync may have failed first
		requireReason(t, reason.UnknownOutcome, err)
		r.refuses(reason.Failed, batchAt(0, 1), Conditions{})
	}
}

func TestOneSegmentIsDeletedAfterAStartOnAFullDisk(t *testing.T) {
	r := simulated(t, nil)
	r.fill(4, 100)
	require.NoError(t, r.Close())
	r.disk.SetLimit(r.disk.Used())
	r.open()
	require.NoError(t, r.DeleteLog("a"))

	r.disk.Fail(waltest.Fault{Err: syscall.ENOSPC, Match: func(c waltest.Call) bool { return c.Op == waltest.Mkdir }})
	_, err := r.CreateLog("b", nil)
	requireReason(t, reason.NoSpace, err)
}

func TestLongDamageHidesNoOtherRecord(t *testing.T) {
	t.Parallel()
	r := onFiles(t, nil)
	r.fill(200, 1)
	r.restart()
	r.fill(1, 1)
	require.NoError(t, r.Close())
	for offset := range uint64(50) {
		r.flip(80 + offset)
	}
	r.open()
	for i := range uint64(201) {
		offset := 200 - i // backwards, so that each read must search
		if err := checkValues(r.a(), offset, offset+1); 80 <= offset && offset < 130 {
			requireReason(t, reason.Corrupt, err)
		} else {
			require.NoError(t, err, "offset %d", offset)
		}
	}
}

func TestTrimmedDamageDoesNotMatter(t *testing.T) {
	r := onFiles(t, nil)
	r.fill(20, 1)
	r.restart()
	r.trim(10)
	r.fill(1, 1)
	require.NoError(t, r.Close())
	r.flip(9)
	r.open()
	offset, err := r.a().FindTime(ctx, 1)
	require.NoError(t, err)
	require.EqualValues(t, 10, offset)
	r.holds(10, 21)
}

func TestTimeNeverFalls(t *testing.T) {
	r := simulated(t, nil)
	first := r.put(batchAt(0, 1), Conditions{})
	require.NoError(t, r.Close())
	image := r.disk.State().Newest()
	synctest.Test(t, func(t *testing.T) { // its clock starts in 2000
		r := &rig{t: t, options: r.options}
		r.options.Disk = diskOf(image.Disk())
		r.open()
		require.Equal(t, first.Time, r.put(batchAt(1, 1), Conditions{}).Time)
	})
}

func TestProposalsSettleOneAfterAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.fill(1, 1)
		r.disk.SetSyncTime(time.Minute)
		for i := range uint32(3) { // no caller waits, and each has a sync of its own
			_, err := r.a().Append(batchAt(uint64(i+1), 1), by(7, 0, i))
			require.NoError(t, err)
			time.Sleep(40 * time.Second)
		}
		time.Sleep(time.Hour)
		r.holds(0, 4)
	})
}

func TestEmptiedLogDoesNotStartAgainAtZero(t *testing.T) {
	r := simulated(t, nil)
	r.fill(3, 1)
	require.NoError(t, r.a().Stats().WAL.TruncateFront(4))
	r.losePower()
	r.refuses(reason.Corrupt, batchAt(0, 1), Conditions{})
}

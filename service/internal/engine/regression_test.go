package engine

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Each test here is a bug that an earlier commit log had: S for kimbasn/distributed-commit-log, P
// for travisjeffery/proglog. P1 to P9 were bugs in its use of raft. These tests have the form that
// each takes on one server. P10 to P14 are in the packages of the server and the command.

func TestS1OffsetsBeyondTheFirstSegmentAreFound(t *testing.T) {
	t.Parallel()
	r := simulated(t, small())
	r.fill(1200, 3)
	r.restart()
	require.GreaterOrEqual(t, r.a().Stats().Segments, 100)
	random := rand.New(rand.NewPCG(1, 0))
	for range 2000 {
		offset := random.Uint64N(3600)
		require.NoError(t, checkValues(r.a(), offset, offset+1))
	}
}

func TestS2CrashKeepsTheActiveSegmentAndTakesAppends(t *testing.T) {
	r := simulated(t, nil)
	r.fill(10, 1)
	next := r.disk.Kill()
	r.options.Disk = diskOf(next)
	r.open()
	r.fill(1, 1)
	r.holds(0, 11)
}

func TestS3NoNumberOfRecordsFillsAnIndex(t *testing.T) {
	r := simulated(t, &pb.LogConfig{SegmentBytes: 8<<10 + 1})
	for i := range uint64(1000) {
		require.Equal(t, i, r.put(pack(&pb.Record{}), Conditions{}).Base)
	}
}

func TestS4AcknowledgedRecordsAreOnTheDisk(t *testing.T) {
	r := simulated(t, nil)
	for i := range uint64(3) {
		r.put(batchAt(i, 1), Conditions{})
		r.losePower()
		r.holds(0, i+1)
	}
}

func TestS5FlippedBitIsAnErrorAndNeverAWrongRecord(t *testing.T) {
	r := simulated(t, small())
	r.fill(24, 3)
	require.NoError(t, r.Close())
	path := r.a().Stats().WAL.Segments()[0].Path
	for _, name := range []string{path, r.path("checkpoint")} {
		sound, err := r.disk.ReadFile(name)
		require.NoError(t, err)
		noticed := 0
		for at := 0; at < len(sound); at += 1 + len(sound)/scale.Pick(t, 20, 100, 1000, 100_000) {
			d := diskOf(r.disk.State().Newest().Disk())
			flipped := bytes.Clone(sound)
			flipped[at] ^= 0x80
			replaceFile(t, d.Files, name, flipped)
			e, err := Open(Options{Dir: "data", Disk: d})
			require.NoError(t, err)
			if err := checkValues(partitionOf(t, e, "a"), 0, 72); err != nil {
				requireReason(t, reason.Corrupt, err)
				noticed++
			}
			e.Close()
		}
		require.Equal(t, name == path, noticed > 0, "a damaged checkpoint costs only time")
	}
}

func TestS6TrimOfEverythingKeepsTheLogUsable(t *testing.T) {
	r := simulated(t, small())
	r.fill(40, 3)
	r.trim(120)
	r.holds(120, 120)
	require.NoError(t, r.Close())
	require.NoError(t, r.disk.Remove(r.path("checkpoint")))
	r.open()
	r.fill(1, 1)
	r.holds(120, 121)
}

func TestS7DeletedLogCanBeMadeAgain(t *testing.T) {
	r := onFiles(t, nil)
	r.put(batchAt(0, 2), by(7, 0, 0))
	require.NoError(t, r.DeleteLog("a"))
	require.NoDirExists(t, r.path())
	_, err := r.CreateLog("a", nil)
	require.NoError(t, err)
	r.holds(0, 0)
	require.False(t, r.put(batchAt(0, 2), by(7, 0, 0)).Duplicate)
}

func TestS8StrayFilesMakeNoLogAndHideNone(t *testing.T) {
	r := onFiles(t, small())
	r.fill(20, 3)
	require.NoError(t, r.Close())
	for _, name := range []string{"../../.DS_Store", "../../01", "../7", "checkpoint.tmp", "wal/notes.txt", "../../../README"} {
		require.NoError(t, os.WriteFile(r.path(name), []byte("stray"), 0o600))
	}
	r.open()
	require.Len(t, r.Logs(), 1)
	r.holds(0, 60)
	require.FileExists(t, r.path("../../01"))
}

func TestS9EmptyLogDiffersFromALogWithOneRecord(t *testing.T) {
	r := inMemory(t, nil)
	r.holds(0, 0)
	r.fill(1, 1)
	r.holds(0, 1)
}

func TestP1DroppingAFailedSuffixKeepsThePrefix(t *testing.T) {
	r := simulated(t, small())
	acked := r.fillDisk()
	r.holds(0, acked)
	r.losePower()
	r.holds(0, acked)
}

func TestP2EntryIsStoredOnlyAtItsOwnLSN(t *testing.T) {
	r := simulated(t, nil)
	r.fill(1, 1)
	_, err := r.a().Stats().WAL.Append([]byte("an intruder"))
	require.NoError(t, err)
	r.refuses(reason.Failed, batchAt(1, 1), Conditions{})
}

func TestP3RestartRepeatsNoRecordAndShiftsNoOffset(t *testing.T) {
	r := simulated(t, small())
	for i := range uint32(6) {
		r.put(batchAt(uint64(i), 1), by(7, 0, i))
		[]func(){r.restart, r.losePower}[i%2]()
		require.True(t, r.put(batchAt(uint64(i), 1), by(7, 0, i)).Duplicate)
		r.holds(0, uint64(i+1))
	}
}

func TestP4CheckpointHasNothingAfterItsLSN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.options.CheckpointEvery = 1
		r.restart()
		r.put(batchAt(0, 1), by(7, 0, 0))
		_, err := r.a().Append(batchAt(1, 1), by(7, 0, 1))
		require.NoError(t, err)
		require.NoError(t, r.Maintain(ctx)) // no time passes, so the append stays a proposal
		require.Contains(t, r.names(r.path()), "checkpoint")
		r.losePower()
		r.holds(0, 1)
		require.False(t, r.put(batchAt(1, 1), by(7, 0, 1)).Duplicate)
	})
}

func TestP5ServerStartsFromItsSnapshots(t *testing.T) {
	r := simulated(t, small())
	r.put(batchAt(0, 1), by(7, 0, 0))
	r.fill(40, 3)
	r.trim(100)
	for range commandsPerSnapshot + 5 {
		_, err := r.InitProducer("job")
		require.NoError(t, err)
	}
	require.Greater(t, r.metaLog().FirstLSN(), wal.LSN(commandsPerSnapshot))
	r.losePower()
	r.holds(100, 121)
	require.True(t, r.put(batchAt(0, 1), by(7, 0, 0)).Duplicate, "only the checkpoint has this producer")
	job, err := r.InitProducer("job")
	require.NoError(t, err)
	require.EqualValues(t, commandsPerSnapshot+5, job.Epoch)
}

func TestP6CloseLeavesNothingOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fails if a goroutine is left
		r := simulated(t, small())
		r.fill(20, 3)
		require.NoError(t, r.Close())
		require.NoError(t, r.disk.RemoveAll("data"))
		require.Zero(t, r.disk.Used(), "a removed file counts while it is open")
	})
}

func TestP7SecondStartDoesNotSetUpAgain(t *testing.T) {
	r := onFiles(t, nil)
	id := r.Identity()
	require.NoError(t, r.DeleteLog("a"))
	r.restart()
	require.Equal(t, id, r.Identity())
	require.False(t, r.IsNew())
}

func TestP8FailureRemovesNoPartition(t *testing.T) {
	r := onFiles(t, nil)
	r.fill(1, 1)
	require.NoError(t, r.Close())
	away := filepath.Join(t.TempDir(), "unmounted")
	require.NoError(t, os.Rename(r.path(), away))
	r.open()
	require.Error(t, r.a().Stats().Err)
	require.NoError(t, r.Close())
	require.NoError(t, os.Rename(away, r.path()))
	r.open()
	r.holds(0, 1)
}

func TestP9NewLogOfAnOldNameRemovesTheStaleID(t *testing.T) {
	r := simulated(t, nil)
	r.fill(1, 5)
	r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Remove }, Sticky: true})
	require.NoError(t, r.DeleteLog("a"))
	r.disk.Heal()
	r.CreateLog("a", nil)
	r.fill(1, 2)
	r.restart()
	r.holds(0, 2)
	require.Equal(t, []string{"2"}, r.names("data/logs"))
}

func TestP15DefaultsMakeFewFiles(t *testing.T) {
	r := onFiles(t, nil)
	r.fill(64, 300) // 4 MiB
	require.LessOrEqual(t, r.a().Stats().Segments, 5)
}

// TestFirstReadNeedsNoIndex has ten million entries with -scale ci.
func TestFirstReadNeedsNoIndex(t *testing.T) {
	entries := scale.Pick[uint64](t, 10_000, 100_000, 10_000_000, 10_000_000)
	r := onFiles(t, nil)
	p := r.a()
	for i := range entries {
		if _, err := p.Append(pack(&pb.Record{TimestampMs: int64(i + 1)}), Conditions{}); err != nil {
			t.Fatal(err)
		}
	}
	target := entries / 7 * 3
	for name, find := range map[string]func() (uint64, error){
		"offset": func() (uint64, error) { return target, nil },
		"time":   func() (uint64, error) { return r.a().FindTime(ctx, int64(target+1)) },
	} {
		require.NoError(t, r.Close())
		began := time.Now()
		r.open()
		offset, err := find()
		require.NoError(t, err)
		records, err := read(r.a(), offset, 1)
		require.NoError(t, err)
		require.EqualValues(t, target+1, records[0].TimestampMs)
		took, reads := time.Since(began), r.a().Stats().Reads
		require.Less(t, reads, uint64(50))
		t.Logf("%d entries: Open and the first read by %s take %d reads of the log, and %v", entries, name, reads, took)
	}

	filepath.WalkDir(r.options.Dir, func(path string, d fs.DirEntry, err error) error {
		require.NoError(t, err)
		if dir := filepath.Base(filepath.Dir(path)); !d.IsDir() && dir != "wal" && dir != metaDirName && dir != journalName {
			require.Contains(t, []string{identityName, "checkpoint"}, d.Name())
		}
		return nil
	})
}

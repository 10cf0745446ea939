package engine

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about vote files that are slow, damaged or left over. widecluster_test.go has their vocabulary.

func TestFailedCallWhileAReplicaGetsItsFilesLosesNothing(t *testing.T) {
	t.Parallel()
	for n, failed := 0, true; failed; n++ {
		withTunedFleet(t, 1, tuning{}, withPartitions(filelessFrom), func(f *fleet) {
			a := f.nodes[0]
			a.disk.Fail(waltest.Fault{Match: waltest.Call.Changes, At: n / 2, After: n%2 == 1})
			_, err := try(a.a(), batchAt(0, 1), Conditions{})
			failed = a.disk.Failed() > 0
			unsynced := a.disk.Kill()
			a.stop()
			a.disk = unsynced
			a.start()
			f.settle()
			end := a.bounds().HighWatermark
			require.True(t, err != nil || end == 1, "fault %d has lost a record", n)
			f.resumes(end)
			a.crash()
			a.start()
			f.hold(0, end+1)
			a.restartWithout(dirOfA + "/0")
			require.Equal(t, "lost", a.ballot(0))
			require.NotEqual(t, "lost", a.ballot(1))
		})
	}
}

func TestVoteThatCannotBeStoredElectsNobody(t *testing.T) {
	withWideFleet(t, func(f *fleet, a, b, c *node) {
		isVote := func(c waltest.Call) bool { return c.Op == waltest.Sync && strings.Contains(c.Name, "votes-") }
		b.disk.Fail(waltest.Fault{Match: isVote, Sticky: true})
		a.crash()
		time.Sleep(5 * time.Second)
		require.Error(t, b.Err(), "a member votes without its disk")
		require.False(t, c.a().Leader().Here)
	})
}

func TestVotesOfManyLogsStopNoMemberAndElectLeaders(t *testing.T) {
	t.Parallel()
	const logs = 30 // their votes take longer than a disk may be stuck
	withWideFleet(t, func(f *fleet, a, b, c *node) {
		for i := range logs {
			_, err := a.CreateLog(fmt.Sprint("b", i), withPartitions(filelessFrom))
			require.NoError(t, err)
		}
		f.settle()
		c.restartWithTwoTurns()
		f.settle()
		c.disk.SetSyncTime(200 * time.Millisecond)
		a.crash()
		time.Sleep(90 * time.Second)
		require.NoError(t, c.Err(), "the line has stopped a member")
		require.Zero(t, b.Status(ctx).Leaderless, "the elections never end")
	})
}

func TestStuckWriteOfVotesStopsTheMember(t *testing.T) {
	withWideFleet(t, func(f *fleet, a, b, _ *node) {
		release := make(chan struct{})
		defer close(release)
		b.stop()
		b.options.Disk = diskOf(b.disk)
		b.options.Disk.Files = stuckVotes{b.disk, release}
		b.open()
		f.update(func(f *fleet) { f.running[b.name] = b.Engine })
		f.settle()
		a.crash()
		time.Sleep(15 * time.Second)
		require.ErrorContains(t, b.Err(), "the disk has not finished a write")
	})
}

type stuckVotes struct {
	*waltest.Disk
	release chan struct{}
}

func (d stuckVotes) Rename(from, to string) error {
	if strings.Contains(to, "votes-") {
		<-d.release
	}
	return d.Disk.Rename(from, to)
}

func TestScrubWritesLostVotesAgain(t *testing.T) {
	for _, harm := range []func(*waltest.Disk){
		func(d *waltest.Disk) { require.NoError(t, d.RemoveAll(dirOfA)) },
		func(d *waltest.Disk) { replaceFile(t, d, votesOfA, []byte("rot")) },
	} {
		withWideFleet(t, func(f *fleet, _, b, _ *node) {
			want := b.ballot(0)
			harm(b.disk)
			require.NoError(t, b.disk.SyncDir("data/logs"))
			time.Sleep(time.Minute)
			b.a().(*replica.Replica).Scrub(func(int) error { return nil })
			b.isolate()
			b.crash()
			b.start()
			require.Equal(t, want, b.ballot(0), "the scrub has missed the votes")
		})
	}
}

func TestStatusAndVerifyNameDamagedVotes(t *testing.T) {
	var image waltest.Image
	withTunedFleet(t, 1, tuning{}, withPartitions(filelessFrom), func(f *fleet) {
		a := f.nodes[0]
		image = a.disk.State().Newest()
		a.restartWithout(votesOfA)
		require.Contains(t, a.warnings(), "votes-0")
	})
	r := exported(t, image)
	path := r.path("..", "votes-0")
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	for i, want := range []Verdict{Doubtful, Damaged} {
		data[i*len(data)/2] ^= 1
		require.NoError(t, os.WriteFile(path, data, 0o600))
		report := r.verifyPartition(0)
		require.Equal(t, want, report.Verdict)
		require.Contains(t, report.Findings[0].Problem, "votes-0")
	}
}

func TestDamagedFilelessReplicaForgetsItsVotersInATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.manual = true
		f.grow(3, withPartitions(filelessFrom))
		a, c := f.nodes[0], f.nodes[2]
		a.crash()
		replaceFile(t, a.disk, dirOfA+"/1.damaged", []byte("its votes were missing"))
		c.isolate()
		time.Sleep(5 * time.Second)
		c.force()
		c.connect()
		time.Sleep(5 * time.Second)
		f.drop(func(string, Message) bool { return true }) // so that no repair begins
		a.start()
		f.await("the rejoin", func() bool { return a.Identity().Takeover != nil && !a.Identity().Rejoining })
		a.restartWithout(dirOfA + "/1.damaged")
		f.drop(func(_ string, m Message) bool { return m.Group != 0 })
		a.connect()
		time.Sleep(5 * time.Second)
		require.Contains(t, a.ballot(1), "[3]", "a replica has kept its old voters")
	})
}

func TestNewLogGetsNoVotesOfALostOneWithItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.manual = true
		f.found(3).settle()
		a, c := f.nodes[0], f.nodes[2]
		c.isolate()
		_, err := a.CreateLog("lost", withPartitions(filelessFrom))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		_, err = c.Promote(ctx, &pb.PromoteRequest{Id: c.name, Force: true})
		require.NoError(t, err)
		_, err = c.CreateLog("a", withPartitions(filelessFrom))
		require.NoError(t, err)
		c.connect()
		f.resumes(0)
		f.settle()
		for _, n := range []*node{a, c} {
			term, err := n.nth(1).(*replica.Replica).Group.Stored().Term(1)
			require.NoError(t, err)
			require.Greater(t, term, takeovers.FirstTerm(1))
		}
	})
}

func TestFilelessReplicaGetsItsFilesAfterARotationOfKeys(t *testing.T) {
	withTunedFleet(t, 1, tuning{}, withPartitions(filelessFrom), func(f *fleet) {
		a := f.nodes[0]
		keys := a.restartWithKeys(1)
		require.NoError(t, keys.reload(1, 2))
		f.resumes(0)
		a.crash()
		a.start()
		f.hold(0, 1)
		require.Empty(t, filesWith(t, a.disk, "data", string(valueAt(0))))
	})
}

package engine

import (
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/files"
)

// ownedBy returns the conditions of producer 7 of an owner.
func ownedBy(owner uint64, epoch, sequence uint32) Conditions {
	c := by(7, epoch, sequence)
	c.Owner = owner
	return c
}

func (r *rig) repeats(offset uint64, c Conditions) {
	r.t.Helper()
	result := r.put(batchAt(offset, 1), c)
	require.True(r.t, result.Duplicate)
	require.Equal(r.t, offset, result.Base)
}

func TestAProducerStaysWithItsOwner(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.put(batchAt(0, 1), ownedBy(0, 0, 0))
		r.restart()
		r.put(batchAt(1, 1), ownedBy(2, 0, 1)) // another owner comes first
		r.repeats(0, ownedBy(1, 0, 0))
		r.put(batchAt(2, 1), ownedBy(1, 0, 1))
		v.run()
		r.put(batchAt(3, 1), ownedBy(2, 9, 0))
		v.run()

		check := func(r *rig) {
			r.repeats(0, ownedBy(1, 0, 0))
			r.repeats(2, ownedBy(1, 0, 1))
			r.repeats(3, ownedBy(2, 9, 0))
			r.holds(0, 4)
		}
		check(v.restored())
		r.losePower()
		check(r)
		r.restart()
		check(r)
	})
}

func TestOwnersSurviveAChangeOfTheLeader(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		f.leader().put(batchAt(0, 1), ownedBy(1, 0, 0))
		require.EqualValues(t, 1, f.leader().log().CommittedState().Producers[0].Owner)
		f.leader().put(batchAt(1, 1), ownedBy(2, 0, 0))
		f.leader().put(batchAt(2, 1), ownedBy(1, 0, 1))
		f.hold(0, 3)
		f.leader().crash()
		f.leader().repeats(0, ownedBy(1, 0, 0))
		f.leader().repeats(2, ownedBy(1, 0, 1))
	})
}

func TestAMovedLogStillCountsForItsTenant(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		_, err := TenantOf(a.Engine, "ann").CreateLog("b", nil, []uint64{1})
		require.NoError(t, err)
		log, err := TenantOf(a.Engine, "ann").UpdateLog("b", &pb.LogConfig{ReplicationFactor: new(uint32(3))})
		require.NoError(t, err)
		f.await("the log has moved", func() bool { return len(a.meta.Find(log.Name).Placements[0].Replicas) == 3 })
		require.Equal(t, "ann", a.meta.Find("b").Principal)
	})
}

func TestGroupsOfATenantLeaveRoomForAnother(t *testing.T) {
	r := inMemory(t, nil)
	ann, bob := TenantOf(r.Engine, "ann"), TenantOf(r.Engine, "bob")
	require.NoError(t, ann.CommitOffsets("a2", []*pb.GroupOffset{{Log: "a"}}))
	require.NoError(t, ann.SetMembership("a1", bulky(15<<20)))
	require.NoError(t, ann.SetMembership("a2", bulky(5<<20-1000)))
	requireReason(t, reason.TooLarge, ann.CommitOffsets("a3", []*pb.GroupOffset{{Log: "a"}}))
	require.ErrorContains(t, r.Usage().Warnings()[0], "ann has 100 %")

	require.NoError(t, bob.CommitOffsets("b", []*pb.GroupOffset{{Log: "a"}}))
	require.NoError(t, bob.SetMembership("b", bulky(1<<20)))
	require.NoError(t, bob.CommitOffsets("a2", []*pb.GroupOffset{{Log: "a", Offset: 1}}))
	require.Equal(t, "ann", r.Group("a2").Principal, "it has not grown")
}

// heldFiles makes the directories of log 2 wait until resume is closed.
type heldFiles struct {
	files.FS
	resume chan struct{}
}

// hold begins the wait. It ends by itself after a minute, so a failing test does not hang.
func (h *heldFiles) hold() (resume func()) {
	h.resume = make(chan struct{})
	resume = sync.OnceFunc(func() { close(h.resume) })
	time.AfterFunc(time.Minute, resume)
	return resume
}

func (h *heldFiles) wait(dir string) {
	_, id, _ := strings.Cut(filepath.ToSlash(dir), "logs/")
	if h.resume != nil && strings.HasPrefix(strings.TrimLeft(id, "0"), "2") {
		<-h.resume
	}
}

func (h *heldFiles) MkdirAll(dir string, perm fs.FileMode) error {
	h.wait(dir)
	return h.FS.MkdirAll(dir, perm)
}

func (h *heldFiles) RemoveAll(dir string) error {
	h.wait(dir)
	return h.FS.RemoveAll(dir)
}

// whileHeld runs others while change waits for the files of log 2, and returns the result of change.
func (r *rig) whileHeld(change func() error, others func()) error {
	held := &heldFiles{FS: r.disk}
	r.options.Disk = &Disk{Files: held, Logs: r.disk.FS()}
	r.restart()
	resume := held.hold()
	defer resume()
	done := make(chan error, 1)
	go func() { done <- change() }()
	synctest.Wait()
	others()
	synctest.Wait()
	require.Empty(r.t, done)
	resume()
	return <-done
}

func (r *rig) creating(principal, log string, partitions uint32) func() error {
	return func() error {
		_, err := TenantOf(r.Engine, principal).CreateLog(log, &pb.LogConfig{Partitions: partitions})
		return err
	}
}

func TestTheFilesOfALogHoldUpNoOtherTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		others := func() {
			require.NoError(t, r.creating("bob", "b", 1)())
			require.NoError(t, r.CommitOffsets("g", []*pb.GroupOffset{{Log: "b"}}))
			r.named("p")
			require.NoError(t, r.DeleteLog("b"))
		}
		require.NoError(t, r.whileHeld(r.creating("ann", "wide", 2), others))
		_, err := try(partitionOf(t, r.Engine, "wide"), batchAt(0, 1), Conditions{})
		require.NoError(t, err)
		r.losePower()
		require.EqualValues(t, 4, r.meta.View().NextLogID)
		require.NoError(t, checkValues(partitionOf(t, r.Engine, "wide"), 0, 1))

		require.NoError(t, r.whileHeld(func() error {
			_, err := TenantOf(r.Engine, "ann").UpdateLog("wide", &pb.LogConfig{Partitions: 3})
			return err
		}, others))
		require.NoError(t, r.whileHeld(func() error { return r.DeleteLog("wide") }, others))
		require.Len(t, r.Logs(), 1)
	})
}

func TestCreationsSideBySideKeepNamesAndLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, late := simulated(t, nil), make(chan error, 1)
		require.NoError(t, r.whileHeld(r.creating("ann", "b", 1), func() {
			go func() { late <- r.creating("bob", "b", 1)() }()
			synctest.Wait()
		}))
		requireReason(t, reason.LogExists, <-late)

		r = simulated(t, nil)
		r.options.PartitionLimit = 4
		requireReason(t, reason.TooLarge, r.whileHeld(r.creating("ann", "b", 3), func() { require.NoError(t, r.creating("bob", "c", 3)()) }))

		r = simulated(t, nil)
		require.NoError(t, r.whileHeld(r.creating("ann", "b", 1), func() {
			go func() { late <- r.Close() }()
			synctest.Wait()
			require.Empty(t, late)
		}))
		require.NoError(t, <-late)
		require.NoError(t, r.disk.MkdirAll(r.dir.LogDir(4), 0o700)) // a crash has ended two creations
		r.open()
		require.Len(t, r.Logs(), 2)
	})
}

func TestTheFilesOfAMemberHoldUpNoGroupAndNoName(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a, done := f.nodes[0], make(chan error, 1)
		held := &heldFiles{FS: a.disk}
		synctest.Wait()
		a.options.Disk.Files = held
		resume := held.hold()
		defer resume()
		go func() { done <- a.creating("ann", "wide", 1)() }()
		f.await("the log is committed", func() bool { return a.meta.Find("wide") != nil })

		require.NoError(a.t, a.CommitOffsets("g", []*pb.GroupOffset{{Log: "a"}}))
		require.NoError(a.t, GroupBarrier(ctx, a.Engine))
		a.named("p")
		require.Len(a.t, a.Logs(), 1)
		resume()
		require.NoError(a.t, <-done)
	})
}

func TestARefusedCreationLeavesNoFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.options.PartitionLimit = 4
		requireReason(t, reason.TooLarge, r.whileHeld(r.creating("ann", "b", 3), func() { require.NoError(t, r.creating("bob", "c", 3)()) }))
		require.ElementsMatch(t, []string{"1", "3"}, r.names("data/logs"))
	})
}

package engine

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about empty partitions that fit on one disk, and must fit on an equal one.

const (
	tightDisk = 2 << 20 // bytes

	// Each wide log fits on a tightDisk with its files. Together they do not.
	wideLogs  = 4
	wideWidth = 24 // partitions
)

// tight returns d as a disk of that size.
func tight(d *waltest.Disk) *Disk {
	d.SetLimit(tightDisk)
	disk := diskOf(d)
	disk.Space = func(string) (int64, int64, error) { return tightDisk - d.Used(), tightDisk, nil }
	return disk
}

func withTightMachines(t *testing.T, test func(f *fleet, a, c *machine)) {
	withMachines(t, []int64{tightDisk, tightDisk, tightDisk}, func(f *fleet, all []*machine) { test(f, all[0], all[2]) })
}

// addWideLogs creates the logs with the ids from 2 on.
func (r *rig) addWideLogs() {
	r.t.Helper()
	for i := range wideLogs {
		time.Sleep(time.Second) // for a new look at the disk
		_, err := r.CreateLog(fmt.Sprint("wide", i), withPartitions(wideWidth))
		require.NoError(r.t, err)
	}
}

// hasWideLogs requires that they are empty, and have only these files.
func (r *rig) hasWideLogs(files ...string) {
	r.t.Helper()
	for i := range wideLogs {
		require.Equal(r.t, files, r.names(fmt.Sprint("data/logs/", 2+i)))
		require.NoError(r.t, checkValues(partitionOf(r.t, r.Engine, fmt.Sprint("wide", i)), 0, 0))
	}
}

// replace gives a member an empty disk of the same size.
func (m *machine) replace() {
	m.t.Helper()
	m.wipe()
	m.reboot()
	require.NoError(m.t, m.fleet.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: m.name, Replace: true}))
	m.fleet.rest()
}

func TestReplacedMemberFitsOnAnEqualDisk(t *testing.T) {
	withTightMachines(t, func(f *fleet, a, c *machine) {
		a.addWideLogs()
		f.resumes(0)
		c.replace()
		c.hasWideLogs("votes-0")

		a.crash() // the new member must vote, and take records
		_, err := try(f.lead("wide0", 0), batchAt(0, 1), Conditions{})
		require.NoError(t, err)
		a.reboot()
		f.resumes(1)
	})
}

func TestMemberThatMissedTheCreationsFitsOnItsDisk(t *testing.T) {
	withTightMachines(t, func(f *fleet, a, c *machine) {
		c.crash()
		a.addWideLogs()
		c.reboot()
		f.resumes(0)
		c.hasWideLogs("votes-0")
	})
}

func TestLaterMemberKeepsItsVotesAndNoticesTheirLoss(t *testing.T) {
	withWideFleet(t, func(f *fleet, a, _, _ *node) {
		d := f.spare(waltest.New(512))
		f.add(d)
		require.NoError(t, a.TransferLeadership(ctx, "d"))
		f.settle()
		d.isFileless()
		want := d.ballot(0)
		d.restartWithout("nothing")
		require.Equal(t, want, d.ballot(0), "a vote is forgotten")
		d.restartWithout(votesOfA)
		require.Equal(t, "lost", d.ballot(0), "a lost replica passes for an empty one")
	})
}

// eagerDisk wants fileless replicas even if few are new at once, as in a move.
type eagerDisk struct{ *waltest.Disk }

func (eagerDisk) WantsFileless() bool { return true }

func TestMovedReplicasHaveFiles(t *testing.T) {
	config := withPartitions(filelessFrom)
	config.ReplicationFactor = new(uint32(3))
	withTunedFleet(t, 3, tuning{}, config, func(f *fleet) {
		c := f.nodes[2]
		c.wipe()
		require.NoError(t, c.stop())
		c.options.Disk.Files = eagerDisk{c.disk}
		c.open()
		f.update(func(f *fleet) { f.running[c.name] = c.Engine })
		require.NoError(t, f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: "c", Replace: true}))
		f.rest()
		require.Len(t, c.names(dirOfA), filelessFrom, "a vote file has a replica with a generation")
	})
}

func TestPlacedPartitionsAreRefusedUnlessTheyCouldMove(t *testing.T) {
	withTightMachines(t, func(f *fleet, a, c *machine) {
		config := withPartitions(wideWidth)
		config.ReplicationFactor = new(uint32(3))
		var accepted int
		var refusal error
		for ; refusal == nil && accepted < wideLogs; accepted++ {
			time.Sleep(time.Second)
			_, refusal = a.CreateLog(fmt.Sprint("wide", accepted), config)
		}
		require.Contains(t, requireReason(t, reason.NoSpace, refusal).Message, "room to move")
		require.Greater(t, accepted, 1)
		c.replace()
		require.Len(t, c.names("data/logs/2"), wideWidth)
	})
}

// withTightServer runs a test on a single server whose log "a" is wide too, and has a record in its first partition.
func withTightServer(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		r := start(t, Options{Dir: "data", Disk: tight(d)}, withPartitions(filelessFrom))
		r.disk = d
		r.takesFirst(0)
		r.addWideLogs()
		test(t, r)
	})
}

func TestRestoreFitsOnAnEqualDisk(t *testing.T) {
	withTightServer(t, func(t *testing.T, r *rig) {
		v := vaultOf(r)
		v.run()
		d := waltest.New(512)
		_, err := Restore(ctx, v, RestoreOptions{Dir: "data", Disk: tight(d)})
		require.NoError(t, err)
		restored := rigOn(t, d.Kill().State().Oldest().Disk())
		restored.hasWideLogs("fileless")
		restored.holds(0, 1)
		restored.takesFirst(1)
	})
}

func TestRestoreListsNoPartitionWithRecords(t *testing.T) {
	withVault(t, withPartitions(filelessFrom), func(r *rig, v *vault) {
		r.takesFirst(0)
		v.run()
		d := waltest.New(512)
		_, err := v.restoreOn(d, RestoreOptions{})
		require.NoError(t, err)
		require.NoError(t, d.RemoveAll(dirOfA+"/0")) // before a start could correct the list
		rigOn(r.t, d).hasLost(0)
	})
}

func TestRestoreAtATimeGivesFilesToAPartitionThatBeganAfterThePoint(t *testing.T) {
	withVault(t, withPartitions(filelessFrom), func(r *rig, v *vault) {
		v.run()
		r.takesFirst(0)
		time.Sleep(time.Second)
		at := time.Now()
		time.Sleep(time.Second)
		r.takesFirst(1)
		v.run()
		restored, _ := v.restore(RestoreOptions{At: at})
		require.Equal(t, []string{"0", "fileless"}, restored.names(dirOfA))
		restored.holds(0, 1)
		restored.lose(dirOfA + "/0")
		restored.hasLost(0)
	})
}

// tryToFound starts a closed single server as the founder of a cluster.
func (r *rig) tryToFound(disk *Disk) (*node, error) {
	f := newFleet(r.t)
	options := Options{Dir: "data", Name: "a", Disk: disk}
	options.Cluster = &Cluster{Network: link{f, "a"}, PeerAddress: "a", ClientAddress: "http://a", Bootstrap: true}
	e, err := open(options, r.limits())
	if err != nil {
		return nil, err
	}
	r.t.Cleanup(func() { e.Close() })
	founder := &node{rig: &rig{Engine: e, t: r.t, options: options, disk: disk.Files.(*waltest.Disk)}, fleet: f, name: "a"}
	f.nodes = append(f.nodes, founder)
	f.update(func(f *fleet) { f.running["a"] = e })
	return founder, nil
}

func TestBootstrapFitsOnTheSameDisk(t *testing.T) {
	withTightServer(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.Close())
		a, err := r.tryToFound(tight(r.disk))
		require.NoError(t, err)
		a.fleet.settle()
		a.hasWideLogs("fileless", "votes-0")
		b := a.fleet.spare(waltest.New(512))
		a.fleet.add(b)
		b.hasWideLogs("votes-0")
		a.fleet.resumes(1)

		a.takesFirst(1)
		a.restartWithout(dirOfA + "/1") // the list of the single server still has it
		require.Equal(t, "lost", a.ballot(1), "a lost replica passes for an empty one")
	})
}

func TestBootstrapWithoutRoomLeavesASingleServer(t *testing.T) {
	withTightServer(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.Close())
		full := diskOf(r.disk)
		full.Space = func(string) (int64, int64, error) { return storage.NewPartitionSize, tightDisk, nil }
		_, err := r.tryToFound(full)
		requireReason(t, reason.NoSpace, err)
		r.open()
		r.hasWideLogs("fileless")
		require.NoError(t, r.DeleteLog("wide0"))
		r.takesFirst(1)
	})
}

func TestPowerCutsAndLossesDuringABootstrap(t *testing.T) {
	t.Parallel()
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		r.takesFirst(0)
		require.NoError(t, r.Close())
		var mu sync.Mutex
		var states []*waltest.State
		r.disk.OnChange(func(c waltest.Call) {
			mu.Lock()
			defer mu.Unlock()
			if c.Op == waltest.SyncDir || c.Op == waltest.Sync && !strings.Contains(c.Name, "votes-") {
				states = append(states, r.disk.State())
			}
		})
		founder, err := r.tryToFound(diskOf(r.disk))
		require.NoError(t, err)
		require.NoError(t, founder.stop())

		for i, state := range states {
			a, err := r.tryToFound(diskOf(state.Draw(uint64(i)).Disk()))
			require.NoError(t, err)
			a.fleet.hold(0, 1)
			a.takesFirst(1)
			a.stop()

			damaged := state.Oldest().Disk()
			require.NoError(t, damaged.RemoveAll(dirOfA+"/0"))
			a, err = r.tryToFound(diskOf(damaged))
			if err != nil { // it is still a single server
				requireReason(t, reason.Corrupt, err)
				continue
			}
			require.Equal(t, "lost", a.ballot(0), "a lost replica passes for an empty one")
			require.NotEqual(t, "lost", a.ballot(1))
			a.stop()
		}
	})
}

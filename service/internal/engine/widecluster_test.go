package engine

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about the replicas of a cluster that have no files.

const votesOfA = dirOfA + "/votes-0"

func withWideFleet(t *testing.T, test func(f *fleet, a, b, c *node)) {
	withTunedFleet(t, 3, tuning{}, withPartitions(filelessFrom), func(f *fleet) { test(f, f.nodes[0], f.nodes[1], f.nodes[2]) })
}

// ballot describes the term, the vote and the voters that a replica of the log "a" has stored.
func (n *node) ballot(partition int) string {
	p, runs := n.nth(partition).(*replica.Replica)
	if !runs {
		return "lost"
	}
	hard, _, err := p.Group.Stored().InitialState()
	require.NoError(n.t, err)
	term, err := p.Group.Stored().Term(1)
	return fmt.Sprint(hard.GetTerm(), hard.GetVote(), p.Group.State().Seats.GetVoters(), term, err)
}

func (n *node) isFileless() {
	n.t.Helper()
	synctest.Wait()
	require.Equal(n.t, []string{"votes-0"}, n.names(dirOfA))
	require.True(n.t, n.a().(*replica.Replica).IsFileless())
}

// restartWithout starts a member again after a power loss, cut off from the others, and without a file or a directory.
func (n *node) restartWithout(path string) {
	n.isolate()
	n.crash()
	require.NoError(n.t, n.disk.RemoveAll(path))
	n.start()
}

// restartWithTwoTurns leaves a member the descriptors to make the files of two replicas at a time, and to write one vote file.
func (n *node) restartWithTwoTurns() {
	n.stop()
	n.options.Disk = diskOf(n.disk)
	n.options.Disk.Descriptors = 64
	n.open()
	n.fleet.update(func(f *fleet) { f.running[n.name] = n.Engine })
}

// exported copies a data directory to real files. Read those outside a bubble, since all tests share their descriptors.
func exported(t *testing.T, image waltest.Image) *rig {
	n := &node{rig: &rig{t: t, disk: image.Disk(), options: Options{Dir: "data"}}}
	return n.export()
}

// damaged returns the partitions that verify finds damaged.
func (r *rig) damaged(codec *wal.Codec) (partitions []int) {
	reports, err := Verify(ctx, r.options.Dir, codec, func(int64, int64) {})
	require.NoError(r.t, err)
	for _, report := range reports {
		if report.Verdict > Doubtful {
			partitions = append(partitions, report.Partition)
		}
	}
	return partitions
}

func TestEmptyReplicasOfAWideLogHaveNoFiles(t *testing.T) {
	config := withPartitions(filelessFrom)
	config.Compact = true
	withTunedFleet(t, 3, tuning{}, config, func(f *fleet) {
		f.nodes[0].crash()
		f.leader().trim(0)
		f.nodes[0].start()
		time.Sleep(time.Minute) // for the scrub and the audit
		for _, n := range f.nodes {
			_, err := n.a().FindTime(ctx, 1)
			require.NoError(t, err)
			require.NoError(t, n.Maintain(ctx))
			require.NoError(t, n.CompactLog(ctx, "a"))
			n.a().(*replica.Replica).Scrub(func(int) error { return nil })
			require.NoError(t, n.stop())
			n.start()
			f.hold(0, 0)
			n.isFileless()
			require.Equal(t, 6, n.Identity().Format)
		}

		waiting, err := f.nodes[1].a().Cursor(0)
		require.NoError(t, err)
		require.NoError(t, pipeline(f.leader().a(), 0, 3*batchSize))
		f.hold(0, 3*batchSize)
		records, err := take(waiting, 100)
		require.NoError(t, err)
		require.Len(t, records, 3*batchSize)
		require.Equal(t, []string{"0", "votes-0"}, f.nodes[1].names(dirOfA))
	})
}

func TestPowerCutsWhileAReplicaGetsItsFiles(t *testing.T) {
	t.Parallel()
	var images []waltest.Image
	withWideFleet(t, func(f *fleet, a, b, _ *node) {
		want, other, disk := b.ballot(0), b.ballot(1), b.disk
		var mu sync.Mutex
		var states []*waltest.State
		disk.OnChange(func(waltest.Call) {
			mu.Lock()
			defer mu.Unlock()
			states = append(states, disk.State())
		})
		a.takesFirst(0)
		f.settle()
		b.isolate()
		b.crash()

		for i, state := range states {
			for _, image := range []waltest.Image{state.Oldest(), state.Newest(), state.Draw(uint64(i))} {
				b.disk = image.Disk()
				images = append(images, image)
				b.start()
				require.Equal(t, []string{want, other}, []string{b.ballot(0), b.ballot(1)}, "a vote is forgotten")
				if b.log().HasWAL() {
					b.restartWithout(dirOfA + "/0")
					require.Equal(t, "lost", b.ballot(0), "a lost replica passes for an empty one")
				}
				b.stop()
			}
		}
	})
	for _, image := range images {
		require.Empty(t, exported(t, image).damaged(nil))
	}
}

func TestLostReplicaOfAWideLogIsCopiedAgain(t *testing.T) {
	t.Parallel()
	for path, want := range map[string][]bool{dirOfA + "/0": {true, false}, votesOfA: {false, true}, dirOfA: {true, true}} {
		withWideFleet(t, func(f *fleet, a, b, _ *node) {
			a.takesFirst(0)
			f.settle()
			b.restartWithout(path)
			require.Equal(t, want, []bool{b.ballot(0) == "lost", b.ballot(1) == "lost"}, "a lost replica passes for an empty one")
			b.connect()
			f.await("the repair", func() bool { return b.ballot(0) != "lost" && b.ballot(1) != "lost" && !b.warns("") })
			f.hold(0, 1)
		})
	}
}

func TestLossOfALogWhileItsReplicasVoteStopsNoMember(t *testing.T) {
	withWideFleet(t, func(f *fleet, a, b, _ *node) {
		require.NoError(t, b.disk.RemoveAll(dirOfA))
		require.NoError(t, a.TransferLeadership(ctx, "c"))
		f.resumes(0)
	})
}

func TestOlderVotesHideNoRecords(t *testing.T) {
	var image waltest.Image
	withWideFleet(t, func(f *fleet, a, b, _ *node) {
		older, err := b.disk.ReadFile(votesOfA)
		require.NoError(t, err)
		a.takesFirst(0)
		f.settle()
		b.isolate()
		require.NoError(t, b.stop())
		replaceFile(t, b.disk, votesOfA, older)
		image = b.disk.State().Newest()
		require.NoError(t, b.tryStart(), "older votes have hidden a record")
		require.NoError(t, checkValues(b.a(), 0, 1), "older votes have hidden a record")
	})
	require.Equal(t, []uint64{0}, exported(t, image).dumped())
}

func TestFirstAppendOfAReplicaOutlastsAShortage(t *testing.T) {
	t.Parallel()
	needsSpace := func(c waltest.Call) bool {
		isInPlace := c.Op == waltest.SyncDir || c.Op == waltest.Sync || c.Op == waltest.Write && strings.HasSuffix(c.Name, ".seg")
		return c.Changes() && strings.Contains(c.Name, logsDirName) && !isInPlace
	}
	for at, stalled := 0, true; stalled; at++ {
		withTunedFleet(t, 1, tuning{}, withPartitions(filelessFrom), func(f *fleet) {
			a := f.nodes[0]
			a.disk.Fail(waltest.Fault{Match: needsSpace, At: at, Sticky: true, Err: syscall.ENOSPC})
			ticket, err := a.a().Append(batchAt(0, 1), Conditions{})
			require.NoError(t, err)
			time.Sleep(15 * time.Second) // longer than a disk may be stuck
			stalled = !a.log().HasWAL()
			if !stalled { // later faults are those of any log
				require.Greater(t, at, 5)
				return
			}
			require.False(t, ticket.Done(), "fault %d: %v", at, a.Err())
			a.disk.Heal()
			require.NoError(t, ticket.Wait(ctx))
			a.crash()
			a.start()
			f.hold(0, 1)
			a.restartWithout(dirOfA + "/0")
			require.Equal(t, "lost", a.ballot(0))
		})
	}
}

func TestFilelessReplicasVoteOnFullDisks(t *testing.T) {
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		_, err := all[0].UpdateLog("a", withPartitions(1+filelessFrom))
		require.NoError(t, err)
		f.settle()
		all[1].stuff()
		all[2].stuff()
		all[0].crash()
		for n := range uint32(1 + filelessFrom) {
			f.lead("a", n)
		}
		require.Equal(t, []string{"0", "votes-0"}, all[1].names(dirOfA))
	})
}

func TestLongLineForFilesCostsNoLeaderAndNoMember(t *testing.T) {
	t.Parallel()
	const partitions = 60
	withTunedFleet(t, 3, tuning{}, withPartitions(partitions), func(f *fleet) {
		c := f.nodes[2]
		c.restartWithTwoTurns()
		time.Sleep(time.Minute) // it gets its leaderships back
		ballots := func() (all []string) {
			for n := range partitions {
				all = append(all, f.nodes[0].ballot(n))
			}
			return all
		}
		before := ballots()
		c.disk.SetSyncTime(800 * time.Millisecond)
		var led Partition
		for n := range partitions {
			if c.nth(n).Leader().Here {
				led = c.nth(n)
			} else {
				go try(f.lead("a", uint32(n)), batchAt(0, 1), Conditions{})
			}
		}
		time.Sleep(time.Second)
		go try(led, batchAt(0, 1), Conditions{})
		time.Sleep(25 * time.Second)
		require.NoError(t, c.Err(), "the line has stopped a member")
		require.EqualValues(t, 1, led.Stats().HighWatermark, "a client waits for the whole line")
		require.Less(t, len(c.names(dirOfA)), partitions/2)
		c.disk.SetSyncTime(0)
		f.settle()
		require.Equal(t, before, ballots(), "the line has cost leaders")
	})
}

func TestFilelessReplicaCatchesUpFromASnapshot(t *testing.T) {
	for _, compacts := range []bool{false, true} {
		config := withPartitions(filelessFrom)
		config.Compact = compacts
		withTunedFleet(t, 3, tuning{}, config, func(f *fleet) {
			a, c := f.nodes[0], f.nodes[2]
			c.crash()
			time.Sleep(5 * time.Second)
			for i := range uint64(300) {
				a.put(pack(&pb.Record{Key: fmt.Append(nil, i), Value: valueAt(i)}), Conditions{})
			}
			if compacts {
				require.NoError(t, a.CompactLog(ctx, "a"))
			}
			a.trim(290)
			require.Greater(t, a.log().WAL().FirstLSN(), wal.LSN(2))
			c.start()
			f.hold(290, 300)
		})
	}
}

func TestReplicaGetsFilesAfterManyElections(t *testing.T) {
	withWideFleet(t, func(f *fleet, a, _, _ *node) {
		for i := range 70 {
			require.NoError(t, a.TransferLeadership(ctx, f.nodes[i%3].name))
		}
		require.True(t, a.log().HasWAL())
		f.resumes(0)
	})
}

func TestDeletionDuringFirstAppendsLeavesNoReplicas(t *testing.T) {
	withWideFleet(t, func(f *fleet, a, b, _ *node) {
		b.disk.SetSyncTime(10 * time.Millisecond)
		for n := range uint32(filelessFrom) {
			_, err := f.lead("a", n).Append(batchAt(0, 1), Conditions{})
			require.NoError(t, err)
		}
		require.NoError(t, a.DeleteLog("a"))
		_, err := a.CreateLog("a", withPartitions(filelessFrom))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		b.disk.SetSyncTime(0)
		f.resumes(0)
		require.Equal(t, []string{"2"}, b.names("data/logs"))
	})
}

func TestFilelessReplicaMovesAwayAndBack(t *testing.T) {
	withWideFleet(t, func(f *fleet, _, _, c *node) {
		f.assign(1, 2)
		f.rest()
		left, _, err := c.member.Dir.Replicas(1)
		require.NoError(t, err)
		require.Len(t, left, filelessFrom-1)
		f.assign(1, 2, 3)
		f.rest()
		require.NotZero(t, raft.GenerationOf(c.a().(*replica.Replica).Group.Self))
		f.resumes(0)
	})
}

func TestFilelessReplicasRejoinAfterAForcedPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.manual = true
		f.grow(3, withPartitions(filelessFrom))
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		c.isolate()
		a.fill(2, 1)
		require.NoError(t, b.promote()) // commits entries that c lacks
		time.Sleep(5 * time.Second)
		c.force()
		c.isFileless()
		f.update(func(f *fleet) { f.tamper = func(_ string, m Message) bool { return m.Group == 0 } })
		c.connect()
		time.Sleep(5 * time.Second)
		require.Contains(t, a.ballot(1), "[3]", "a replica has kept its old voters")
		f.update(func(f *fleet) { f.tamper = nil })
		c.takesFirst(1)
		f.resumes(0)
		require.NoError(t, checkValues(a.nth(1), 0, 1))
	})
}

func TestVerifyTellsFilelessReplicasFromLostOnes(t *testing.T) {
	var image waltest.Image
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).found(1)
		a := f.nodes[0]
		require.NoError(t, a.stop())
		a.options.Codec = codecOf(t, wal.Key{1})
		a.start()
		f.settle()
		_, err := a.CreateLog("a", withPartitions(filelessFrom))
		require.NoError(t, err)
		a.takesFirst(2)
		require.NoError(t, a.stop())
		require.Empty(t, filesWith(t, a.disk, "data", string(valueAt(0))))
		image = a.disk.State().Newest()
	})
	r, codec := exported(t, image), codecOf(t, wal.Key{1})
	require.Empty(t, r.damaged(nil))
	require.NoError(t, os.RemoveAll(r.path("..", "2")))
	require.Equal(t, []int{2}, r.damaged(codec))
	require.NoError(t, os.Remove(r.path("..", "votes-0")))
	require.Len(t, r.damaged(codec), filelessFrom)
}

// The sample is the directory of a cluster with one member. Its log "a" has 17 partitions, and a record in the first.
func TestStoredFilelessReplicasOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sample, err := zip.OpenReader("testdata/fileless-member.zip")
		require.NoError(t, err)
		defer sample.Close()
		d := waltest.New(512)
		for _, file := range sample.File {
			if !file.Mode().IsDir() {
				data, err := fs.ReadFile(sample, file.Name)
				require.NoError(t, err)
				require.NoError(t, d.MkdirAll(filepath.Dir(file.Name), 0o700))
				replaceFile(t, d, file.Name, data)
			}
		}
		f := newFleet(t)
		a := f.spare(d)
		f.hold(0, 1)
		require.Equal(t, a.ballot(0), a.ballot(1))
		a.takesFirst(1)
	})
}

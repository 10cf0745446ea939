package engine

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/wal/waltest"
)

// withCompactingFleet runs a test on three voters. The first one leads, and a chunk has one entry.
func withCompactingFleet(t *testing.T, test func(f *fleet, a, c *node)) {
	config := compacting()
	config.DeleteRetentionMs = 1000
	withTunedFleet(t, 3, tuning{chunkSize: 1}, config, func(f *fleet) { test(f, f.nodes[0], f.nodes[2]) })
}

// fallBehind stops c with runs of its own. Then the others delete the key x, and forget that.
func (f *fleet) fallBehind(a, c *node) (before, after string) {
	a.set("x y y")
	f.settle()
	c.compactTo("0x 2y")
	require.NoError(f.t, c.stop())
	a.set("-x z z w")
	for range 2 {
		time.Sleep(2 * time.Second)
		for _, n := range f.members() {
			require.NoError(f.t, n.CompactLog(ctx, "a"))
		}
	}
	return "0x 2y", "2y 5z 6w"
}

// agree requires that all members come to have those words.
func (f *fleet) agree(want string) {
	f.t.Helper()
	f.settle()
	for _, n := range f.members() {
		require.Equal(f.t, want, n.words(), "on %s", n.name)
	}
}

// tap is a Network that calls a function before it asks for a chunk. An error takes the place of
// the answer.
type tap struct {
	Network
	before func(from uint64) error
}

func (t tap) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	if want := req.GetCopyRuns(); want != nil {
		if err := t.before(want.From); err != nil {
			return nil, err
		}
	}
	return t.Network.Call(ctx, to, req)
}

func (n *node) startTapped(before func(from uint64) error) {
	n.options.Cluster.Network = tap{n.options.Cluster.Network, before}
	n.start()
}

func TestAMemberThatIsBehindCopiesTheRuns(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		_, want := f.fallBehind(a, c)
		c.start()
		f.agree(want)
		a.set("y")
		f.agree(want + " 7y")
		c.crash()
		c.start()
		f.agree(want + " 7y")
		c.compactTo("5z 6w 7y")

		require.NoError(t, c.stop())
		files := c.export()
		files.verdicts(Sound, Sound)
		require.Equal(t, []uint64{5, 6, 7}, files.dumped())
	})
}

func TestACopyOfRunsSurvivesErrorsAndCompactionsOfItsSource(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		f.fallBehind(a, c)
		var asked []uint64
		c.startTapped(func(from uint64) error {
			switch asked = append(asked, from); len(asked) {
			case 2:
				return os.ErrDeadlineExceeded
			case 4: // c has the value of y
				a.set("-y z")
				a.compactTo("6w 7-y 8z")
			case 5:
				time.Sleep(2 * time.Second)
				require.NoError(t, a.Maintain(ctx))
			}
			return nil
		})
		f.settle()
		c.compactTo("6w 7-y 8z")
		require.Equal(t, []uint64{0, 5, 0, 5}, asked[:4])
		require.NotContains(t, asked[4:], uint64(0), "the leader keeps the entries that follow the copy")
	})
}

func TestAPowerLossDuringACopyLeavesTheOldLogOrTheNewOne(t *testing.T) {
	t.Parallel()
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		before, after := f.fallBehind(a, c)
		var mu sync.Mutex
		var states []*waltest.State
		disk := c.disk
		c.isolate()
		c.start()
		disk.OnChange(func(waltest.Call) {
			state := disk.State()
			mu.Lock()
			defer mu.Unlock()
			states = append(states, state)
		})
		c.connect()
		f.agree(after)
		require.NoError(t, c.stop())

		seen := map[string]bool{}
		for i, state := range states {
			for image := range state.Images(scale.Pick(t, 1, 1, 8, 64), uint64(i)) {
				c.disk = image.Disk()
				c.isolate()
				require.NoError(t, c.tryStart(), "%v", image)
				seen[c.words()] = true
				require.NoError(t, c.stop())
			}
		}
		require.Equal(t, map[string]bool{before: true, after: true}, seen)
	})
}

func TestReadersSeeTheOldLogUntilASnapshotIsDurable(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		before, after := f.fallBehind(a, c)
		c.disk.SetSyncTime(TickEvery)
		c.start()
		for got := before; got != after; time.Sleep(TickEvery / 4) {
			synctest.Wait()
			got = c.words()
			require.Contains(t, []string{before, after}, got)
		}
	})
}

func TestASnapshotOfATrimmedLogRemovesTheRuns(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		f.fallBehind(a, c)
		a.trim(7)
		require.NoError(t, a.Maintain(ctx))
		c.start()
		a.set("v")
		f.agree("7v")
		require.Empty(t, c.log().Manifest().Runs)
		c.crash()
		c.start()
		f.agree("7v")
	})
}

func TestALeaderKeepsEntriesForAFollowerThatIsALittleBehind(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		require.NoError(t, c.stop())
		c.startTapped(func(uint64) error { t.Error("c copies the runs"); return nil })
		f.settle()
		c.disk.SetSyncTime(time.Second)
		a.set("x x y")
		a.compactTo("1x 2y")
		log := a.a().Stats().WAL
		require.Less(t, log.FirstLSN(), log.LastLSN())
		f.settle()
		require.Equal(t, "0x 1x 2y", c.words())
		require.NoError(t, a.Maintain(ctx))
		require.Greater(t, log.FirstLSN(), log.LastLSN())
	})
}

func TestALeaderDoesNotKeepEntriesForEver(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		require.NoError(t, c.stop())
		c.options.Cluster.Network = mute{c.options.Cluster.Network}
		c.start()
		a.set("x x y")
		a.compactTo("1x 2y")
		log := a.a().Stats().WAL
		require.Less(t, log.FirstLSN(), log.LastLSN())
		time.Sleep(time.Minute)
		require.NoError(t, a.Maintain(ctx))
		require.Greater(t, log.FirstLSN(), log.LastLSN())
	})
}

// mute is a Network that sends only signs of life.
type mute struct{ Network }

func (m mute) Send(to *pb.Peer, p Packet) { m.Network.Send(to, Packet{Hello: p.Hello}) }

func TestASingleServerWithRunsBecomesThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		single := simulated(t, compacting())
		single.set("x y x -y z")
		single.compactTo("2x 3-y 4z")
		single.set("x")
		require.NoError(t, single.Close())

		f := newFleet(t)
		a := f.spare(single.disk)
		f.add(f.spare(waltest.New(512)))
		f.add(f.spare(waltest.New(512)))
		a.set("w")
		f.agree("2x 3-y 4z 5x 6w")
		require.NoError(t, a.stop())
		f.leader().set("z")
		f.leader().compactTo("3-y 5x 6w 7z")
	})
}

func TestEachMemberOfAnIdleLogRemovesDroppedValuesFromItsDisk(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, _ *node) {
		// gone runs drop on each member, and requires that no segment in use has that value
		// afterwards.
		gone := func(offset uint64, drop func(*node) error) {
			f.settle()
			for _, n := range f.nodes {
				require.NoError(t, drop(n))
				synctest.Wait()
				for _, segment := range n.a().Stats().WAL.Segments() {
					data, err := n.disk.ReadFile(n.path("wal", filepath.Base(segment.Path)))
					require.NoError(t, err)
					require.False(t, bytes.Contains(data, valueAt(offset)), "%s has offset %d", n.name, offset)
				}
			}
		}
		a.set("x x")
		gone(0, func(n *node) error { return n.CompactLog(ctx, "a") })
		a.set("y z")
		a.trim(4)
		gone(3, func(n *node) error { return n.Maintain(ctx) })
		for _, n := range f.nodes {
			n.crash()
			n.start()
		}
		f.leader().set("w")
		f.agree("4w")
	})
}

func TestAllMembersEndWithTheLastValueOfEachKey(t *testing.T) {
	for seed := range scale.Pick[uint64](t, 1, 2, 20, 500) {
		withCompactingFleet(t, func(f *fleet, _, _ *node) {
			random, want := rand.New(rand.NewPCG(seed, 0)), map[string]uint64{}
			for range 12 {
				away := f.nodes[random.IntN(3)]
				away.crash()
				leader := f.leader()
				for range random.IntN(6) {
					key := string(rune('u' + random.IntN(5)))
					if want[key] = leader.bounds().Next; random.IntN(3) == 0 {
						delete(want, key)
						key = "-" + key
					}
					leader.set(key)
				}
				for range random.IntN(3) {
					time.Sleep(1100 * time.Millisecond)
					for _, n := range f.members() {
						require.NoError(t, errors.Join(n.CompactLog(ctx, "a"), n.Maintain(ctx)), "seed %d", seed)
					}
				}
				away.disk.SetSyncTime(time.Duration(random.IntN(10)) * time.Millisecond)
				away.start()
				time.Sleep(time.Duration(random.IntN(600)) * time.Millisecond) // its copy may not be done
			}
			f.settle()
			for _, n := range f.nodes {
				got := map[string]uint64{}
				c, err := n.a().Cursor(0)
				require.NoError(t, err)
				require.NoError(t, scan(c, func(r *pb.Record) {
					if got[string(r.Key)] = r.Offset; r.Value == nil {
						delete(got, string(r.Key))
					}
				}))
				require.Equal(t, want, got, "seed %d, on %s", seed, n.name)
			}
		})
	}
}

// lastCall is a Network that isolates its node once it has the last chunk of a copy.
type lastCall struct {
	Network
	node *node
}

func (l lastCall) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	response, err := l.Network.Call(ctx, to, req)
	if want := req.GetCopyRuns(); want != nil && response.GetRunRecords().GetNext() >= want.End {
		l.node.isolate()
	}
	return response, err
}

func TestForceSaysThatACopyMayLackAKey(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		f.fallBehind(a, c)
		c.options.Cluster.Manual, c.options.Cluster.Network = true, lastCall{c.options.Cluster.Network, c}
		c.startTapped(func(from uint64) error {
			if from == 0 {
				a.set("y")
				a.compactTo("5z 6w 7y")
			}
			return nil
		})
		f.await("the copy", func() bool { return c.words() == "5z 6w" })
		losses, err := c.Promote(ctx, &pb.PromoteRequest{Id: "c", Force: true})
		require.NoError(t, err)
		require.Equal(t, [2]uint64{0, 7}, [2]uint64{losses[0].FirstDoubtful, losses[0].FirstLost})
	})
}

// The runs keep their start when the log is cut. It would hide the records of the new leader.
func TestTrimAfterTheForkIsLostInACompactedLogToo(t *testing.T) {
	withCompactingFleet(t, func(f *fleet, a, c *node) {
		a.set("x y w")
		f.settle()
		a.compactTo("0x 1y 2w")
		require.NoError(t, c.stop())
		a.put(batchAt(3, 2), Conditions{}) // a trim inside of it drops no entry
		a.trim(4)
		a.isolate()
		f.nodes[1].isolate()
		c.options.Cluster.Manual = true
		c.start()
		require.EqualValues(t, 3, c.force())
		c.set("z v")
		a.connect()
		f.nodes[1].connect()
		f.agree("0x 1y 2w 3z 4v")
	})
}

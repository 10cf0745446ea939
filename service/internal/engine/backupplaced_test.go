package engine

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/export"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/wal/waltest"
)

// tapped is a network that lets a test see and change the answers to the calls for a backup.
type tapped struct {
	Network
	tap func(*peerpb.PeerResponse) error
}

func (n tapped) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	response, err := n.Network.Call(ctx, to, req)
	if err == nil && req.GetBackup() != nil {
		err = n.tap(response)
	}
	return response, err
}

func (n *node) tapBackup(tap func(*peerpb.PeerResponse) error) {
	require.NoError(n.t, n.stop())
	n.options.Cluster.Network = tapped{n.options.Cluster.Network, tap}
	n.start()
	n.fleet.settle()
}

func (n *node) partitionsOfA() []Partition {
	log, err := n.Log("a")
	require.NoError(n.t, err)
	var all []Partition
	for _, p := range logset.PartitionsOf(log) {
		all = append(all, p)
	}
	return all
}

// extend appends count records to a partition of the log "a", one at a time, and returns its new end.
func (f *fleet) extend(partition int, end uint64, count int) uint64 {
	for _, n := range f.members() {
		for p := n.partitionsOfA()[partition]; count > 0 && p.Leader().Here; count, end = count-1, end+1 {
			_, err := try(p, batchAt(end, 1), Conditions{})
			require.NoError(f.t, err)
		}
	}
	require.Zero(f.t, count)
	return end
}

func TestAnyMemberServesAWholeBackupThatCanFoundACluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, random := newFleet(t).grow(4, factor(24, 2)), rand.New(rand.NewPCG(1, 2))
		v, ends, calls := vaultOf(f.nodes[0].rig), make([]uint64, 24), 0
		v.between = func() { calls++; v.from = f.nodes[calls%4].rig }
		for range 3 {
			for n := range ends {
				ends[n] = f.extend(n, ends[n], random.IntN(3)*random.IntN(6))
			}
			require.False(t, v.run().Incomplete)
		}
		require.Empty(t, v.warnings)
		for name, data := range v.objects {
			require.Less(t, len(data), 24*35+2000, "%s has a cursor, 500 bytes, and one more entry", name)
		}

		d := waltest.New(512)
		_, err := v.restoreOn(d, RestoreOptions{})
		require.NoError(t, err)
		f = newFleet(t)
		a := f.spare(d)
		f.settle()
		for range 3 {
			f.add(f.spare(waltest.New(512)))
		}
		_, err = PlacementOf(a.Engine).Rebalance(ctx, new(pb.RebalanceRequest))
		require.NoError(t, err)
		f.rest()
		_, replicas := f.spread()
		require.Equal(t, []uint32{12, 12, 12, 12}, replicas)
		for _, n := range f.nodes {
			for i, p := range n.partitionsOfA() {
				if s := p.Stats(); !s.Remote {
					require.Equal(t, ends[i], s.HighWatermark)
					require.NoError(t, checkValues(p, 0, ends[i]))
				}
			}
		}
	})
}

func TestABackupOfIdlePartitionsNeedsFewCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).grow(3, factor(150, 1))
		a, calls := f.nodes[0], 0
		a.tapBackup(func(*peerpb.PeerResponse) error { calls++; return nil })
		v := vaultOf(a.rig)
		v.run()
		calls = 0
		require.Zero(t, v.run().Pieces)
		require.Equal(t, 4, calls, "two rounds, and two other members")
	})
}

func TestABackupGoesOnWhileItsPartitionMovesAndIsRepaired(t *testing.T) {
	withPlaced(t, 5, []uint64{1, 2, 3}, func(f *fleet) {
		f.leader().fill(40, 1)
		v, calls := vaultOf(f.nodes[4].rig), 0
		v.between = func() {
			switch calls++; calls {
			case 3:
				f.nodes[0].flipBit(30) // the holder meets it
			case 5:
				f.assign(2, 3, 4)
				f.rest()
			case 7:
				f.drop(func(to string, m Message) bool { return to == "e" && m.Group != 0 })
				f.assign(2, 3, 5) // the serving member gets a replica that stays empty
			}
		}
		require.False(t, v.run().Incomplete)
		require.Greater(t, calls, 7)
		v.restored().holds(0, 40)

		f.drop(func(string, Message) bool { return false })
		f.rest()
		a, b := f.nodes[0], f.nodes[1]
		f.await("the preferred leader, which keeps the lead", func() bool { return a.a().Leader().Peer.GetName() == b.name })
		b.flipBit(30)
		v.from, v.between, v.Full = a.rig, nil, true
		require.True(t, v.run().Incomplete)
		f.rest()
		require.False(t, v.run().Incomplete)
		v.restored().holds(0, 40)
	})
}

func TestAHolderThatFailsMakesThePointIncomplete(t *testing.T) {
	for name, fail := range map[string]func(*peerpb.PeerResponse) error{
		"lost answer":  func(*peerpb.PeerResponse) error { return errors.New("reset") },
		"empty answer": func(r *peerpb.PeerResponse) error { r.Backup = nil; return nil },
	} {
		t.Run(name, func(t *testing.T) {
			withPlaced(t, 3, []uint64{2}, func(f *fleet) {
				calls := 0
				f.nodes[0].tapBackup(func(r *peerpb.PeerResponse) error {
					if calls++; calls == 3 || calls == 4 {
						return fail(r)
					}
					return nil
				})
				f.leader().fill(40, 1)
				v := vaultOf(f.nodes[0].rig)
				require.True(t, v.run().Incomplete)
				require.Contains(t, v.warnings[1], "log a is on another member, and the copy has failed")
				r, restored := v.restore(RestoreOptions{})
				require.Less(t, restored.Short[0].Next, uint64(40))
				r.holds(0, restored.Short[0].Next)

				require.False(t, v.run().Incomplete)
				v.restored().holds(0, 40)
			})
		})
	}
}

func TestAHolderCopiesNothingForAnotherIncarnation(t *testing.T) {
	withPlaced(t, 2, []uint64{2}, func(f *fleet) {
		b := f.leader()
		b.fill(1, 1)
		share := &peerpb.BackupShare{Room: 500, Cursor: &pb.BackupCursor{Number: 1, Positions: []*pb.BackupPosition{{LogId: 1}}}}
		done, err := export.Answer(ctx, b.logs, share)
		require.NoError(t, err)
		require.Len(t, done.Parts, 1)

		share.Cursor.Incarnation = 1
		_, err = export.Answer(ctx, b.logs, share)
		require.ErrorContains(t, err, "promoted by force")
	})
}

package engine

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The times are those of the bubble's clock, so they do not depend on the machine.
func TestCommitTakesFewSyncs(t *testing.T) {
	const syncTime = 4 * time.Millisecond
	for name, c := range map[string]struct {
		writers int
		rest    time.Duration // the most that a writer rests between two appends
		want    float64       // the mean time of a commit, in syncs
	}{
		"a lone writer waits for no other":          {1, syncTime / 2, 1.01},
		"writers that come back share one sync":     {16, syncTime / 2, 1.3},
		"writers that stay away are not waited for": {16, 4 * syncTime, 1.6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t).grow(3, &pb.LogConfig{})
				for _, n := range f.nodes {
					n.disk.SetSyncTime(syncTime)
					defer n.disk.SetSyncTime(0)
				}
				mean := meanCommitTime(t, f.leader().a(), c.writers, c.rest)
				require.Less(t, float64(mean)/float64(syncTime), c.want)
			})
		})
	}
}

func TestLeaderHoldsProposalsBackOnlyWhileOnePartitionIsBusy(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, &pb.LogConfig{Partitions: 2}, func(f *fleet) {
		a := f.leader()
		require.NoError(f.t, a.TransferLeadership(ctx, "a"))
		partitions := allPartitions(a.Engine)
		var sent atomic.Int64
		f.drop(func(to string, m Message) bool {
			if to == "b" {
				sent.Add(int64(len(m.Entries)))
			}
			return false
		})
		for range 3 {
			_, err := try(partitions[0], batchAt(0, 1), Conditions{})
			require.NoError(f.t, err)
		}
		a.disk.SetSyncTime(time.Second)
		defer a.disk.SetSyncTime(0)
		sends := func(p Partition) int64 {
			time.Sleep(time.Millisecond)
			before := sent.Load()
			_, err := p.Append(batchAt(0, 1), Conditions{})
			require.NoError(f.t, err)
			time.Sleep(time.Millisecond)
			return sent.Load() - before
		}
		require.EqualValues(f.t, 1, sends(partitions[0]))
		require.Zero(f.t, sends(partitions[0]), "the leader still writes the first one")
		require.EqualValues(f.t, 1, sends(partitions[1]))
		require.EqualValues(f.t, 2, sends(partitions[0]))
	})
}

func meanCommitTime(t *testing.T, p Partition, writers int, rest time.Duration) time.Duration {
	const appends = 100
	var group errgroup.Group
	var total atomic.Int64
	for i := range writers {
		group.Go(func() error {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			for range appends {
				time.Sleep(time.Duration(random.Int64N(int64(rest))))
				began := time.Now()
				if _, err := try(p, batchAt(0, 1), Conditions{}); err != nil {
					return err
				}
				total.Add(int64(time.Since(began)))
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
	return time.Duration(total.Load()) / time.Duration(writers*appends)
}

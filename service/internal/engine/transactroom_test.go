package engine

import (
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// abortsOf returns each way to abort the transaction of x.
func abortsOf(coordinator func() *Engine) map[string]func(x *app) {
	return map[string]func(*app){
		"by its producer": func(x *app) { x.abort() },
		"by its timeout":  func(*app) { time.Sleep(11 * time.Minute) },
		"by an operator": func(x *app) {
			_, err := coordinator().transactions.Abort(ctx, x.Name)
			require.NoError(x.t, err)
		},
		"by a new epoch": func(x *app) { // the epoch itself may find no room
			coordinator().transactions.Init(ctx, TransactionStart{Producer: TransactionProducer{Name: x.Name}, Timeout: time.Minute})
		},
	}
}

func TestMembersWithFullDisksAbortATransaction(t *testing.T) {
	t.Parallel()
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		all[0].create("empty", &pb.LogConfig{Partitions: 20}) // these get their files for the marker
		aborts, apps := abortsOf(func() *Engine { return f.coordinator().Engine }), map[string]*app{}
		for name := range aborts {
			apps[name] = f.app(name).write("a", "aborted")
		}
		empty, err := f.coordinator().Log("empty")
		require.NoError(t, err)
		require.NoError(t, f.coordinator().transactions.Add(ctx, apps["by its timeout"].TransactionProducer, []TransactionPartition{{Log: empty}}))
		f.app("later").write("a", "later").commit()
		for _, m := range all {
			m.stuff()
		}
		time.Sleep(3 * TickEvery)

		var commits sync.WaitGroup // they share a write with the aborts
		for _, name := range []string{"by its producer", "by an operator", "by a new epoch", "by its timeout"} {
			coordinator := f.coordinator()
			for range 3 {
				commits.Go(func() { coordinator.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Offset: 1}}) })
			}
			aborts[name](apps[name])
			require.NotEqual(t, "Ongoing", apps[name].state(), name)
			commits.Wait()
		}
		f.show("a", "later")
		for _, m := range all {
			require.Empty(t, m.transactions.Unfinished(), "on %s", m.name)
		}
		requireReason(t, reason.NoSpace, f.coordinator().CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Offset: 1}}))
	})
}

// restartAndFill lets another program take every free byte. After a start, a partition has no segment with room.
func (r *rig) restartAndFill() {
	r.restart()
	synctest.Wait()
	file, err := r.disk.Create("filler")
	require.NoError(r.t, err)
	_, err = file.Write(make([]byte, smallDisk))
	require.ErrorIs(r.t, err, syscall.ENOSPC)
	require.NoError(r.t, file.Close())
}

func TestASingleServerWithAFullDiskEndsATransaction(t *testing.T) {
	t.Parallel()
	var r *rig
	for name, abort := range abortsOf(func() *Engine { return r.Engine }) {
		synctest.Test(t, func(t *testing.T) {
			r = onSmallDisk(t, new(int64(smallDisk)), Options{}, nil)
			x := r.app("x").write("a", "aborted")
			r.app("later").write("a", "later").commit()
			r.restartAndFill()
			abort(x)
			require.Equal(t, "later", r.committed("a"), name)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		r = onSmallDisk(t, new(int64(smallDisk)), Options{}, nil)
		x := r.app("x").write("a", "committed")
		r.restartAndFill()
		x.commit() // the meta log has a segment ready for the decision
		r.shows("a", "committed")
	})
}

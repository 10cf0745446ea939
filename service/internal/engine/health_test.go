package engine

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// afterCheckpoint appends to both partitions of the log "a" through the journal. The faults then meet the checkpoint.
func afterCheckpoint(t *testing.T, fault func(*rig), check func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		r := startTuned(t, Options{Dir: "data", Disk: diskOf(d)}, tuning{sharing: journal.Always}, &pb.LogConfig{Partitions: 2})
		r.disk = d
		for offset := range uint64(3) {
			for _, p := range allPartitions(r.Engine) {
				_, err := try(p, batchAt(offset, 1), Conditions{})
				require.NoError(t, err)
			}
		}
		fault(r)
		require.NoError(t, r.Err())
		time.Sleep(time.Minute)
		check(r)
	})
}

func isWriteOfA(c waltest.Call) bool {
	return c.Op == waltest.Write && strings.Contains(filepath.ToSlash(c.Name), "logs/1/0/wal")
}

func TestAFailedCheckpointShowsBeforeTheNextAppend(t *testing.T) {
	for _, fault := range []waltest.Fault{{Match: isSyncOfA}, {Match: isSyncOfA, Err: syscall.ENOSPC}, {Match: isWriteOfA}} {
		afterCheckpoint(t, func(r *rig) { r.disk.Fail(fault) }, func(r *rig) {
			requireReason(r.t, reason.Failed, r.Err())
			all := allPartitions(r.Engine)
			requireReason(r.t, reason.Failed, all[0].Stats().Err)
			require.NoError(r.t, all[1].Stats().Err)
			r.losePower()
			require.NoError(r.t, r.Err())
			r.holds(0, 3)
		})
	}
}

func TestAFailedCheckpointEndsWithItsLog(t *testing.T) {
	afterCheckpoint(t, func(r *rig) { r.disk.Fail(waltest.Fault{Match: isSyncOfA}) }, func(r *rig) {
		require.NoError(r.t, r.DeleteLog("a"))
		require.NoError(r.t, r.Err())
	})
}

func TestLostFilesAreNoFailedCheckpointAndHideNone(t *testing.T) {
	lose := func(r *rig) { r.disk.Fail(waltest.Fault{Match: isSyncOfA, Err: fs.ErrNotExist}) }
	afterCheckpoint(t, lose, func(r *rig) {
		require.NoError(r.t, r.Err())
		require.Error(r.t, r.a().Stats().Err)

		r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool {
			return c.Op == waltest.Sync && strings.Contains(filepath.ToSlash(c.Name), "logs/1/1/wal")
		}})
		_, err := try(allPartitions(r.Engine)[1], batchAt(3, 1), Conditions{})
		require.NoError(r.t, err)
		time.Sleep(time.Minute)
		requireReason(r.t, reason.Failed, r.Err())
	})
}

// A thin volume fails a sync in this way. The pages are dropped, so free space does not help.
func TestMemberStopsIfTheSyncOfACheckpointFindsNoSpace(t *testing.T) {
	withTunedFleet(t, 3, tuning{sharing: journal.Always}, nil, func(f *fleet) {
		a := f.leader()
		a.fill(1, 1)
		time.Sleep(time.Minute)
		a.disk.Fail(waltest.Fault{Match: isSyncOfA, Err: syscall.ENOSPC})
		a.fill(1, 1)
		f.await("the member to stop", func() bool { return a.Err() != nil })
		require.ErrorContains(f.t, a.Err(), "a checkpoint has failed")
		a.crash()
		a.start()
		f.hold(0, 2)
	})
}

func TestAQuotaShowsFromTheFirstRefusedWriteUntilItIsLifted(t *testing.T) {
	for name, write := range map[string]func(r *rig) error{
		"an append":      func(r *rig) error { return errorOf(try(r.a(), batchAt(0, 1000), Conditions{})) },
		"a first append": func(r *rig) error { return errorOf(try(partitionOf(t, r.Engine, "wide"), batchAt(0, 1), Conditions{})) },
		"a new log":      func(r *rig) error { return errorOf(r.CreateLog("b", nil)) },
	} {
		r := simulated(t, small())
		_, err := r.CreateLog("wide", &pb.LogConfig{Partitions: 100})
		require.NoError(t, err)
		grows := func(c waltest.Call) bool {
			return c.Changes() && !slices.Contains([]waltest.Op{waltest.Sync, waltest.SyncDir, waltest.Remove, waltest.Truncate}, c.Op)
		}
		r.disk.Fail(waltest.Fault{Match: grows, Sticky: true, Err: syscall.EDQUOT})
		requireReason(t, reason.NoSpace, write(r))
		require.ErrorContains(t, r.Full(), "check its quotas", name)
		r.dir.Space.Recheck()
		requireReason(t, reason.NoSpace, r.Full())

		r.disk.Fail(waltest.Fault{At: -1})
		require.NoError(t, r.Maintain(ctx))
		require.NoError(t, r.Full(), name)
		require.NotContains(t, r.names("data"), "trial")
		require.NoError(t, write(r), name)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// slowCalls is a network on which no call gets its answer in time.
type slowCalls struct{ Network }

func (slowCalls) Call(ctx context.Context, _ *pb.Peer, _ *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestOnlyAMemberInContactIsSlow(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		states := func() (all []string) {
			for _, m := range a.Status(ctx).Members {
				all = append(all, fmt.Sprintf("live=%t slow=%t", m.Live, m.Slow))
			}
			return all
		}
		const up, slow, down = "live=true slow=false", "live=false slow=true", "live=false slow=false"
		require.Equal(f.t, []string{up, up, up}, states())
		require.NoError(f.t, a.stop())
		a.options.Cluster.Network = slowCalls{a.options.Cluster.Network}
		a.start()
		time.Sleep(time.Second)
		require.Equal(f.t, []string{up, slow, slow}, states())

		b.isolate()
		require.Equal(f.t, []string{up, down, slow}, states(), "at once")
		a.cutOff(c)
		time.Sleep(4 * TickEvery)
		require.Equal(f.t, []string{up, down, down}, states(), "c still sends, but hears nothing")
	})
}

// isFailure reports whether the only crowded pool makes the health bad, once a peak would be over.
func (r *rig) isFailure() bool {
	r.t.Helper()
	time.Sleep(2 * share.LongestPeak)
	warnings := r.Usage().Warnings()
	require.Len(r.t, warnings, 1)
	return !share.IsNotice(warnings[0])
}

func TestAPoolOfTheCatalogIsAFailureOnlyWhileItRefusesClients(t *testing.T) {
	settings := &pb.LogConfig{KafkaConfigs: map[string]string{"k": strings.Repeat("v", 32_000)}}
	for name, add := range map[string]func(r *rig, name string) error{
		"groups":   func(r *rig, name string) error { return r.CommitOffsets(name, wordy(20)) },
		"settings": func(r *rig, name string) error { return errorOf(r.CreateLog(name, settings)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, Options{Memory: 1 << 30}, &pb.LogConfig{Partitions: 20})
			n := 0
			for ; len(r.Usage().Warnings()) == 0; n++ {
				require.NoError(t, add(r, fmt.Sprint("n", n)))
			}
			require.False(t, r.isFailure(), name)
			for add(r, fmt.Sprint("n", n)) == nil {
				n++
			}
			require.True(t, r.isFailure(), name)
			time.Sleep(share.Calm)
			require.False(t, r.isFailure(), name)
		})
	}
}

package migrate

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metrics"
	"github.com/hashicorp/raft-wal/verifier"
	"github.com/stretchr/testify/require"
)

// withVerifier is the manual's wrapper for the store of each node in a trial.
func withVerifier(store raft.LogStore, report verifier.ReportFn) *verifier.LogStore {
	isCheckpoint := func(e *raft.Log) (bool, error) { return e.Type == raft.LogBarrier, nil }
	logStore := verifier.NewLogStore(store, isCheckpoint, report, &metrics.NoOpCollector{})
	return logStore
}

// verifiedNode is a running node of a trial.
type verifiedNode struct {
	*raft.Raft
	fsm       raft.MockFSM
	transport *raft.InmemTransport
	reports   chan error
}

func startVerified(t *testing.T, id string, s store) *verifiedNode {
	n := &verifiedNode{reports: make(chan error, 8)}
	logStore := withVerifier(s, func(r verifier.VerificationReport) { n.reports <- r.Err })
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel, config.TrailingLogs = raft.ServerID(id), "off", 0
	_, n.transport = raft.NewInmemTransport(raft.ServerAddress(id))
	n.Raft = must(raft.NewRaft(config, &n.fsm, logStore, s, raft.NewInmemSnapshotStore(), n.transport))
	t.Cleanup(func() { require.NoError(t, errors.Join(n.Shutdown().Error(), logStore.Close())) })
	return n
}

func (n *verifiedNode) nextReport() error {
	select {
	case err := <-n.reports:
		return err
	case <-time.After(time.Minute): // of the bubble's clock
		return errors.New("the verifier has made no report")
	}
}

func TestTrialOnANonVoterLeavesTheClusterAsItWas(t *testing.T) {
	for _, joinsBySnapshot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			old, _ := rivals["raft-boltdb"](t.TempDir())
			voter, trial := startVerified(t, "voter", old), startVerified(t, "trial", ours(t, t.TempDir()))
			leader, address := voter.Raft, trial.transport.LocalAddr()
			voter.transport.Connect(address, trial.transport)
			members := raft.Configuration{Servers: []raft.Server{{ID: "voter", Address: "voter"}}}
			check(leader.BootstrapCluster(members).Error())
			<-leader.LeaderCh()
			check(leader.Apply([]byte("before"), 0).Error())
			var firstReport error
			if joinsBySnapshot {
				check(leader.Snapshot().Error())
				firstReport = verifier.ErrRangeMismatch
			}

			check(leader.AddNonvoter("trial", address, 0, 0).Error())
			check(leader.Barrier(0).Error()) // repeat this, for example once a minute
			require.Equal(t, firstReport, trial.nextReport())
			check(leader.Apply([]byte("during"), 0).Error())
			check(leader.Barrier(0).Error())
			require.NoError(t, trial.nextReport())
			synctest.Wait()
			require.Equal(t, voter.fsm.Logs(), trial.fsm.Logs())

			check(trial.Shutdown().Error()) // the cluster must not need it
			check(leader.Apply([]byte("after"), 0).Error())
			check(leader.RemoveServer("trial", 0, 0).Error())
			require.Len(t, voter.fsm.Logs(), 3)
			require.Equal(t, members, leader.GetConfiguration().Configuration())
		})
	}
}

// The verifier ignores DeleteRange, so its running checksum still has the replaced entry.
func TestVerifierFalselyReportsAReplacedEntryOnEitherStore(t *testing.T) {
	bolt, _ := rivals["raft-boltdb"](t.TempDir())
	for _, s := range []store{bolt, ours(t, t.TempDir())} {
		reports := make(chan error, 2)
		leader := withVerifier(raft.NewInmemStore(), nil)
		follower := withVerifier(s, func(r verifier.VerificationReport) { reports <- r.Err })
		check(follower.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}))
		check(follower.DeleteRange(2, 2))

		entries := []*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 2}, {Index: 3, Term: 2, Type: raft.LogBarrier}, {Index: 4, Term: 2, Type: raft.LogBarrier}}
		check(leader.StoreLogs(entries))
		check(follower.StoreLogs(entries[1:3]))
		require.ErrorContains(t, <-reports, "in-flight corruption")
		check(follower.StoreLogs(entries[3:]))
		require.NoError(t, <-reports)
		check(errors.Join(leader.Close(), follower.Close()))
	}
}

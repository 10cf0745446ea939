package hashiraft

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func configOf(id string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID, c.LogOutput, c.LogLevel = raft.ServerID(id), io.Discard, "off"
	return c
}

func membersOf(ids ...string) (c raft.Configuration) {
	for _, id := range ids {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	return c
}

// dying is a store whose process dies before DeleteRange.
type dying struct{ *Store }

func (dying) DeleteRange(_, _ uint64) error { return errors.New("killed") }

// follow runs a follower while lead talks to it.
func follow(t *testing.T, s Source, snapshots raft.SnapshotStore, lead func(*raft.InmemTransport)) {
	_, leader := raft.NewInmemTransport("leader")
	_, follower := raft.NewInmemTransport("follower")
	leader.Connect("follower", follower)
	r := must(raft.NewRaft(configOf("follower"), new(history), s, s, snapshots, follower))
	defer func() { require.NoError(t, r.Shutdown().Error()) }()
	lead(leader)
}

var fromLeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}

// install sends a snapshot that ends with entry 50 of term 2.
func install(t *testing.T, leader *raft.InmemTransport) {
	var answer raft.InstallSnapshotResponse
	require.NoError(t, leader.InstallSnapshot("follower", "follower", &raft.InstallSnapshotRequest{
		RPCHeader: fromLeader, SnapshotVersion: 1, Term: 2, LastLogIndex: 50, LastLogTerm: 2,
		Configuration: raft.EncodeConfiguration(membersOf("leader", "follower")), ConfigurationIndex: 1,
	}, &answer, strings.NewReader("")))
	require.True(t, answer.Success)
}

// takesEntries sends the entries after that snapshot, as a new leader does. It would send the
// snapshot again if the follower refused them.
func takesEntries(t *testing.T, leader *raft.InmemTransport) bool {
	var answer raft.AppendEntriesResponse
	require.NoError(t, leader.AppendEntries("follower", "follower", &raft.AppendEntriesRequest{
		RPCHeader: fromLeader, Term: 2, PrevLogEntry: 50, PrevLogTerm: 2, Entries: entries(51, 53, 2),
	}, &answer))
	return answer.Success
}

func TestFollowerKilledAfterASnapshotNeedsNoSecondOne(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for _, last := range []uint64{22, 49, 50, 70} {
			synctest.Test(t, func(t *testing.T) {
				s, snapshots := k.create(t, last), raft.NewInmemSnapshotStore()
				follow(t, dying{s.Store}, snapshots, func(leader *raft.InmemTransport) { install(t, leader) })

				follow(t, s.losePower().Store, snapshots, func(leader *raft.InmemTransport) {
					require.False(t, takesEntries(t, leader), "without the snapshot store, last index %d", last)
				})

				s.snapshots = snapshots
				s.losePower().has(entries(1, min(last, 49), 1))
				require.ErrorIs(t, s.StoreLogs(entries(52, 52, 2)), ErrIndex)
				follow(t, s.Store, snapshots, func(leader *raft.InmemTransport) {
					require.True(t, takesEntries(t, leader), "last index %d", last)
				})
				s.losePower().has(entries(51, 53, 2))
			})
		}
	})
}

func TestFollowerWithAStaleSuffixNeedsNoSecondSnapshot(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for _, stale := range []span{{1, 51}, {1, 70}, {50, 52}, {51, 70}} {
			synctest.Test(t, func(t *testing.T) {
				s := k.create(t, 0).add(stale.first, stale.last, 1)
				s.snapshots = raft.NewInmemSnapshotStore()
				if stale.first > 1 { // raft starts only if a snapshot has the entries before
					sink := must(s.snapshots.Create(1, stale.first-1, 1, membersOf("leader", "follower"), 1, new(raft.InmemTransport)))
					require.NoError(t, sink.Close())
				}
				follow(t, s.reopen().Store, s.snapshots, func(leader *raft.InmemTransport) {
					install(t, leader)
					require.True(t, takesEntries(t, leader), "the follower wants another snapshot, with the entries %v", stale)
				})
				s.has(entries(51, 53, 2)).losePower().has(entries(51, 53, 2))
			})
		}
	})
}

func TestStandInsAreNoCommandsAndFollowTheNewestSnapshot(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 70)
		s.snapshots = raft.NewInmemSnapshotStore()
		s.reopen()
		for _, index := range []uint64{50, 69, 70, 80} {
			require.NoError(t, must(s.snapshots.Create(1, index, 2, membersOf("a"), 1, new(raft.InmemTransport))).Close())
			s.delete(1, 70).has()
			terms, want := map[uint64]uint64{}, map[uint64]uint64{}
			if index < 70 {
				want[index], want[index+1] = 2, 0
			}
			for i := range uint64(90) {
				var e raft.Log
				if err := s.GetLog(i, &e); err != raft.ErrLogNotFound {
					require.NoError(t, err)
					require.Greater(t, e.Type, raft.LogConfiguration, "raft would apply the stand-in")
					terms[e.Index] = e.Term
				}
			}
			require.Equal(t, want, terms, "snapshot %d", index)
		}
	})
}

func TestSnapshotThatWasNotNeededDeletesNoEntry(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for term, want := range map[uint64][]*raft.Log{1: nil, 2: entries(1, 70, 2)} {
			synctest.Test(t, func(t *testing.T) {
				s := k.create(t, 0).add(1, 70, term)
				s.snapshots = raft.NewInmemSnapshotStore()
				follow(t, s.reopen().Store, s.snapshots, func(leader *raft.InmemTransport) { install(t, leader) })
				s.has(want).losePower().has(want)
			})
		}
	})
}

func TestSnapshotThatArrivesTwiceDeletesNoEntryOfTheLeader(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for term, want := range map[uint64][]*raft.Log{1: nil, 2: entries(51, 53, 2)} {
			synctest.Test(t, func(t *testing.T) {
				s := k.create(t, 0).add(51, 53, term)
				s.snapshots = raft.NewInmemSnapshotStore()
				s.reopen()
				sink := must(s.snapshots.Create(1, 50, 2, membersOf("leader", "follower"), 1, new(raft.InmemTransport)))
				require.NoError(t, sink.Close())
				follow(t, s.Store, s.snapshots, func(leader *raft.InmemTransport) { install(t, leader) })
				s.has(want).losePower().has(want)
			})
		}
	})
}

func TestSingleNodeSnapshotsRestoresAndRecovers(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			snapshots, config := raft.NewInmemSnapshotStore(), configOf("a")
			config.TrailingLogs = 2
			s := k.create(t, 0)
			s.snapshots = snapshots
			_, transport := raft.NewInmemTransport("a")
			run := func(want string, then func(r *raft.Raft)) {
				h := new(history)
				r := must(raft.NewRaft(config, h, s.losePower().Store, s.Store, snapshots, transport))
				defer func() { require.NoError(t, r.Shutdown().Error()) }()
				<-r.LeaderCh()
				require.NoError(t, r.Barrier(0).Error())
				require.Equal(t, want, h.String())
				then(r)
			}

			require.False(t, must(raft.HasExistingState(s, s, snapshots)))
			require.NoError(t, raft.BootstrapCluster(config, s, s, snapshots, transport, membersOf("a")))
			run("", func(r *raft.Raft) {
				require.NoError(t, r.Apply([]byte("x"), 0).Error())
				require.NoError(t, r.Snapshot().Error())
				require.NoError(t, r.Apply([]byte("y"), 0).Error())
			})
			run("4=x 5=y ", func(r *raft.Raft) {
				require.NoError(t, r.Restore(&raft.SnapshotMeta{Version: 1, Index: 100, Size: 7}, strings.NewReader("backup "), time.Hour))
				require.NoError(t, r.Apply([]byte("z"), 0).Error())
			})
			require.NoError(t, raft.RecoverCluster(config, new(history), s.losePower(), s, snapshots, transport, membersOf("a")))
			run("backup 103=z ", func(*raft.Raft) {})
		})
	})
}

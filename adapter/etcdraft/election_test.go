package etcdraft_test

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal/waltest"
)

// candidate is node 1 of three, in term 1. Each sync of its disk takes a second.
type candidate struct {
	*raft.RawNode
	*etcdraft.Appender
	t     *testing.T
	disk  *waltest.Disk
	stuck chan time.Duration // from Hooks.Stuck
}

func withCandidate(t *testing.T, preVote bool, test func(candidate)) {
	synctest.Test(t, func(t *testing.T) {
		d, stuck := waltest.New(512), make(chan time.Duration, 1)
		o := on(d)
		o.Log.Hooks.Stuck = func(age time.Duration) {
			select {
			case stuck <- age:
			default:
			}
		}
		s := open(t, o)
		require.NoError(t, s.Save(etcdraft.NewGroup(voters(1, 2, 3), nil)))
		rest()
		d.SetSyncTime(time.Second)
		test(candidate{must(raft.NewRawNode(&raft.Config{
			ID: 1, Storage: s, Applied: 1, AsyncStorageWrites: true, PreVote: preVote, Logger: quiet{},
			HeartbeatTick: 1, ElectionTick: 10, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
		})), etcdraft.NewAppender(s), t, d, stuck})
	})
}

// save returns the MsgStorageAppend of the next Ready.
func (c candidate) save() *pb.Message {
	messages := c.Ready().Messages
	return messages[len(messages)-1]
}

// durable returns what a power loss would leave now.
func (c candidate) durable() string { return dump(open(c.t, on(c.disk.State().Oldest().Disk()))) }

// win steps the votes of both other nodes.
func (c candidate) win() {
	for from := uint64(2); from <= 3; from++ {
		must(0, c.Step(&pb.Message{Type: pb.MsgVoteResp.Enum(), From: &from, Term: new(uint64(2))}))
	}
}

func types(messages []*pb.Message) (list []pb.MessageType) {
	for _, m := range messages {
		list = append(list, m.GetType())
	}
	return list
}

func TestSubmitHoldsRequestsForVotesWithoutAWait(t *testing.T) {
	withCandidate(t, false, func(c candidate) {
		start := time.Now()
		require.NoError(c.t, c.Campaign())
		require.Empty(c.t, must(c.Submit(c.Ready().Messages)), "sent before the term is durable")
		require.Empty(c.t, responses(c.Appender))
		require.Zero(c.t, time.Since(start))
		<-c.Done()
		require.Equal(c.t, []pb.MessageType{pb.MsgVote, pb.MsgVote, pb.MsgVoteResp}, types(must(c.Responses())))
		require.Contains(c.t, c.durable(), "term 2, vote 1")

		c.win()
		require.Equal(c.t, []pb.MessageType{pb.MsgApp, pb.MsgApp}, types(must(c.Submit(c.Ready().Messages))))
	})
}

func TestBadSubmitOfAPartOfAReady(t *testing.T) {
	withCandidate(t, false, func(c candidate) {
		require.NoError(c.t, c.Campaign())
		messages := c.Ready().Messages
		require.ErrorContains(c.t, errOf(c.Submit(messages[:1])), "pass all Messages of a Ready")
		require.ErrorIs(c.t, errOf(c.Submit(messages[1:])), etcdraft.ErrInvalid)
	})
}

// A vote may arrive after a restart. It must not elect the node without the entries that earned it.
func TestAppendLetsOnlyADurableLogCampaign(t *testing.T) {
	withCandidate(t, true, func(c candidate) {
		one, start := new(uint64(1)), time.Now()
		require.NoError(c.t, c.Step(&pb.Message{
			Type: pb.MsgApp.Enum(), From: new(uint64(2)), Term: one, Index: one, LogTerm: one, Entries: entries(2, 1),
		}))
		require.NoError(c.t, c.Append(c.save()))
		require.Zero(c.t, time.Since(start))
		require.NoError(c.t, c.Campaign())
		require.NoError(c.t, c.Append(c.save()))
		require.Contains(c.t, c.durable(), "2/1", "the entry is not durable")
	})
}

func TestAppendOnAnotherGoroutineHoldsTheNewLeader(t *testing.T) {
	withCandidate(t, false, func(c candidate) {
		require.NoError(c.t, c.Campaign())
		m, result := c.save(), make(chan error, 1)
		go func() { result <- c.Append(m) }()
		synctest.Wait()
		c.win()
		require.Contains(c.t, c.durable(), "term 2, vote 1", "leads before the term is durable")
		require.NoError(c.t, <-result)
	})
}

func TestCandidateWithALostVoteDoesNotLead(t *testing.T) {
	withCandidate(t, false, func(c candidate) {
		c.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
		require.NoError(c.t, c.Campaign())
		m, result := c.save(), make(chan error, 1)
		go func() { result <- c.Append(m) }()
		synctest.Wait()
		require.Panics(c.t, c.win)
		require.ErrorIs(c.t, <-result, syscall.EIO)
	})
}

func TestLeaderResignsWhileItsDiskHangs(t *testing.T) {
	withCandidate(t, false, func(c candidate) {
		require.NoError(c.t, c.Campaign())
		must(c.Submit(c.Ready().Messages))
		<-c.Done()
		must(c.Responses())
		c.win()
		c.disk.SetSyncTime(time.Hour)
		must(c.Submit(c.Ready().Messages)) // with the first entry of the term
		require.NoError(c.t, c.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: new(uint64(3)), Term: new(uint64(2)), Index: new(uint64(2))}))

		select {
		case <-c.Done():
			c.t.Fatal("the sync has ended without a call of Hooks.Stuck")
		case <-c.stuck:
			c.TransferLeader(3)
		}
		require.Contains(c.t, types(must(c.Submit(c.Ready().Messages))), pb.MsgTimeoutNow)
	})
}

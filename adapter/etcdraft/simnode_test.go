package etcdraft_test

import (
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"slices"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

var stateTable = crc64.MakeTable(crc64.ISO)

// simNode is a node from one start to the next power loss. It has the loop of the package comment.
type simNode struct {
	*sim
	id       uint64
	disk     *waltest.Disk
	storage  opened
	appender *etcdraft.Appender
	raft     *raft.RawNode

	doom            int // the tick of a planned power loss; -1: there is none
	syncTicks, thaw int // see freeze

	inbox     []*pb.Message
	todo      []*pb.Message // of a Ready or of Responses
	appending chan error    // gets the result of an Append; nil: none is under way
	saving    chan error    // the same for a snapshot

	applied, state uint64 // the state is a checksum of the entries
	saved          uint64 // the index of the newest snapshot

	term, vote uint64               // of the last MsgStorageAppend
	last       uint64               // the index of its last entry
	written    map[uint64]*pb.Entry // since the start, by index
}

func (s *sim) boot(id uint64, d *waltest.Disk) *simNode {
	o := on(d)
	o.Files, o.Log.SegmentSize = lateRename{d}, 8<<10
	storage, err := s.kind.try(o)
	s.check(err)
	n := &simNode{
		sim: s, id: id, disk: d, storage: storage, appender: etcdraft.NewAppender(storage.Storage),
		doom: -1, written: map[uint64]*pb.Entry{},
	}
	if s.now == 0 && !s.storm {
		s.check(storage.Save(etcdraft.NewGroup(voters([]uint64{1, 2, 3, 4, 5}[:len(s.nodes)]...), make([]byte, 8))))
	}
	snap, err := storage.Snapshot()
	s.check(err)
	n.restore(snap)
	n.last = must(storage.LastIndex())
	n.raft = must(raft.NewRawNode(&raft.Config{
		ID: id, Storage: storage, Applied: n.applied, AsyncStorageWrites: true, Logger: quiet{},
		PreVote: s.preVote, CheckQuorum: s.checkQuorum, HeartbeatTick: 3, ElectionTick: electionTicks,
		MaxSizePerMsg: 64, MaxInflightMsgs: 16,
	}))
	synctest.Wait()
	n.pickSyncTime(10)
	return n
}

// pickSyncTime gives the disk a new speed. In that many cases of a hundred it is slow.
func (n *simNode) pickSyncTime(slow float64) {
	if n.syncTicks = 1; n.chance(slow) {
		n.syncTicks += n.IntN(2 * electionTicks)
	}
}

// freeze comes before each call that may write. All syncs then hang until just before the tick
// n.thaw, when the disk does all its work at once. So the result does not depend on the order of
// the log's goroutines.
func (n *simNode) freeze() {
	if n.thaw <= n.now {
		n.thaw = n.now + n.syncTicks
	}
	n.disk.SetSyncTime(time.Duration(n.thaw-n.now)*tickTime - tickTime/2)
}

// lateRename lets a snapshot wait for the saves that a thaw has released with it.
type lateRename struct{ files.FS }

func (f lateRename) Rename(from, to string) error {
	time.Sleep(time.Microsecond)
	return f.FS.Rename(from, to)
}

// campaigns reports whether the node has voted for itself, and its disk does not have that yet.
func (n *simNode) campaigns() bool {
	if n.vote != n.id {
		return false
	}
	return n.storage.meta().Term < n.term
}

// turn is the work of one tick. While Append waits, the loop stands still.
func (n *simNode) turn() {
	if !n.drain() {
		return
	}
	if n.chance(85) { // otherwise finished and unfinished saves meet in the Appender
		var err error
		n.todo, err = n.appender.Responses()
		if n.check(err); !n.drain() {
			return
		}
	}
	n.snapshotIfDue()

	for _, m := range n.inbox {
		_ = n.raft.Step(m) // an error is like a lost message
	}
	n.inbox = n.inbox[:0]
	status := n.raft.BasicStatus()
	if status.RaftState == raft.StateLeader {
		n.lead()
	}
	if n.appender.Done() == nil || status.RaftState != raft.StateCandidate {
		n.raft.Tick()
	}
	n.drain()
}

// lead proposes entries, above all at the start of a term, and rarely hands the leadership over.
func (n *simNode) lead() {
	if e := n.written[n.last]; e.GetTerm() != n.term || len(e.GetData()) == 0 || n.chance(15) {
		_ = n.raft.Propose(fmt.Appendf(nil, "%d@%d", n.id, n.now)) // it fails during a transfer
	}
	other := uint64(1 + n.IntN(len(n.nodes)))
	if n.chance(30) {
		n.raft.ReportSnapshot(other, raft.SnapshotFailure) // raft ignores it unless one is under way
	}
	if n.storm && n.chance(3) {
		n.raft.TransferLeader(other)
	}
}

// drain handles all work of raft. It returns false if an Append has not returned yet.
func (n *simNode) drain() bool {
	for n.ended(&n.appending) {
		switch {
		case len(n.todo) > 0:
			m := n.todo[0]
			n.todo = n.todo[1:]
			n.route(m)
		case n.raft.HasReady():
			n.ready(n.raft.Ready())
		default:
			return true
		}
	}
	return false
}

// ended reports whether no call is under way that sends its result to that channel.
func (n *simNode) ended(result *chan error) bool {
	if len(*result) > 0 {
		n.check(<-*result)
		*result = nil
	}
	return *result == nil
}

// begin makes a call on a goroutine of its own, and returns when that ends or waits for the disk.
func (n *simNode) begin(call func() error) chan error {
	n.freeze()
	result := make(chan error, 1)
	n.background.Go(func() { result <- call() })
	synctest.Wait()
	return result
}

func (n *simNode) ready(rd raft.Ready) {
	n.observe(rd)
	if n.todo = rd.Messages; !n.appends {
		n.freeze()
		var err error
		n.todo, err = n.appender.Submit(rd.Messages)
		n.check(err)
		synctest.Wait()
	}
}

func (n *simNode) route(m *pb.Message) {
	switch m.GetTo() {
	case raft.LocalAppendThread:
		n.appending = n.begin(func() error { return n.appender.Append(m) })
	case raft.LocalApplyThread:
		for _, e := range m.GetEntries() {
			n.apply(e)
		}
		n.todo = slices.Concat(m.GetResponses(), n.todo)
	case n.id:
		if !raft.IsEmptySnap(m.GetSnapshot()) {
			n.restore(m.GetSnapshot())
			n.tally["installs"]++
		}
		n.check(n.raft.Step(m))
	default:
		n.send(m)
	}
}

// observe notes what the node knows to be committed, which it may never get to apply.
func (n *simNode) observe(rd raft.Ready) {
	if rd.SoftState != nil {
		if n.ambush(n, rd.RaftState); rd.RaftState == raft.StateLeader {
			n.tally["elections"]++
			n.wins[n.raft.BasicStatus().GetTerm()]++
		}
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		clear(n.written)
		n.last = rd.Snapshot.GetMetadata().GetIndex()
	}
	for _, e := range rd.Entries {
		if e.GetIndex() <= n.last {
			n.tally["replacements"]++
		}
		n.written[e.GetIndex()], n.last = e, e.GetIndex()
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		n.term, n.vote, n.highest = rd.GetTerm(), rd.GetVote(), max(n.highest, rd.GetCommit())
		if e := n.written[rd.GetCommit()]; e != nil {
			n.committed(n, e)
		}
	}
}

func (n *simNode) apply(e *pb.Entry) {
	n.require(e.GetIndex() == n.applied+1, "node %d applies entry %d after %d", n.id, e.GetIndex(), n.applied)
	n.committed(n, e)
	n.applied, n.state = e.GetIndex(), crc64.Update(n.state+e.GetTerm(), stateTable, e.GetData())
	n.reached(n)
}

func (n *simNode) restore(snap *pb.Snapshot) {
	index := snap.GetMetadata().GetIndex()
	n.applied, n.saved, n.state = index, index, binary.LittleEndian.Uint64(snap.GetData())
	n.reached(n)
}

func (n *simNode) snapshotIfDue() {
	if !n.ended(&n.saving) || n.applied < n.saved+8 {
		return
	}
	index, data, kept := n.applied, binary.LittleEndian.AppendUint64(nil, n.state), n.Uint64N(3)
	n.saved = index
	n.tally["compactions"]++
	n.saving = n.begin(func() error {
		err := n.storage.CreateSnapshot(index, nil, data)
		if err == nil {
			err = n.storage.Compact(index - kept)
		}
		if err == raft.ErrSnapOutOfDate || err == raft.ErrCompacted {
			return nil // a snapshot of the leader was faster
		}
		return err
	})
}

package partition

import (
	"slices"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/dedup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/aborts"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// A tracker has the state of a partition in memory: the committed entries, the proposals after them, and the
// leader. It does no I/O, so a holder of its lock never waits for the disk.
//
// An entry of this server is in one of three states:
//
//	           CommitUpTo, or Apply of that entry
//	proposed ──────────────────────────────────────> committed
//	    │      Abort, or Apply of a later term
//	    └──────────────────────────────────────────> aborted
//
// A proposed entry has its offsets and its sequence, so the next append can follow it without waiting
// for a sync. Readers see it only once it is committed. An entry of another leader is never proposed
// here, and Apply commits it directly.
//
// The following holds:
//
//   - The proposals continue the committed state without a gap, and are committed oldest first.
//   - An abort takes all proposals, because each was checked against those before it. Their offsets and
//     sequences are then free again.
//   - An entry is proposed only if the leadership has not changed since its checks began. Otherwise the checks
//     may have counted on proposals that were aborted meanwhile.
//   - An entry is in the committed state before its proposal is resolved. So a writer can read its own append.
type tracker struct {
	mu struct {
		sync.Mutex
		committed   committed.State
		proposals   proposals
		unsavedCost int64 // the sum of ondisk.ReplayCost for the entries after the last checkpoint

		lead         Leadership
		epoch        uint64    // lead.Term, or LocalTerm before the first SetLeader
		leaderLostAt time.Time // when a known leader last ceased to lead

		closed  error // the cause of Refuse; nil while the partition serves calls
		waiters waiters
	}
}

func newTracker() *tracker {
	t := new(tracker)
	t.mu.committed = committed.Empty()
	t.mu.proposals.producers = dedup.Table{}
	t.mu.epoch = LocalTerm
	return t
}

// load sets the state that a replay has built at that cost.
func (t *tracker) load(s committed.State, cost int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.committed = s
	t.mu.unsavedCost = cost
}

// replace replaces the committed state, but keeps a higher start offset.
func (t *tracker) replace(s committed.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.Start = max(s.Start, t.mu.committed.Start)
	t.mu.committed = s
	t.mu.waiters.wake()
}

// raiseStart notes that the files have no records below start, even if no trim entry says so.
func (t *tracker) raiseStart(start uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.committed.Start = max(t.mu.committed.Start, start)
}

// SetLeader announces a change of the leadership. The partition takes appends while l.Here is true.
func (t *tracker) SetLeader(l Leadership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.mu.lead.Leader; old != 0 && old != l.Leader {
		t.mu.leaderLostAt = time.Now()
	}
	t.mu.lead = l
	t.mu.epoch = l.Term
	t.mu.waiters.wake()
}

func (t *tracker) leadership() Leadership {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.lead
}

// Refuse makes all later calls return cause. nil ends that.
func (t *tracker) Refuse(cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.closed = cause
	t.mu.waiters.wake()
}

// refusal returns the cause of Refuse, or nil.
func (t *tracker) refusal() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.closed
}

// The steps of an append, in their order.

// end returns the position that the next entry follows, and the leadership for which that is true.
func (t *tracker) end() (at committed.Position, lead Leadership, closed error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.proposals.end(&t.mu.committed), t.mu.lead, t.mu.closed
}

// deliveryTime is how long Kafka's producer tries to deliver a batch by default.
const deliveryTime = 2 * time.Minute

// checkSequence returns an error if a batch of count records is out of its producer's turn. If the batch is a
// repetition, it returns the original. It also returns the original's proposal, unless that is committed.
func (t *tracker) checkSequence(where string, c Conditions, count uint32) (*dedup.Batch, *Proposal, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.mu.proposals.producer(&t.mu.committed, dedup.Key{ID: c.Producer.ID, Owner: c.Owner})
	if known == (dedup.Producer{}) && c.Transaction != nil && t.mu.committed.Transactions.OpenOf(c.Producer.ID).Number != 0 {
		return nil, nil, reason.New(reason.SequenceGap,
			"%s has too many producers, and has forgotten this one within its transaction: abort that", where)
	}
	if c.Resume && known == (dedup.Producer{}) && time.Since(t.mu.leaderLostAt) > deliveryTime {
		return nil, nil, nil
	}
	original, err := known.Check(where, c.Producer, count)
	if original == nil {
		return nil, nil, err
	}
	return original, t.mu.proposals.batchAt(original.Base), nil
}

// propose returns the present leadership. If that is still lead, it adds a proposal and calls queue, under the lock.
func (t *tracker) propose(proposal *Proposal, lead Leadership, queue func(*Proposal)) Leadership {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.lead == lead {
		t.mu.proposals.add(&t.mu.committed, proposal)
		queue(proposal)
	}
	return t.mu.lead
}

// SetPending is for a committer that appends the entry only after Write has returned.
func (t *tracker) SetPending(proposal *Proposal, pending wal.Pending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	proposal.Pending = pending
}

// CommitUpTo commits the proposals whose Pending is at or below an LSN.
func (t *tracker) CommitUpTo(durable wal.LSN) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for {
		oldest := t.mu.proposals.oldest()
		if oldest == nil || oldest.Pending.Last > durable {
			return
		}
		t.commit(oldest.entry, oldest.size)
		t.mu.proposals.resolveOldest(nil)
	}
}

// apply is [Log.Apply]. notLeader makes the error for the proposals that the entry rules out.
func (t *tracker) apply(at storage.Location, lsn wal.LSN, e entry.Entry, notLeader func(Leadership) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.mu.committed.CheckNext(at, lsn, e); err != nil {
		return err
	}
	t.commit(e, e.Size())
	oldest := t.mu.proposals.oldest()
	if oldest == nil {
		return nil
	}
	switch {
	case e.Term > oldest.entry.Term: // terms never fall along a log, so no proposal can be committed now
		t.mu.proposals.abort(func(*Proposal) error { return notLeader(t.mu.lead) })
	case e.Term == oldest.entry.Term && e.Kind == oldest.entry.Kind: // raft's own entries have other kinds
		t.mu.proposals.resolveOldest(nil)
	}
	return nil
}

// commit shows the next entry to readers. The caller holds mu.
func (t *tracker) commit(e entry.Entry, size int) {
	t.mu.committed.Apply(e)
	t.mu.proposals.noteCommit(e.Header)
	t.mu.unsavedCost += ondisk.ReplayCost(size)
	t.mu.waiters.wake()
}

// Abort resolves all proposals with errors, and returns their number. cause runs under the lock.
func (t *tracker) Abort(cause func(*Proposal) error) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.proposals.abort(cause)
}

// The proposals, for a committer that waits for them.

// Newest returns the last proposal, or nil.
func (t *tracker) Newest() *Proposal {
	t.mu.Lock()
	defer t.mu.Unlock()
	if list := t.mu.proposals.list; len(list) > 0 {
		return list[len(list)-1]
	}
	return nil
}

// Proposals returns all proposals, in order.
func (t *tracker) Proposals() []*Proposal {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.mu.proposals.list)
}

// Overflow returns the oldest proposal, if the partition takes appends and more than limit bytes wait.
func (t *tracker) Overflow(limit int) *Proposal {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.proposals.bytes > limit && t.mu.lead.Here && t.mu.closed == nil {
		return t.mu.proposals.oldest()
	}
	return nil
}

// The committed state, for readers.

// Bounds implements [Partition].
func (t *tracker) Bounds() (Bounds, error) {
	b, _, err := t.view()
	return b, err
}

// view returns the bounds, the last entry that readers may see, and the cause of Refuse.
func (t *tracker) view() (bounds Bounds, last wal.LSN, closed error) {
	bounds, last, _, closed = t.viewWithAborts()
	return bounds, last, closed
}

// viewWithAborts also returns the index with all aborts of records below Bounds.Stable.
func (t *tracker) viewWithAborts() (bounds Bounds, last wal.LSN, roots aborts.Roots, closed error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := &t.mu.committed
	bounds = Bounds{
		Start:         s.Start,
		HighWatermark: s.Next,
		Next:          t.mu.proposals.end(s).Next,
		Epoch:         t.mu.epoch,
		Unstable:      s.Next - s.Stable(),
	}
	return bounds, s.LSN, s.Transactions.Aborts, t.mu.closed
}

// Committed returns the committed state, without the producers.
func (t *tracker) Committed() committed.State {
	t.mu.Lock()
	defer t.mu.Unlock()
	return committed.State{Position: t.mu.committed.Position, Start: t.mu.committed.Start}
}

// CommittedState returns the committed state, with the producers.
func (t *tracker) CommittedState() *pb.Checkpoint {
	t.mu.Lock()
	s := t.mu.committed.Clone()
	t.mu.Unlock()
	return s.Message()
}

// NoteAppends raises the time of each producer in last to that of its last batch here.
func (t *tracker) NoteAppends(last map[uint64]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, producer := range t.mu.committed.Producers {
		if at, wanted := last[key.ID]; wanted {
			last[key.ID] = max(at, producer.Last().Time)
		}
	}
}

func (t *tracker) counts() (producers int, aborted uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.mu.committed.Producers), t.mu.proposals.aborted
}

// Changed implements [Partition].
func (t *tracker) Changed() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.waiters.channel()
}

// Watch calls w.Wake when the partition next changes or closes, and then forgets w. Package kafka/fetch
// finds Watch and Unwatch by a type assertion.
func (t *tracker) Watch(w Watcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.waiters.add(w)
}

// Unwatch undoes Watch.
func (t *tracker) Unwatch(w Watcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.waiters.remove(w)
}

// The committed state, for snapshots and checkpoints.

func (t *tracker) snapshotAt(at committed.Position) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.committed.SnapshotAt(at)
}

func (t *tracker) needsCheckpoint(maxCost int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.unsavedCost >= maxCost && t.mu.closed == nil
}

// unsavedState returns a copy of the committed state, and the cost of the replay that saving it avoids.
// If the cost is 0, it returns no state.
func (t *tracker) unsavedState() (s committed.State, cost int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.unsavedCost == 0 {
		return committed.State{}, 0
	}
	return t.mu.committed.Clone(), t.mu.unsavedCost
}

// noteSaved takes the cost from unsavedState. The entries that were committed since that call stay unsaved.
func (t *tracker) noteSaved(cost int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.unsavedCost -= cost
}

package transact

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// The pause between two attempts at markers doubles from minPause to maxPause.
const (
	minPause = 10 * time.Millisecond
	maxPause = 500 * time.Millisecond

	warnAfter = 10 * time.Second
)

// awaitMarkers waits until the last transaction of an id has its markers, for as long as a request may wait.
func (c *Coordinator) awaitMarkers(ctx context.Context, name string) {
	t := c.table.Find(name)
	if !transactors.IsEnding(t) {
		return
	}
	select {
	case <-c.beginMarking(t):
	case <-time.After(patience):
	case <-ctx.Done():
	}
}

// beginMarking makes sure that a goroutine writes the markers of an ending transaction. It returns
// a channel that is closed when that goroutine ends.
func (c *Coordinator) beginMarking(t *pb.Transactor) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if done := c.mu.marking[t.Number]; done != nil {
		return done
	}
	if c.life.Err() != nil {
		return c.life.Done()
	}
	done := make(chan struct{})
	c.mu.marking[t.Number] = done
	go func() {
		c.markAll(t)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.mu.marking, t.Number)
		close(done)
	}()
	return done
}

// markAll returns once all partitions have the marker, or another coordinator must go on.
func (c *Coordinator) markAll(t *pb.Transactor) {
	warnAt := time.Now().Add(warnAfter)
	unmarked := t.Partitions
	if !transactors.IsCommitted(t) { // if a lost partition returns, it aborts its part as an orphan
		unmarked = slices.DeleteFunc(slices.Clone(unmarked), c.isLost)
	}
	for pause := minPause; c.checkLeads() == nil && c.table.ByNumber(t.Number).GetDecision() == t.Decision; pause = min(2*pause, maxPause) {
		var err error
		unmarked, err = c.markOnce(t, unmarked)
		if len(unmarked) == 0 {
			c.table.NoteMarked(t.Number, t.Decision)
			return
		}
		if !warnAt.IsZero() && time.Now().After(warnAt) {
			warnAt = time.Time{}
			c.config.Logs.Dir.Logger.Warn("a transaction is decided, and waits for a partition; so do its readers and its producer",
				"transactional_id", t.Name, "partitions", len(unmarked), "error", err)
		}
		select {
		case <-time.After(pause):
		case <-c.life.Done():
			return
		}
	}
}

// A share is the partitions that one member leads.
type share struct {
	leader partition.Leader
	groups []uint64

	unmarked []uint64 // after the call
	err      error
}

// markOnce asks each leader once. It returns the partitions that may still lack the marker, and one of the causes.
func (c *Coordinator) markOnce(t *pb.Transactor, groups []uint64) (unmarked []uint64, cause error) {
	byMember := map[uint64]*share{}
	for _, group := range groups {
		leader, err := c.leaderOf(group)
		switch {
		case reason.Of(err) == reason.NoSuchLog: // it needs no marker any more
		case err != nil:
			unmarked = append(unmarked, group)
			cause = err
		case byMember[leader.Peer.Id] == nil:
			byMember[leader.Peer.Id] = &share{leader: leader, groups: []uint64{group}}
		default:
			byMember[leader.Peer.Id].groups = append(byMember[leader.Peer.Id].groups, group)
		}
	}
	members := slices.Sorted(maps.Keys(byMember))
	var calls sync.WaitGroup
	for i, member := range members {
		if i == len(members)-1 {
			c.markShare(t, byMember[member])
		} else {
			calls.Go(func() { c.markShare(t, byMember[member]) })
		}
	}
	calls.Wait()
	for _, member := range members {
		unmarked = append(unmarked, byMember[member].unmarked...)
		cause = cmp.Or(cause, byMember[member].err)
	}
	return unmarked, cause
}

func (c *Coordinator) leaderOf(group uint64) (partition.Leader, error) {
	p, err := c.find(group)
	if err != nil {
		return partition.Leader{}, err
	}
	leader := p.managed().Leader()
	if leader.Peer == nil {
		return leader, reason.New(reason.NotLeader, "log %s, partition %d has no leader now", p.Log.Name, p.N)
	}
	return leader, nil
}

func (c *Coordinator) markShare(t *pb.Transactor, s *share) {
	call := &peerpb.TransactionCall{
		Action:     peerpb.TransactionCall_ABORT_MARKERS,
		Producer:   t.MarkedAs,
		Number:     t.Number,
		Decision:   t.Decision,
		Partitions: s.groups,
	}
	if transactors.IsCommitted(t) {
		call.Action = peerpb.TransactionCall_COMMIT_MARKERS
	}
	var answer *peerpb.TransactionAnswer
	answer, s.err = c.ask(c.life, s.leader, call)
	s.unmarked = answer.GetUnmarked()
	if s.err != nil && len(s.unmarked) == 0 {
		s.unmarked = s.groups
	}
}

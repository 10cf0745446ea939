package kafka

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/internal/budget"
)

// The epochs of a full request, which lists all its partitions. Both end the session that the
// request names. A request with any other epoch is incremental, and lists only changes.
const (
	beginSession = 0
	noSession    = -1
)

const interestCost = 304 // bytes that a partition of a session takes, without the name of its topic

// session is the partitions that a consumer fetches (KIP-227). A request looks only at those that
// are due, so an idle partition costs it nothing.
//
// A session belongs to one connection, because clients begin a new one after a network error anyway.
// A request without a session gets one with the id 0, which ends with its answer.
// franz-go and the Java client begin a session by themselves, and kcat 1.7.1 does not.
//
// A SASL login ends the session. The right to read is checked whenever a partition is due, so an idle
// partition reports a revoked right only at its next change.
//
// All sessions may take a quarter as much memory as the budget for answers, in addition to it. By default
// that is about 100,000 partitions, and half as many in one session. Beyond its caller's share, a consumer
// fetches without a session. A session that no longer fits gets FETCH_SESSION_ID_NOT_FOUND, and the client
// sends a full request.
type session struct {
	// Owned by the connection's writer.
	id, epoch int32                  // the epoch is that of the next request
	interests map[fetchKey]*interest // nil if the id is 0
	byID      bool
	size      int64          // of the interests, in bytes
	memory    budget.Booking // the largest size so far, since a map does not shrink
	ranks     uint64         // that it has given out; 0 if it has no partition

	woken chan struct{} // gets a value when mu.due stops being empty
	mu    struct {
		sync.Mutex // a partition takes it under its own lock
		due        []*interest
	}
}

// fetchKey is a partition as a request names it: by the name of its topic, or from version 13 on by the id.
type fetchKey struct {
	topicPartition
	id [16]byte
}

// interest is one partition of a session. Between two requests it is due, or else the consumer is at
// the end of the partition, knows its bounds, and the partition will call Wake.
type interest struct {
	fetchKey
	session *session
	due     bool // under session.mu

	from      int64 // the consumer's offset; only a request moves it
	maxBytes  int
	epoch     int32  // of the leader, as the consumer knows it
	lastEpoch int32  // of the record before from; consumers leave it at noEpoch
	end       int64  // the high watermark in the last answer; -1 before the first, and after an error
	start     int64  // the start offset in the last answer
	rank      uint64 // the lowest is read first
	forgotten bool
	led       bool   // by this server, at the last look
	name      string // of the topic, once its id has been found
	watched   watchable
	source    *source // nil unless the present request has looked at the partition
}

// watchable is a partition that can change. Only one that could not be opened lacks these methods.
// They are not in engine.Partition, because a watcher runs under the lock of the partition.
type watchable interface {
	Watch(interface{ Wake() })
	Unwatch(interface{ Wake() })
}

// sessionFor returns the session of req, with the changes of req applied.
func (c *conn) sessionFor(req *kmsg.FetchRequest) (*session, *kerr.Error) {
	named, byID := c.session != nil && c.session.id == req.SessionID, req.Version >= fetchByID
	switch {
	case req.SessionEpoch == beginSession:
		c.endSession()
		c.session = &session{id: 1 + rand.Int32N(math.MaxInt32), byID: byID, interests: map[fetchKey]*interest{}, woken: make(chan struct{}, 1)}
		c.session.memory.Budget, c.session.memory.Caller = c.sessions, c.out.Caller
		if c.session.update(req) {
			return c.session, nil
		}
		c.endSession()
	case req.SessionEpoch == noSession:
		if named {
			c.endSession()
		}
	case !named:
		return nil, kerr.FetchSessionIDNotFound
	case req.SessionEpoch != c.session.epoch:
		return nil, kerr.InvalidFetchSessionEpoch
	case byID != c.session.byID:
		return nil, kerr.FetchSessionTopicIDError
	case c.session.update(req):
		return c.session, nil
	case len(c.session.interests) == 0:
		c.endSession()
		return sessionless(req.Topics), nil
	default:
		c.endSession()
		return nil, kerr.FetchSessionIDNotFound
	}
	return sessionless(req.Topics), nil
}

// sessionless returns a session that ends with one request. Some clients send only such requests, so
// it takes few allocations and no lock.
func sessionless(topics []kmsg.FetchRequestTopic) *session {
	s := &session{woken: make(chan struct{}, 1)}
	for _, topic := range topics {
		all := make([]interest, len(topic.Partitions))
		s.mu.due = slices.Grow(s.mu.due, len(all))
		for i, p := range topic.Partitions {
			all[i] = interest{fetchKey: fetchKey{topicPartition{topic.Topic, p.Partition}, topic.TopicID}, session: s, due: true}
			all[i].set(&p)
			all[i].moveBack()
			s.mu.due = append(s.mu.due, &all[i])
		}
	}
	return s
}

func (c *conn) endSession() {
	if c.session == nil {
		return
	}
	for _, in := range c.session.interests {
		in.unwatch()
	}
	c.session.memory.Release()
	c.session = nil
}

// update applies req, and reports whether the session may go on. It must have a partition, and be
// within its caller's share. That share shrinks when other callers begin sessions.
func (s *session) update(req *kmsg.FetchRequest) bool {
	s.epoch = s.epoch%math.MaxInt32 + 1
	s.want(req.Topics)
	for _, topic := range req.ForgottenTopics {
		for _, n := range topic.Partitions {
			if in := s.interests[fetchKey{topicPartition{topic.Topic, n}, topic.TopicID}]; in != nil {
				in.unwatch()
				in.forgotten = true
				delete(s.interests, in.fetchKey)
				s.size -= in.cost()
			}
		}
	}
	return len(s.interests) > 0 && s.size <= s.memory.Budget.Limit/2 && // a lone booking has no limit
		s.memory.Grow(max(s.size-s.memory.Size(), 0), budget.TwoThirds) == nil
}

// want adds partitions, or sets their offsets and limits.
func (s *session) want(topics []kmsg.FetchRequestTopic) {
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			at := fetchKey{topicPartition{topic.Topic, p.Partition}, topic.TopicID}
			in := s.interests[at]
			if in == nil {
				in = &interest{fetchKey: at, session: s, end: -1}
				in.moveBack()
				s.interests[at] = in
				s.size += in.cost()
			}
			in.set(&p)
			in.Wake()
		}
	}
}

// takeDue returns the interests that are due, in the order in which to read them.
func (s *session) takeDue() []*interest {
	s.mu.Lock()
	due := s.mu.due
	s.mu.due = nil
	for _, in := range due {
		in.due = false
	}
	select {
	case <-s.woken:
	default:
	}
	s.mu.Unlock()
	due = slices.DeleteFunc(due, func(in *interest) bool { return in.forgotten })
	slices.SortFunc(due, func(a, b *interest) int { return cmp.Compare(a.rank, b.rank) })
	return due
}

func (in *interest) set(p *kmsg.FetchRequestTopicPartition) {
	in.from, in.maxBytes, in.epoch, in.lastEpoch = p.FetchOffset, int(p.PartitionMaxBytes), max(p.CurrentLeaderEpoch, noEpoch), max(p.LastFetchedEpoch, noEpoch)
}

// Wake makes the interest due.
func (in *interest) Wake() {
	s := in.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if in.due {
		return
	}
	in.due = true
	if s.mu.due = append(s.mu.due, in); len(s.mu.due) == 1 {
		s.woken <- struct{}{}
	}
}

// watch makes the interest due at the next change of p.
func (in *interest) watch(p engine.Partition) {
	w, _ := p.(watchable)
	if w != in.watched { // the log has been replaced
		in.unwatch()
	}
	if in.watched = w; w != nil {
		w.Watch(in)
	}
}

func (in *interest) unwatch() {
	if in.watched != nil {
		in.watched.Unwatch(in)
	}
}

// answer ends a request for this partition, and reports whether the result has news for the consumer.
func (in *interest) answer() bool {
	r, settled := &in.source.result, in.source.settled
	in.source = nil
	if in.session.id == 0 {
		in.unwatch()
		return true
	}
	if !settled {
		in.Wake()
	}
	if len(r.RecordBatches) > 0 { // so a busy partition cannot fill every answer
		in.moveBack()
	}
	news := len(r.RecordBatches) > 0 || r.ErrorCode != 0 || r.DivergingEpoch.EndOffset >= 0 || r.HighWatermark != in.end || r.LogStartOffset != in.start
	if in.end, in.start = r.HighWatermark, r.LogStartOffset; r.ErrorCode != 0 {
		in.end = -1 // the end of the error is news too
	}
	return news
}

func (in *interest) moveBack() {
	in.session.ranks++
	in.rank = in.session.ranks
}

func (in *interest) cost() int64 { return interestCost + int64(len(in.topic)) }

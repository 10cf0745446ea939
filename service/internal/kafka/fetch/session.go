package fetch

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// The epochs of a full request, which lists all its partitions. A request with any other epoch is incremental, and
// lists only changes.
const (
	beginSession = 0
	noSession    = -1
)

// session is the partitions that a consumer fetches (KIP-227). A request looks only at those that
// are due, so an idle partition costs it nothing. franz-go and the Java client begin a session by themselves,
// and kcat 1.7.1 does not.
//
// A session belongs to one connection, because clients begin a new one after a network error anyway. A connection
// has either no session, or one that awaits a certain epoch. The epoch of a request chooses the step:
//
//	beginSession     ends the session, and begins another that awaits epoch 1.
//	noSession        ends the session if the request names it.
//	the awaited one  changes the partitions of the session, which then awaits the next epoch.
//	any other        is refused, and changes nothing. So is an incremental request that names another session,
//	                 or switches between names and ids of topics.
//
// The epochs guarantee that both sides have applied the same changes. Only for that reason may an answer leave out
// the partitions without news. A request without a session gets one with the id 0, which ends with its answer.
//
// A session also ends with its last partition, with its connection, and at a SASL login. The right to read is checked
// whenever a partition is due, so an idle partition reports a revoked right only at its next change.
//
// All sessions may take a quarter as much memory as the budget for answers, in addition to it. By default
// that is about 100,000 partitions, and half as many in one session. Beyond its caller's share, a consumer
// fetches without a session. A session that no longer fits gets FETCH_SESSION_ID_NOT_FOUND, and the client
// sends a full request.
type session struct {
	// Owned by the connection's writer.
	id        int32
	nextEpoch int32
	byID      bool
	interests map[fetchKey]*interest // nil if the id is 0
	size      int64                  // of the interests, in bytes
	memory    budget.Booking         // the largest size so far, since a map does not shrink
	lastRank  uint64                 // that it has given out; 0 if it has had no partition

	// Partitions use these too, through Wake. woken gets a value when mu.due stops being empty, and takeDue empties
	// both under mu. So the send never blocks.
	woken chan struct{}
	mu    struct {
		sync.Mutex // a partition takes it under its own lock
		due        []*interest
	}
}

// sessionFor returns the session of req, with the changes of req applied.
func (a *API) sessionFor(req *kmsg.FetchRequest) (*session, *kerr.Error) {
	named := a.session != nil && a.session.id == req.SessionID
	byID := req.Version >= fetchByID
	switch {
	case req.SessionEpoch == beginSession:
		a.EndSession()
		a.session = &session{
			id:        1 + rand.Int32N(math.MaxInt32),
			byID:      byID,
			interests: map[fetchKey]*interest{},
			memory:    budget.Booking{Budget: a.Sessions, Caller: a.caller.Account()},
			woken:     make(chan struct{}, 1),
		}
	case req.SessionEpoch == noSession:
		if named {
			a.EndSession()
		}
		return sessionless(req.Topics), nil
	case !named:
		return nil, kerr.FetchSessionIDNotFound
	case req.SessionEpoch != a.session.nextEpoch:
		return nil, kerr.InvalidFetchSessionEpoch
	case byID != a.session.byID:
		return nil, kerr.FetchSessionTopicIDError
	}

	a.session.update(req)
	if len(a.session.interests) == 0 {
		a.EndSession()
		return sessionless(req.Topics), nil
	}
	booked := a.session.book()
	if booked {
		return a.session, nil
	}
	a.EndSession()
	if req.SessionEpoch == beginSession { // it lists all its partitions, so it needs no session
		return sessionless(req.Topics), nil
	}
	return nil, kerr.FetchSessionIDNotFound
}

// EndSession releases the connection's session, if it has one.
func (a *API) EndSession() {
	if a.session == nil {
		return
	}
	for _, in := range a.session.interests {
		in.unwatch()
	}
	a.session.memory.Release()
	a.session = nil
}

// sessionless returns a session that ends with one request. Some clients send only such requests, so
// it takes few allocations and no lock.
func sessionless(topics []kmsg.FetchRequestTopic) *session {
	s := &session{woken: make(chan struct{}, 1)}
	for _, topic := range topics {
		all := make([]interest, len(topic.Partitions))
		s.mu.due = slices.Grow(s.mu.due, len(all))
		for i, p := range topic.Partitions {
			all[i] = interest{fetchKey: fetchKey{wire.At(topic.Topic, p.Partition), topic.TopicID}, session: s, due: true}
			all[i].set(&p)
			all[i].moveBack()
			s.mu.due = append(s.mu.due, &all[i])
		}
	}
	return s
}

// update applies the changes of req. After the highest epoch comes 1.
func (s *session) update(req *kmsg.FetchRequest) {
	s.nextEpoch = s.nextEpoch%math.MaxInt32 + 1
	s.want(req.Topics)
	for _, topic := range req.ForgottenTopics {
		for _, n := range topic.Partitions {
			if in := s.interests[fetchKey{wire.At(topic.Topic, n), topic.TopicID}]; in != nil {
				in.unwatch()
				in.forgotten = true
				delete(s.interests, in.fetchKey)
				s.size -= in.cost()
			}
		}
	}
}

// book books the memory of the interests, and reports whether they are within the caller's share. That share shrinks
// when other callers begin sessions.
func (s *session) book() bool {
	if s.size > s.memory.Budget.Limit/2 { // the budget sets no limit for a lone booking
		return false
	}
	err := s.memory.Grow(max(s.size-s.memory.Size(), 0), budget.TwoThirds)
	return err == nil
}

// want adds partitions, or sets their offsets and limits.
func (s *session) want(topics []kmsg.FetchRequestTopic) {
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			at := fetchKey{wire.At(topic.Topic, p.Partition), topic.TopicID}
			in := s.interests[at]
			if in == nil {
				in = &interest{fetchKey: at, session: s, reportedEnd: -1}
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

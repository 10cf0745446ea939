package fetch

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// request is one Fetch. Each round adds the batches that have come since the last one.
type request struct {
	// Set before the first round.
	*Shared
	caller      *caller.Caller
	logs        *lookup.Logs
	fetchedLogs *recreated.Marks
	session     *session
	byID        bool
	servedBy    lookup.ServedBy
	likelySize  int // chooses the buffer for batches

	onlyCommitted bool // the isolation level is read_committed

	// The rounds change these.
	sources   []*source
	spare     []source     // so that many sources take one allocation
	batches   *wire.Buffer // of all sources; nil while there are none
	size      int          // of batches
	maxBytes  int          // for size
	answerNow bool         // waiting would not help: the answer is full or has an error
	starved   bool         // the budget or the caller's rate has had no room in time, so nothing more is read
}

// run makes rounds until it has minBytes, for up to wait. It fails only if the caller has lost its principal.
func (r *request) run(ctx context.Context, minBytes int, wait time.Duration) error {
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	// A throttled fetch is empty (KIP-219). It still waits, since not all clients pause by themselves.
	if err := r.Rate.Take(ctx, r.caller.Account(), 0, wait); err != nil {
		r.starved = true
	}
	for {
		r.round(ctx)
		if r.answerNow || r.size >= minBytes {
			return nil
		}
		select {
		case <-r.session.woken:
		case <-ctx.Done():
			return nil
		case <-timeout.C:
			return nil
		}
		if err := r.caller.Verify(); err != nil {
			return err
		}
	}
}

// round looks at each partition that is due.
func (r *request) round(ctx context.Context) {
	due := r.session.takeDue()
	for i, in := range due {
		if in.source == nil {
			r.begin(in, len(due)-i)
		}
		if err := r.fill(ctx, in.source); err != nil {
			r.fail(in.source, err)
		}
	}
	if !r.answerNow && r.size > 0 && r.caller.Answer.Short() {
		r.answerNow = true
	}
}

// begin gives in a source for the rest of the request. The round needs at most n more of them.
func (r *request) begin(in *interest, n int) {
	if len(r.spare) == 0 {
		r.spare = make([]source, n)
	}
	s := &r.spare[0]
	s.interest = in
	s.nextOffset = in.fetchOffset
	r.spare = r.spare[1:]
	in.source = s
	r.sources = append(r.sources, s)
}

// fail reports an error of s. If s has batches already, the client gets those, and its next request finds the error again.
func (r *request) fail(s *source, err error) {
	r.answerNow = true
	if len(s.result.RecordBatches) > 0 {
		return
	}
	// Clients repeat a fetch after KAFKA_STORAGE_ERROR, and do not report it.
	if !wire.HasCode(err) && reason.Of(err) == reason.Corrupt {
		err = wire.As(kerr.CorruptMessage, err)
	}
	s.result.ErrorCode = r.caller.Code(err)
}

// finish ends the request for all its sources, and returns the results that have news.
func (r *request) finish() (topics []kmsg.FetchResponseTopic) {
	results := make([]kmsg.FetchResponseTopicPartition, 0, len(r.sources))
	firstOfTopic := 0
	for _, s := range r.sources {
		hasNews := s.endRequest()
		if !hasNews {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != s.Topic || topics[len(topics)-1].TopicID != s.topicID {
			topics = append(topics, kmsg.FetchResponseTopic{Topic: s.Topic, TopicID: s.topicID})
			firstOfTopic = len(results)
		}
		results = append(results, s.result)
		topics[len(topics)-1].Partitions = results[firstOfTopic:]
	}
	return topics
}

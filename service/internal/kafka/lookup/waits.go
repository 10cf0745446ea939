package lookup

import (
	"context"
	"time"

	"github.com/tidemark/tidemark/service/reason"
)

const (
	// electionTime covers two rounds of an election.
	electionTime = 2 * time.Second

	// HandoverTime covers a few round trips with their syncs.
	HandoverTime = 250 * time.Millisecond
)

// requestState is what one request has waited for. A request may name thousands of partitions, and must not wait
// anew for each. The zero value is a new request.
type requestState struct {
	election, handover deadline

	askedMajority bool
	majorityErr   error // the outcome of that

	epochEnds map[epochOf]int64 // a request may ask for one search many times
}

// deadline bounds several waits together. The first one sets it.
type deadline struct{ at time.Time }

func (d *deadline) limit(ctx context.Context, total time.Duration) (context.Context, context.CancelFunc) {
	if d.at.IsZero() {
		d.at = time.Now().Add(total)
	}
	return context.WithDeadline(ctx, d.at)
}

// BeginRequest forgets the deadlines and the results of the last request.
func (l *Logs) BeginRequest() { l.request = requestState{} }

// WithElectionDeadline returns a context that ends when the request has waited long enough for elections.
func (l *Logs) WithElectionDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	return l.request.election.limit(ctx, electionTime)
}

// CatchUp returns nil once this server knows all logs that existed when the request came. Otherwise
// the reason is NotLeader. It asks the other members only once for each request.
func (l *Logs) CatchUp() error {
	if l.request.askedMajority || !l.engine.Clustered() {
		return l.request.majorityErr
	}
	// Not the request's context: a consumer may commit, and disconnect at once.
	ctx, cancel := l.WithElectionDeadline(context.Background())
	defer cancel()
	err := l.engine.Barrier(ctx)
	if err != nil && ctx.Err() != nil {
		err = reason.New(reason.NotLeader, "no majority of the members has answered within %v", electionTime)
	}
	l.request.askedMajority = true
	l.request.majorityErr = err
	return err
}

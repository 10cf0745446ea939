// Package fetch serves Fetch.
//
//	request.go   one request, which reads in rounds until it has enough or its time is up
//	source.go    what a request checks and reports for one partition
//	batches.go   copies batches into the answer, within the limits and the budget
//	aborted.go   lists the aborted transactions of those batches
//	session.go   the partitions that a consumer fetches; interest.go has one of them
package fetch

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

const maxWait = time.Minute

// The first versions of Fetch with a feature.
const (
	followerFetch = 11 // a follower may serve it (KIP-392)
	fetchByID     = 13 // it names topics by their ids
	replicaState  = 15 // the id of the replica is in a tagged field
)

// Shared is what the connections of a listener share.
type Shared struct {
	Metrics  Metrics
	Rate     *budget.Rate
	Sessions *budget.Budget      // the memory of all sessions
	Searches *semaphore.Weighted // a read takes one unit if a batch may exceed its buffers
	Reached  *recreated.Marks    // how far any consumer has fetched
}

// Metrics counts reads.
type Metrics interface {
	Read(records int)
}

// API serves one connection. Only the connection's writer uses it.
type API struct {
	*Shared
	caller *caller.Caller
	logs   *lookup.Logs

	session     *session // nil if it has none
	fetchedLogs recreated.Marks
	lastSize    int // bytes of the batches in the last answer that had some
}

// New returns the API for c. Call EndSession when the connection ends.
func New(shared *Shared, c *caller.Caller, logs *lookup.Logs) *API {
	return &API{Shared: shared, caller: c, logs: logs}
}

// Fetch waits until it has the bytes that req asks for, the time of req is up, or ctx ends. If it finds that the
// caller's credentials were revoked meanwhile, it answers with what it has, and hangs up.
func (a *API) Fetch(ctx context.Context, req *kmsg.FetchRequest) wire.Answer {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	session, refusal := a.sessionFor(req)
	if refusal != nil {
		resp.ErrorCode = refusal.Code
		return wire.Answer{Response: resp}
	}
	if session.lastRank == 0 { // it has no partition. A client without any right could otherwise hold memory while it waits
		return wire.Answer{Response: resp}
	}
	r := &request{
		Shared:      a.Shared,
		caller:      a.caller,
		logs:        a.logs,
		fetchedLogs: &a.fetchedLogs,
		session:     session,
		byID:        req.Version >= fetchByID,
		servedBy:    serversOf(req),
		likelySize:  a.lastSize,
		maxBytes:    a.Rate.Trim(min(int(req.MaxBytes), wire.MaxFetch)),

		onlyCommitted: req.IsolationLevel == wire.ReadCommitted,
	}
	wait := min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxWait)
	revoked := r.run(ctx, int(req.MinBytes), wait)

	resp.SessionID = session.id
	resp.Topics = r.finish()
	resp.ThrottleMillis = int32(a.Rate.Debt(a.caller.Account()).Milliseconds())
	if r.batches != nil {
		a.lastSize = len(r.batches.Bytes)
	}
	return wire.Answer{Response: resp, Batches: r.batches, HangUp: revoked}
}

func serversOf(req *kmsg.FetchRequest) lookup.ServedBy {
	id := req.ReplicaID
	if req.Version >= replicaState {
		id = req.ReplicaState.ID
	}
	switch {
	case id >= 0 || req.Version < followerFetch:
		return lookup.OnlyLeader
	case id == wire.DebuggingReplica:
		return lookup.AllReplicas
	}
	return lookup.CurrentReplicas
}

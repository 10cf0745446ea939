package tail

import "slices"

// Request asks that all groups written so far become durable. It may also ask for a new first LSN.
type Request struct {
	first  LSN    // the new FirstLSN; 0: it stays as it is
	oldest uint64 // with first: id of the oldest segment that the log still needs
	saved  bool   // the caller needs no sync of the groups, and first may stay lower
	done   chan error
}

// NewRequest returns a request. It begins with [Tail.Ask].
func NewRequest() *Request { return &Request{done: make(chan error, 1)} }

// Saved says that the caller needs no group durable. So q may drop fewer records, to save a sync.
func (q *Request) Saved() { q.saved = true }

// Await waits until the request is done or refused, and returns its error. It may be called once.
func (q *Request) Await() error { return <-q.done }

// Ask begins q. In a relaxed log the next sync serves it: see [Tail.BeginSync]. Otherwise Ask
// syncs, and q is done when Ask returns.
func (t *Tail) Ask(q *Request) {
	t.supply.Review()
	t.requests = append(t.requests, q)
	if !t.Relaxed {
		if err := t.syncAll(); err != nil {
			t.failed = err
		}
	}
}

// Refuse answers all requests with err.
func (t *Tail) Refuse(err error) { t.answer(len(t.requests), err, err) }

// answer answers the first n requests. Those with a new first LSN get frontErr, the others err.
func (t *Tail) answer(n int, err, frontErr error) {
	for _, q := range t.requests[:n] {
		if q.first == 0 {
			q.done <- err
		} else {
			q.done <- frontErr
		}
	}
	t.requests = slices.Delete(t.requests, 0, n)
}

package transactors

import (
	"errors"

	"github.com/tidemark/tidemark/service/reason"
)

// A Refusal says which rule has refused a request. The request has changed nothing. Members send one another these numbers.
type Refusal uint32

const (
	UnknownProducer Refusal = iota + 1 // the transactional id has expired, or has another producer id
	Fenced                             // the producer has another epoch now
	WrongState                         // the transaction has the other outcome, or there is none to commit
	NotAdded                           // the partition or the group is not part of an ongoing transaction
	BadTimeout                         // see MaxTimeout
	Ending                             // the last transaction still lacks markers: try again
	Behind                             // this member's catalog is older than a marker: try again
)

type refused struct {
	error
	refusal Refusal
}

func (r refused) Unwrap() error { return r.error }

// Of attaches r to err.
func (r Refusal) Of(err error) error { return refused{err, r} }

// RefusalOf returns the refusal in err, or 0.
func RefusalOf(err error) Refusal {
	r, _ := errors.AsType[refused](err)
	return r.refusal
}

var reasons = map[Refusal]reason.Reason{
	UnknownProducer: reason.Fenced,
	Fenced:          reason.Fenced,
	WrongState:      reason.Conflict,
	NotAdded:        reason.Conflict,
	BadTimeout:      reason.Invalid,
	Ending:          reason.Overloaded,
	Behind:          reason.Overloaded,
}

func (r Refusal) err(name, problem string) error {
	return r.Of(reason.New(reasons[r], "transactional id %q: %s", name, problem))
}

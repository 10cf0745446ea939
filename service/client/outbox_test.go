package client

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// A real network rarely delivers a request long after its stream has broken. A simulation does it
// all the time, in every order.
func TestLateCopiesCauseNoLossDuplicateOrFalseResult(t *testing.T) {
	for name, options := range map[string]Options{
		"anonymous": {}, "named": {Producer: "p"}, "without idempotence": {NoIdempotence: true},
	} {
		t.Run(name, func(t *testing.T) {
			options.BatchBytes = 3
			results := map[reason.Reason]int{}
			for seed := range scale.Pick[uint64](t, 300, 3_000, 50_000, 2_000_000) {
				s := newSimulation(seed, &options)
				for range 200 {
					s.step()
				}
				s.end()
				require.NoError(t, s.check(), "seed %d", seed)
				for _, p := range s.appends {
					results[reason.Of(p.err)]++
				}
			}
			for _, r := range []reason.Reason{reason.None, reason.UnknownOutcome, reason.TooLarge, reason.NoSpace} {
				require.Positive(t, results[r], "%v", r)
			}
		})
	}
}

type answer = pb.AppendStreamResponse_Answer

// simulation is an outbox, a network and the rules by which a server stores a batch.
type simulation struct {
	*rand.Rand
	outbox   outbox
	appends  []*Pending // in the order of the calls
	tooLarge map[*Pending]bool

	requests []*batch   // on the current stream
	answers  []*answer  // on the current stream
	late     [][]*batch // on each broken stream

	log    []*Pending     // by offset
	next   entry.Producer // that the server expects
	recent []storedBatch
}

type storedBatch struct {
	*batch
	offset int
}

func newSimulation(seed uint64, options *Options) *simulation {
	s := &simulation{Rand: rand.New(rand.NewPCG(seed, 0)), tooLarge: map[*Pending]bool{}}
	s.outbox = outbox{options: options, finish: func(p *Pending, offset uint64, err error) {
		p.offset, p.err = offset, err
		close(p.done)
	}}
	if !options.NoIdempotence {
		s.next = entry.Producer{ID: 1, Sequence: entry.MaxSequence - s.Uint32N(20)} // It wraps soon.
		s.outbox.producer = s.next
	}
	return s
}

var errCut = errors.New("cut")

func (s *simulation) step() {
	o := &s.outbox
	switch n := s.IntN(100); {
	case n < 20 && o.final == nil:
		p := &Pending{count: 1 + s.IntN(2), data: []byte{0}, done: make(chan struct{})}
		s.tooLarge[p] = s.IntN(20) == 0
		s.appends, o.queue = append(s.appends, p), append(o.queue, p)
	case n < 45:
		if b := o.next(); b != nil && s.IntN(30) == 0 {
			o.unsend()
			s.cut(errCut)
		} else if b != nil {
			s.requests = append(s.requests, b)
		}
	case n < 65 && len(s.requests) > 0:
		s.answers, s.requests = append(s.answers, s.store(s.requests[0])), s.requests[1:]
	case n < 85 && len(s.answers) > 0:
		a := s.answers[0]
		s.answers = s.answers[1:]
		if err := o.answer(a); err != nil {
			s.cut(err)
		}
	case n >= 85 && n < 94 && len(s.late) > 0:
		if late := &s.late[s.IntN(len(s.late))]; len(*late) > 0 {
			s.store((*late)[0])
			*late = (*late)[1:]
		}
	case n == 94 || n == 95:
		s.cut(errCut)
	case n == 96 && s.IntN(3) == 0:
		s.cut(errCut)
		o.giveUp(errCut)
	case n == 97 && len(s.appends) > 0:
		o.withdraw(s.appends[s.IntN(len(s.appends))], errCut)
	case n == 99 && !slices.ContainsFunc(s.answers, func(a *answer) bool { return a.GetError() == nil }):
		s.requests = nil // The server no longer leads, and takes none of them.
		o.turnedAway()
		s.cut(errCut)
	case n == 98 && len(s.answers) == 0 && len(slices.Concat(s.late...)) == 0 && !o.doubt:
		// The producer expires. By then, all requests and answers have arrived.
		s.next, s.recent = entry.Producer{}, nil
		if len(s.requests) > 0 {
			s.answers, s.requests = append(s.answers, s.store(s.requests[0])), s.requests[1:]
		}
	}
}

func (s *simulation) cut(err error) {
	if len(s.requests) > 0 {
		s.late = append(s.late, s.requests)
	}
	s.requests, s.answers = nil, nil
	s.outbox.broken(err)
}

// end closes the client. Then all late requests arrive.
func (s *simulation) end() {
	s.cut(errCut)
	s.outbox.giveUp(errCut)
	for _, b := range slices.Concat(s.late...) {
		s.store(b)
	}
}

func (s *simulation) store(b *batch) *answer {
	refuse := func(r reason.Reason, expected uint32) *answer {
		info := &pb.ErrorInfo{Reason: r, Expected: uint64(expected)}
		return &answer{Result: &pb.AppendStreamResponse_Answer_Error{Error: info}}
	}
	stored := &pb.AppendResponse{BaseOffset: uint64(len(s.log)), Count: uint32(b.count)}
	success := &answer{Result: &pb.AppendStreamResponse_Answer_Appended{Appended: stored}}
	if b.producer.Sequence > entry.MaxSequence {
		return refuse(reason.Invalid, 0)
	}
	if s.IntN(40) == 0 {
		return refuse(reason.Overloaded, 0)
	}
	if slices.ContainsFunc(b.appends, func(p *Pending) bool { return s.tooLarge[p] }) {
		return refuse(reason.TooLarge, 0)
	}
	if p := b.producer; p.ID != 0 {
		for _, old := range s.recent {
			if old.producer == p && old.count == b.count && p.Epoch == s.next.Epoch {
				stored.BaseOffset, stored.Duplicate = uint64(old.offset), true
				return success
			}
		}
		switch {
		case p.Epoch < s.next.Epoch:
			return refuse(reason.Fenced, 0)
		case p.Epoch > s.next.Epoch && p.Sequence != 0:
			return refuse(reason.SequenceGap, 0)
		case p.Epoch == s.next.Epoch && p.Sequence != s.next.Sequence:
			return refuse(reason.SequenceGap, s.next.Sequence)
		}
	}
	if s.IntN(20) == 0 {
		return refuse(reason.NoSpace, 0)
	}
	s.next = b.producer
	s.next.Sequence = (s.next.Sequence + uint32(b.count)) & entry.MaxSequence
	s.recent = append(s.recent[max(len(s.recent)-4, 0):], storedBatch{b, len(s.log)})
	for _, p := range b.appends {
		s.log = append(s.log, slices.Repeat([]*Pending{p}, p.count)...)
	}
	return success
}

func (s *simulation) check() error {
	last := -1
	for _, p := range s.appends {
		<-p.done
		at := slices.Index(s.log, p)
		uncertain := reason.Of(p.err) == reason.UnknownOutcome
		switch {
		case p.err == nil && at != int(p.offset):
			return errors.New("an acknowledged append is not at its offset")
		case p.err != nil && !uncertain && at >= 0:
			return errors.New("an append that certainly failed is in the log")
		case at >= 0 && slices.Contains(s.log[at+p.count:], p):
			return errors.New("an append is in the log twice")
		case reason.Of(p.err) == reason.TooLarge && !s.tooLarge[p], reason.Of(p.err) == reason.SequenceGap:
			return errors.New("an append has the error of another")
		case reason.Of(p.err) == reason.Invalid:
			return errors.New("a sequence has not wrapped")
		case at < 0 || uncertain && s.outbox.options.NoIdempotence:
			continue
		case at < last:
			return errors.New("an append has overtaken an earlier one")
		}
		last = at
	}
	return nil
}

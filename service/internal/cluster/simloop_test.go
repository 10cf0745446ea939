package cluster_test

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// sim is the run of one seed. It takes one event at a time, and then waits until all goroutines of
// the engines are blocked. Those goroutines touch nothing here but the inbox and the turns.
type sim struct {
	*rand.Rand
	plan    simPlan
	feature feature
	trace   io.Writer // nil: none
	counts  map[string]int
	broken  string // the invariant that has failed

	began  time.Time
	agenda agenda
	actors []*actor
	calm   bool // the faults and the clients have ended
	over   bool

	servers  []*simServer
	cuts     map[[2]*simServer]time.Duration // until then, no packet passes from the first to the second
	links    map[[2]*simServer]*simLink      // of limited speed; may be nil
	lull     time.Duration                   // no fault begins before
	moved    time.Duration                   // when the addresses changed, which ended all connections
	onAck    func(*process)                  // a fault that waits for the next ack; may be nil
	onPacket func(*process, engine.Packet)   // sees each packet that is sent; may be nil
	unsure   *simServer                      // its promotion has had no success; may be nil
	ledger   ledger

	inbox struct {
		sync.Mutex
		letters []letter
	}

	turns struct { // see awaitTurn
		sync.Mutex
		needed  bool          // the simulation sleeps, so only timers wake goroutines
		waiting []letter      // each lets one goroutine go on
		knock   chan struct{} // has a value once a goroutine waits
	}
}

// A letter asks the simulation to run a function.
type letter struct {
	from    *process
	subject string
	run     func()
}

func newSim(seed uint64, trace io.Writer) *sim {
	s := &sim{Rand: rand.New(rand.NewPCG(seed, 0)), trace: trace, counts: map[string]int{}, began: time.Now()}
	s.cuts, s.ledger, s.plan = map[[2]*simServer]time.Duration{}, newLedger(), s.drawPlan()
	s.plan.fileless = seed%3 == 0
	s.plan.inPlace = s.plan.inPlace || seed%12 == 0 // so a single server has fileless partitions more often
	s.turns.knock = make(chan struct{}, 1)
	if s.feature = featureOf(seed); s.feature.adjust != nil {
		s.feature.adjust(s)
	}
	for i := range max(5, s.plan.servers+s.plan.spares) {
		name := string(rune('A' + i))
		s.servers = append(s.servers, &simServer{name: name, address: name, rack: s.drawRack(i), role: pb.Peer_REMOVED, off: true})
	}
	return s
}

func (s *sim) run() {
	defer s.shutDown()
	defer s.catch()
	s.logf("feature %q, %+v", s.feature.name, s.plan)
	s.spawn(operate)
	for s.drain(); !s.over; s.drain() {
		s.check(s.agenda.added < 20_000*(1+int(s.now()/time.Second)), "no progress: the members flood the network")
		e := heap.Pop(&s.agenda).(simEvent)
		s.sleepUntil(e.at)
		s.drain() // timers of the engines may have fired
		e.run()
	}
	s.counts["events"], s.counts["simulated seconds"] = s.agenda.added, int(s.now().Round(time.Second).Seconds())
}

func (s *sim) shutDown() {
	s.over = true
	for _, a := range s.actors {
		a.stop()
	}
	for _, server := range s.servers {
		if server.process != nil {
			server.process.end()
		}
	}
	time.Sleep(time.Hour) // calls of the engines time out. The bubble fails if a goroutine is left
}

// A violation is the panic that ends a run.
type violation string

// check ends the run unless the invariant holds. The message begins with its name.
func (s *sim) check(holds bool, format string, args ...any) {
	if !holds && !s.ledger.excuses(format) {
		panic(violation(fmt.Sprintf(format, args...)))
	}
}

// catch records a violation, or a panic of an engine. Defer it.
func (s *sim) catch() {
	switch cause := recover().(type) {
	case nil:
		return
	case violation:
		s.broken = cmp.Or(s.broken, string(cause))
	default:
		s.broken = cmp.Or(s.broken, fmt.Sprintf("the engine panics: %v\n%s", cause, debug.Stack()))
	}
	s.over = true
}

func (s *sim) logf(format string, args ...any) {
	if s.trace != nil && !s.over {
		fmt.Fprintf(s.trace, "%10.6f %s\n", s.now().Seconds(), fmt.Sprintf(format, args...))
	}
}

// note counts and traces an event.
func (s *sim) note(kind string, details ...any) {
	s.counts[kind]++
	s.logf("%s: %v", kind, details)
}

func (s *sim) now() time.Duration { return time.Since(s.began) }
func (s *sim) oneIn(n int) bool   { return n > 0 && s.IntN(n) == 0 }

// about returns a time between half of d and one and a half.
func (s *sim) about(d time.Duration) time.Duration { return d/2 + time.Duration(s.Int64N(int64(d)+1)) }

func oneOf[T any](s *sim, choices ...T) T { return choices[s.IntN(len(choices))] }

func (s *sim) after(d time.Duration, run func()) {
	s.agenda.added++
	heap.Push(&s.agenda, simEvent{s.now() + d, s.agenda.added, run})
}

// post may be called by any goroutine.
func (s *sim) post(from *process, subject string, run func()) {
	s.inbox.Lock()
	defer s.inbox.Unlock()
	s.inbox.letters = append(s.inbox.letters, letter{from, subject, run})
}

// drain runs the letters until all goroutines are blocked and none is left. It sorts them first, so
// the order of the goroutines does not matter.
func (s *sim) drain() {
	for round := 0; ; round++ {
		s.check(round < 10_000, "no progress: an engine always has work")
		synctest.Wait()
		s.inbox.Lock()
		letters := s.inbox.letters
		s.inbox.letters = nil
		s.inbox.Unlock()
		if len(letters) == 0 {
			return
		}
		slices.SortStableFunc(letters, compareLetters)
		for _, l := range letters {
			l.run()
		}
	}
}

func compareLetters(a, b letter) int {
	return cmp.Or(cmp.Compare(a.from.name, b.from.name), cmp.Compare(a.subject, b.subject))
}

// awaitTurn blocks a goroutine that a timer has woken, before it uses a file of a log.
//
// A bubble fires the timers of one instant in a random order. Logs that have shared a sync have
// such timers, for their marks and for FRONT. The order of their calls decides what a power loss
// keeps, which file a checkpoint syncs first, and which log gets a descriptor. So these goroutines
// go on one by one, in the order of their files.
func (s *sim) awaitTurn(p *process, file string) {
	s.turns.Lock()
	if !s.turns.needed {
		s.turns.Unlock()
		return
	}
	turn := make(chan struct{})
	s.turns.waiting = append(s.turns.waiting, letter{p, file, func() { close(turn) }})
	s.turns.Unlock()
	select {
	case s.turns.knock <- struct{}{}:
	default:
	}
	<-turn
}

// sleepUntil advances the clock. Meanwhile it gives goroutines their turns, which takes no time.
func (s *sim) sleepUntil(at time.Duration) {
	for s.now() < at {
		s.turns.Lock()
		s.turns.needed = true
		s.turns.Unlock()
		select {
		case <-time.After(at - s.now()):
		case <-s.turns.knock:
		}
		synctest.Wait()

		s.turns.Lock()
		waiting := s.turns.waiting
		s.turns.waiting = nil
		s.turns.needed = false
		s.turns.Unlock()
		slices.SortStableFunc(waiting, compareLetters)
		for _, l := range waiting {
			l.run()
			synctest.Wait()
		}
	}
}

type simEvent struct {
	at     time.Duration
	number int
	run    func()
}

// agenda is a heap of events.
type agenda struct {
	events []simEvent
	added  int
}

func (a *agenda) Len() int      { return len(a.events) }
func (a *agenda) Swap(i, j int) { a.events[i], a.events[j] = a.events[j], a.events[i] }
func (a *agenda) Push(e any)    { a.events = append(a.events, e.(simEvent)) }

func (a *agenda) Less(i, j int) bool {
	x, y := a.events[i], a.events[j]
	return x.at < y.at || x.at == y.at && x.number < y.number
}

func (a *agenda) Pop() any {
	last := a.events[len(a.events)-1]
	a.events = a.events[:len(a.events)-1]
	return last
}

// An actor is a client, the operator or a fault. It is a coroutine, so only one runs at a time.
type actor struct {
	*sim
	yield func(struct{}) bool
	next  func() (struct{}, bool)
	stop  func()
}

func (s *sim) spawn(script func(*actor)) {
	a := &actor{sim: s}
	a.next, a.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer s.catch()
		a.yield = yield
		script(a)
	})
	s.actors = append(s.actors, a)
	s.after(0, func() { a.next() })
}

// wait returns once the function that start gets is called, or after limit.
func (a *actor) wait(limit time.Duration, start func(wake func())) {
	woken := false
	resume := func() {
		if !woken {
			woken = true
			a.next()
		}
	}
	a.after(limit, resume)
	start(func() { a.after(0, resume) })
	if !a.yield(struct{}{}) {
		panic(violation("")) // the run is over
	}
}

func (a *actor) sleep(d time.Duration) { a.wait(d, func(func()) {}) }

var errNoAnswer = errors.New("no answer")

// call runs a function that may block, on its own goroutine. If the process ends first, or limit
// passes, the error is errNoAnswer. The function may then still be running.
func (a *actor) call(p *process, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	result, subject := errNoAnswer, fmt.Sprint("return ", a.agenda.added)
	a.wait(limit, func(wake func()) {
		if p.ended() {
			return
		}
		go func() {
			err := f(ctx)
			a.post(p, subject, func() {
				if !p.ended() && !p.disk.Killed() {
					result = err
				}
				wake()
			})
		}()
		p.stepSoon()
	})
	return result
}

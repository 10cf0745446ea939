package cluster_test

import (
	"context"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// simPlan is what a seed turns on. Each seed leaves most things out, so that the others go deep.
type simPlan struct {
	copying bool // the disks do not write in place, so the journal puts no write off

	servers    int
	spares     int // servers that a scene adds
	partitions uint32
	length     time.Duration
	manual     bool
	votersOnly bool
	smallDisks bool
	inPlace    bool // the first server has records before it becomes a cluster
	early      bool // the faults begin before the cluster is complete

	shifts     bool // replicas of the main log come and go
	factor     int  // that the main log gets; 0 means all members
	bornPlaced bool // it has the factor from the start
	anyFactor  bool // the operator also gives it others, and drains members
	losesRack  bool
	uneven     bool // the racks have any sizes
	scrubs     bool

	latency, syncTime time.Duration

	// One in so many; 0 means never.
	dropEvery, repeatEvery, delayEvery, dawdleEvery int // packets
	maintainEvery                                   int // ticks

	faults     []string
	faultEvery time.Duration
	earlyKills bool // a process may end while it opens
	chores     []string

	producers       int
	think           time.Duration // between two requests of a client
	padding         int           // most bytes of a value
	checkpointEvery int64
	segmentBytes    uint32 // of the main log; 0 means the least
	trims, compacts bool
	retains         bool
	meta            bool   // clients create and delete logs, and commit offsets
	groups          int    // consumer groups with all kinds of changes
	width           uint32 // the partitions that the other logs get in the end; 0 means one
	fileless        bool   // all partitions begin without files, except in a move

	transactors   int // transactional ids; if there are any, the run has other clients
	abortsOften   bool
	encrypts      bool // all servers do, from their first start
	backups       bool
	tombstoneLife uint64 // in milliseconds; 0 means the default
}

var simFaults = map[string]func(*actor){
	"split": split, "one-way": splitOneWay, "bridge": bridge, "isolate": isolate, "depose": depose,
	"power": losePower, "blackout": blackout, "kill": kill, "stop": stop, "pause": pause, "doze": doze,
	"sync": failSync, "full": fillDisk, "slow": slowDisk, "lag": lag,
}

func (s *sim) drawPlan() simPlan {
	const ms = time.Millisecond
	p := simPlan{
		servers: oneOf(s, 3, 3, 3, 3, 4, 5), partitions: oneOf[uint32](s, 1, 1, 1, 2),
		length: s.about(3 * time.Second), manual: s.oneIn(3), inPlace: s.oneIn(5), early: s.oneIn(5),
		latency: oneOf(s, ms/5, 2*ms, 10*ms), syncTime: oneOf(s, ms/2, 4*ms, 15*ms),
		dropEvery: oneOf(s, 0, 0, 50, 8), repeatEvery: oneOf(s, 0, 0, 50, 10),
		delayEvery: oneOf(s, 0, 0, 100, 15), dawdleEvery: oneOf(s, 0, 2), maintainEvery: oneOf(s, 3, 10, 50),
		faults: someOf(s, simFaults, 3), faultEvery: oneOf(s, 300*ms, 700*ms, 1500*ms), earlyKills: s.oneIn(6),
		producers: oneOf(s, 1, 2, 3), think: oneOf(s, 100*ms, 200*ms, 400*ms), padding: 20,
		checkpointEvery: oneOf[int64](s, 500, 8000, 1<<20),
		trims:           s.oneIn(3), compacts: s.oneIn(8), retains: s.oneIn(10), meta: s.oneIn(4), copying: s.oneIn(3),
	}
	if s.oneIn(100) {
		p.length *= 8
	}
	if p.trims || p.compacts || p.retains {
		p.padding = oneOf(s, 500, 1500)
	}
	if s.oneIn(2) {
		p.chores = someOf(s, simChores, 2)
	}
	if p.manual {
		p.chores = slices.DeleteFunc(p.chores, func(chore string) bool { return chore == "transfer" })
		p.chores = append(p.chores, oneOf(s, "promote", "force", "force"), oneOf(s, "promote", "force"))
	}
	return p
}

// someOf returns about one in n of the keys, and at least one.
func someOf[T any](s *sim, all map[string]T, n int) (keys []string) {
	for key := range all {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	sure := oneOf(s, keys...)
	return slices.DeleteFunc(keys, func(key string) bool { return !s.oneIn(n) && key != sure })
}

// injectFaults starts one fault after the other. They overlap.
func injectFaults(a *actor) {
	for a.sleep(a.about(a.plan.faultEvery / 2)); !a.calm; a.sleep(a.about(a.plan.faultEvery)) {
		if a.now() >= a.lull {
			a.spawn(simFaults[oneOf(a.sim, a.plan.faults...)])
		}
	}
}

// heal ends all faults. The servers that are down start by themselves.
func (s *sim) heal() {
	s.logf("the faults end")
	s.calm, s.onAck, s.onPacket = true, nil, nil
	clear(s.cuts)
	for _, server := range s.servers {
		server.slowUntil = 0
		server.lagsUntil = 0
		server.staleUntil = 0
		if p := server.process; p != nil {
			p.disk.KillAt(-1)
			p.disk.Heal()
		}
	}
}

// downtime returns how long a fault lasts. Elections take up to a second.
func (s *sim) downtime() time.Duration {
	return s.about(oneOf(s, 20*time.Millisecond, 400*time.Millisecond, 1500*time.Millisecond, 2*time.Second))
}

// victim returns the process that a fault hits. Often it is a leader that has just acknowledged an
// append. Once the faults have ended, it never returns.
func (a *actor) victim() (p *process) {
	if a.oneIn(2) {
		a.wait(time.Second, func(wake func()) {
			a.onAck = func(leader *process) { p, a.onAck = leader, nil; wake() }
		})
	}
	if !p.running() {
		p = a.anyProcess()
	}
	if a.calm {
		a.sleep(time.Hour)
	}
	return p
}

// sides divides the servers at random. The victim is the first of the left side.
func (a *actor) sides() (left, right []*simServer) {
	left = []*simServer{a.victim().simServer}
	for _, server := range a.servers {
		if server != left[0] && a.oneIn(3) {
			left = append(left, server)
		} else if server != left[0] {
			right = append(right, server)
		}
	}
	return left, right
}

// cut drops the packets in one direction for a time.
func (s *sim) cut(from, to []*simServer, d time.Duration) {
	for _, x := range from {
		for _, y := range to {
			link := [2]*simServer{x, y}
			s.cuts[link] = max(s.cuts[link], s.now()+d)
		}
	}
}

func (s *sim) isCut(from, to *simServer) bool { return s.now() < s.cuts[[2]*simServer{from, to}] }

func (s *sim) separate(kind string, left, right []*simServer, d time.Duration) {
	s.note(kind, left, right, d)
	s.cut(left, right, d)
	s.cut(right, left, d)
}

func split(a *actor) {
	left, right := a.sides()
	a.separate("splits", left, right, a.downtime())
}

func isolate(a *actor) {
	a.separate("splits", []*simServer{a.victim().simServer}, a.servers, a.about(2*time.Second))
}

// depose cuts a leader off with an open append, just until another one has acknowledged something.
func depose(a *actor) {
	a.victim()
	v := a.leaderOf(a.anyStream())
	if v == nil {
		return
	}
	old := []*simServer{v.process.simServer}
	a.note("splits", old)
	a.spawn(func(a *actor) { a.send(v, a.newBatch(v.stream, engine.Conditions{})) })
	for end, deadline := v.end(), a.now()+2*time.Second; v.end() == end && a.now() < deadline && !a.calm; {
		a.cut(old, a.servers, 40*time.Millisecond)
		a.cut(a.servers, old, 40*time.Millisecond)
		a.sleep(30 * time.Millisecond)
	}
}

func splitOneWay(a *actor) {
	from, to := a.sides()
	if a.oneIn(2) {
		from, to = to, from
	}
	a.note("one-way splits", from, to)
	a.cut(from, to, a.downtime())
}

// bridge leaves one server that reaches both sides.
func bridge(a *actor) {
	if left, right := a.sides(); len(right) > 0 {
		middle := a.IntN(len(right))
		a.separate("bridges", left, slices.Delete(right, middle, middle+1), a.downtime())
	}
}

func losePower(a *actor) {
	left, _ := a.sides()
	a.cutPower("power losses", left)
}

func blackout(a *actor) {
	a.victim()
	a.cutPower("power losses of all", a.servers)
}

func (s *sim) cutPower(kind string, servers []*simServer) {
	s.note(kind, servers)
	for _, server := range servers {
		if server.process != nil {
			server.process.losePower(s.downtime())
		}
	}
}

func kill(a *actor) {
	p := a.victim()
	if a.note("kills", p); a.oneIn(2) {
		p.kill(a.downtime())
	} else {
		p.disk.KillAt(a.IntN(10))
	}
}

// stop is a planned stop. The power may still fail afterwards.
func stop(a *actor) {
	p := a.victim()
	a.note("stops", p)
	a.stopGently(p)
}

func (a *actor) stopGently(p *process) {
	a.call(p, time.Second, func(ctx context.Context) error { p.engine.Resign(ctx); return nil })
	if !p.ended() {
		p.pausedUntil, p.doomed = a.now()+time.Hour, true
		a.call(p, 10*time.Second, func(context.Context) error { return p.engine.Close() })
	}
	if !p.ended() {
		p.losePower(a.downtime())
	}
}

// pause stops the steps and the ticks of a process. When it goes on, it takes the calls of clients
// before it reads the network.
func pause(a *actor) { a.suspend(a.victim()) }

// doze pauses a leader.
func doze(a *actor) {
	a.victim()
	if v := a.leaderOf(a.anyStream()); v != nil {
		a.suspend(v.process)
	}
}

func (a *actor) suspend(p *process) {
	d := time.Second + a.about(time.Second)
	a.lull = max(a.lull, a.now()+d/2) // the others get a chance to elect a leader
	a.note("pauses", p, d)
	p.pausedUntil = max(p.pausedUntil, a.now()+d)
	a.after(d, p.step)
	a.sleep(d - 200*time.Millisecond)
	a.spawn(appendIf)
	a.sleep(199 * time.Millisecond)
	if v := p.view(a.anyStream()); v != nil {
		a.send(v, a.newBatch(v.stream, engine.Conditions{}))
	}
	a.readFresh(p)
}

func failSync(a *actor) {
	p := a.victim()
	a.note("failed syncs", p)
	p.doomed = true
	syncs := func(c waltest.Call) bool { return c.Op == waltest.Sync }
	p.disk.Fail(waltest.Fault{Match: syncs, At: a.IntN(3), Sticky: a.oneIn(2), After: a.oneIn(4)})
}

// fillDisk excuses a stop only while the member joins, in a takeover, or if even a write in place
// needs space.
func fillDisk(a *actor) {
	p, copyOnWrite := a.victim(), a.oneIn(4)
	a.note("full disks", p, copyOnWrite)
	_, unknown := p.engine.Log(mainLog)
	joins := p.view(stream{mainLog, 0}) == nil && (!a.plan.shifts || unknown != nil)
	p.doomed = p.doomed || copyOnWrite || a.plan.manual || a.ledger.forced || joins
	takesSpace := func(c waltest.Call) bool {
		grows := c.Op == waltest.Write && (copyOnWrite || a.plan.copying && filepath.Base(c.Name) != "FRONT")
		return grows || c.Op == waltest.Allocate || c.Op == waltest.Create || c.Op == waltest.Mkdir
	}
	p.disk.Fail(waltest.Fault{Match: takesSpace, At: a.IntN(3), Sticky: true, Err: syscall.ENOSPC, Short: a.IntN(100)})
	a.after(a.downtime(), p.disk.Heal)
}

func slowDisk(a *actor) {
	p := a.victim()
	p.slowSync = oneOf(a.sim, 100*time.Millisecond, 100*time.Millisecond, 600*time.Millisecond, 3*time.Second)
	p.slowUntil = a.now() + a.downtime()
	if a.oneIn(20) {
		p.slowSync = 10 * time.Second
	}
	a.note("slow disks", p, p.slowSync)
}

package cluster_test

// The feature "transactions" has short runs with transactional producers. No seed has it by itself:
//
//	go test ./internal/cluster -run Transactions -v -sim.seeds 5000
//
// The producers use both of Kafka's protocols. They commit, abort, exceed their timeouts, and go on as zombies.
// Some runs encrypt, and some fill all disks.
// Their requests are repeated and delayed. simoutcome_test.go has the invariants, and simbackup_test.go those of a restore.
//
// Before KIP-890, a producer keeps its epoch. A delayed EndTxn or TxnOffsetCommit can then meet the next
// transaction, also in Kafka. So only the producers of KIP-890 delay those two requests.

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// transactionKinds are the events that 2,000 seeds must have.
var transactionKinds = []string{
	"classic commits", "commits of KIP-890", "aborts", "commits refused", "unknown outcomes that committed", "unknown outcomes that aborted",
	"timeouts", "zombies fenced", "aborts by the operator", "epochs raised", "answers lost", "late requests", "late requests refused",
	"markers repeated", "markers with children", "offsets of transactions read", "aborted batches skipped", "readers held back",
	"aborted records compacted", "markers compacted", "trims", "snapshots of a partition", "snapshots of the meta log",
	"power losses of all", "kills", "splits", "lags", "replicas removed", "damage found", "servers that became a cluster",
	"batches refused by a stale leader", "forced promotions", "producers fenced by force",
	"restores", "restores to a time", "transactions restored", "commits undone by a restore", "short partitions",
	"encrypted starts", "transactions ended on full disks", "kills on full disks",
}

func TestTransactions(t *testing.T) {
	defer func(was string) { *simFeature = was }(*simFeature)
	*simFeature = "transactions"
	n, totals := runSeeds(t, scale.Pick[uint64](t, 10, 20, 2000, 50_000))
	if n >= 2000 {
		requireKinds(t, totals, transactionKinds)
	}
}

// planTransactions keeps the runs cheap. Most of them begin their clients only once the cluster is complete.
func planTransactions(s *sim) {
	const ms = time.Millisecond
	s.planScene()
	p := &s.plan
	p.servers, p.votersOnly, p.bornPlaced, p.partitions = 3, true, true, oneOf[uint32](s, 2, 2, 2, 2, 3)
	p.length, p.faultEvery, p.maintainEvery = s.about(300*ms), oneOf(s, 150*ms, 400*ms), oneOf(s, 2, 5)
	p.transactors, p.think = oneOf(s, 1, 2, 2, 3), oneOf(s, 100*ms, 200*ms)
	p.compacts, p.trims, p.retains, p.backups = s.oneIn(4), s.oneIn(8), s.oneIn(16), s.oneIn(3)
	p.meta, p.padding = false, 20
	if p.compacts || p.trims || p.retains {
		p.padding = oneOf(s, 20, 1500)
		p.tombstoneLife = oneOf[uint64](s, 0, 1, 300)
	}
	switch n := s.IntN(200); {
	case n < 1: // the index of aborts gets a second level
		p.servers, p.transactors, p.length, p.think, p.abortsOften = 1, 3, time.Second, 20*ms, true
		p.syncTime, p.faultEvery = ms/2, 2*time.Second
	case n < 7: // compaction races with the backup
		p.servers, p.compacts, p.backups, p.transactors, p.length, p.think = 1, true, true, 3, 500*ms, 50*ms
		p.syncTime, p.faultEvery, p.padding, p.tombstoneLife = ms/2, time.Second, 20, oneOf[uint64](s, 0, 1, 100)
	case n < 100:
		p.servers = 1
	case n < 108:
		s.planShifts(3, oneOf(s, 1, 2, 2))
		s.feature.scene = movePartitions
	case n < 110:
		s.planShifts(3, 0)
		p.scrubs, p.think = true, 400*ms
		s.feature.scene = repair
	case n < 114:
		p.manual, p.backups, p.think = true, false, 500*ms
		s.feature.scene = func(a *actor) { force(a); a.sleep(a.about(time.Second)) }
	case n < 120: // members join a cluster that has transactions
		p.bornPlaced, p.inPlace, p.think = false, s.oneIn(2), 300*ms
		p.compacts = p.compacts && !p.inPlace // a single server would wait for a timer under a mutex, which stops the clock
	case n < 132:
		p.transactors, p.think, s.lull = 1, 500*ms, time.Hour
		s.feature.scene = writeAtStaleLeader
	case n < 142:
		s.dropFaults("power", "blackout", "kill", "stop", "sync", "full", "slow") // as in planFull
		p.servers, p.earlyKills, p.smallDisks = oneOf(s, 1, 1, 3), false, true
		s.feature.scene = endOnFullDisks
	}
	p.encrypts = s.oneIn(3)
}

func (s *sim) newCodec() *wal.Codec {
	keys := new(codectest.Keys)
	keys.Set(1)
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: keys.Get})
	s.check(err == nil, "needless stop: there is no codec: %v", err)
	return codec
}

// endOnFullDisks lets other files take all disks, and may kill a member. Each open transaction must end without more room.
func endOnFullDisks(a *actor) {
	a.endFaultsSoon()
	open := map[uint64]bool{}
	for _, p := range a.up() {
		for _, t := range engine.TransactionsOf(p.engine).Unfinished() {
			open[t.Number] = true
		}
	}
	for _, server := range a.members() {
		a.leaveFree(server, 0)
	}
	if a.sleep(a.about(a.plan.think)); a.oneIn(2) {
		p := a.victim()
		a.note("kills on full disks", p)
		p.kill(a.about(100 * time.Millisecond))
	}
	a.eventually("end transactions on full disks", func() error {
		p := a.coordinator()
		if p == nil {
			return errNoAnswer
		}
		for _, t := range engine.TransactionsOf(p.engine).Unfinished() {
			if open[t.Number] {
				return fmt.Errorf("%v has %v", p, t)
			}
		}
		return nil
	})
	if len(open) > 0 {
		a.note("transactions ended on full disks")
	}
	a.freeDisks()
}

func (s *sim) startTransactors() {
	for i := range s.plan.transactors {
		id := &transactionalID{name: fmt.Sprint("id", i)}
		s.ledger.transactionalIDs = append(s.ledger.transactionalIDs, id)
		s.spawn(id.run)
	}
	s.repeat(3*s.plan.think, appendIf)
	s.repeat(s.plan.think/2, readCommitted)
	s.repeat(3*s.plan.think, readOffsets)
	if s.oneIn(8) {
		s.repeat(2*s.plan.think, abortAsOperator)
	}
	if s.plan.trims {
		s.repeat(3*s.plan.think, trim)
	}
	if s.plan.compacts {
		s.repeat(2*s.plan.think, compact)
	}
	if s.plan.backups {
		s.spawn(backUp)
	}
}

// A transactionalID has one producer after the other. Its consumer group has the same name.
type transactionalID struct {
	name      string
	producers []*transactor
	offsets   int // the number of the last transaction with offsets whose commit is acknowledged
}

// A transactor is a transactional producer.
type transactor struct {
	engine.TransactionProducer
	of          *transactionalID
	raisesEpoch bool // it speaks KIP-890
	timeout     time.Duration
	era         *era // of its start

	sequences map[sequenceKey]uint32
	isZombie  bool // the start of a later producer is acknowledged
}

type sequenceKey struct {
	engine.TransactionProducer
	stream
}

func (id *transactionalID) newProducer(s *sim) *transactor {
	p := &transactor{of: id, raisesEpoch: s.oneIn(2), timeout: s.about(time.Second / 2), sequences: map[sequenceKey]uint32{}}
	p.Name = id.name
	return p
}

func (p *transactor) begin(s *sim) *transaction {
	t := &transaction{number: len(s.ledger.transactions) + 1, of: p.of}
	s.ledger.transactions = append(s.ledger.transactions, t)
	return t
}

func (id *transactionalID) run(a *actor) {
	for !a.calm {
		p := id.newProducer(a.sim)
		if p.init(a) != nil {
			continue
		}
		for _, earlier := range id.producers {
			earlier.isZombie = true
		}
		id.producers = append(id.producers, p)
		for !a.calm && p.transact(a) {
			a.sleep(a.about(a.plan.think))
		}
	}
}

// transact runs one transaction, and reports whether the producer goes on.
func (p *transactor) transact(a *actor) bool {
	t := p.begin(a.sim)
	err := p.write(a, t)
	switch n := a.IntN(20); {
	case n == 0: // it crashes
		a.sleep(oneOf(a.sim, 0, 2*p.timeout))
		return false
	case n <= 2: // it stalls, and the next producer starts
		a.spawn(func(a *actor) {
			a.sleep(a.about(oneOf(a.sim, 5*time.Millisecond, a.plan.think)))
			p.finish(a, t, err)
		})
		return false
	case n == 3: // its commit meets the timeout
		a.sleep(a.about(p.timeout))
	}
	return p.finish(a, t, err)
}

// finish ends a transaction, whose writes so far had that error. It reports whether the producer goes on.
func (p *transactor) finish(a *actor, t *transaction, err error) bool {
	for more := oneOf(a.sim, 0, 1, 1, 2); err == nil && more > 0; more-- {
		err = p.write(a, t)
	}
	aborts := a.oneIn(4) || a.plan.abortsOften && !a.oneIn(4)
	ending := p.end(a, t, err == nil && !aborts)
	if ending == nil && (err == nil || p.raisesEpoch) {
		return true
	}
	if p.init(a) != nil { // only a new epoch stops the requests that are still on their way
		return false
	}
	a.note("epochs raised", p.TransactionProducer)
	return true
}

// write adds a batch to a transaction, or offsets.
func (p *transactor) write(a *actor, t *transaction) error {
	if !t.hasOffsets && a.oneIn(4) {
		return p.addOffsets(a, t)
	}
	return p.produce(a, p.newBatch(a.sim, t, a.anyStream()))
}

func (p *transactor) newBatch(s *sim, t *transaction, id stream) *batch {
	key := sequenceKey{p.TransactionProducer, id}
	b := s.newBatch(id, engine.Conditions{Producer: entry.Producer{ID: p.ID, Epoch: p.Epoch, Sequence: p.sequences[key]}})
	b.transaction, b.packed.Transactional = t, true
	t.batches = append(t.batches, b)
	p.sequences[key] += uint32(len(b.records))
	return b
}

// produce adds the partition of a batch to its transaction, and appends the batch.
func (p *transactor) produce(a *actor, b *batch) error {
	id, as := b.stream, p.TransactionProducer
	if !p.raisesEpoch {
		err := p.request(a, true, func(a *actor) error {
			return p.ask(a, "add", func(ctx context.Context, e *engine.Engine) error {
				return addTo(ctx, e, as, id, engine.TransactionsOf(e).Add)
			})
		})
		if err != nil {
			return err
		}
	}
	return p.request(a, true, func(a *actor) error {
		v := a.leaderOf(id)
		if v == nil {
			return errNoAnswer
		}
		if p.raisesEpoch {
			e := v.process.engine
			err := a.call(v.process, patience, func(ctx context.Context) error { return addTo(ctx, e, as, id, engine.TransactionsOf(e).Join) })
			if a.logf("join %v on %v: %v", as, v, err); err != nil {
				return err
			}
		}
		sent := a.send(v, b)
		if a.await(sent, time.Second); !sent.done {
			return errNoAnswer
		}
		return sent.err
	})
}

type adder func(context.Context, engine.TransactionProducer, []engine.TransactionPartition) error

func addTo(ctx context.Context, e *engine.Engine, as engine.TransactionProducer, id stream, add adder) error {
	log, err := e.Log(id.log)
	if err != nil {
		return err
	}
	return add(ctx, as, []engine.TransactionPartition{{Log: log, N: id.partition}})
}

// append appends a batch, which may be part of a transaction.
func (v *view) append(ctx context.Context, b *batch) (engine.Ticket, error) {
	if b.transaction == nil {
		return v.Append(b.packed, b.Conditions)
	}
	log, err := v.process.engine.Log(v.log)
	if err != nil {
		return nil, err
	}
	if now, _ := log.Partition(v.partition); now != v.Partition {
		return nil, reason.New(reason.NotLeader, "%v has another replica now", v)
	}
	to := engine.TransactionPartition{Log: log, N: v.partition}
	return engine.TransactionsOf(v.process.engine).Append(ctx, b.transaction.of.name, to, b.packed, b.Conditions)
}

// addOffsets adds an offset for each partition. Their metadata names the transaction.
func (p *transactor) addOffsets(a *actor, t *transaction) error {
	t.hasOffsets = true
	as, offsets := p.TransactionProducer, engine.TransactionOffsets{Group: p.Name, GroupIsAdded: !p.raisesEpoch}
	metadata := fmt.Sprintf("%-*d", a.plan.padding, t.number)
	for n := range a.plan.partitions {
		offsets.Offsets = append(offsets.Offsets, &pb.GroupOffset{Log: mainLog, Partition: n, Metadata: metadata})
	}
	if !p.raisesEpoch {
		err := p.request(a, true, func(a *actor) error {
			return p.ask(a, "add the group", func(ctx context.Context, e *engine.Engine) error {
				return engine.TransactionsOf(e).AddGroup(ctx, as, as.Name)
			})
		})
		if err != nil {
			return err
		}
	}
	return p.request(a, p.raisesEpoch, func(a *actor) error {
		return p.ask(a, "add offsets", func(ctx context.Context, e *engine.Engine) error {
			return engine.TransactionsOf(e).AddOffsets(ctx, as, offsets)
		})
	})
}

// init starts a producer, or gives it a new epoch.
func (p *transactor) init(a *actor) error {
	start, caller := engine.TransactionStart{Producer: p.TransactionProducer, Timeout: p.timeout}, a
	return p.request(a, true, func(a *actor) error {
		var next engine.TransactionProducer
		wasZombie := p.isZombie && start.ID != 0
		era, err := a.ask(a.likelyCoordinator(), func(ctx context.Context, e *engine.Engine) (err error) {
			next, err = engine.TransactionsOf(e).Init(ctx, start)
			return err
		})
		a.logf("init %v: %v, %v", start.Producer, next, err)
		a.check(err != nil || !wasZombie || a.wasForced(), "not fenced: the zombie %v gets the epoch %v", start.Producer, next)
		if err == nil && a == caller {
			p.TransactionProducer, p.era = next, era
		}
		return err
	})
}

func (p *transactor) end(a *actor, t *transaction, commit bool) error {
	end, caller := engine.TransactionEnd{Producer: p.TransactionProducer, Commit: commit, RaisesEpoch: p.raisesEpoch}, a
	t.mayCommit = commit && !p.isZombie
	return p.request(a, p.raisesEpoch, func(a *actor) error {
		a.inviteFault()
		var next engine.TransactionProducer
		t.unanswered++
		err := p.ask(a, fmt.Sprint("end ", t, " with commit ", commit), func(ctx context.Context, e *engine.Engine) (err error) {
			next, err = engine.TransactionsOf(e).End(ctx, end)
			return err
		})
		a.noteEnd(t, end, err)
		if err == nil && a == caller {
			p.TransactionProducer = next
		}
		return err
	})
}

// inviteFault lets a fault that waits for an ack hit a member in the middle of a decision, or of its markers.
func (s *sim) inviteFault() {
	s.after(s.about(3*(s.plan.latency+s.plan.syncTime)), func() {
		if p := s.coordinator(); p != nil && s.onAck != nil {
			s.onAck(p)
		}
	})
}

// likelyCoordinator is anyCoordinator with fewer mistakes.
func (a *actor) likelyCoordinator() *process {
	if p := a.coordinator(); p != nil && !a.oneIn(4) {
		return p
	}
	return a.anyCoordinator()
}

// ask makes one call to the coordinator. It must fail once the producer is fenced.
func (p *transactor) ask(a *actor, what string, f func(context.Context, *engine.Engine) error) error {
	to, wasZombie, began := a.likelyCoordinator(), p.isZombie, p.era
	era, err := a.ask(to, f)
	a.logf("%s: %v on %v: %v", what, p.TransactionProducer, to, err)
	if wasZombie && !a.wasForced() {
		a.check(err != nil, "not fenced: %v lets a zombie of %s %s", to, p.Name, what)
		if isFinal(err) {
			a.counts["zombies fenced"]++
		}
	}
	if era.incarnation > began.incarnation {
		a.check(err != nil, "not fenced: %v in %v lets a producer of %v %s", to, era, began, what)
		if isFinal(err) {
			a.counts["producers fenced by force"]++
		}
	}
	return err
}

// request tries until it has an answer, and may give up. If mayBeLate is set, a copy of the request may arrive much later.
func (p *transactor) request(a *actor, mayBeLate bool, try func(*actor) error) (err error) {
	if mayBeLate && a.oneIn(12) {
		a.spawn(func(a *actor) {
			if a.sleep(a.about(oneOf(a.sim, 10*time.Millisecond, a.plan.think, 3*a.plan.think))); a.calm {
				return
			}
			if a.note("late requests"); isFinal(try(a)) {
				a.counts["late requests refused"]++
			}
		})
	}
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		err = try(a)
		if err == nil && a.oneIn(12) {
			a.note("answers lost")
		} else if err == nil || isFinal(err) {
			return err
		}
		if a.sleep(a.about(pause)); a.calm || a.oneIn(30) {
			return errNoAnswer
		}
	}
}

// isFinal reports whether a repetition of the request would be refused too.
func isFinal(err error) bool {
	refusal := engine.TransactionRefusalOf(err)
	return refusal != engine.TransactionEnding && refusal != engine.TransactionBehind &&
		(refusal != 0 || reason.Of(err) == reason.Fenced || reason.Of(err) == reason.SequenceGap)
}

// writeAtStaleLeader aborts a transaction while one member gets no commands. The producer goes on with
// its batches. That member may lead their partition, or take it over after the marker.
func writeAtStaleLeader(a *actor) {
	p, id := (&transactionalID{name: "stale"}).newProducer(a.sim), a.anyStream()
	p.timeout = 3 * time.Second
	if p.init(a) != nil {
		return
	}
	t, as := p.begin(a.sim), p.TransactionProducer
	if p.produce(a, p.newBatch(a.sim, t, id)) != nil {
		return
	}
	stale, b := a.anyProcess(), p.newBatch(a.sim, t, id)
	for stale == a.coordinator() && len(a.up()) > 1 {
		stale = a.anyProcess()
	}
	stale.staleUntil = a.now() + 3*time.Second
	a.spawn(func(a *actor) {
		p.end(a, t, false)
		if v := a.leaderOf(id); v != nil && v.process != stale && !a.calm {
			a.stopGently(v.process)
		}
	})
	for pause := a.plan.syncTime; pause < time.Second; pause *= 2 {
		a.sleep(a.about(pause))
		v := a.leaderOf(id)
		if v == nil {
			continue
		}
		sent := a.send(v, b)
		if sent.err == nil && p.TransactionProducer == as {
			b = p.newBatch(a.sim, t, id)
		} else if v.process == stale && sent.err != nil {
			a.note("batches refused by a stale leader", v, sent.err)
			return
		}
	}
}

func abortAsOperator(a *actor) {
	name := oneOf(a.sim, a.ledger.transactionalIDs...).name
	a.command("aborts by the operator", name, func(ctx context.Context, e *engine.Engine) error {
		_, err := engine.TransactionsOf(e).Abort(ctx, name)
		return err
	})
}

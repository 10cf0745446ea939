package cluster_test

// What must hold for transactions:
//
//   - A transaction has one outcome. Its acknowledgement, its markers, all committed readers and its offsets agree on that.
//   - It commits only if its producer has asked for that, and was no zombie by then.
//   - A committed reader gets no batch before its marker, and no batch follows that marker.
//   - Compaction drops a committed record only for a later committed one.
//   - After the faults, no transaction is open anywhere. Each group has the offsets of its last commit.
//
// A forced promotion may tear transactions. From then on, the outcome must agree only within one partition.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// A transaction is what a producer wants to commit as a whole.
type transaction struct {
	number     int // from 1 on; the engines have other numbers
	of         *transactionalID
	batches    []*batch
	hasOffsets bool

	mayCommit  bool      // see the rules above
	unanswered int       // the calls of End that have no certain outcome
	ackedAt    time.Time // of its commit; zero if there was none

	witness   string // the first sign of its outcome; empty while there is none
	committed bool
}

func (t *transaction) String() string {
	return fmt.Sprintf("transaction %d of %s", t.number, t.of.name)
}

// The markers are facts of a history too.
var (
	commitMarker = &batch{number: -1, records: []*pb.Record{{}}}
	abortMarker  = &batch{number: -2, records: []*pb.Record{{}}}
)

func (f fact) isMarker() bool { return f.batch == commitMarker || f.batch == abortMarker }

func (s *sim) wasForced() bool { return len(s.ledger.eras) > 1 }

// witness takes a sign of an outcome.
func (s *sim) witness(t *transaction, committed bool, sign string, where any) {
	if s.wasForced() || t.witness != "" && t.committed == committed {
		return
	}
	sign = fmt.Sprint(sign, " ", where)
	s.check(t.witness == "", "torn transaction: %v is committed=%t for %s, and was committed=%t for %s", t, committed, sign, t.committed, t.witness)
	s.check(t.mayCommit || !committed, "aborted read: %v must not commit, and is committed for %s", t, sign)
	t.witness, t.committed = sign, committed
}

// noteEnd takes the answer to a call of End.
func (s *sim) noteEnd(t *transaction, end engine.TransactionEnd, err error) {
	if err != errNoAnswer && reason.Of(err) != reason.UnknownOutcome && err != nil {
		t.unanswered--
	}
	switch {
	case err == nil && end.Commit:
		s.witness(t, true, "the answer to", end)
		if t.ackedAt.IsZero() {
			t.ackedAt = time.Now()
			s.counts[map[bool]string{false: "classic commits", true: "commits of KIP-890"}[end.RaisesEpoch]]++
		}
		if t.hasOffsets {
			t.of.offsets = max(t.of.offsets, t.number)
		}
	case err == nil:
		s.witness(t, false, "the answer to", end)
		s.counts["aborts"]++
	case end.Commit && isFinal(err) && t.unanswered == 0:
		s.witness(t, false, "the refusal", err)
		s.counts["commits refused"]++
	}
}

// noteLine takes a line of an engine's log about a transaction. Only a forced promotion may lose a marker.
func (p *process) noteLine(text string) {
	s := p.sim
	if strings.Contains(text, "exceeded its timeout") {
		s.counts["timeouts"]++
	} else if strings.Contains(text, "lost its marker") {
		s.check(s.wasForced(), "lost marker: %v says: %s", p, text)
		s.counts["orphans ended"]++
	}
}

// checkMarker is checkEntry for a marker.
func (v *view) checkMarker(e entry.Entry) {
	s, got := v.process.sim, fact{batch: abortMarker, term: e.Term, time: e.Time, transaction: e.Transaction}
	if e.Marker().Commit {
		got.batch = commitMarker
	}
	if e.Base == v.end() {
		v.add(got)
		if len(e.Marker().Children) > 0 {
			s.counts["markers with children"]++
		}
	}
	s.check(got == v.records[e.Base], "two values: %v has the marker %v at offset %d, and it was %v", v, got, e.Base, v.records[e.Base])
}

// addMarker notes the outcome that a new marker gives to the batches before it.
func (v *view) addMarker(marker fact) {
	s, commit := v.process.sim, marker.batch == commitMarker
	if _, repeated := v.outcomes[marker.transaction]; repeated {
		s.counts["markers repeated"]++
		return
	}
	v.outcomes[marker.transaction] = commit
	for _, f := range v.records {
		if f.transaction == marker.transaction && !f.isMarker() {
			s.witness(f.batch.transaction, commit, "its marker in", v)
		}
	}
}

// isCommitted reports whether a committed reader gets that record.
func (h *history) isCommitted(f fact) bool {
	return !f.isMarker() && (f.transaction == 0 || h.outcomes[f.transaction] || h.merged[f.transaction])
}

// mayDrop reports whether compaction may drop a fact without a later record of its key.
func (v *view) mayDrop(f fact) bool {
	commit, ended := v.outcomes[f.transaction]
	s := v.process.sim
	if v.merged[f.transaction] {
		return false
	}
	s.check(f.transaction == 0 || ended, "lost records: compaction of %v has removed %v of an open transaction", v, f)
	if f.isMarker() {
		s.counts["markers compacted"]++
	} else if ended && !commit {
		s.counts["aborted records compacted"]++
	}
	return !v.isCommitted(f)
}

// readCommitted reads on any member, from any offset.
func readCommitted(a *actor) {
	v := a.anyProcess().view(a.anyStream())
	if v == nil || v.process.paused() {
		return
	}
	if b, err := v.Bounds(); err == nil {
		v.update(b)
		v.readCommitted(b.Start + a.Uint64N(b.Stable()-b.Start+1))
		if b.Unstable > 0 {
			a.counts["readers held back"]++
		}
	}
}

// readCommitted checks the records from an offset up to the last stable one. It reports whether it has got there.
func (v *view) readCommitted(from uint64) bool {
	s := v.process.sim
	cursor, err := v.Cursor(from)
	if err == nil {
		defer cursor.Close()
		committed := engine.Committed(cursor)
		for e, failed := range committed.Entries() {
			if err = failed; err != nil {
				break
			}
			v.checkEntry(e, cursor.Offset())
			if _, aborted := committed.Aborted(); e.Kind == entry.KindRecords && !e.IsGap() {
				v.checkOutcome(e, aborted)
			}
			cursor.Advance(e.Next())
		}
	}
	if err != nil {
		v.excuse(from, err)
		return false
	}
	s.check(cursor.Offset() >= v.bounds.Stable(), "read ends early: %v at offset %d, with %+v", v, cursor.Offset(), v.bounds)
	return true
}

// wasCommittedEarlier reports whether an era before a forced promotion has the marker of that commit. A survivor may have
// the compacted batches without it, if it has got them in a snapshot. They stay committed, even if its coordinator then aborts the transaction.
func (v *view) wasCommittedEarlier(transaction uint64) bool {
	for e := v.era.parent; e != nil; e = e.parent {
		if e.history(v.stream).outcomes[transaction] {
			return true
		}
	}
	return false
}

func (v *view) checkOutcome(e entry.Entry, aborted bool) {
	s := v.process.sim
	commit, ended := v.outcomes[e.Transaction]
	if !commit && e.Compacted && v.wasCommittedEarlier(e.Transaction) {
		v.merged[e.Transaction] = true
	}
	if v.merged[e.Transaction] { // all members must agree, also those that have not compacted it
		commit, ended = true, true
	}
	s.check(e.Transaction == 0 || ended, "open read: %v yields offset %d before its marker", v, e.Base)
	s.check(aborted == (ended && !commit), "aborted read: %v says aborted=%t for offset %d, against its marker", v, aborted, e.Base)
	if aborted {
		s.counts["aborted batches skipped"]++
	}
}

// readOffsets reads a group on any member. After a barrier it has all commits that were acknowledged before.
func readOffsets(a *actor) {
	p, id := a.anyProcess(), oneOf(a.sim, a.ledger.transactionalIDs...)
	want := id.offsets
	if a.call(p, patience, func(ctx context.Context) error { return p.engine.Barrier(ctx) }) == nil {
		got := a.offsetsOn(p.engine, id, p)
		a.check(got >= want || a.wasForced(), "lost offsets: %v has those of transaction %d for %s, want %d", p, got, id.name, want)
	}
}

// offsetsOn returns the number of the transaction whose offsets the group of an id has, or 0.
func (s *sim) offsetsOn(e *engine.Engine, id *transactionalID, where any) int {
	offsets := e.Group(id.name).GetOffsets()
	if len(offsets) == 0 {
		return 0
	}
	differs := func(o *pb.GroupOffset) bool { return o.Metadata != offsets[0].Metadata }
	s.check(len(offsets) == int(s.plan.partitions) && !slices.ContainsFunc(offsets, differs), "torn transaction: %v has the offsets %v", where, offsets)
	number, err := strconv.Atoi(strings.TrimSpace(offsets[0].Metadata))
	s.must(err)
	s.witness(s.ledger.transactions[number-1], true, "its offsets on", where)
	s.counts["offsets of transactions read"]++
	return number
}

// checkSettled returns nil if a process knows of no transaction that may hold readers back.
func (p *process) checkSettled() error {
	if open := engine.TransactionsOf(p.engine).Unfinished(); len(open) > 0 {
		return fmt.Errorf("%v has unfinished transactions: %v", p, open)
	}
	for n := range p.sim.plan.partitions {
		if v := p.view(stream{mainLog, n}); v != nil && v.bounds.Unstable > 0 {
			return fmt.Errorf("the last stable offset of %v sticks: %+v", v, v.bounds)
		}
	}
	return nil
}

// checkTransactions checks a cluster that has converged.
func (a *actor) checkTransactions() {
	for _, v := range a.finalViews() {
		a.check(v.readCommitted(v.bounds.Start), "read fails: %v at the end", v)
	}
	if a.wasForced() {
		return
	}
	for _, server := range a.members() {
		for _, id := range a.ledger.transactionalIDs {
			got := a.offsetsOn(server.process.engine, id, server)
			a.checkOffsetsMatch(id, got, func(t *transaction) bool { return t.committed }, server)
		}
	}
	for _, t := range a.ledger.transactions {
		for _, b := range t.batches {
			_, stored := a.ledger.newest().history(b.stream).places[b]
			a.check(stored || !t.committed, "torn transaction: %v is committed for %s, and lacks batch %d", t, t.witness, b.number)
			a.check(!stored || t.witness != "", "hanging transaction: %v has batch %d, and no marker", t, b.number)
		}
		if t.mayCommit && t.ackedAt.IsZero() && t.unanswered > 0 && t.witness != "" {
			a.counts[map[bool]string{true: "unknown outcomes that committed", false: "unknown outcomes that aborted"}[t.committed]]++
		}
	}
}

// checkOffsetsMatch checks that no committed transaction of an id has later offsets than those of transaction got.
func (s *sim) checkOffsetsMatch(id *transactionalID, got int, isCommitted func(*transaction) bool, where any) {
	for _, t := range s.ledger.transactions[got:] {
		s.check(t.of != id || !t.hasOffsets || !isCommitted(t), "lost offsets: %v has %v, and the offsets of transaction %d", where, t, got)
	}
}

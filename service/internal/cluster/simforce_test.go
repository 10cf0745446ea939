package cluster_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

const termsPerIncarnation = 1_000_000_000

// An era is the time from one forced promotion to the next. Eras overlap: members that have not
// heard of a promotion go on. Two members may even take the same incarnation.
type era struct {
	incarnation uint32
	by          uint64
	parent      *era       // the era that the promoted member has left
	losses      []*pb.Loss // nil if Promote has not returned
	histories   map[stream]*history
	committed   uint64 // the offset of the consumer group
	thinned     []thinning
}

// A thinning is a record that compaction has removed, although a forced promotion has lost its
// replacement. One of the eras must have said that this can happen.
type thinning struct {
	stream
	offset uint64
	eras   []*era
}

// thinnedByForce reports whether an earlier era has replaced the record at offset.
func (v *view) thinnedByForce(offset uint64) bool {
	t, f := thinning{stream: v.stream, offset: offset}, v.records[offset]
	replaces := func(later fact) bool { return bytes.Equal(later.record().Key, f.record().Key) }
	for e := v.era; e.parent != nil; e = e.parent {
		if was := e.parent.history(v.stream); offset < was.end() && slices.ContainsFunc(was.records[offset+1:], replaces) {
			t.eras = append(t.eras, e)
		}
	}
	v.era.thinned = append(v.era.thinned, t)
	return len(t.eras) > 0
}

func (t thinning) printedBy(e *era) bool {
	return e.losses == nil || slices.ContainsFunc(e.losses, func(l *pb.Loss) bool {
		return stream{l.Log, l.Partition} == t.stream && l.FirstDoubtful <= t.offset
	})
}

func (e *era) String() string { return fmt.Sprintf("era %d by member %d", e.incarnation, e.by) }

func (e *era) history(id stream) *history {
	if e.histories[id] == nil {
		e.histories[id] = &history{
			places: map[*batch]uint64{}, sequences: map[entry.Producer]uint32{}, outcomes: map[uint64]bool{}, leaders: map[uint64]string{},
			merged: map[uint64]bool{},
		}
	}
	return e.histories[id]
}

// newest returns the era that all members must end in.
func (l *ledger) newest() *era {
	return slices.MaxFunc(l.eras, func(a, b *era) int {
		return cmp.Or(cmp.Compare(a.incarnation, b.incarnation), cmp.Compare(a.by, b.by))
	})
}

// era returns the era of the process now.
func (p *process) era() *era {
	t, l := p.engine.Identity().Takeover, &p.sim.ledger
	e := l.find(t.GetIncarnation(), t.GetBy())
	if e == nil {
		e = &era{incarnation: t.Incarnation, by: t.By, parent: l.find(t.Incarnation-1, t.PreviousBy), histories: map[stream]*history{}}
		for _, fork := range t.Forks {
			if id := (stream{mainLog, uint32(uint16(fork.Group))}); fork.Absent && fork.Group>>16 == 1 { // it must lose nothing
				e.histories[id] = e.parent.history(id)
				p.sim.note("uncovered partitions", id)
			}
		}
		l.eras = append(l.eras, e)
		p.sim.note("eras", p, e)
	}
	return e
}

func (l *ledger) find(incarnation uint32, by uint64) *era {
	for _, e := range l.eras {
		if e.incarnation == incarnation && e.by == by {
			return e
		}
	}
	return nil
}

// A move is a partition of a member that has left its era for that of another member.
type move struct {
	*view // the last one in the old era
	to    *era
}

func (l *ledger) forget(server *simServer) {
	l.moves = slices.DeleteFunc(l.moves, func(m move) bool { return m.process.simServer == server })
}

// place gives a new view its history. old is the view before it on the same disk, or nil.
func (s *sim) place(v, old *view, bounds engine.Bounds) {
	era := v.process.era()
	isNew := era.histories[v.stream] == nil
	v.era, v.history = era, era.history(v.stream)
	switch {
	case old == nil || old.history == v.history:
	case isNew && era.by == v.process.engine.Self().Id: // the promoted member keeps all that it has shown
		for _, f := range old.records[:min(old.end(), max(old.bounds.HighWatermark, bounds.Start))] {
			v.add(f)
		}
	case !old.unsaved:
		s.ledger.moves = append(s.ledger.moves, move{old, era})
	}
}

// observeTakeover checks a paused process that takes over. A pause stops only the loop. So the
// takeover may commit records, and a compaction may remove them, before the next step.
func (p *process) observeTakeover() {
	t := p.engine.Identity().Takeover
	if t != nil && t.By == p.engine.Self().Id && p.sim.ledger.find(t.Incarnation, t.By) == nil {
		p.observeViews()
	}
}

// noteRejoin notes the partitions of the main log that a finished rejoin has removed. The next
// takeover may come before the member has copied them again.
func (p *process) noteRejoin() {
	id := p.engine.Identity()
	era := p.sim.ledger.find(id.Takeover.GetIncarnation(), id.Takeover.GetBy())
	if id.Takeover == nil || id.Rejoining || era == nil || era == p.joined {
		return
	}
	p.joined = era
	disk := p.disk.State().Oldest().Disk()
	for _, v := range p.views {
		_, err := disk.ReadDir(filepath.Join(simDir, "logs", "1", fmt.Sprint(v.partition)))
		if v.log == mainLog && v.emptiedFor == nil && err != nil {
			v.emptiedFor = era
		}
	}
}

// force promotes a member without a majority. Usually it is cut off, while the others go on.
func force(a *actor) {
	p := a.candidate()
	if p == nil {
		return
	}
	leader := a.coordinator()
	a.lull = a.now() + 3*time.Second // Promote first waits so long for a majority
	if leader != nil && a.oneIn(2) { // it gets a tail that no majority has
		a.separate("splits", []*simServer{leader.simServer}, a.servers, 4*time.Second+a.downtime())
		a.sleep(a.about(300 * time.Millisecond))
	}
	if !a.oneIn(8) {
		a.separate("splits", []*simServer{p.simServer}, a.servers, 3*time.Second+a.downtime())
	}
	if !p.running() || p.paused() {
		return
	}
	if a.oneIn(2) {
		a.disturbTakeover(oneOf(a.sim, p.simServer, oneOf(a.sim, a.members()...)))
	}
	var losses []*pb.Loss
	a.logf("force %v", p)
	err := a.call(p, 3*patience, func(ctx context.Context) (err error) {
		losses, err = p.engine.Promote(ctx, &pb.PromoteRequest{Id: p.name, Force: true})
		return err
	})
	if a.logf("force %v: %v, %v", p, losses, err); err != nil {
		return
	}
	a.counts["forced promotions"]++
	era := p.era()
	if era.by != p.engine.Self().Id { // a later one has reached it already
		return
	}
	era.losses, p.role = losses, pb.Peer_VOTER
	if leader != nil && leader.simServer != p.simServer && era == a.ledger.newest() && a.oneIn(6) {
		a.wipe(leader.simServer)
	}
}

// disturbTakeover ends a process while it takes over, or while it rejoins. Both begin with
// server.json.
func (a *actor) disturbTakeover(server *simServer) {
	server.onIdentity = func(p *process) {
		a.note("crashes in a takeover", p)
		p.disk.KillAt(a.IntN(oneOf(a.sim, 5, 30, 150)))
	}
}

// checkEras checks that each forced promotion has lost only what it has printed, and that members
// have saved the records that they dropped.
func (s *sim) checkEras() {
	for _, e := range s.ledger.eras {
		for _, loss := range e.losses {
			if !loss.Uncovered {
				s.checkLoss(e, loss)
			}
		}
		for _, t := range e.thinned {
			s.check(slices.ContainsFunc(t.eras, t.printedBy), "wrong loss: %v lacks offset %d of %v, and none has printed that", e, t.offset, t.stream)
		}
	}
	for _, m := range s.ledger.moves {
		s.checkDiverged(m)
	}
}

func (s *sim) checkLoss(e *era, loss *pb.Loss) {
	id := stream{loss.Log, loss.Partition}
	was, is := e.parent.history(id), e.history(id)
	s.check(loss.FirstDoubtful <= loss.FirstLost, "wrong loss: %v", loss)
	if id.log == mainLog && e == s.ledger.newest() {
		s.check(is.end() >= loss.FirstLost, "wrong loss: %v has printed %v, and has only %d records", e, loss, is.end())
	}
	for offset, f := range is.records {
		offset := uint64(offset)
		if kept := f.term < uint64(e.incarnation)*termsPerIncarnation; kept != (offset < loss.FirstLost) {
			s.check(false, "wrong loss: %v has printed %v, and has %v at offset %d", e, loss, f, offset)
		}
		if offset < min(loss.FirstDoubtful, was.end()) && f != was.records[offset] {
			s.check(false, "wrong loss: %v has printed %v, and has %v at offset %d, which was %v", e, loss, f, offset, was.records[offset])
		}
	}
	s.counts["records lost by force"] += int(was.end() - min(was.end(), loss.FirstLost))
}

// checkDiverged looks for each committed record that a member had shown and the new era lacks. A trim or a
// compaction of the old era may have reached the member at the last moment.
func (s *sim) checkDiverged(m move) {
	names, _ := m.process.simServer.disk.State().Oldest().Disk().ReadDir(mainDir)
	for _, name := range names {
		if strings.HasPrefix(name.Name(), filepath.Base(m.dir())+".promotion") { // it was damaged, and is kept whole
			return
		}
	}
	var saved map[string]bool
	now := m.to.history(m.stream)
	for offset := m.start; offset < m.bounds.HighWatermark && m.log == mainLog; offset++ {
		f := m.records[offset]
		replaced := func(later fact) bool { return s.plan.compacts && bytes.Equal(later.record().Key, f.record().Key) }
		keptBy := func(e *era) bool {
			return e != nil && offset < e.history(m.stream).end() && e.history(m.stream).records[offset] == f
		}
		if !m.isCommitted(f) { // the member may have the marker of an abort that it has not shown yet
			continue
		}
		if keptBy(m.to) || keptBy(m.emptiedFor) || slices.ContainsFunc(m.records[offset+1:], replaced) {
			continue
		}
		if saved == nil {
			saved = s.readDiverged(m.process.simServer, m.stream)
		}
		s.check(saved[recordKey(offset, f.record())] || offset >= now.end() && m.to != s.ledger.newest(),
			"lost tail: %v had %v at offset %d. It is not in %v, and not among the %d saved: %.20q",
			m.view, f, offset, m.to, len(saved), slices.Sorted(maps.Keys(saved)))
		s.counts["diverged records"]++
	}
}

func recordKey(offset uint64, r *pb.Record) string {
	return fmt.Sprint(offset, " ", string(r.GetValue()))
}

// readDiverged returns the key of each record that is durably saved.
func (s *sim) readDiverged(server *simServer, id stream) map[string]bool {
	disk, saved := server.disk.State().Oldest().Disk(), map[string]bool{}
	names, _ := disk.ReadDir(simDir)
	for _, name := range names {
		suffix := filepath.Ext(name.Name())
		if !strings.Contains(name.Name(), fmt.Sprintf("-%d.", id.partition)) || suffix != ".diverged" && suffix != ".undecided" {
			continue
		}
		data, _ := disk.ReadFile(filepath.Join(simDir, name.Name()))
		var codec *wal.Codec
		if server.codec != nil {
			codec = server.codec()
		}
		var lines bytes.Buffer
		err := engine.DumpDiverged(&lines, bytes.NewReader(data), codec)
		s.check(err == nil, "lost tail: %s on %v: %v", name.Name(), server, err)
		for line := range bytes.Lines(lines.Bytes()) {
			var r struct {
				Offset json.Number
				Value  string
			}
			s.check(json.Unmarshal(line, &r) == nil, "lost tail: %s on %v has the line %q", name.Name(), server, line)
			saved[fmt.Sprint(r.Offset, " ", r.Value)] = true
		}
	}
	return saved
}

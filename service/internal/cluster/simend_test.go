package cluster_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// finish checks a cluster whose faults have ended. It must recover without any new disk.
func (a *actor) finish() {
	a.eventually("settle", func() error {
		if a.unsure != nil && a.coordinator() == nil { // it may be promoted, and not know that
			a.promote(a.unsure.process)
		}
		return a.reconcile()
	})
	if a.plan.shifts {
		a.obeyStatus()
	}
	if a.plan.anyFactor && a.oneIn(4) {
		a.checkBalance()
	}
	a.takeAppends("at the end")
	a.eventually("converge", a.converged)
	first := map[stream]*view{}
	for _, v := range a.finalViews() {
		first[v.stream] = cmp.Or(first[v.stream], v)
		a.check(v.read(v.bounds.Start, v.end()), "read fails: %v at the end", v)
		a.compareEntries(v, first[v.stream])
	}
	a.checkEras()
	if a.plan.transactors > 0 {
		a.checkTransactions()
		a.restore()
	}
	if a.plan.shifts && !a.ledger.forced {
		a.auditEnd()
	}
	a.over = true
}

func (a *actor) appendOnce(id stream) error {
	v := a.leaderOf(id)
	if v == nil || v.era != a.ledger.newest() {
		return fmt.Errorf("%v has no leader", id)
	}
	if t := a.send(v, a.newBatch(id, engine.Conditions{})); !a.await(t, time.Second) {
		return fmt.Errorf("%v: %v", v, t.err)
	}
	return nil
}

// converged returns nil if all members run, and have the same logs with all their records.
func (s *sim) converged() error {
	catalogs := map[string]bool{}
	for _, server := range s.members() {
		p := server.process
		switch {
		case !p.running() || p.paused() || p.disk.Killed(): // the kill in a takeover may come late
			return fmt.Errorf("%v is down", server)
		case p.era() != s.ledger.newest():
			return fmt.Errorf("%v is in an old era", p)
		case len(p.tickets) > 0:
			return fmt.Errorf("the ticket of batch %d on %v has no outcome", p.tickets[0].batch.number, p)
		case committedOffset(p.engine) < p.era().committed:
			return fmt.Errorf("%v has the group at offset %d, want %d", p, committedOffset(p.engine), p.era().committed)
		}
		if err := s.checkAddresses(p); err != nil {
			return err
		}
		if err := p.checkSettled(); err != nil {
			return err
		}
		for _, g := range s.ledger.groups {
			if err := g.checkOn(p); err != nil {
				return err
			}
		}
		for _, log := range p.engine.Logs() {
			placed, held := log.Replicas(), 0
			for n, stats := range log.Stats() {
				v, r := p.view(stream{log.Name, uint32(n)}), placed[n]
				if r.Moving {
					return fmt.Errorf("%s-%d moves, says %v: %+v", log.Name, n, p, r)
				} else if r.Placed && !slices.Contains(r.Members, p.id) && v == nil {
					continue
				}
				held++
				if v == nil || stats.Err != nil || v.bounds.HighWatermark != v.end() || v.bounds.Start < v.trimmed || v.Leader().Peer == nil {
					return fmt.Errorf("%s-%d on %v is behind, or has no leader: %+v, %v", log.Name, n, p, stats.Bounds, stats.Err)
				}
			}
			// If a removal fails, the files stay until the next start.
			if log.Name == mainLog && len(p.copies()) != held && !p.doomed && s.counts["full disks"] == 0 {
				return fmt.Errorf("%v has %d replicas, and the files %v", p, held, p.copies())
			}
		}
		catalogs[p.catalog()] = true
	}
	if len(catalogs) > 1 {
		return errors.New("the members have different logs or groups")
	}
	return nil
}

// catalog describes the logs and the groups of a process.
func (p *process) catalog() string {
	text := fmt.Sprint(p.engine.Groups())
	for _, log := range p.engine.Logs() {
		text += fmt.Sprint(" ", log.Name, " ", log.Config.Partitions)
		if p.sim.plan.shifts {
			text += fmt.Sprint(log.Replicas())
		}
	}
	return text
}

func (s *sim) finalViews() (all []*view) {
	for _, server := range s.members() {
		for _, log := range server.process.engine.Logs() {
			for n := range log.Config.Partitions {
				if v := server.process.view(stream{log.Name, n}); v != nil {
					all = append(all, v)
				}
			}
		}
	}
	return all
}

// compareEntries checks that two members have the same bytes wherever they have an entry of the
// same term. That includes raft's own entries, which no reader sees.
func (s *sim) compareEntries(v, other *view) {
	const term = 8 // its place in an entry, and its size
	x, y := v.Stats().WAL, other.Stats().WAL
	for lsn := max(x.FirstLSN(), y.FirstLSN()); v != other && lsn <= min(x.LastLSN(), y.LastLSN()); lsn++ {
		got, want := s.entryAt(x, lsn), s.entryAt(y, lsn)
		if got != nil && want != nil && bytes.Equal(got[term:][:term], want[term:][:term]) {
			s.check(bytes.Equal(got, want), "two values: %v and %v differ in entry %d:\n%x\n%x", v, other, lsn, got, want)
			s.counts["entries compared"]++
		}
	}
}

func (s *sim) entryAt(log *wal.Log, lsn wal.LSN) []byte {
	data, err := log.Read(lsn, nil)
	s.check(err == nil, "read fails: entry %d: %v", lsn, err)
	return data
}

package cluster_test

// After a rollback an offset may have two values, and reads may be stale. But the cluster must report
// that. These rules hold at the end of such a run:
//
//   - No two replicas that serve differ, also without a new append. If they are a majority, they take appends.
//   - Each other replica has stopped with an error. If its member still runs, the status has a warning.
//   - If a majority runs and differs in its logs or groups, the meta log has no leader. Each member
//     then warns of that, or knows no leader.
//   - Each acknowledged record is in the log, in a stopped replica, or in a *.diverged file. Only trimmed
//     records may be missing.

import (
	"context"
	"errors"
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
	"github.com/tidemark/tidemark/wal/journal"
)

// excuses reports whether an invariant needs members that never forget. After a rollback there is
// no one true history either. Only finishRollback compares records then.
func (l *ledger) excuses(invariant string) bool {
	name, _, _ := strings.Cut(invariant, ":")
	return l.rolledBack && slices.Contains([]string{"stale read", "stale refusal", "two leaders", "forgotten producer"}, name)
}

// planRollback lets only trims remove records.
func planRollback(s *sim) {
	s.planScene()
	p := &s.plan
	p.servers, p.votersOnly, p.compacts, p.retains = oneOf(s, 3, 3, 3, 3, 5), true, false, false
	p.inPlace = s.oneIn(2)
}

// rollBack restarts a member on an older copy of its disk. Usually some members have missed the
// records since that copy, and the others are down. So a majority goes on without those records.
func rollBack(a *actor) {
	members := a.members()
	a.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	back, absent, holders := members[0], members[1:][:len(members)/2], members[1+len(members)/2:]
	if a.oneIn(5) {
		absent = nil
	}
	a.endFaultsSoon()
	a.hold(absent...)
	backup := back.disk.State().Oldest()
	if a.oneIn(2) { // it will forget a vote, so a term may get a second leader
		a.cutPower("power losses", append([]*simServer{back}, holders...))
	}
	if a.takeAppends("before a rollback"); a.oneIn(2) { // or the holders may not know of the commit
		a.sleep(a.about(a.plan.think))
	}

	if a.oneIn(5) {
		holders = nil
	}
	a.hold(holders...)
	a.hold(back)
	a.note("rollbacks", back, "absent", absent, "down", holders)
	back.disk, a.ledger.rolledBack = backup.Disk(), true
	a.start(back)
	for _, server := range absent {
		a.start(server)
	}
	a.sleep(a.about(oneOf(a.sim, 500*time.Millisecond, 2*time.Second, 2*time.Second)))
	for _, server := range holders {
		a.after(a.downtime()/4, func() { a.start(server) })
	}
}

// finishRollback checks that nothing is lost or differs in silence. The members must notice a
// difference without new appends.
func (a *actor) finishRollback() {
	a.eventually("agree or stop", a.agree)
	for n := range a.plan.partitions {
		id := stream{mainLog, n}
		a.eventually("take appends after a rollback", func() error {
			if !a.isMajority(len(a.serving(id))) {
				return nil
			}
			return a.appendOnce(id)
		})
	}
	a.eventually("agree or stop", a.agree)
	for n := range a.plan.partitions {
		id := stream{mainLog, n}
		a.checkKept(id)
		a.counts["partitions stopped after a rollback"] += len(a.up()) - len(a.serving(id))
	}
	a.counts["members stopped after a rollback"] += len(a.members()) - len(a.up())
	a.over = true
}

func (s *sim) isMajority(n int) bool { return 2*n > len(s.members()) }

// serving returns the replicas that answer reads.
func (s *sim) serving(id stream) (views []*view) {
	for _, p := range s.up() {
		if v := p.view(id); v != nil && v.Stats().Err == nil {
			views = append(views, v)
		}
	}
	return views
}

// agree returns nil if each member has stopped with an error, or agrees with the others in all that
// it serves.
func (a *actor) agree() error {
	catalogs := map[string]bool{}
	for _, server := range a.members() {
		if p := server.process; p.running() && !p.paused() {
			catalogs[p.catalog()] = true
			if err := a.checkLoud(p); err != nil {
				return err
			}
		} else if !server.refuses {
			return fmt.Errorf("%v is down", server)
		}
	}
	if len(catalogs) > 1 && a.isMajority(len(a.up())) {
		for _, p := range a.up() { // no majority may confirm either meta log
			// If one side has not applied the entries that differ, it is only behind, and no audit warns.
			blocked := p.engine.Coordinator().Peer == nil && len(a.up()) < len(a.members())
			if p.engine.Coordinator().Here || !blocked && !a.warns(p, "the meta log: the copy") {
				return fmt.Errorf("the members have different logs or groups, and %v leads or does not warn of that", p)
			}
		}
	}
	for n := range a.plan.partitions {
		if err := a.compareServed(a.serving(stream{mainLog, n})); err != nil {
			return err
		}
	}
	return nil
}

// checkLoud returns an error if a partition has stopped, and the status does not warn of that.
func (a *actor) checkLoud(p *process) error {
	log, err := p.engine.Log(mainLog)
	if err != nil {
		return err
	}
	for _, stats := range log.Stats() {
		if stats.Err == nil {
			continue
		} else if !errors.Is(stats.Err, engine.ErrDiverged) {
			return stats.Err
		} else if !a.warns(p, "log "+mainLog) {
			return fmt.Errorf("the status of %v does not warn of: %v", p, stats.Err)
		}
	}
	return nil
}

func (a *actor) warns(p *process, text string) bool {
	var status *pb.Status
	err := a.call(p, patience, func(ctx context.Context) error { status = p.engine.Status(ctx); return nil })
	if err != nil {
		return false
	}
	a.checkKnown(status)
	return strings.Contains(fmt.Sprint(status.Warnings), text)
}

// compareServed returns an error if two replicas differ at an offset. If they are a majority, they
// must also have a leader and the same end.
func (s *sim) compareServed(views []*view) error {
	served := map[uint64]string{}
	for _, v := range views {
		if s.isMajority(len(views)) && (v.Leader().Peer == nil || v.bounds.HighWatermark != views[0].bounds.HighWatermark) {
			return fmt.Errorf("%v is behind, or has no leader: %+v", v, v.bounds)
		}
		cursor, err := v.Cursor(v.bounds.Start)
		if err != nil {
			return err
		}
		defer cursor.Close()
		for e, err := range cursor.Entries() {
			if err != nil {
				return err
			}
			for r := range entry.Records(e) {
				got := fmt.Sprintf("%.12q of term %d", r.GetValue(), e.Term)
				if other, ok := served[r.GetOffset()]; ok && other != got {
					return fmt.Errorf("%v serves %s at offset %d, and another member %s", v, got, r.GetOffset(), other)
				}
				served[r.GetOffset()] = got
			}
			cursor.Advance(e.Next())
		}
	}
	return nil
}

// checkKept looks for each acknowledged record that no client has trimmed. It must be durable on
// some member: in the log, which may have stopped, or in a file of saved records. A majority has
// synced it, and only one member has gone back.
func (s *sim) checkKept(id stream) {
	logged, saved := map[string]bool{}, map[string]bool{}
	for _, server := range s.members() {
		s.readLog(server, id, logged)
		maps.Copy(saved, s.readDiverged(server, id))
	}
	for _, b := range s.ledger.batches {
		for _, t := range b.attempts {
			if b.stream != id || !t.done || t.err != nil {
				continue
			}
			for i, r := range b.records {
				offset := t.ticket.Result().Base + uint64(i)
				if key := recordKey(offset, r); offset >= s.ledger.trims[id] && !logged[key] {
					s.check(saved[key], "silent loss: %v has acknowledged %d.%d at offset %d, and no member has it", t.view, b.number, i, offset)
					s.counts["records saved after a rollback"]++
				}
			}
		}
	}
}

// readLog adds the keys of the records that are durable in the write-ahead log of a partition.
func (s *sim) readLog(server *simServer, id stream, keys map[string]bool) {
	dir := filepath.Join(simDir, "logs", "1", fmt.Sprint(id.partition), "wal")
	outside := journal.NewOutside(server.disk.State().Oldest().Disk().FS())
	defer outside.Close()
	log, err := wal.Open(dir, &wal.Options{ReadOnly: true, FS: outside.FS()})
	s.check(err == nil, "read fails: %v on %v: %v", id, server, err)
	defer log.Close()
	for record, err := range log.Records(log.FirstLSN()) {
		e, malformed := entry.Decode(record.Data)
		s.check(err == nil && malformed == nil, "read fails: %v on %v: %v, %v", id, server, err, malformed)
		for r := range entry.Records(e) {
			keys[recordKey(r.GetOffset(), r)] = true
		}
	}
}

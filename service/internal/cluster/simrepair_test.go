package cluster_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

const markSuffix = ".damaged"

func planRepair(s *sim) {
	s.planShifts(oneOf(s, 3, 3, 3, 4), oneOf(s, 0, 0, 3))
	s.plan.scrubs = true
}

// A wound is damage in the files of one replica.
type wound struct {
	*view
	server *simServer
	file   string // has a flipped bit
	at     int
}

// repair damages one replica at a time. Sometimes it damages all but one, and the operator has to help.
func repair(a *actor) {
	a.endFaultsSoon()
	id := a.anyStream()
	if a.oneIn(4) {
		a.woundMajority(id)
		return
	}
	for more := true; more; more = a.oneIn(5) {
		views := a.fillSegments(id)
		w := a.wound(oneOf(a.sim, views...), oneOf(a.sim, "bits flipped", "bits flipped", "segments lost", "directories lost"))
		a.lull = 0
		if a.endFaultsSoon(); a.plan.factor > 0 && a.oneIn(2) {
			a.shift()
		}
		a.eventually("repair a replica", w.healed)
		a.rest()
	}
}

// fillSegments returns the replicas of a partition, once they have had several segments, and none moves.
func (a *actor) fillSegments(id stream) (views []*view) {
	for range 3 {
		a.eventually("take a large append", func() error { return a.appendPadded(id, wal.MinSegmentSize/2) })
	}
	a.eventually("run all replicas", func() error {
		all, err := a.placements()
		if views = a.serving(id); err == nil && len(views) != len(all[id.partition].Members) {
			return fmt.Errorf("only %v serve", views)
		}
		for _, v := range views {
			if len(v.wal().Segments()) == 0 {
				return fmt.Errorf("%v has no files yet", v)
			}
		}
		return errors.Join(err, a.everyMember(func(p *process) error {
			if p.disk.Killed() {
				return errNoAnswer
			}
			return nil
		}))
	})
	return views
}

// wound damages a replica, while it runs or while it is down. It spares the last segment, where damage can look like a torn write.
func (a *actor) wound(v *view, kind string) wound {
	p, segments := v.process, v.wal().Segments()
	p.disk.KillAt(-1)
	if p.disk.Heal(); a.oneIn(2) {
		a.note("damage while down", v)
		a.crash(p)
	}
	w, disk := wound{view: v, server: p.simServer}, p.simServer.disk
	var files []string
	for _, s := range segments[:len(segments)-1] {
		files = append(files, s.Path)
	}
	runs, _ := disk.ReadDir(filepath.Join(v.dir(), "runs"))
	for _, run := range runs {
		files = append(files, filepath.Join(v.dir(), "runs", run.Name()))
	}
	gone := v.dir()
	if kind != "directories lost" {
		if len(files) == 0 {
			return w
		}
		gone = oneOf(a.sim, files...)
		data, _ := disk.ReadFile(gone)
		if w.at = bytes.Index(data, []byte("~~~~~~~~")); w.at < 0 {
			return w
		}
	} else {
		p.lost[gone] = p.starts
	}
	p.spoiled[v.dir()] = true
	if a.note(kind, v, gone); kind == "bits flipped" {
		w.file = gone
		w.flip('~')
	} else {
		a.must(disk.RemoveAll(gone), disk.SyncDir(filepath.Dir(gone)))
	}
	return w
}

func (s *sim) must(errs ...error) {
	s.check(errors.Join(errs...) == nil, "the operator fails: %v", errs)
}

// flip changes the wound's bit, if the file still has that byte there.
func (w wound) flip(from byte) {
	if data, _ := w.server.disk.ReadFile(w.file); w.at < 0 || len(data) <= w.at || data[w.at] != from {
		return
	}
	f, err := w.server.disk.OpenFile(w.file, os.O_RDWR, 0)
	w.process.sim.must(err)
	_, err = f.WriteAt([]byte{from ^ 1}, int64(w.at))
	w.process.sim.must(err, f.Sync(), f.Close())
}

// healed returns nil once the damaged files are gone. A trim or the journal may also undo the damage.
func (w wound) healed() error {
	if _, err := w.server.disk.Stat(w.dir()); !w.server.process.running() || w.server.disk.Killed() {
		return fmt.Errorf("%v is down", w.server)
	} else if v := w.server.process.view(w.stream); v != nil && v.dir() == w.dir() {
		return v.verify()
	} else if err == nil || slices.Contains(w.server.copies(), filepath.Base(w.dir())+markSuffix) {
		return fmt.Errorf("%v still has %s", w.server, w.dir())
	}
	return nil
}

// verify reads the files of a replica. The engine learns nothing from that, so its scrub has to find the damage.
func (v *view) verify() error {
	for _, s := range v.wal().Segments() {
		if _, err := v.process.disk.Stat(s.Path); err != nil {
			return err
		}
	}
	for _, err := range v.wal().Records(v.wal().FirstLSN()) {
		if err != nil {
			return err
		}
	}
	if v.process.sim.plan.compacts && !v.read(v.bounds.Start, v.bounds.HighWatermark) { // the runs
		return fmt.Errorf("%v is damaged", v)
	}
	return nil
}

// woundMajority flips a bit in all replicas but one. The operator then undoes that, or promotes the sound one by force.
func (a *actor) woundMajority(id stream) {
	views := a.fillSegments(id)
	sound := views[0].process.simServer
	var wounds []wound
	for _, v := range views[1:] {
		wounds = append(wounds, a.wound(v, "bits flipped"))
	}
	if a.sleep(a.about(2 * time.Second)); a.oneIn(3) && len(a.members()) == 3 {
		a.note("forced promotions after damage")
		a.forceAlone(sound)
	} else {
		a.note("damage undone")
		for _, w := range wounds {
			a.hold(w.server)
			w.flip('~' ^ 1)
			a.must(w.server.disk.RemoveAll(w.dir()+markSuffix), w.server.disk.SyncDir(mainDir))
			a.start(w.server)
		}
	}
	for _, w := range wounds {
		a.eventually("repair a replica", w.healed)
	}
}

// noteMark checks a replica that a member calls damaged. After a forced promotion, a replica that was not made yet counts as such.
func (p *process) noteMark(dir string) {
	s := p.sim
	s.check(p.spoiled[dir] || s.ledger.rolledBack || s.ledger.forced, "false alarm: %v calls %s damaged", p, dir)
	s.note("damage found", p, dir)
}

func planUncovered(s *sim) {
	s.planShifts(oneOf(s, 3, 4, 4, 5), oneOf(s, 1, 2, 2, 3))
	s.plan.partitions, s.plan.bornPlaced = 2, true
}

// forceInAMove promotes the coordinator by force, because only its catalog surely has all moves.
// The partitions that the promotion does not cover must lose nothing.
func forceInAMove(a *actor) {
	a.endFaultsSoon()
	for range a.IntN(3) {
		a.shift()
		a.sleep(a.about(oneOf(a.sim, 20*time.Millisecond, 300*time.Millisecond)))
	}
	var p *process
	a.eventually("find its coordinator", func() error {
		if p = a.coordinator(); p == nil {
			return errNoAnswer
		}
		_, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error { return e.Barrier(ctx) })
		return err
	})
	a.forceAlone(p.simServer)
}

func compareStreams(a, b stream) int {
	return cmp.Or(cmp.Compare(a.log, b.log), cmp.Compare(a.partition, b.partition))
}

// forceAlone switches all other members off, and promotes a server by force. They come back afterwards.
func (a *actor) forceAlone(server *simServer) {
	for _, other := range a.members() { // a member need not save the records of a replica that has left, or is damaged
		for _, id := range slices.SortedFunc(maps.Keys(other.views), compareStreams) {
			if v := other.views[id]; v.away || !v.process.running() || other.spoiled[v.dir()] {
				v.unsaved = true
				a.logf("%v need not save %v", other, id)
			}
		}
	}
	others := slices.DeleteFunc(a.members(), func(other *simServer) bool { return other == server })
	a.cutPower("power losses", others)
	a.hold(others...)
	a.sleep(200 * time.Millisecond) // it writes its entries
	a.ledger.forced, server.manual = true, true
	a.hold(server)
	a.start(server)
	a.eventually("take a forced promotion", func() error {
		p := server.process
		if !p.running() {
			return fmt.Errorf("%v is down", server)
		} else if p.era().by != 0 {
			return nil
		}
		var losses []*pb.Loss
		err := a.call(p, 3*patience, func(ctx context.Context) (err error) {
			losses, err = p.engine.Promote(ctx, &pb.PromoteRequest{Id: p.name, Force: true})
			return err
		})
		if err == nil {
			p.era().losses = losses
			a.note("forced promotions with moves or repairs", p, losses)
		}
		return err
	})
	server.manual = false
	a.hold(server)
	for _, member := range a.members() {
		a.start(member)
	}
}

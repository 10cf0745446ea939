package operator

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// A workload is what an owner does after the history, without any repair. It uses only its last stream. The others are idle.
type workload struct {
	name   string
	rounds uint64
	trims  bool          // after each round, the earlier ones are not needed
	limits queue.Options // only for a queue, if it has any
}

// longWork is a number of rounds whose records fill five segments.
const longWork = 18

// lastRecord is the highest number that a record can have.
const lastRecord = (rounds + longWork) * perRound

var workloads = []workload{
	{name: "appends", rounds: 1},
	{name: "appends and trims", rounds: longWork, trims: true},
	{name: "a limit with Block", rounds: 1, limits: queue.Options{MaxBytes: 1 << 20, WhenFull: queue.Block}},
	{name: "limits with Refuse", rounds: 1, limits: queue.Options{MaxBytes: 1 << 20, MaxAge: 24 * time.Hour, WhenFull: queue.Refuse}},
	{name: "MaxBytes with DropOldest", rounds: longWork, limits: queue.Options{MaxBytes: 32 << 10, WhenFull: queue.DropOldest}},
	{name: "MaxAge with DropOldest", rounds: longWork, limits: queue.Options{MaxAge: 3 * time.Minute, WhenFull: queue.DropOldest}},
}

func (w workload) suits(o owner) bool {
	return o.row == "queue" || w.limits.MaxBytes == 0 && w.limits.MaxAge == 0
}

func (w workload) drops() bool { return w.limits.WhenFull == queue.DropOldest }

// A shift is the outcome of a workload.
type shift struct {
	failure error   // of Open, a write or Close
	waits   []error // why the owner has not freed space, in its own words
	seen    state   // at the end, in the same run
	files   tree    // after Close
}

// A reporter is a program whose statistics say why it cannot free space.
type reporter interface{ trouble() error }

// work runs in fake time, so that the background has done what it can before each call.
func (r *rig) work(files tree, w workload) (s shift) {
	names := r.owner.sequences()
	begin := start{dir: filepath.Join(r.dir, dataDir), streams: names[len(names)-1:], limits: w.limits}
	s.seen = newState()
	s.files = files.data().onDisk(r.t, r.dir, func() {
		r.owner.inFakeTime(r.t, func(*testing.T) {
			time.Sleep(time.Minute) // each bubble begins at the same time, and the history is older
			s.failure = r.owner.run(begin, func(p program) error { return s.run(p, w, begin.streams[0]) })
		})
	})
	return s
}

func (s *shift) run(p program, w workload, stream string) error {
	for round := uint64(rounds + 1); round <= rounds+w.rounds; round++ {
		first := (round-1)*perRound + 1
		err := p.setMeta(round)
		for n := first; n < first+perRound; n++ {
			err = errors.Join(err, p.add(record{stream, n}))
		}
		if err != nil {
			return err
		}
		synctest.Wait()
		if w.trims {
			s.note(p.trim(first))
		}
		time.Sleep(w.pause())
	}
	if r, ok := p.(reporter); ok {
		s.note(r.trouble())
	}
	s.seen.refusal = p.read(&s.seen)
	return nil
}

// pause is the time between two rounds.
func (w workload) pause() time.Duration {
	if w.drops() && w.limits.MaxAge > 0 {
		return w.limits.MaxAge / 6
	}
	return 150 * time.Millisecond
}

func (s *shift) note(err error) {
	if err != nil && !slices.ContainsFunc(s.waits, func(e error) bool { return e.Error() == err.Error() }) {
		s.waits = append(s.waits, err)
	}
}

// acceptAndReclaim opens a set with AcceptLoss, and calls Reclaim.
func (r *rig) acceptAndReclaim(files tree) (after tree, err error) {
	o := r.owner
	o.open = func(s start) (program, error) {
		opened, err := streams.Open(s.dir, &streams.Options{Log: s.log, AcceptLoss: true})
		return set{Set: opened}, err
	}
	after = files.onDisk(r.t, r.dir, func() {
		err = o.run(start{dir: filepath.Join(r.dir, dataDir)}, func(p program) error { return p.trim(0) })
	})
	return after, err
}

// usualShift returns the outcome of a workload without a bad sector.
func (r *rig) usualShift(f *fixture, w workload) shift {
	if _, ok := r.shifts[w.name]; !ok {
		s := r.work(f.files, w)
		if err := errors.Join(s.failure, errors.Join(s.waits...), s.seen.refusal, s.seen.damage, s.seen.wrong); err != nil {
			r.t.Fatalf("%v: %s without a bad sector: %v", f, w.name, err)
		}
		r.shifts[w.name] = s
	}
	return r.shifts[w.name]
}

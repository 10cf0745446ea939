package waltest

import (
	"bytes"
	"io"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/savewatch"
)

// saveWatcher controls the saves of all machines in one run of the work.
//
// It runs the function of each ordinary save at once. So Apply never runs beside it, and a shared map cannot end the
// process. Before one batch it begins an extra save, as the machine itself may. It holds back the function of that save
// until a machine saves or closes, or an Apply waits. So two saves never overlap, and each function is called once.
type saveWatcher struct {
	// Set at creation, then read-only.
	plan   plan // lateSave and earlySave have the number of the batch in Target.Nth
	disk   *Disk
	writes *Writes

	lock    chan struct{} // held during a hook; not a mutex, so that time passes in a bubble
	batches int           // so far
	running []*task       // the functions of saves that have blocked
	release func()        // runs the function of the extra save; nil: none is held back
	extra   *extraSave    // once its function has run
}

// extraSave is the outcome of a save whose function was held back.
type extraSave struct {
	savewatch.Machine
	early, late []byte   // snapshots of one state: written at once, and held back
	aborted     *abort   // of the function that was held back
	moments     []moment // whose histories the save must serve
}

// watchSaves gives the machines on d a saveWatcher.
func watchSaves(d *Disk, w *Writes, p plan) *saveWatcher {
	s := &saveWatcher{plan: p, disk: d, writes: w, lock: make(chan struct{}, 1)}
	d.fs = savewatch.With(d.fs, s)
	return s
}

func (s *saveWatcher) enter() { s.lock <- struct{}{} }

func (s *saveWatcher) leave() { <-s.lock }

// result returns the number of batches, and the extra save or nil.
func (s *saveWatcher) result() (int, *extraSave) {
	s.enter()
	defer s.leave()
	return s.batches, s.extra
}

func (s *saveWatcher) now() moment {
	s.disk.turn.Lock()
	defer s.disk.turn.Unlock()
	return moment{state: s.disk.core.State(), history: s.writes.history()}
}

// start runs the function of a save until it ends or blocks. Requires lock.
func (s *saveWatcher) start(write func()) *task {
	t := runAlone(write)
	if !t.hasEnded() {
		s.running = append(s.running, t)
	}
	return t
}

// isSaving reports whether the function of a save still runs. Requires lock.
func (s *saveWatcher) isSaving() bool {
	for len(s.running) > 0 && s.running[0].hasEnded() {
		s.running = s.running[1:]
	}
	return len(s.running) > 0
}

// finishExtra runs the function that is held back, if there is one. Requires lock.
func (s *saveWatcher) finishExtra() {
	if release := s.release; release != nil {
		s.release = nil
		release()
	}
}

func (s *saveWatcher) Substitute(string) ([]byte, bool) { return nil, false }

func (s *saveWatcher) Watch(m savewatch.Machine) savewatch.Hooks {
	return &watchedMachine{saveWatcher: s, machine: m, changed: s.now()}
}

// watchedMachine has the hooks of one machine.
type watchedMachine struct {
	*saveWatcher
	machine savewatch.Machine
	changed moment // just after the load or the last Apply
}

func (m *watchedMachine) BeforeBatch(lsn wal.LSN) {
	m.enter()
	defer m.leave()
	m.batches++
	switch {
	case m.plan.Mishap == watchedSaves || m.batches-1 != m.plan.Target.Nth || m.isSaving():
	case m.machine.IsStore:
		m.holdFlush(lsn)
	default:
		m.holdSnapshot(lsn)
	}
}

// holdSnapshot takes several snapshots of one state, and holds back the last. The one to compare it with follows another
// too, since a Snapshot that harms the state is a different bug. Requires lock.
func (m *watchedMachine) holdSnapshot(lsn wal.LSN) {
	var early, late bytes.Buffer
	var err error
	for _, w := range []io.Writer{io.Discard, &early} {
		write := m.machine.Freeze(lsn)
		writing := m.start(func() { err = write(w) })
		if !writing.hasEnded() || writing.aborted != nil || err != nil {
			return
		}
	}

	// The state has no write that began after its last change. The second history also has the acknowledgements since
	// then, so that it shows a deletion. It does not fit the other machines if one write changes several.
	since := m.now()
	since.history = since.history.withoutUnsureFrom(len(m.changed.history.Acked) + len(m.changed.history.Unsure))
	moments := []moment{m.changed, since}

	held := m.machine.Freeze(lsn)
	m.release = func() {
		writing := runAlone(func() { err = held(&late) })
		<-writing.done
		if err == nil { // a save may fail
			m.extra = &extraSave{m.machine, early.Bytes(), late.Bytes(), writing.aborted, moments}
		}
	}
}

// holdFlush begins a save of a store. Under the plan earlySave it flushes at once. Requires lock.
func (m *watchedMachine) holdFlush(lsn wal.LSN) {
	var err error
	var flushing *task
	write := m.machine.Freeze(lsn)
	flush := func() { err = write(io.Discard) }
	if m.plan.Mishap == earlySave {
		flushing = runAlone(flush)
	}
	m.release = func() {
		if flushing == nil {
			flushing = runAlone(flush)
		}
		<-flushing.done
		if err == nil { // a save may fail
			m.extra = &extraSave{Machine: m.machine, aborted: flushing.aborted, moments: []moment{m.now()}}
		}
	}
}

func (m *watchedMachine) Apply(apply func()) {
	if m.plan.Mishap == watchedSaves {
		apply()
		return
	}
	m.enter()
	defer m.leave()
	if m.release == nil {
		apply()
	} else {
		applying := runAlone(apply)
		if !applying.hasEnded() { // it may wait for a lock that the save holds
			m.finishExtra()
		}
		applying.wait()
	}
	if m.batches <= m.plan.Target.Nth {
		m.changed = m.now()
	}
}

func (m *watchedMachine) Freeze(lsn wal.LSN) func(io.Writer) error {
	m.enter()
	defer m.leave()
	m.finishExtra()
	var snapshot bytes.Buffer
	var err error
	write := m.machine.Freeze(lsn)
	writing := m.start(func() { err = write(&snapshot) })
	return func(w io.Writer) error {
		writing.wait()
		if err != nil {
			return err
		}
		_, err := snapshot.WriteTo(w)
		return err
	}
}

func (m *watchedMachine) Close() {
	m.enter()
	defer m.leave()
	m.finishExtra()
}

// substitution is a watcher that makes one machine restore another snapshot, and changes nothing else.
type substitution struct {
	name     string
	snapshot []byte
}

func (s substitution) Substitute(name string) ([]byte, bool) { return s.snapshot, name == s.name }

func (substitution) Watch(savewatch.Machine) savewatch.Hooks { return nil }

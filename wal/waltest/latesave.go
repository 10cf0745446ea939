package waltest

import (
	"bytes"
	"io"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/savewatch"
)

// saveWatcher controls the saves of all machines in one run of the work.
//
// It runs the function of each ordinary save at once. So Apply never runs beside it, and a shared map cannot end the
// process. Before one batch it begins an extra save, as the machine itself may. It holds back the function of that save
// until a machine saves or closes, or the engine waits. So two saves never overlap, and each function is called once.
type saveWatcher struct {
	// Set at creation, then read-only.
	plan   plan // lateSave and earlySave have the number of the batch in Target.Nth
	disk   *Disk
	writes *Writes
	engine family // has the goroutines of Open and Work

	lock    chansync.Mutex // held during a hook
	release func()         // runs the function of the extra save; nil: none is held back
	seen    watchedRun
}

// watchedRun is the result of a saveWatcher.
type watchedRun struct {
	batches int
	extra   *extraSave // once its function has run
	stalled bool       // the function of a save has waited, or an Apply has polled; no extra save begins after that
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
	s := &saveWatcher{plan: p, disk: d, writes: w, engine: thisFamily(), lock: chansync.NewMutex()}
	d.fs = savewatch.With(d.fs, s)
	return s
}

func (s *saveWatcher) result() watchedRun {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.seen
}

func (s *saveWatcher) now() moment {
	s.disk.mu.Lock()
	defer s.disk.mu.Unlock()
	return moment{state: s.disk.core.State(), history: s.writes.history()}
}

// start runs the function of a save until it ends or waits. Requires lock.
func (s *saveWatcher) start(write func()) *task {
	t := startTask(write)
	if s.seen.stalled { // the search ends anyway
		return t
	}
	outcome := s.engine.await(t.done)
	s.seen.stalled = outcome != happened
	return t
}

// hold keeps finish for finishExtra. Work may wait for the save, for example for a lock that it holds. So a goroutine
// calls finishExtra once the whole engine waits. Requires lock.
func (s *saveWatcher) hold(finish func()) {
	released := make(chan struct{})
	s.release = func() {
		close(released)
		finish()
	}
	go func() {
		s.engine.await(released)
		s.lock.Lock()
		defer s.lock.Unlock()
		s.finishExtra()
	}()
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
	m.lock.Lock()
	defer m.lock.Unlock()
	m.seen.batches++
	m.disk.quickSyncs.Store(true) // a flush that sleeps would count as one that waits
	switch {
	case m.plan.Mishap == watchedSaves || m.seen.batches-1 != m.plan.Target.Nth || m.seen.stalled:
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
		if m.seen.stalled || writing.aborted != nil || err != nil {
			return
		}
	}

	// The state has no write that began after its last change. The second history also has the acknowledgements since
	// then, so that it shows a deletion. It does not fit the other machines if one write changes several.
	since := m.now()
	since.history = since.history.withoutUnsureFrom(len(m.changed.history.Acked) + len(m.changed.history.Unsure))
	moments := []moment{m.changed, since}

	held := m.machine.Freeze(lsn)
	m.hold(func() {
		writing := startTask(func() { err = held(&late) })
		<-writing.done
		if err == nil { // a save may fail
			m.seen.extra = &extraSave{m.machine, early.Bytes(), late.Bytes(), writing.aborted, moments}
		}
	})
}

// holdFlush begins a save of a store. Under the plan earlySave it flushes at once. Requires lock.
func (m *watchedMachine) holdFlush(lsn wal.LSN) {
	var err error
	var flushing *task
	write := m.machine.Freeze(lsn)
	flush := func() { err = write(io.Discard) }
	if m.plan.Mishap == earlySave {
		flushing = m.start(flush)
	}
	m.hold(func() {
		if flushing == nil {
			flushing = startTask(flush)
		}
		<-flushing.done
		if err == nil { // a save may fail
			m.seen.extra = &extraSave{Machine: m.machine, aborted: flushing.aborted, moments: []moment{m.now()}}
		}
	})
}

func (m *watchedMachine) Apply(apply func()) {
	if m.plan.Mishap == watchedSaves {
		apply()
		return
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	if m.release == nil {
		apply()
	} else {
		applying := startTask(apply)
		outcome := m.engine.await(applying.done)
		if outcome != happened { // it may wait for a lock that the save holds
			m.finishExtra()
		}
		if outcome == spinning { // each further run would take as long
			m.seen.stalled = true
		}
		applying.wait()
	}
	if m.seen.batches <= m.plan.Target.Nth {
		m.changed = m.now()
	}
}

func (m *watchedMachine) Freeze(lsn wal.LSN) func(io.Writer) error {
	m.lock.Lock()
	defer m.lock.Unlock()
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
	m.lock.Lock()
	defer m.lock.Unlock()
	m.finishExtra()
}

// substitution is a watcher that makes one machine restore another snapshot, and changes nothing else.
type substitution struct {
	name     string
	snapshot []byte
}

func (s substitution) Substitute(name string) ([]byte, bool) { return s.snapshot, name == s.name }

func (substitution) Watch(savewatch.Machine) savewatch.Hooks { return nil }

package member

import (
	"cmp"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

const (
	retryTicks   = 10 // between two attempts at work that has lacked space or descriptors
	logLineTicks = 20 // between two lines about the groups that this member leads
)

// run is the goroutine of the raft loop.
func (m *Member) run() {
	ticks := time.Tick(peers.TickEvery)
	m.Tick()
	for {
		select {
		case <-m.Loop.Wake():
			m.Step()
		case <-ticks:
			m.Tick()
		case <-m.Life.Done():
			return
		}
	}
}

// Step does the work that is waiting, and reports whether there was any.
func (m *Member) Step() bool {
	stepped := m.Loop.Step()
	beganPass := m.groups.ReconcileIfDue()
	return stepped || beganPass
}

// Tick advances the clock, and begins all work that is due. Work that waits for a sync or for another
// member gets a goroutine, since no group makes progress during a tick.
func (m *Member) Tick() {
	if m.Life.Err() != nil {
		return
	}
	if err := m.Dir.JournalErr(); err != nil && !raft.IsShortage(err) && !m.Dir.IsLoss(err) {
		m.Fail(err) // a write that was put off has failed
		return
	}
	if err := m.Dir.CheckpointFailure(); err != nil { // no free space brings a failed sync back
		m.Fail(err)
		return
	}
	shortage := m.groups.Shortage()
	now, policy := m.Peers.Tick(cmp.Or(shortage, m.Loop.Stall()))
	if now%retryTicks == 0 {
		if shortage != nil {
			m.Backlog.RequestPass()
		}
		if m.Peers.IsShort() || m.Dir.Space.Ballast.Missing() > 0 {
			m.GoIfIdle(&m.regainingRoom, m.regainRoom)
		}
	}
	m.Loop.Tick(policy)
	m.announcer.tick(now)
	m.Peers.SeekIfDue(m.GoIfIdle)
	m.Peers.Ping(m.groups.Survey)

	m.groups.ReconcileIfDue()
	m.AmendIfDue()
	m.scheduler.Tick(now)
	m.repairer.Tick(now)
	m.auditor.Tick(now)
}

// regainRoom refills the file that the member frees on a full disk, and keeps the meta log short.
func (m *Member) regainRoom() {
	m.Dir.Space.GrowBallast()
	m.SnapshotIfDue() // Maintain reports a lasting error
}

// announcer tells the other members and the logger which groups this member leads, whenever that has changed.
type announcer struct {
	host           *replica.Host
	announcedStamp uint64 // see raft.Loop.Leads
	loggedCount    int
}

func (a *announcer) tick(now int) {
	count, awake := a.host.Loop.Count()
	if now%logLineTicks == 0 && count != a.loggedCount {
		a.loggedCount = count
		a.host.Dir.Logger.Info("the leaders have changed", "leads", count, "awake", awake)
	}
	leaders := peers.Leaders{Table: a.host.Peers}
	if leads, stamp := a.host.Loop.Leads(a.announcedStamp); leads != nil {
		a.announcedStamp = stamp
		leaders.Announce(leads)
	}
	leaders.Relay(a.host.Meta().Leadership())
}

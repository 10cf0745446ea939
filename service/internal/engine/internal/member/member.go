// Package member runs a member of a cluster. It puts the parts together, gives them their ticks, and passes
// on the requests of other members. Each part is a package, which imports only parts that are lower in this list:
//
//	admin    the operator's calls for the roster and the leaders, and the status
//	mover    moves replicas between members
//	repair   finds damaged replicas, and replaces them
//	audit    compares the entries with those of the other members
//	decide   commits changes of the catalog
//	probe    asks the members about their replicas and disks
//	hosted   opens and closes the raft groups as the catalog changes, and takes over by force
//
// All of them stand on one replica.Host.
package member

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/admin"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/audit"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/mover"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/repair"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// haltTimeout is how long Halt waits for the appends that are under way.
const haltTimeout = time.Second

// Member is a member of a cluster. Its methods are safe for concurrent use, except that only one goroutine may call Tick.
type Member struct {
	// The parts. They never change.
	*replica.Host
	*decide.Decider
	Admin     Admin
	Planner   *mover.Planner
	Prober    *probe.Prober
	set       *logset.Set
	groups    *hosted.Groups
	scheduler *mover.Scheduler
	repairer  *repair.Repairer
	auditor   *audit.Auditor

	// Only Tick and its goroutines use these.
	announcer     announcer
	regainingRoom atomic.Bool

	// The lock is held while consumer groups change, and during Close.
	gate.Mutex
	closed bool
}

// Admin has the calls of an operator that a single server answers too.
type Admin struct {
	*admin.Membership
	*admin.Leadership
	*admin.Reporter
}

// Open opens the directory of set, and starts its groups. chunkSize is replica.Config.ChunkSize.
func Open(set *logset.Set, o peers.Options, chunkSize int) (*Member, error) {
	dir := set.Dir
	if err := checkOptions(dir, o); err != nil {
		return nil, err
	}
	dir.Space.ForMember()
	dirLock, err := prepareDirectory(dir, o)
	if err != nil {
		return nil, err
	}
	dir.RememberGuards(o.OwnAccess())

	host := replica.NewHost(replica.Config{Options: o, Dir: dir, Catalog: set.Catalog, Env: set.Env(nil), ChunkSize: chunkSize})
	m := assemble(host, set, dirLock)
	set.Elsewhere = m.Prober.NoteAppendsElsewhere

	if dir.Identity().MemberID != 0 {
		if err := m.groups.Start(); err != nil {
			m.Stop()
			m.Close()
			return nil, dir.AdviseMember(err)
		}
	}
	dir.Space.GrowBallast()
	m.startGoroutines()
	return m, nil
}

func checkOptions(dir *storage.Dir, o peers.Options) error {
	if dir.Path == "" || o.Network == nil || o.PeerAddress == "" {
		return reason.New(reason.Invalid, "engine: a member needs Options.Dir, Cluster.Network and Cluster.PeerAddress")
	}
	if err := rosters.CheckName(dir.Name); err != nil {
		return err
	}
	if o.Rack != "" && rosters.CheckName(o.Rack) != nil {
		return reason.New(reason.Invalid,
			`%.60q is not the name of a rack: want a letter or digit, and then up to 252 letters, digits, ".", "_" and "-"`,
			o.Rack)
	}
	if o.ReplicationFactor < 0 || o.ReplicationFactor > logs.MaxReplicas {
		return reason.New(reason.Invalid,
			"the default replication factor is %d, want 0 to %d", o.ReplicationFactor, logs.MaxReplicas)
	}
	return nil
}

// assemble builds the parts, each from those before it.
func assemble(host *replica.Host, set *logset.Set, dirLock *wal.Log) *Member {
	groups := hosted.New(host, set, dirLock)
	prober := probe.New(host, groups, set)
	decider := decide.New(host, set, prober)
	auditor := audit.New(host, groups)
	repairer := repair.New(host, groups, prober, decider)
	planner := mover.NewPlanner(host, prober, decider)
	return &Member{
		Host:    host,
		Decider: decider,
		Admin: Admin{
			Membership: admin.NewMembership(host, prober, decider),
			Leadership: admin.NewLeadership(host, groups, prober, decider),
			Reporter: &admin.Reporter{
				Host: host, Groups: groups, Prober: prober, Planner: planner, Repairer: repairer, Auditor: auditor,
			},
		},
		Planner:   planner,
		Prober:    prober,
		set:       set,
		groups:    groups,
		scheduler: mover.NewScheduler(host, groups, prober, decider),
		repairer:  repairer,
		auditor:   auditor,
		announcer: announcer{host: host},
		Mutex:     gate.New(),
	}
}

func (m *Member) startGoroutines() {
	scrubRate := m.Options.ScrubRate
	if !m.Options.Stepped {
		lag := &lagChecker{host: m.Host, groups: m.groups, repairer: m.repairer}
		m.Go(m.run)
		m.Go(lag.run)
		scrubRate = cmp.Or(scrubRate, repair.DefaultScrubRate)
	}
	if scrubRate > 0 {
		m.Go(func() { repair.Scrub(m.Host, m.groups, scrubRate) })
	}
}

// Halt waits briefly for the proposals, since some may have no waiting caller. It then stops the groups.
func (m *Member) Halt() {
	ctx, cancel := context.WithTimeout(m.Life, haltTimeout)
	defer cancel()
	for _, p := range m.groups.Replicas() {
		if newest := p.Newest(); newest != nil && !m.Options.Stepped {
			select {
			case <-newest.Resolved:
			case <-ctx.Done():
			}
		}
	}
	m.Stop()
}

// Close closes all files, after Halt. Further calls do nothing.
func (m *Member) Close() error {
	m.Lock()
	defer m.Unlock()
	if m.closed {
		return nil
	}
	m.closed = true
	m.Wait()
	err := m.groups.Close()
	return cmp.Or(m.Err(), err)
}

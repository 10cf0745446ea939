// Package member runs a member of a cluster. It opens and closes the raft groups as the catalog
// changes, proposes changes of the catalog, and serves the operator: the roster, the leaders,
// moves, repairs, the status, and a takeover, which is a forced promotion.
package member

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/logset"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	"github.com/tidemark/tidemark/service/engine/internal/single"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const (
	tendTicks    = 10 // between two attempts to grow the ballast, and to open partitions
	reportTicks  = 20 // between two lines about the groups that this member leads
	drainTimeout = time.Second
)

// Member is a member of a cluster. Its methods are safe for concurrent use.
type Member struct {
	*replica.Host
	gate.Mutex // is held while consumer groups change, and during Close

	set                  *logset.Set
	groups               groups
	auditor              replica.Auditor
	amending, tending    atomic.Bool
	advancing, repairing atomic.Bool
	elected              uint64 // see raft.Loop.Leads; only Tick uses it
	leads                int    // in the last line about them; only Tick uses it
	closed               bool   // under the lock
}

// Open opens the directory of set, and starts its groups. chunkSize is Host.ChunkSize.
func Open(set *logset.Set, o peers.Options, chunkSize int) (*Member, error) {
	dir := set.Dir
	if dir.Path == "" || o.Network == nil || o.PeerAddress == "" {
		return nil, reason.New(reason.Invalid, "engine: a member needs Options.Dir, Cluster.Network and Cluster.PeerAddress")
	} else if err := rosters.CheckName(dir.Name); err != nil {
		return nil, err
	} else if err := checkOptions(o); err != nil {
		return nil, err
	}
	dir.Space.ForMember()
	held, err := readDirectory(dir, o)
	if err != nil {
		return nil, err
	}
	m := &Member{Host: replica.NewHost(dir, set.Catalog, o), Mutex: gate.New(), set: set}
	set.Older, set.Elsewhere = m.versions().Older, m.noteAppendsElsewhere
	g := &m.groups
	g.Host, g.changing, g.held, g.logs, g.mu.progress = m.Host, gate.New(), held, logset.NewReconciler[*replica.Replica](set), make(chan struct{})
	m.Env, m.ChunkSize, m.OnCatalog, m.OnBarrier = set.Env(nil), chunkSize, g.noteCatalog, g.awaitPublished
	m.OnDamage, g.mu.strays = func() { g.request(nil) }, map[uint64][]string{}
	m.auditor.Host, m.auditor.Replicas = m.Host, g.logs.Published
	if dir.Identity().MemberID != 0 {
		if err := g.start(); err != nil {
			m.Stop()
			m.Close()
			return nil, dir.AdviseMember(err)
		}
	}
	dir.Space.GrowBallast()
	if !o.Stepped {
		m.Go(m.run)
		m.Go(m.watchLag)
		o.ScrubRate = cmp.Or(o.ScrubRate, replica.DefaultScrubRate)
	}
	if o.ScrubRate > 0 {
		m.Go(func() { m.Scrub(o.ScrubRate, g.logs.Published) })
	}
	return m, nil
}

func checkOptions(o peers.Options) error {
	switch {
	case o.Rack != "" && rosters.CheckName(o.Rack) != nil:
		return reason.New(reason.Invalid, `%.60q is not the name of a rack: want a letter or digit, and then up to 252 letters, digits, ".", "_" and "-"`, o.Rack)
	case o.ReplicationFactor < 0 || o.ReplicationFactor > logs.MaxReplicas:
		return reason.New(reason.Invalid, "the default replication factor is %d, want 0 to %d", o.ReplicationFactor, logs.MaxReplicas)
	}
	return nil
}

// readDirectory reads server.json. In the directory of a single server, it founds a cluster or waits for
// one. It then returns the empty meta log, which locks the directory.
func readDirectory(dir *storage.Dir, o peers.Options) (held *wal.Log, err error) {
	if id, err := dir.ReadIdentity(); err == nil && id.MemberID != 0 {
		if err := dir.CheckNotDamaged(); err != nil {
			return nil, dir.AdviseMember(err)
		}
		// The last process may have replaced server.json, and died before that was durable.
		if err := cmp.Or(dir.CheckName(), dir.SyncDir(dir.Path)); err != nil {
			return nil, err
		}
		return nil, dir.AdviseMember(dir.OpenJournal())
	}
	s, err := single.Open(&logset.Set{Dir: dir, Catalog: catalog.New(0)})
	if err != nil {
		return nil, err
	}
	switch err = s.Release(o.Bootstrap && !o.SkipScan); {
	case err != nil:
	case o.Bootstrap:
		id := *dir.Identity()
		id.ClusterID, id.MemberID = id.ServerID, rosters.FounderID
		err = dir.SaveIdentity(id) // the commit point; each log is adopted when it is opened
	case s.MetaLog.LastLSN() > 0:
		err = storage.NotEmpty(dir.Path)
	default:
		return s.MetaLog, nil
	}
	return nil, cmp.Or(err, s.Close())
}

// run is the loop's goroutine.
func (m *Member) run() {
	tick := time.Tick(peers.TickEvery)
	for m.Tick(); ; {
		select {
		case <-m.Loop.Wake():
			m.Step()
		case <-tick:
			m.Tick()
		case <-m.Life.Done():
			return
		}
	}
}

func (m *Member) Step() bool {
	worked := m.Loop.Step()
	return m.groups.reconcileIfDue() || worked
}

// Tick advances the clock, and begins all work that is due.
func (m *Member) Tick() {
	if m.Life.Err() != nil {
		return
	}
	if err := m.Dir.JournalErr(); err != nil && !raft.IsShortage(err) && !m.Dir.IsLoss(err) { // a write that was put off has failed
		m.Fail(err)
		return
	}
	unopened := m.groups.unopened()
	now, policy := m.Peers.Tick(cmp.Or(unopened, m.Loop.Stall()))
	if now%tendTicks == 0 && unopened != nil {
		m.groups.request(nil)
	}
	if now%tendTicks == 0 && (m.Peers.IsShort() || m.Dir.Space.Ballast.Missing() > 0) {
		m.Once(&m.tending, func() {
			m.Dir.Space.GrowBallast()
			m.SnapshotIfDue() // Maintain reports a lasting error
		})
	}
	m.Loop.Tick(policy)
	if leads, awake := m.Loop.Count(); now%reportTicks == 0 && leads != m.leads {
		m.leads = leads
		m.Dir.Logger.Info("the leaders have changed", "leads", leads, "awake", awake)
	}
	if leads, stamp := m.Loop.Leads(m.elected); leads != nil {
		m.elected = stamp
		m.leaders().Announce(leads)
	}
	m.leaders().Relay(m.Meta.Load().Leadership())
	m.Peers.SeekIfDue(m.Once)
	m.Peers.Ping(m.groups.survey)
	m.groups.reconcileIfDue()
	if roster, _ := m.Peers.Roster(); m.Meta.Load().Leadership().Leader != 0 && m.amendment(roster) != nil {
		// decide commits the amendment. After an error, the next tick tries again.
		m.Once(&m.amending, func() { m.decide(m.Life, func(*catalog.Catalog) (*pb.Command, error) { return nil, nil }) })
	}
	m.advanceIfDue(now)
	if now%tendTicks == 0 && len(m.Damages.All()) > 0 {
		m.Once(&m.repairing, m.repair)
	}
	m.auditor.Tick(now)
}

// Receive takes a packet from another member, and acts on its verdict.
func (m *Member) Receive(p peers.Packet) {
	if err := m.Peers.Receive(p); err == peers.ErrInvited {
		m.groups.request(p.Hello)
	} else if err != nil {
		m.Fail(err)
	}
}

func (m *Member) Answer(req *pb.PeerRequest) (*pb.PeerResponse, error) {
	if req.GetIdentify() != nil {
		return &pb.PeerResponse{Identify: &pb.Identify{Peer: m.Peers.Self(), ClusterId: m.Peers.ClusterID(), Places: true, Owners: true, Keys: m.Peers.Keys().Own()}}, nil
	}
	switch err := m.Peers.Admit(req.GetHello()); {
	case err == peers.ErrInvited:
		m.groups.request(req.Hello)
		return nil, err
	case err != nil:
		return nil, err
	case req.GetHistories() != nil:
		return m.auditor.Answer(req.Hello, req.GetHistories().Digest)
	case req.GetBackup() != nil:
		return m.answerBackup(req.GetBackup())
	case req.GetCopyRuns() != nil:
		records, err := replica.CopyRuns(m.groups.logs.Published(), req.GetCopyRuns())
		return &pb.PeerResponse{RunRecords: records}, err
	}
	if report := m.reportFor(req); report != nil {
		return &pb.PeerResponse{Report: report}, nil
	}
	return nil, errors.New("this version does not know the request")
}

// Halt waits briefly for the proposals, since some may have no waiting caller. It then stops the groups.
func (m *Member) Halt() {
	ctx, cancel := context.WithTimeout(m.Life, drainTimeout)
	defer cancel()
	for _, p := range m.groups.logs.Published() {
		if f := p.Newest(); f != nil && !m.Options.Stepped {
			select {
			case <-f.Resolved:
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
	m.groups.changing.Lock()
	defer m.groups.changing.Unlock()
	err := m.groups.close(storage.ErrStopping)
	if m.groups.held != nil {
		err = errors.Join(err, m.groups.held.Close())
	}
	return cmp.Or(m.Err(), err)
}

// Each member checks itself with a barrier in the meta log, and in each partition in which it may lack
// entries. It tells the others the result. A barrier fails after 3 s. Under load, one or two checks
// may fail without any effect.
const (
	lagCheckEvery = 2 * time.Second
	lagPatience   = 300 * time.Millisecond // for a check that is about to pass, before a report

	// So many barriers run at a time. In a failover, most partitions are current before their turn comes.
	maxLagChecks = 128
)

var errNoSeat = errors.New("this member takes no part in some group")

// staysBehind reports whether this member is behind after a short wait. So the status is good right after a member has joined.
func (m *Member) staysBehind() bool {
	ctx, cancel := context.WithTimeout(m.Life, lagPatience)
	defer cancel()
	return m.Await(ctx, func() bool { return !m.Peers.Behind() }) != nil
}

// watchLag is the goroutine that checks.
func (m *Member) watchLag() {
	for {
		pause := peers.TickEvery
		if m.checkLag() == nil {
			m.Peers.NoteCaughtUp()
			pause = lagCheckEvery
		}
		select {
		case <-time.After(pause):
		case <-m.Life.Done():
			return
		}
	}
}

// checkLag returns nil once this member has applied all that was committed before the call.
func (m *Member) checkLag() error {
	if m.groups.unopened() != nil || len(m.auditor.Stopped()) > 0 || m.isRepairing() { // the next member of a rolling restart must wait
		return errNoSeat
	}
	if _, err := m.Confirm(m.Life); err != nil {
		return err
	}
	// All members take long to make the files of a large new log. That alone is no lag.
	if m.Peers.Behind() {
		if err := m.groups.awaitPublished(m.Life); err != nil {
			return err
		}
		self := m.Peers.Self().Id
		if slices.ContainsFunc(m.Loop.Survey(), func(g raft.Standing) bool {
			return !g.Placed && !g.Joining && raft.Seat(g.Seats, self) == pb.Peer_REMOVED
		}) {
			return errNoSeat
		}
	}
	barriers, checking := errgroup.WithContext(m.Life)
	barriers.SetLimit(maxLagChecks)
	var orphans atomic.Bool
	for _, p := range m.groups.logs.Published() {
		if orphans.Load() && p.Leader().Peer == nil || p.Group.Joining() || slices.Contains(p.Slot().Placement().Leaving, p.Group.Self) {
			continue
		}
		if !p.Group.Current() && checking.Err() == nil {
			barriers.Go(func() error { return m.checkLagOf(p, &orphans) })
		}
	}
	return cmp.Or(barriers.Wait(), m.Life.Err())
}

// checkLagOf passes a partition that is deleted or has no leader. No wait would help there, and one
// partition must not make all members unready. orphans says that a barrier has waited for a leader in
// vain. The other partitions have then had that time too.
func (m *Member) checkLagOf(p *replica.Replica, orphans *atomic.Bool) error {
	err := p.Group.Barrier(m.Life)
	if errors.Is(err, raft.ErrStopped) && m.Life.Err() == nil {
		return nil
	} else if errors.Is(err, raft.ErrNoMajority) && p.Leader().Peer == nil {
		orphans.Store(true)
		_, err = m.Confirm(m.Life) // the member itself may be cut off
	}
	return err
}

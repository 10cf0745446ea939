// Package hosted has the raft groups that are open on a member. It opens, closes and deletes replicas until they
// match the catalog. It also restarts all groups, when the server joins a cluster and for a takeover.
package hosted

import (
	"cmp"
	"errors"
	"sync"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/wal"
)

// Groups is the set of open raft groups. Its methods are safe for concurrent use. It is in one of these states:
//
//	waiting      The server has not joined a cluster, and no group is open. An invitation ends that.
//	running      The meta log is open, and a pass follows each change of the catalog: see reconcile.go.
//	restarting   All groups close, and open under a new identity: see takeover.go. No message comes or goes.
//	closed       After Close. Callers still find the logs, and their calls fail.
//
// A pass needs syncs, so it has its own goroutine. Passes, Start, Close, a takeover and its preview exclude each
// other by the lock changing. The other methods never wait for it, and see what the last pass has published.
type Groups struct {
	host *replica.Host

	// changing is held while groups open and close. It guards these fields, except for open.Published.
	changing gate.Mutex
	open     *logset.Reconciler[*replica.Replica]
	followed map[uint64]*pb.LogCommand // by id: the logs whose placements the replicas and the files match
	dirLock  *wal.Log                  // only while waiting: the empty meta log, which locks the directory

	mu struct { // is locked before the host's Backlog and Lifetime
		sync.Mutex
		working    bool          // the goroutine runs
		invitation *peerpb.Hello // for the next pass

		// The results of the passes.
		shortage      error
		moves         Moves
		strayWarnings map[uint64][]string // by the id of a log
	}
}

// Moves describes the moves and the repairs in the published catalog.
type Moves struct {
	Running    []*replica.Replica // this member's replicas of the partitions that move
	AnyWaiting bool               // some move in the cluster has not begun
}

// New returns a set without groups. dirLock is nil if the server is a member already. Otherwise the set closes it.
func New(host *replica.Host, set *logset.Set, dirLock *wal.Log) *Groups {
	g := &Groups{host: host, changing: gate.New(), open: logset.NewReconciler[*replica.Replica](set), dirLock: dirLock}
	g.mu.strayWarnings = map[uint64][]string{}
	return g
}

// Start opens and starts all groups of a server that is a member already.
func (g *Groups) Start() error {
	g.changing.Lock()
	defer g.changing.Unlock()
	return g.startAll()
}

// Close closes all files. The host must have stopped.
func (g *Groups) Close() error {
	g.changing.Lock()
	defer g.changing.Unlock()
	err := g.closeAll(storage.ErrStopping)
	if g.dirLock != nil {
		err = errors.Join(err, g.dirLock.Close())
	}
	return err
}

// Invite takes a hello that tells this server to join, or tells it of a newer takeover. The next pass acts on it.
func (g *Groups) Invite(hello *peerpb.Hello) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.invitation = cmp.Or(hello, g.mu.invitation)
	g.host.Backlog.RequestPass()
}

// ReconcileIfDue starts the goroutine if a pass is due, and reports whether it has done so.
func (g *Groups) ReconcileIfDue() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.working || !g.host.Backlog.IsPassDue() {
		return false
	}
	g.mu.working = g.host.Go(g.work)
	return g.mu.working
}

// work makes passes until none is due.
func (g *Groups) work() {
	g.changing.Lock()
	defer g.changing.Unlock()
	for {
		invitation, due := g.takeWork()
		if !due {
			return
		}
		if err := g.pass(invitation); err != nil {
			g.host.Fail(err)
		}
	}
}

// takeWork reports whether another pass is due. If none is, the goroutine counts as ended.
func (g *Groups) takeWork() (invitation *peerpb.Hello, due bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	requested := g.host.Backlog.TakeRequest()
	invitation = g.mu.invitation
	g.mu.invitation = nil
	g.mu.working = requested && g.host.Life.Err() == nil
	return invitation, g.mu.working
}

func (g *Groups) pass(invitation *peerpb.Hello) error {
	if invitation != nil {
		if err := g.acceptInvitation(invitation); err != nil {
			return err
		}
	}
	meta := g.host.Meta()
	if meta == nil {
		return nil
	}
	return g.reconcile(meta)
}

// startAll opens and starts all groups. It first finishes a rejoin. The caller holds changing.
func (g *Groups) startAll() error {
	rejoining := g.host.Dir.Identity().Rejoining
	if rejoining {
		if err := g.dropLostEntries(); err != nil {
			return err
		}
	}
	meta, err := g.host.OpenMeta()
	if err != nil {
		return err
	}
	if rejoining { // only once the new meta log exists, since a missing one counts as damage from here on
		id := *g.host.Dir.Identity()
		id.Rejoining = false
		id.Unrelated = false
		if err := g.saveIdentity(id); err != nil {
			return err
		}
	}
	if err := g.reconcile(meta); err != nil {
		return err
	}
	meta.Group.Start()
	g.host.Peers.SetOffline(false)
	return nil
}

// closeAll closes all groups. The logs stay published, and their calls return cause. The caller holds changing.
func (g *Groups) closeAll(cause error) error {
	err := g.open.Close(cause)
	g.followed = nil
	g.host.Damages.Forget(func(*replica.Damage) bool { return true }) // the next start finds their marks
	metaErr := g.host.CloseMeta()
	return errors.Join(err, metaErr)
}

// restart closes all groups, and starts them under a new identity. The caller holds changing.
func (g *Groups) restart(id storage.Identity) error {
	g.goOffline()
	if err := g.closeAll(errTakeover); err != nil {
		return err
	}
	if err := g.saveIdentity(id); err != nil { // the commit point
		return err
	}
	if g.dirLock != nil {
		g.dirLock.Close()
		g.dirLock = nil
	}
	if id.Rejoining {
		g.open.Withdraw()
	}
	return g.startAll()
}

// goOffline stops all traffic, until startAll.
func (g *Groups) goOffline() {
	g.host.Peers.SetOffline(true)
	g.host.Loop.Discard()
}

func (g *Groups) saveIdentity(id storage.Identity) error {
	err := g.host.Dir.Space.Ballast.Lend(storage.ForMaintenance, func() error {
		return g.host.Dir.SaveIdentity(id)
	})
	if err != nil {
		return err
	}
	g.host.Peers.ReadSelf()
	return nil
}

package group

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group/modern"
	"github.com/tidemark/tidemark/service/internal/outline"
)

const (
	InitialDelay = 100 * time.Millisecond // lets consumers that start together share a rebalance
	MinSession   = time.Second
	MaxSession   = 30 * time.Minute
	MaxRebalance = 24 * time.Hour // a longer timeout is lowered, since some clients send 2^31-1 ms
	maxPending   = time.Minute    // for an offered id. It takes room, and no listing shows it to the operator

	maxProtocols = 32  // of one member
	MaxName      = 255 // bytes of an id, a protocol, a protocol type or a rack

	// memberCost is about the bytes of a member's structures and timer. It counts against the limits.
	memberCost = 512
)

// limits bound the memory that clients can make a coordinator hold.
type limits struct {
	groups     int // with members, pending ones included
	members    int // of one group, pending ones included
	groupBytes int
	totalBytes int
}

// The engine stores 16 MiB for all groups, and members must leave room for offsets.
var defaultLimits = limits{groups: 10_000, members: 1000, groupBytes: 4 << 20, totalBytes: 12 << 20}

// store is the part of the engine that a coordinator uses. Tests delay its writes, and fail them.
type store interface {
	Clustered() bool
	Coordinator() engine.Leader
	Barrier(context.Context) error
	Log(name string) (*engine.Log, error)
	Outline() *outline.Logs
	Groups() []*pb.GroupState
	Group(name string) *pb.GroupState
	For(principal string) tenant
	DeleteOffsets(group string, offsets []*pb.GroupOffset) error
	DeleteGroup(name string) error
}

// tenant has the writes that may make a group grow.
type tenant interface {
	CommitOffsets(group string, offsets []*pb.GroupOffset) error
	SetMembership(group string, m *pb.Membership) error
	ChangeMembers(*pb.MembersChange) error
}

type engineStore struct{ *engine.Engine }

func (e engineStore) Barrier(ctx context.Context) error { return engine.GroupBarrier(ctx, e.Engine) }

func (e engineStore) For(principal string) tenant { return engine.TenantOf(e.Engine, principal) }

func (e engineStore) Outline() *outline.Logs { return engine.Outline(e.Engine) }

// Config configures a [Coordinator]. No field is required.
type Config struct {
	Logger  *slog.Logger   // nil: no lines
	Session time.Duration  // of a modern member; 0: DefaultSession
	MayRead modern.MayRead // nil: every principal may read every log
}

// Coordinator coordinates all groups of an engine. Its methods are safe for concurrent use. They
// keep no byte slice of a request. The caller must not change the byte slices of an answer.
//
// An error wraps a [*kerr.Error] if only Kafka's protocol can cause it. Any other error has a reason.
// If another server coordinates, the reason is NotLeader, and the code is NOT_COORDINATOR.
type Coordinator struct {
	// Set by New.
	store     store
	logger    *slog.Logger
	limits    limits
	session   time.Duration
	mayRead   modern.MayRead
	stopWatch func()
	running   sync.WaitGroup // the writes and watch

	// mu guards these fields, and all groups and members.
	mu      sync.Mutex
	groups  map[string]*group // only those with members, pending members or a write in flight
	size    int               // the sum of their sizes
	held    ledgers
	refused refusals
	emptied emptied
	warned  time.Time // of the last line about a limit
	leads   bool      // the groups are loaded
	epoch   uint64    // of the meta log when they were loaded
	closed  bool
}

// New returns a coordinator with the members that e has saved. Close it before e.
func New(e *engine.Engine, config Config) *Coordinator {
	return start(engineStore{e}, config, defaultLimits)
}

func start(s store, config Config, l limits) *Coordinator {
	c := &Coordinator{
		store:   s,
		logger:  cmp.Or(config.Logger, slog.New(slog.DiscardHandler)),
		limits:  l,
		session: cmp.Or(config.Session, DefaultSession),
		mayRead: config.MayRead,
		groups:  map[string]*group{},
	}
	if c.mayRead == nil {
		c.mayRead = func(_, _ string) bool { return true }
	}
	ctx, stop := context.WithCancel(context.Background())
	c.stopWatch = stop
	c.Err() // the sessions of the saved members start now
	if s.Clustered() {
		c.running.Go(func() { c.watch(ctx) })
	}
	return c
}

// Close answers all waiting requests with NOT_COORDINATOR, and waits for the writes in flight. The
// saved members stay members for the next coordinator. Further calls do nothing.
func (c *Coordinator) Close() {
	c.mu.Lock()
	c.closed = true
	for _, g := range c.groups {
		g.halt()
	}
	c.mu.Unlock()
	c.stopWatch()
	c.running.Wait()
}

// open returns the group with that name, and creates it if necessary. Before it unlocks mu, the
// caller must call the group's advance method. That drops the group again if it is not in use.
func (c *Coordinator) open(name string) *group {
	g := c.groups[name]
	if g == nil {
		saved := c.store.Group(name)
		g = &group{
			c: c, name: name, state: Empty, principal: saved.GetPrincipal(), newestWrites: new(sync.WaitGroup),
			byID: map[string]*member{}, byInstance: map[string]*member{}, pending: map[string]*alarm{},
		}
		if left := c.emptied.newest(name, saved.GetMembership()); left.modern {
			g.modern = runModern(modern.New(left.generation, c.session))
		} else {
			g.generation, g.protocolType = left.generation, left.protocolType
		}
		c.groups[name] = g
	}
	return g
}

// find returns the group with that name, for a request that only a member may send.
func (c *Coordinator) find(name string) (*group, *kerr.Error) {
	switch {
	case c.closed || c.follow() != nil:
		return nil, kerr.NotCoordinator
	case c.groups[name] != nil:
		return c.groups[name], nil
	case engine.CheckGroupName(name) != nil:
		return nil, kerr.InvalidGroupID
	}
	return nil, kerr.UnknownMemberID
}

// Caller is what a request says about its sender. A sender that is not a member has the generation
// -1 and no ids.
type Caller struct {
	Group      string
	Generation int32
	MemberID   string
	InstanceID *string
}

// Committer is the sender of an OffsetCommit in that version.
type Committer struct {
	Caller
	Version int16
}

// identify returns the caller's member, if the caller is in the current generation.
func (g *group) identify(caller Caller) (*member, *kerr.Error) {
	m, refusal := g.member(caller.MemberID, text(caller.InstanceID))
	if refusal == nil && caller.Generation != g.generation {
		refusal = kerr.IllegalGeneration
	}
	return m, refusal
}

// alarm is a timer that runs its function under mu. Once it is stopped or set again, the function
// does not run, even if the timer has fired already and waits for mu.
type alarm struct{ timer *time.Timer }

func (a *alarm) set(g *group, after time.Duration, f func()) {
	a.stop()
	var timer *time.Timer
	timer = time.AfterFunc(after, func() {
		g.c.mu.Lock()
		defer g.c.mu.Unlock()
		if g.c.follow() == nil && a.timer == timer {
			a.timer = nil
			f()
			g.advance()
		}
	})
	a.timer = timer
}

func (a *alarm) isSet() bool { return a.timer != nil }

func (a *alarm) stop() {
	if a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// Nullable returns nil for "", as Kafka's messages want it for an absent id.
func Nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func codeOf(refusal *kerr.Error) int16 {
	if refusal == nil {
		return 0
	}
	return refusal.Code
}

func milliseconds(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }

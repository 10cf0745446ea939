package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/descriptors"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/reach"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// DefaultLog is the log of a request that names none.
const DefaultLog = "default"

// Config configures a [Server]. No field is required.
type Config struct {
	Engine *engine.Engine // nil: see [Server.Attach]. The caller closes it after Serve has returned
	Guard  *auth.Guard    // nil: no TLS, and everybody may do everything
	Logger *slog.Logger   // nil: no lines. Each request has one at level Debug or above

	// PeerTLS has the certificates of a member, for the metrics and the status. It may be nil.
	PeerTLS *auth.PeerTLS

	// Keys reports why a changed key file is not in force, for the metrics and the status. It may be nil.
	Keys interface{ Err() error }

	// Kafka is a second listener, for Kafka clients. Serve closes it. If it is nil, there is none.
	Kafka net.Listener

	// KafkaAdvertise is the host:port that Kafka clients connect to after their first request. If it is
	// empty, each client gets the address that it has connected to. Set it if a port is forwarded.
	KafkaAdvertise string

	// NumPartitions is the number of partitions of a topic whose Kafka client names none. 0 means 1.
	NumPartitions int

	// ConsumerSession is the session timeout of Kafka consumers with group.protocol=consumer, which cannot choose
	// their own. They send a heartbeat nine times as often, and at least every 5 s. 0 means 45 s. New keeps it
	// within 1 s and 30 minutes.
	ConsumerSession time.Duration

	AutoCreate bool   // the first append to an unknown log creates it
	Reflection bool   // serve gRPC's server reflection
	Insecure   bool   // without TLS, serve addresses and host names beyond loopback too
	Version    string // for GetStatus and the metrics

	// These let callers without credentials use a listener. Serve refuses a listener beyond loopback
	// without its flag, unless Guard has tokens or client CAs.
	AllowAnonymous, KafkaAllowAnonymous bool

	Metrics MetricsDetail // the default is PerPartition

	Limits Limits
}

// Limits bound what clients can make a server hold. 0 means the default.
type Limits struct {
	// Connections is the number of open connections of both listeners. The default is 16,384, or less
	// if the process would run out of descriptors for its logs. Further ones get Overloaded, or are
	// closed on Kafka's port. Up to 64 of them still get the probes, the metrics and the status.
	// A principal with fewer connections than another takes the place of one of those.
	//
	// An HTTP/2 connection may hold up to 1 MiB of unread requests and 1,000 streams, beside the
	// budgets below. So on a network with strangers, lower this limit to what the memory allows.
	Connections int

	// Calls is the number of requests and streams of identified callers at one time. Further ones
	// get Overloaded. The default is 20,000. Principals with few calls share a reserve of one more eighth.
	Calls int

	// RequestBytes is the budget for requests, encoded and decoded. Each caller gets a share of it. A
	// caller is a principal, or an address without one. If a caller holds more than is still free, its
	// new large requests get Overloaded. The default is 256 MiB.
	//
	// A request is large above about 32 KiB. At twice the free bytes, the caller's large requests in
	// progress get Overloaded too. At seven times, so do its small requests and answers. Requests of up
	// to 2 KiB always pass. A share covers all protocols together.
	RequestBytes int64

	// AnswerBytes is the budget for records on their way to clients. If a caller holds twice as much as
	// is still free, its answers shrink to 16 KiB. Its reads of larger records wait, and get Overloaded
	// after a sixth of Stall. The default is 128 MiB.
	AnswerBytes int64

	// AppendRate and ReadRate limit each caller, in bytes a second. Beyond them its calls wait. A
	// single request gets Overloaded if it would wait more than a sixth of Stall. The default is no limit.
	//
	// Appends count the bytes of their requests. Reads count those of their records, or of their Kafka
	// batches. A caller can save up the bytes of one second. A message of any size passes, and the caller
	// then pauses. During the pause a tail gets only heartbeats, and a Kafka client gets a throttle time.
	AppendRate, ReadRate int64

	// Stall is the time in which a client must send or take the next 64 KiB of a message. The default
	// is 30 s. The server checks its calls each second, or every Stall/30 if that is less. Each check
	// also reloads the files of the Guard, and ends the streams that are no longer allowed.
	Stall time.Duration

	// Idle is how long a connection without a call stays open. The default is 5 minutes. A Kafka
	// connection gets twice as long, so that Java's client closes it first, after 9 minutes. An HTTP/2
	// connection gets a GOAWAY, and closes after another tenth of Stall.
	Idle time.Duration

	// Shutdown is the time that running requests get when the server stops. The default is 10 s.
	Shutdown time.Duration
}

// checkEvery returns the time between two checks of all calls.
func (l Limits) checkEvery() time.Duration {
	return min(time.Second, max(l.Stall/30, time.Millisecond))
}

// Server serves one engine.
type Server struct {
	// Set by New.
	config     Config
	kafkaGuard *auth.Guard // config.Guard is that of the other listener
	mux        *http.ServeMux
	metrics    *metrics
	slots      slots
	requests   budget.Budget
	answers    budget.Budget

	refusedCalls share.Refusals

	failed, lacksInodes atomic.Bool // the last result of checkDisk

	appendRate, readRate *budget.Rate // set by New; nil: no limit

	// A batch may take far more than a read has booked. This bounds the reads that may meet one.
	searching chan struct{}

	// Set by attach, with config.Engine. Use them only once attached is closed.
	groups *group.Coordinator // closed by Serve

	opened   chan *engine.Engine // from Attach to Serve
	attached chan struct{}
	stopped  chan struct{} // is closed once stopping is set

	resigned atomic.Bool
	stopping atomic.Bool
	admitted atomic.Int64 // calls
	watches  atomic.Int32 // streams of grpc.health.v1
	warnedAt atomic.Int64 // Unix time of the last warning of warnOfSeconds

	mu struct {
		sync.Mutex
		calls   map[*call]struct{}
		callers share.Ledger          // the admitted calls of each principal
		silent  map[net.Conn]struct{} // connections that have not sent a request yet
		idle    map[net.Conn]idleness // connections without a call
	}
}

// New returns a server. Call [Server.Serve] soon, because the session timeouts of saved group
// members start now.
func New(config Config) *Server {
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	if config.Guard == nil {
		config.Guard, _ = auth.Load(auth.Config{}) // reads no file
	}
	config.ConsumerSession = min(max(cmp.Or(config.ConsumerSession, group.DefaultSession), group.MinSession), group.MaxSession)
	limits := &config.Limits
	limits.Connections = connectionLimit(limits.Connections, descriptors.Limit(), config.Logger)
	limits.Calls = cmp.Or(limits.Calls, 20_000)
	limits.RequestBytes = cmp.Or(limits.RequestBytes, 256<<20)
	limits.AnswerBytes = cmp.Or(limits.AnswerBytes, 128<<20)
	limits.Stall = cmp.Or(limits.Stall, 30*time.Second)
	limits.Idle = cmp.Or(limits.Idle, 5*time.Minute)
	limits.Shutdown = cmp.Or(limits.Shutdown, 10*time.Second)

	s := &Server{config: config, kafkaGuard: config.Guard, mux: http.NewServeMux()}
	if config.AllowAnonymous {
		s.config.Guard = config.Guard.WithAnonymous()
	}
	if config.KafkaAllowAnonymous {
		s.kafkaGuard = config.Guard.WithAnonymous()
	}
	s.requests = budget.Budget{Name: "requests", Limit: limits.RequestBytes, Patience: limits.Stall}
	s.answers = budget.Budget{Name: "answers", Limit: limits.AnswerBytes, Patience: limits.Stall / 6}
	s.appendRate, s.readRate = budget.NewRate("appends", limits.AppendRate), budget.NewRate("reads", limits.ReadRate)
	s.mu.calls, s.mu.silent = map[*call]struct{}{}, map[net.Conn]struct{}{}
	s.searching = make(chan struct{}, s.answers.Searches())
	s.mu.idle = map[net.Conn]idleness{}
	s.slots.limit, s.slots.logger = limits.Connections, config.Logger
	s.opened, s.attached, s.stopped = make(chan *engine.Engine, 1), make(chan struct{}), make(chan struct{})
	s.metrics = newMetrics(s)
	s.mountRPC()
	s.mountHTTP()
	if config.Engine != nil {
		s.attach(config.Engine)
	}
	return s
}

// Attach gives the engine to a server whose Config had none. Call it once. So Serve can run while
// the engine opens, which may take minutes.
//
// Until then, /livez answers and /readyz fails. Other requests wait for up to 3 s, and then get
// NotLeader. Kafka clients wait.
func (s *Server) Attach(e *engine.Engine) { s.opened <- e }

// Ready returns nil if /readyz passes, and otherwise its reason.
func (s *Server) Ready() error {
	if why := s.unready(); why != "" {
		return errors.New(why)
	}
	return nil
}

func (s *Server) attach(e *engine.Engine) {
	s.config.Engine = e
	s.config.Guard.FollowCluster(e.GuardedMember)
	s.groups = group.New(e, group.Config{Logger: s.config.Logger, Session: s.config.ConsumerSession, MayRead: s.tenantMayRead})
	s.metrics.attach(s)
	close(s.attached)
}

// checkPorts refuses a listener that is more open than the Config says.
func (s *Server) checkPorts(listener net.Listener) error {
	c := s.config
	ports := reach.Config{
		API: reach.Port{Listen: listener.Addr(), AllowAnonymous: c.AllowAnonymous},
		TLS: c.Guard.TLSConfig() != nil, Insecure: c.Insecure, Credentials: c.Guard.Identifies(),
	}
	if c.Kafka != nil {
		ports.Kafka = reach.Port{Listen: c.Kafka.Addr(), AllowAnonymous: c.KafkaAllowAnonymous}
	}
	return reach.Check(ports)
}

func (c Config) loopbackOnly() bool {
	return !c.Insecure && (c.Guard == nil || c.Guard.TLSConfig() == nil)
}

// Serve serves the connections of listener and of Config.Kafka until ctx ends, and closes both
// listeners. Call it once.
//
// When ctx ends, the server stops being ready and takes no new calls. It answers the appends that it
// has taken, and ends streams with the reason Stopping. After Limits.Shutdown it closes the
// connections that are left. Serve then returns nil.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	defer s.release()
	if err := s.checkPorts(listener); err != nil {
		listener.Close()
		return err
	}
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return s.serveWeb(ctx, webListener{listener, &s.slots}) })
	both.Go(func() error {
		select {
		case <-s.attached:
			return s.serveKafka(ctx)
		case <-ctx.Done():
		}
		return nil
	})
	return both.Wait()
}

// release closes what Serve has not closed by itself.
func (s *Server) release() {
	if s.config.Kafka != nil {
		s.config.Kafka.Close()
	}
	if s.hasEngine() {
		s.groups.Close()
	}
}

// Resign prepares a planned stop. The server stops being ready, and a member hands its leadership
// to the others. The server still takes calls, so it can send its clients to the new leaders.
// Resign returns when that is done, or when ctx ends.
func (s *Server) Resign(ctx context.Context) {
	if s.resigned.Store(true); s.hasEngine() {
		s.config.Engine.Resign(ctx)
	}
}

func (s *Server) serveWeb(ctx context.Context, listener net.Listener) error {
	defer listener.Close()
	web := s.newHTTPServer()
	served := make(chan error, 1)
	go func() {
		if web.TLSConfig != nil {
			served <- web.ServeTLS(listener, "", "")
		} else {
			served <- web.Serve(listener)
		}
	}()

	ticker := time.NewTicker(s.config.Limits.checkEvery())
	defer ticker.Stop()
	for expiries := s.logExpiries(""); ; {
		select {
		case e := <-s.opened:
			s.attach(e)
		case <-ticker.C:
			s.config.Guard.Reload() // logs its errors
			expiries = s.logExpiries(expiries)
			for _, c := range s.calls() {
				c.check()
			}
			s.closeIdle()
			s.crowding() // so that the refusals of two peaks do not add up
			if s.watches.Load() > 0 {
				s.checkDisk()
			}
		case err := <-served:
			s.shutDown(web)
			return err
		case <-ctx.Done():
			s.shutDown(web)
			if err := <-served; !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		}
	}
}

func (s *Server) newHTTPServer() *http.Server {
	web := &http.Server{
		Handler:           http.HandlerFunc(s.door),
		ConnContext:       withSocket,
		TLSConfig:         s.config.Guard.TLSConfig(),
		Protocols:         new(http.Protocols),
		ReadHeaderTimeout: s.config.Limits.Stall,
		MaxHeaderBytes:    32 << 10,
		ConnState:         s.noteConnection,
		ErrorLog:          slog.NewLogLogger(s.config.Logger.Handler(), slog.LevelInfo),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams:          1000,
			MaxReadFrameSize:              64 << 10, // each connection keeps a buffer for its largest frame
			MaxReceiveBufferPerConnection: 1 << 20,
			MaxReceiveBufferPerStream:     1 << 20,
			WriteByteTimeout:              s.config.Limits.Stall,
		},
	}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetHTTP2(true)
	web.Protocols.SetUnencryptedHTTP2(web.TLSConfig == nil)
	return web
}

func (s *Server) calls() []*call {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := make([]*call, 0, len(s.mu.calls))
	for c := range s.mu.calls {
		calls = append(calls, c)
	}
	return calls
}

func errStopping() error { return reason.New(reason.Stopping, "the server is stopping") }

func (s *Server) shutDown(web *http.Server) {
	s.stopping.Store(true)
	close(s.stopped)
	for _, c := range s.calls() {
		if c.longRunning.Load() {
			c.end(errStopping())
		}
	}
	web.RegisterOnShutdown(func() { // Shutdown would wait five seconds for these
		s.mu.Lock()
		defer s.mu.Unlock()
		for conn := range s.mu.silent {
			conn.SetDeadline(longAgo)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), s.config.Limits.Shutdown)
	defer cancel()
	if web.Shutdown(ctx) != nil {
		s.config.Logger.Warn("closing connections that have not finished in time", "calls", len(s.calls()))
		web.Close()
	}
}

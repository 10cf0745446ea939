package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/vfstest"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

const simDir = "data"

// simServer is a machine.
type simServer struct {
	name    string
	address string        // for its peers
	disk    *waltest.Disk // nil until the server is first used
	process *process      // nil while it is down
	starts  int
	rack    string
	id      uint64 // as a member, when it was last seen

	role       pb.Peer_Role // that the operator wants
	single     bool         // it starts without a cluster
	bootstrap  bool
	manual     bool           // for a forced promotion
	off        bool           // it is no member, and does not run
	onIdentity func(*process) // a fault that waits for the next sync of server.json; may be nil
	leaving    bool           // the operator has tried to remove it, so it may refuse to run
	refuses    bool           // its last process has ended with an error about a rollback
	onLeave    func()         // if it is set, the server does not start again after its removal
	slowUntil  time.Duration
	slowSync   time.Duration
	lagsUntil  time.Duration
	metaLags   bool          // the lag includes the meta log
	staleUntil time.Duration // only its meta log lags
	listed     bool          // the operator has seen it as a voter in the roster
	unwanted   bool          // the operator has tried to drain, demote or remove it

	limit           atomic.Int64 // of its disk, in bytes; 0 means none
	nextDescriptors int          // the limit of its next process; 0 means none

	codec     func() *wal.Codec // makes the codec of its next process; nil: it does not encrypt
	onRefusal func(error) bool  // reports whether a scene expects that error of Open; may be nil

	views  map[stream]*view // the newest ones, of any process on this disk
	joined *era             // the last era that noteRejoin has seen

	// By the directory of a replica.
	spoiled map[string]bool // the simulation has damaged it
	lost    map[string]int  // it went when starts had this value
}

func (server *simServer) String() string { return server.name }

// process is one run of an engine.
type process struct {
	*simServer
	sim    *sim
	alone  bool // it is in no cluster
	disk   *waltest.Disk
	ctx    context.Context // ends with the process
	cancel func()

	descriptors int
	open        atomic.Int32 // descriptors of write-ahead logs
	creating    atomic.Int32 // calls of createOnce that still run, although the operator may have given up

	engine      *engine.Engine // nil until Open returns
	doomed      bool           // its disk has a fault, so it may stop
	pausedUntil time.Duration
	ticks       int
	spoke       map[[2]uint64]time.Duration // when it sent the last message, by group and term
	maintaining bool
	wide        bool       // it has had 50 partitions
	tickets     []*attempt // without an outcome so far
}

// wipe gives the server an empty disk, and starts it.
func (s *sim) wipe(server *simServer) {
	if server.process != nil {
		server.process.end()
	}
	s.logf("%v gets an empty disk", server)
	s.ledger.forget(server)
	server.disk, server.views = waltest.New(oneOf(s, 512, 4096)), map[stream]*view{}
	server.spoiled, server.lost = map[string]bool{}, map[string]int{}
	if s.plan.smallDisks {
		server.limit.Store(diskSize)
	}
	server.off, server.leaving, server.bootstrap = false, false, server.bootstrap && server.starts == 0
	s.start(server)
}

func (s *sim) start(server *simServer) {
	p := &process{simServer: server, sim: s, alone: server.single, pausedUntil: -time.Second, disk: server.disk, spoke: map[[2]uint64]time.Duration{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	server.process, p.descriptors = p, server.nextDescriptors
	p.disk.SetLimit(server.limit.Load())
	if s.plan.encrypts {
		s.note("encrypted starts")
		server.codec = s.newCodec
	}
	server.starts++
	options := p.options()
	s.logf("%v starts", p)
	if s.plan.earlyKills && !s.calm && s.oneIn(4) {
		p.disk.KillAt(s.IntN(30))
	}
	go func() {
		e, err := engine.Open(options)
		if err == nil {
			context.AfterFunc(p.ctx, func() { e.Close() })
		}
		s.post(p, "open", func() { p.opened(e, err) })
	}()
}

func (p *process) options() engine.Options {
	s := p.sim
	options := engine.Options{
		Dir: simDir, Name: p.name, Reserve: -1, CheckpointEvery: s.plan.checkpointEvery, CompactionShare: 1, MaintainEvery: time.Hour,
		Disk: &engine.Disk{Files: slowFiles{p.disk, p}, Logs: vfs.Wrap(p.disk.FS(), p.onCall), Descriptors: p.descriptors},
	}
	if p.codec != nil {
		options.Codec = p.codec()
	}
	if s.plan.backups {
		options.BackupPieceSize = oneOf(s, 10, 40, 1000) * s.plan.padding
	}
	if s.plan.copying {
		options.Disk.Logs = vfstest.Copying(options.Disk.Logs)
	}
	if s.plan.smallDisks {
		options.Reserve, options.Disk.Space = 0, p.space
	}
	if !p.alone {
		options.Cluster = &engine.Cluster{
			Network: p, PeerAddress: p.address, ClientAddress: p.name, Stepped: true,
			Bootstrap: p.bootstrap, Manual: s.plan.manual || p.manual,
		}
		if s.plan.shifts {
			options.Cluster.Rack = p.rack
		}
		if s.plan.scrubs {
			options.Cluster.ScrubRate = oneOf[int64](s, 1<<20, 8<<20)
		}
	}
	trace := slog.DiscardHandler
	if s.trace != nil {
		trace = slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelDebug})
	}
	options.Logger = slog.New(seatWatcher{trace, p})
	return options
}

// Write puts a line of the engine's log into the trace, without its time.
func (p *process) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
	p.sim.post(p, "log", func() {
		if !p.ended() {
			p.sim.logf("%v says %s", p, text)
		}
	})
	return len(line), nil
}

func (p *process) opened(e *engine.Engine, err error) {
	if p.ended() {
		return
	} else if err != nil && p.onRefusal != nil && p.onRefusal(err) {
		p.sim.hold(p.simServer)
		return
	} else if err != nil {
		p.exit("refuses to start", err)
		return
	}
	p.engine, p.refuses = e, false
	p.sim.logf("%v is open", p)
	if !p.alone { // a real member also begins with a tick
		p.engine.Tick()
	}
	p.sim.after(p.sim.about(engine.TickEvery), p.tick)
	p.step()
}

// exit ends a process that has failed. Only a fault, a removal or a rollback excuses that.
func (p *process) exit(how string, err error) {
	s := p.sim
	p.checkNotDiverged(err)
	p.refuses = s.ledger.rolledBack && reason.Of(err) == reason.Corrupt
	s.check(p.doomed || p.leaving || p.refuses || p.disk.Killed(), "needless stop: %v %s: %v", p, how, err)
	s.note("exits", p, how, err)
	if p.onLeave != nil && errors.Is(err, engine.ErrRemoved) {
		s.switchOff(p.simServer)
		return
	}
	downtime := s.downtime()
	if p.leaving || p.refuses {
		downtime += 3 * time.Second
	}
	if s.oneIn(2) {
		p.kill(downtime)
	} else {
		p.losePower(downtime)
	}
}

func (p *process) ended() bool   { return p.ctx.Err() != nil }
func (p *process) running() bool { return p != nil && p.engine != nil && !p.ended() }
func (p *process) paused() bool  { return p.sim.now() < p.pausedUntil }

// end ends the process at once. Its goroutines can no longer reach the disk or the network.
func (p *process) end() {
	p.simServer.disk, p.process = p.disk.Kill(), nil
	p.cancel()
}

func (p *process) kill(downtime time.Duration) {
	p.end()
	starts := p.starts
	p.sim.after(downtime, func() {
		if p.starts == starts {
			p.sim.start(p.simServer)
		}
	})
}

func (p *process) losePower(downtime time.Duration) {
	p.kill(downtime)
	if state := p.simServer.disk.State(); p.sim.oneIn(3) {
		p.simServer.disk = state.Oldest().Disk()
	} else {
		p.simServer.disk = state.Draw(p.sim.Uint64()).Disk()
	}
	if limit := p.limit.Load(); limit > 0 { // an image may have both a removed file and the next one in its space
		p.limit.Store(max(limit, p.simServer.disk.Used()))
	}
}

func (p *process) tick() {
	if p.ended() {
		return
	}
	s := p.sim
	s.after(engine.TickEvery+s.about(time.Millisecond), p.tick)
	if p.paused() {
		return
	}
	p.ticks++
	if !p.alone {
		p.engine.Tick()
	}
	if s.plan.shifts && p.engine.Coordinator().Here {
		p.noteAbsent()
	}
	if !p.maintaining && s.oneIn(s.plan.maintainEvery) {
		p.maintaining = true
		go func() {
			p.engine.Maintain(p.ctx)
			s.post(p, "maintained", func() { p.maintaining = false })
		}()
	}
	s.post(p, "step", p.step)
}

// stepSoon sometimes waits a moment, so that one step has several packets and calls.
func (p *process) stepSoon() {
	if s := p.sim; s.oneIn(s.plan.dawdleEvery) {
		s.after(s.about(s.plan.latency), p.step)
	} else {
		s.post(p, "step", p.step)
	}
}

// step lets the engine do one round of its work, and checks it. It goes on while there is work.
func (p *process) step() {
	if !p.running() {
		return
	} else if p.paused() {
		p.observeTakeover()
		return
	}
	if p.disk.Killed() {
		p.exit("ends", fs.ErrClosed)
		return
	}
	if !p.alone && p.engine.Step() {
		p.sim.post(p, "step", p.step)
	}
	select {
	case <-p.engine.Down():
		p.exit("stops", p.engine.Err())
	default:
		p.observe()
	}
}

// awaitSync blocks a goroutine of the engine for the time of a sync. The end of each sync is an
// event of its own. So the power can fail meanwhile, and the engine gets a step afterwards.
func (p *process) awaitSync(name string) {
	if p.alone { // a single server may hold a mutex meanwhile, which would stop the clock
		return
	}
	s, done := p.sim, make(chan struct{})
	s.post(p, name, func() {
		if fault := p.onIdentity; fault != nil && strings.Contains(name, "server.json") {
			p.onIdentity = nil
			fault(p)
		}
		took := s.about(s.plan.syncTime)
		if s.now() < p.slowUntil {
			took = s.about(p.slowSync)
			p.doomed = p.doomed || took > 3*time.Second // a write may need several syncs
		}
		s.after(took, func() {
			s.counts["syncs"]++
			if s.trace != nil && !p.ended() {
				s.logf("%v syncs %s", p, filepath.ToSlash(name))
			}
			close(done)
			s.post(p, "step", p.step)
		})
	})
	select {
	case <-done:
	case <-p.ctx.Done():
	}
}

func (p *process) onCall(c vfs.Call, do func(int) (int, error)) (int, error) {
	if c.Op == vfs.Sync {
		p.awaitSync(c.Name)
	}
	if p.sim.plan.smallDisks {
		return p.checkRoom(c, do)
	}
	return p.countDescriptors(c, do)
}

// AboveJournal wraps the file system that the journal offers to the logs. The engine finds this method by itself.
func (f slowFiles) AboveJournal(logs wal.FS) wal.FS {
	return vfs.Wrap(logs, f.p.onCallAboveJournal)
}

func (p *process) onCallAboveJournal(c vfs.Call, do func(int) (int, error)) (int, error) {
	if c.Op != vfs.ReadAt {
		p.sim.awaitTurn(p, c.Name)
	}
	return do(int(c.Size))
}

// slowFiles does for the engine's own files what onCall does for those of the logs.
type slowFiles struct {
	files.FS
	p *process
}

type slowFile struct {
	files.File
	p *process
}

func (d slowFiles) OpenFile(name string, flag int, perm fs.FileMode) (files.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	} else if dir, _, isMark := strings.Cut(name, markSuffix); isMark && flag&os.O_CREATE != 0 {
		d.p.sim.post(d.p, "mark", func() { d.p.noteMark(dir) })
	}
	return slowFile{f, d.p}, nil
}

func (f slowFile) Sync() error {
	f.p.awaitSync(f.Name())
	return f.File.Sync()
}

// up returns the processes that take calls.
func (s *sim) up() (all []*process) {
	for _, server := range s.servers {
		if server.process.running() {
			all = append(all, server.process)
		}
	}
	return all
}

// anyProcess waits until a process takes calls, and returns one.
func (a *actor) anyProcess() *process {
	for len(a.up()) == 0 {
		a.sleep(100 * time.Millisecond)
	}
	return oneOf(a.sim, a.up()...)
}

func (s *sim) server(name string) *simServer {
	for _, server := range s.servers {
		if server.name == name {
			return server
		}
	}
	panic(fmt.Sprintf("there is no server %q", name))
}

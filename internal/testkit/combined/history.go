package combined

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file has the state of a history, starts and stops its program, and writes to the logs.

const (
	root        = "root"
	segmentSize = wal.MinSegmentSize
	keepFree    = 64 << 10
	year        = 365 * 24 * time.Hour
)

var (
	logDir    = filepath.Join(root, "first")
	secondDir = filepath.Join(root, "second")
	emptyView = oracle.View{First: 1}
)

type history struct {
	// Set by newHistory.
	seed       uint64
	random     *rand.Rand
	shape      *Shape
	tool       *Tool  // may be nil
	scratch    string // a directory of the operating system, for a key file
	checks     map[string]int
	compresses bool

	t       *testing.T
	said    []string
	elapsed time.Duration // true time, in all earlier runs

	disk    *waltest.Disk
	isFull  bool
	program Program // nil: none runs
	codec   *wal.Codec
	keys    []wal.Key // all that it has had; none: it does not encrypt
	retired int       // the program lacks so many of the first ones

	logs []*oracle.History
	had  map[uint64]bool // the digests of all views that a log has had

	racers   []*racer
	versions []version
	queue    queueModel

	backup  backup
	archive *archived // nil: there is none
}

func newHistory(seed uint64, shape *Shape, tool *Tool, scratch string, checks map[string]int) *history {
	h := &history{seed: seed, random: rand.New(rand.NewPCG(seed, 65)), shape: shape, tool: tool, scratch: scratch, checks: checks,
		disk: waltest.New(512), had: map[uint64]bool{}, versions: []version{{0, emptyView}}}
	h.queue.Queue = oracle.NewQueue()
	h.compresses = h.oneIn(3)
	if h.oneIn(2) {
		h.keys = []wal.Key{{1}}
	}
	for range shape.Logs {
		h.logs = append(h.logs, oracle.NewHistory(emptyView))
	}
	h.say("%s, compressed: %t, keys: %d", shape.Name, h.compresses, len(h.keys))
	return h
}

// run is one run of the program, in a bubble of package synctest. All bubbles begin at the same time.
func (h *history) run(t *testing.T) {
	h.t = t
	wrong := pick(h, 0, 0, 0, 10*year, -2*year)
	h.say("== the clock is wrong by %v", wrong)
	time.Sleep(2*year + h.elapsed + wrong)
	began := time.Now()
	defer h.kill()
	h.start()
	table, n := steps, stepsOfRun
	switch {
	case h.shape.hasMachines:
		table, n = machineSteps, largeStepsOfRun
	case h.shape.isQueue:
		table, n = queueSteps, largeStepsOfRun
	}
	for range n {
		h.step(table)
	}
	h.judge()
	h.elapsed += time.Since(began)
}

func (h *history) oneIn(n int) bool { return h.random.IntN(n) == 0 }

func pick[T comparable](h *history, of ...T) T { return of[h.random.IntN(len(of))] }

func (h *history) say(format string, args ...any) {
	h.said = append(h.said, fmt.Sprintf(format, args...))
}

// require ends the test unless ok.
func (h *history) require(ok bool, format string, args ...any) {
	if !ok {
		h.t.Helper()
		h.t.Fatalf("-combined.seed %d: %s\n%s", h.seed, fmt.Sprintf(format, args...), strings.Join(h.said, "\n"))
	}
}

func (h *history) must(err error) {
	if err != nil {
		h.t.Helper()
		h.require(false, "%v", err)
	}
}

// place returns dir on disk. That refuses hard links, so that damage to the log spares its backup.
func (h *history) place(disk *waltest.Disk, dir string, codec *wal.Codec) Place {
	disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Link }})
	o := wal.Options{FS: disk.FS(), Codec: codec, SegmentSize: segmentSize, KeepFree: keepFree, KeepReady: h.seed%5 == 4}
	if h.seed%7 == 3 {
		o.FS = wal.NewFS(struct{ files.FS }{disk}) // a user's file system: no links, no ids and no times
	}
	return Place{Disk: disk, Dir: dir, Options: o, seed: h.seed, versions: &h.versions}
}

func (h *history) start() {
	h.codec = h.newCodec(func() []wal.Key { return h.keys[h.retired:] })
	at := h.place(h.disk, logDir, h.codec)
	if h.shape.isQueue {
		at.limits = h.drawLimits()
	}
	program, err := h.shape.Open(at)
	h.must(err)
	h.program = program
	synctest.Wait()
	if h.shape.isQueue {
		h.queue.Restart(h.readQueue(h.shape, h.disk, logDir))
		h.observe()
	} else {
		h.judge()
	}
	if h.archive != nil {
		h.startArchiver()
	}
}

// stop ends the program in order.
func (h *history) stop() {
	h.closeArchiver()
	if h.archive != nil && h.isOwned() {
		time.Sleep(time.Second) // for its work in the background
	}
	if h.shape.isQueue {
		h.observe()
		h.must(h.saveBy(h.queued().queue.Close))
	}
	h.must(h.program.Close())
	h.program = nil
}

// kill ends the process.
func (h *history) kill() {
	h.disk = h.disk.Kill()
	if h.program != nil {
		h.abortArchiver()
		_ = h.program.Close() // its disk is gone
		h.program = nil
	}
}

// judge compares the logs with the model. It settles what a crash or a failed call has left open.
func (h *history) judge() {
	if h.shape.isQueue {
		h.judgeQueue()
		return
	}
	for i, model := range h.logs {
		v, err := h.program.Read(i)
		h.must(err)
		h.settleRace(i, v)
		h.must(model.Bounds().AfterPowerLoss().Check(v))
		model.Found(v)
		h.had[v.Digest()] = true
	}
	h.racers = nil
}

// begin adds an operation to the model, and returns its number.
func (h *history) begin(log int, o oracle.Op) int {
	model := h.logs[log]
	after := o.Apply(model.Now())
	if h.shape.hasMachines {
		after = applied(model.Now(), recordsOf(o)...)
	}
	h.had[after.Digest()] = true
	return model.BeginView(after)
}

// try makes an operation. After an error the model allows both outcomes.
func (h *history) try(log int, o oracle.Op) error {
	if h.shape.isQueue {
		return h.tryQueue(o)
	}
	n := h.begin(log, o)
	err := h.program.Do(log, o)
	h.say("log %d: %v: %v", log, o, err)
	if err == nil {
		h.logs[log].Durable(n)
	}
	synctest.Wait()
	return err
}

// tryKind makes a random operation of that kind on a random log.
func (h *history) tryKind(kind oracle.Kind) error {
	log := h.random.IntN(len(h.logs))
	return h.try(log, oracle.Draw(h.random, kind, h.logs[log].Now()))
}

func (h *history) anyKind() oracle.Kind {
	return pick(h, oracle.AppendBatch, pick(h, h.shape.Kinds...))
}

func (h *history) write() { h.must(h.tryKind(h.anyKind())) }

func (h *history) writeMuch() {
	for range 3 + h.random.IntN(25) {
		h.must(h.tryKind(oracle.AppendBatch))
	}
}

func (h *history) freeSpace() {
	h.must(h.tryKind(oracle.TruncateFront))
	if set := h.program.Set(); set != nil && h.oneIn(2) {
		h.must(set.Reclaim(h.t.Context()))
	}
}

func (h *history) appendToAll() {
	for log, model := range h.logs {
		h.must(h.try(log, oracle.Draw(h.random, oracle.AppendBatch, model.Now())))
	}
}

// dropAll drops all records of all logs.
func (h *history) dropAll() { h.must(h.tryDropAll()) }

func (h *history) tryDropAll() (err error) {
	for log, model := range h.logs {
		err = errors.Join(err, h.try(log, oracle.Op{Kind: oracle.TruncateFront, LSN: model.Now().Last() + 1}))
	}
	return err
}

// save lets each machine save, if the program has any. Its log must then have no older record.
func (h *history) save() {
	if !h.shape.hasMachines {
		return
	}
	for _, m := range h.program.(*machines).all {
		last := m.Stats().Applied
		h.must(m.Save(h.t.Context()))
		h.require(h.program.Set() != nil || m.Log().FirstLSN() > last, "LSN %d has stayed after a save", last)
	}
	synctest.Wait()
}

func (h *history) rotate() {
	for _, l := range h.program.Logs() {
		h.must(l.Rotate())
	}
	synctest.Wait()
}

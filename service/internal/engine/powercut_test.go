package engine

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const batchSize = 7

// span is a number that was acknowledged, and the highest one that was asked for.
type span struct{ acked, asked uint64 }

func (s span) has(n uint64) bool { return s.acked <= n && n <= s.asked }

// promise is what the engine owes for one log. Its one producer has sequences that equal the
// offsets.
type promise struct {
	life       span // 0 not there yet, 1 there, 2 deleted
	start, end span
}

// promises are what the engine owes after a power cut at one moment.
type promises struct {
	logs   map[string]promise
	epochs span // given out for one name
	state  *waltest.State
}

// history runs random operations, and notes the promises before each change of the disk.
type history struct {
	t       *testing.T
	disk    *waltest.Disk
	engine  *Engine
	mu      sync.Mutex
	now     promises
	moments []promises
}

// openBusy opens an engine that writes many checkpoints and snapshots.
func openBusy(d *waltest.Disk) (*Engine, error) {
	return open(Options{Dir: "srv/data", Disk: diskOf(d), CheckpointEvery: 1, MaintainEvery: time.Hour}, tuning{snapshotEvery: 3, sharing: journal.Always})
}

func (h *history) note() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.moments = append(h.moments, promises{maps.Clone(h.now.logs), h.now.epochs, h.disk.State()})
}

func (h *history) update(name string, change func(*promise)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.now.logs[name]
	change(&p)
	h.now.logs[name] = p
}

// step does one operation between asking for n and having it acknowledged.
func (h *history) step(name string, field func(*promise) *span, n uint64, do func() error) {
	h.update(name, func(p *promise) { field(p).asked = n })
	require.NoError(h.t, do())
	h.update(name, func(p *promise) { field(p).acked = n })
}

func (h *history) open() {
	var err error
	h.engine, err = openBusy(h.disk)
	require.NoError(h.t, err)
}

func (h *history) run(random *rand.Rand, steps int) {
	life := func(p *promise) *span { return &p.life }
	h.disk.OnChange(func(waltest.Call) { h.note() })
	h.open()
	var live []string
	for i := range steps {
		op := random.IntN(20)
		if len(live) == 0 || op == 0 && len(live) < 2 {
			name := fmt.Sprint("log", i)
			h.step(name, life, 1, func() error { _, err := h.engine.CreateLog(name, small()); return err })
			live = append(live, name)
			continue
		}
		name := live[random.IntN(len(live))]
		p, was := partitionOf(h.t, h.engine, name), h.now.logs[name]
		switch {
		case op < 11:
			end := was.end.acked + batchSize*uint64(1+random.IntN(rememberedBatches-1))
			h.step(name, func(p *promise) *span { return &p.end }, end, func() error { return pipeline(p, was.end.acked, end) })
		case op < 14:
			start := min(was.end.acked, was.start.acked+random.Uint64N(100))
			h.step(name, func(p *promise) *span { return &p.start }, start, func() error { _, err := p.Trim(ctx, start); return err })
		case op < 16:
			require.NoError(h.t, h.engine.Maintain(ctx))
		case op < 18:
			h.step(name, func(*promise) *span { return &h.now.epochs }, h.now.epochs.acked+1, func() error { _, err := h.engine.InitProducer("job"); return err })
		case op < 19:
			require.NoError(h.t, h.engine.Close())
			h.open()
		default:
			h.step(name, life, 2, func() error { return h.engine.DeleteLog(name) })
			live = slices.DeleteFunc(live, func(other string) bool { return other == name })
		}
	}
	require.NoError(h.t, h.engine.Close())
	h.note()
}

// pipeline appends the batches from one offset to another, and then waits. Each must get its offset.
func pipeline(p Partition, from, end uint64) error {
	var tickets []Ticket
	for offset := from; offset < end; offset += batchSize {
		ticket, err := p.Append(batchAt(offset, batchSize), by(7, 0, uint32(offset)))
		if err != nil {
			return err
		} else if got := ticket.Result().Base; got != offset {
			return fmt.Errorf("the batch for offset %d has got offset %d", offset, got)
		}
		tickets = append(tickets, ticket)
	}
	for _, ticket := range tickets {
		if err := ticket.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// check opens the engine on d and compares it with the promises. Then it acts as a client would,
// and repeats all appends without an answer. It returns the promises after that.
func (m promises) check(t *testing.T, d *waltest.Disk) (next promises, err error) {
	e, err := openBusy(d)
	if err != nil {
		return next, err
	}
	defer e.Close()
	next.logs = map[string]promise{}
	for name, want := range m.logs {
		if _, err := e.Log(name); err != nil {
			if !want.life.has(0) && !want.life.has(2) {
				return next, err
			}
			continue
		}
		p := partitionOf(t, e, name)
		b, err := p.Bounds()
		if err != nil || !want.life.has(1) || !want.start.has(b.Start) || !want.end.has(b.Next) || b.Next%batchSize != 0 {
			return next, fmt.Errorf("%s has %+v, want %+v: %v", name, b, want, err)
		}
		from := want.end.acked - min(want.end.acked, batchSize)
		if err := errors.Join(pipeline(p, from, want.end.asked+batchSize), checkValues(p, b.Start, want.end.asked+batchSize)); err != nil {
			return next, fmt.Errorf("%s: %w", name, err)
		}
		end := want.end.asked + batchSize
		next.logs[name] = promise{span{1, 1}, span{b.Start, b.Start}, span{end, end}}
	}
	if len(e.Logs()) != len(next.logs) {
		return next, fmt.Errorf("%d logs, want %d", len(e.Logs()), len(next.logs))
	}
	var job entry.Producer
	if job, err = e.InitProducer("job"); err != nil || !m.epochs.has(uint64(job.Epoch)) {
		return next, fmt.Errorf("epoch %d, want %+v: %v", job.Epoch, m.epochs, err)
	}
	name := fmt.Sprint("after", job.Epoch)
	if _, err := e.CreateLog(name, small()); err != nil {
		return next, err
	}
	next.logs[name] = promise{life: span{1, 1}}
	next.epochs, next.state = span{uint64(job.Epoch) + 1, uint64(job.Epoch) + 1}, d.State()
	return next, nil
}

// TestPowerCuts cuts the power before each change of the disk, with the write-ahead logs, the
// checkpoints, server.json and the meta log on one disk.
func TestPowerCuts(t *testing.T) {
	t.Parallel()
	want, images, moments := scale.Pick(t, 100, 600, 10_000, 500_000), 0, 0
	for seed := uint64(0); images < want; seed++ {
		h := &history{t: t, disk: waltest.New(512), now: promises{logs: map[string]promise{}}}
		h.run(rand.New(rand.NewPCG(seed, 0)), min(60, want/30))
		for i, m := range h.moments {
			for image := range m.state.Images(scale.Pick(t, 1, 2, 6, 20), uint64(i)) {
				next, err := m.check(t, image.Disk())
				if images++; err == nil && images%8 == 0 { // a second cut, after the recovery
					_, err = next.check(t, next.state.Draw(uint64(images)).Disk())
				}
				require.NoError(t, err, "seed %d, moment %d:\n%v", seed, i, image)
			}
		}
		moments += len(h.moments)

		// The check can fail: the disk of an early moment does not keep the last promises.
		_, err := h.moments[len(h.moments)-1].check(t, h.moments[0].state.Newest().Disk())
		require.Error(t, err)
	}
	t.Logf("%d images at %d moments: 0 acknowledged records, trims, logs or epochs lost, 0 duplicates", images, moments)
}

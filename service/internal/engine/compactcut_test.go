package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal/waltest"
)

// owed is what a compacted log owes after a power cut at one moment. The sequences of its one
// producer equal the offsets.
type owed struct {
	model      model
	start, end span
	last       entry.Batch // the last one that was acknowledged
	time       time.Time
	tuning     tuning
	state      *waltest.State
}

// story changes a compacted log at random, and notes what it owes before each change of the disk.
type story struct {
	*rig
	random  *rand.Rand
	mu      sync.Mutex
	now     owed
	moments []owed
}

func newStory(t *testing.T, seed uint64) *story {
	return &story{rig: simulated(t, compacting()), random: rand.New(rand.NewPCG(seed, 0))}
}

func (s *story) update(change func(*owed)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.now)
}

func (s *story) note() {
	s.update(func(now *owed) {
		now.time, now.state = time.Now(), s.disk.State()
		s.moments = append(s.moments, *now)
	})
}

func (s *story) write(batches int) {
	for range batches {
		b, next := s.now.model.randomBatch(s.random)
		s.update(func(now *owed) { now.model, now.end.asked = next, uint64(len(next)) })
		s.put(b, by(7, 0, uint32(s.now.end.acked)))
		s.update(func(now *owed) { now.last, now.end.acked = b, now.end.asked })
	}
}

func (s *story) compact() error {
	s.update(func(now *owed) { now.model = now.model.cleaned() })
	return s.CompactLog(ctx, "a")
}

func (s *story) step() {
	switch op := s.random.IntN(20); {
	case op < 6:
		s.write(1 + s.random.IntN(8))
	case op < 11:
		require.NoError(s.t, s.compact())
	case op < 13:
		s.update(func(now *owed) { now.model = now.model.cleaned() })
		s.logs.Clean(ctx)
	case op < 16:
		time.Sleep(keepTombstones * 2 / 5)
	case op < 18:
		start := min(s.now.end.acked, s.now.start.acked+s.random.Uint64N(1+s.random.Uint64N(120)))
		s.update(func(now *owed) { now.start.asked = start })
		s.trim(start)
		s.update(func(now *owed) { now.start.acked = start })
	case op < 19:
		require.NoError(s.t, s.Maintain(ctx))
	default:
		s.restart()
	}
}

// check opens the engine on d, and compares it with what it owes. If goOn is not nil, it calls it with
// the engine, and then checks what a second power cut leaves.
func (o owed) check(t *testing.T, d *waltest.Disk, random *rand.Rand, goOn func(*Engine, *owed) error) error {
	e, err := open(Options{Dir: "data", Disk: diskOf(d), MaintainEvery: 1000 * time.Hour}, o.tuning)
	if err != nil {
		return err
	}
	defer e.Close()
	p := partitionOf(t, e, "a")
	b, err := p.Bounds()
	if err != nil || !o.start.has(b.Start) || b.Next != o.end.acked && b.Next != o.end.asked {
		return fmt.Errorf("the bounds are %+v, want %v and %v: %v", b, o.start, o.end, err)
	}
	o.model = o.model[:b.Next]
	for _, from := range []uint64{b.Start, b.Start + random.Uint64N(b.Next-b.Start+1)} {
		if _, err := o.model.check(p, from, o.time); err != nil {
			return err
		}
	}
	if base := o.end.acked - uint64(o.last.Count); o.last.Count > 0 {
		if result, err := try(p, o.last, by(7, 0, uint32(base))); err != nil || !result.Duplicate || result.Base != base {
			return fmt.Errorf("the repeated batch for offset %d has got %+v: %v", base, result, err)
		}
	}
	if goOn == nil {
		return nil
	}
	o.start, o.end = span{b.Start, b.Start}, span{b.Next, b.Next}
	if err := goOn(e, &o); err != nil {
		return err
	}
	return o.check(t, d.State().Draw(random.Uint64()).Disk(), random, nil)
}

// writeOn appends a batch, and compacts.
func writeOn(t *testing.T, random *rand.Rand) func(*Engine, *owed) error {
	return func(e *Engine, o *owed) error {
		p := partitionOf(t, e, "a")
		o.last, o.model = o.model.randomBatch(random)
		_, err := try(p, o.last, by(7, 0, uint32(o.end.acked)))
		o.model, o.time, o.end = o.model.cleaned(), time.Now(), span{uint64(len(o.model)), uint64(len(o.model))}
		if err = errors.Join(err, e.CompactLog(ctx, "a")); err != nil {
			return err
		}
		records, err := o.model.check(p, o.start.acked, o.time)
		return errors.Join(err, repeatedKey(records))
	}
}

// TestCompactionSurvivesPowerCuts cuts the power before each change of the disk.
func TestCompactionSurvivesPowerCuts(t *testing.T) {
	t.Parallel()
	want, images, moments := scale.Pick(t, 50, 300, 10_000, 500_000), 0, 0
	for seed := uint64(0); images < want; seed++ {
		synctest.Test(t, func(t *testing.T) {
			s := newStory(t, seed)
			s.now.tuning = s.tune(tuning{maxKeys: []int{12, 1000}[seed%2]}).tuning
			s.disk.OnChange(func(waltest.Call) { s.note() })
			s.write(20)
			for range 30 {
				s.step()
			}
			require.NoError(t, s.Close())
			s.note()

			every := scale.Pick(t, 40, 12, 2, 1)
			for i := int(seed) % every; i < len(s.moments) && images < want; i += every {
				m := s.moments[i]
				moments++
				for _, image := range []waltest.Image{m.state.Oldest(), m.state.Draw(uint64(i))} {
					var goOn func(*Engine, *owed) error
					if images++; s.random.IntN(16) == 0 {
						goOn = writeOn(t, s.random)
					}
					require.NoError(t, m.check(t, image.Disk(), s.random, goOn), "seed %d, moment %d:\n%v", seed, i, image)
				}
			}
			// The check can fail: the disk of an early moment does not have what is owed at the end.
			require.Error(t, s.now.check(t, s.moments[0].state.Newest().Disk(), s.random, nil))
		})
	}
	t.Logf("%d images at %d moments: each scan equals the model", images, moments)
}

// TestCompactionSurvivesFailedCalls fails each call of a compaction in turn. It then checks the running
// engine, and what a power cut leaves.
func TestCompactionSurvivesFailedCalls(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]waltest.Fault{
		"once":                   {},
		"after it took effect":   {After: true},
		"and all later ones":     {Sticky: true, After: true},
		"since the disk is full": {Match: waltest.Call.Changes, Sticky: true, Err: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStory(t, 1)
				s.write(30)
				require.NoError(t, s.compact())
				s.write(15)
				require.NoError(t, s.Close())
				before, every := s.disk.State().Newest(), scale.Pick(t, 83, 17, 1, 1)
				for failed := 1; failed > 0; fault.At += every {
					s.disk = before.Disk()
					s.options.Disk = diskOf(s.disk)
					s.open()
					s.disk.Fail(fault)
					s.compact() // some failures do no harm
					synctest.Wait()
					failed = s.disk.Failed()
					s.disk.Heal()

					_, err := s.now.model.check(s.a(), 0, time.Now())
					require.NoError(t, err, "call %d", fault.At)
					s.note()
					for image := range s.now.state.Images(scale.Pick(t, 2, 3, 3, 3), 0) {
						require.NoError(t, s.now.check(t, image.Disk(), s.random, nil), "call %d:\n%v", fault.At, image)
					}
					if err := s.compact(); s.Err() == nil { // a failed sync ends a write-ahead log
						require.NoError(t, err, "call %d", fault.At)
					}
					s.Close()
					require.NoError(t, s.now.check(t, s.disk.Kill(), s.random, writeOn(t, s.random)), "call %d", fault.At)
				}
				require.Greater(t, fault.At, 50)
			})
		})
	}
}

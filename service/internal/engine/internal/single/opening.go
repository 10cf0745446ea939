package single

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gate"
)

// mostOpenedFirst is the number of partitions that the start waits for. The others open in the background.
const mostOpenedFirst = 256

// openAll opens the first partitions, and begins to open the others.
func (s *Server) openAll(slots []logs.Slot) error {
	first := min(len(slots), mostOpenedFirst)
	if s.dir.Codec != nil { // a missing key must stop the start, and the check of the keys does not find each one
		first = len(slots)
	}
	if _, _, err := s.logs.Open(slots[:first], s.openOrBreak); err != nil {
		return err
	}
	var rest []*opening
	for _, at := range slots[first:] {
		p := &opening{local: s.newLocal(at.Log, at.N), turn: gate.New()}
		s.logs.Put(at, p)
		rest = append(rest, p)
	}
	if len(rest) > 0 {
		s.starting.Go(func() { s.openRest(rest) })
	}
	return nil
}

// openRest takes half of the turns, so a request finds a free one.
func (s *Server) openRest(rest []*opening) {
	began := time.Now()
	var workers errgroup.Group
	workers.SetLimit(max(1, cap(s.turns)/2))
	for _, p := range rest {
		workers.Go(func() error {
			p.await()
			return nil
		})
	}
	workers.Wait()
	s.dir.Logger.Info("the start has opened the remaining partitions", "partitions", len(rest), "took", time.Since(began))
}

// opening is a partition that opens after the start. A call that needs its state opens it at once, ahead of the
// others. So no caller sees it empty. Leader, Changed and Configure need no state.
type opening struct {
	*local
	turn   gate.Mutex
	result atomic.Pointer[partition.Managed] // local, or a broken partition; set once, under turn
}

func (p *opening) await() partition.Managed {
	if result := p.result.Load(); result != nil {
		return *result
	}
	p.turn.Lock()
	defer p.turn.Unlock()
	if p.result.Load() == nil {
		var err error
		p.server.inTurn(func() { err = p.begin(p.open) })
		p.result.Store(new(p.orBroken(err)))
	}
	return *p.result.Load()
}

// Err does not wait, since the probes call it.
func (p *opening) Err() error {
	if p.result.Load() == nil {
		return nil
	}
	return p.await().Err()
}

func (p *opening) Append(b entry.Batch, c partition.Conditions) (partition.Ticket, error) {
	return p.await().Append(b, c)
}

func (p *opening) Bounds() (partition.Bounds, error)              { return p.await().Bounds() }
func (p *opening) ReadBarrier(ctx context.Context) error          { return p.await().ReadBarrier(ctx) }
func (p *opening) Cursor(offset uint64) (partition.Cursor, error) { return p.await().Cursor(offset) }
func (p *opening) FindTime(ctx context.Context, ms int64) (uint64, error) {
	return p.await().FindTime(ctx, ms)
}
func (p *opening) Trim(ctx context.Context, before uint64) (uint64, error) {
	return p.await().Trim(ctx, before)
}
func (p *opening) Stats() partition.Stats             { return p.await().Stats() }
func (p *opening) Opened() (*partition.Log, error)    { return p.await().Opened() }
func (p *opening) Maintain(ctx context.Context) error { return p.await().Maintain(ctx) }

// Close also opens the partition first. So a stop leaves no log that needs a recovery.
func (p *opening) Close(cause error) error { return p.await().Close(cause) }

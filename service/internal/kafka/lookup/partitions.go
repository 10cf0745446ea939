package lookup

import (
	"context"
	"fmt"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// Partition returns a partition if the client has a right to it. It fails once ctx has ended. A
// request may name one partition thousands of times, and the work for all of them could delay a
// shutdown by many minutes.
func (l *Logs) Partition(ctx context.Context, action auth.Action, name string, n int32) (*engine.Log, engine.Partition, error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	log, err := l.Find(name, n, l.caller.Allow(action, name))
	if err != nil {
		if action != auth.Append { // a producer would try again until its timeout
			err = wire.UnknownIfIllegal(err)
		}
		return log, nil, err
	}
	p, err := log.Partition(uint32(n))
	return log, p, err
}

// Led is like Partition, but this server must lead the partition. If there is no leader, Led waits
// briefly, since this server may be about to lead. It does not wait for a whole election. This
// server may be cut off, and the client must then ask another one.
func (l *Logs) Led(ctx context.Context, action auth.Action, name string, n int32) (*engine.Log, engine.Partition, error) {
	log, p, err := l.Partition(ctx, action, name, n)
	if err != nil || !l.engine.Clustered() || p.Leader().Here {
		return log, p, err
	}
	ctx, cancel := l.request.handover.limit(ctx, HandoverTime)
	defer cancel()
	for {
		changed := p.Changed() // first, so that no change goes unnoticed
		leader := p.Leader()
		if leader.Peer != nil || ctx.Err() != nil {
			return log, p, leader.Err(fmt.Sprintf("log %s, partition %d", name, n))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Current is like Led, but also makes sure that no newer leader has a higher end.
func (l *Logs) Current(ctx context.Context, action auth.Action, topic string, n int32) (*engine.Log, engine.Partition, error) {
	log, p, err := l.Led(ctx, action, topic, n)
	if err != nil {
		return nil, nil, err
	}
	return log, p, p.ReadBarrier(ctx)
}

// RemoteStats asks the member that serves a partition. It gives up early, since that member may be dead.
func (l *Logs) RemoteStats(ctx context.Context, log *engine.Log, n uint32) engine.Stats {
	ctx, cancel := context.WithTimeout(ctx, electionTime/4)
	defer cancel()
	wanted := func(_ *engine.Log, other uint32) bool { return other == n }
	engine.PlacementOf(l.engine).Refresh(ctx, []*engine.Log{log}, wanted, true)
	p, _ := log.Partition(n)
	return p.Stats()
}

package server

import (
	"context"
	"maps"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// A member redirects a call for a partition that it lacks. Lists and consumer groups span many
// partitions, so for those it asks the other members.

// askRemote updates the Stats of the partitions that this member lacks. It gives up soon, because an
// operator needs a list most during an outage.
func askRemote(e *engine.Engine, logs []*engine.Log, want func(*engine.Log, uint32) bool, barrier bool) {
	// All calls share the result, so a caller that leaves must not cut it short.
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	engine.PlacementOf(e).Refresh(ctx, logs, want, barrier)
}

// errNoHolder names no leader. A client would send the calls of its group there.
func errNoHolder(log string, n uint32) error {
	return reason.New(reason.NotLeader, "log %s, partition %d: no member that has it answers for it", log, n)
}

// partitionSet has some partitions of some logs.
type partitionSet map[*engine.Log]map[uint32]bool

func (s partitionSet) add(log *engine.Log, n uint32) {
	if s[log] == nil {
		s[log] = map[uint32]bool{}
	}
	s[log][n] = true
}

func (s partitionSet) askRemote(e *engine.Engine, barrier bool) {
	askRemote(e, slices.Collect(maps.Keys(s)), func(log *engine.Log, n uint32) bool { return s[log][n] }, barrier)
}

// commit is an offset that a group wants to store.
type commit struct {
	*pb.GroupOffset
	log       *engine.Log
	partition engine.Partition
}

// checkEnds refuses an offset beyond the end of its partition. The caller may have read from another
// member, so only a barrier can prove that. Most commits need none.
func (a api) checkEnds(ctx context.Context, commits []commit) error {
	for _, barrier := range []bool{false, true} {
		doubtful := partitionSet{}
		commits = slices.DeleteFunc(commits, func(c commit) bool {
			bounds, err := c.bounds()
			return err == nil && c.Offset <= bounds.HighWatermark
		})
		for _, c := range commits {
			doubtful.add(c.log, c.Partition)
		}
		doubtful.askRemote(a.config.Engine, barrier)
	}
	for _, c := range commits {
		if bounds, err := c.partition.Bounds(); err == nil && c.Offset > bounds.HighWatermark {
			if err := c.partition.ReadBarrier(ctx); err != nil {
				return err
			}
		}
		if bounds, err := c.bounds(); err != nil {
			return err
		} else if c.Offset > bounds.HighWatermark {
			e := reason.New(reason.BeyondEnd, "log %s, partition %d: offset %d is beyond the end, %d", c.Log, c.Partition, c.Offset, bounds.HighWatermark)
			e.Info.StartOffset, e.Info.HighWatermark = bounds.Start, bounds.HighWatermark
			return e
		}
	}
	return nil
}

// bounds returns those of the replica, or the last ones that another member has reported.
func (c commit) bounds() (engine.Bounds, error) {
	bounds, err := c.partition.Bounds()
	if err == nil {
		return bounds, nil
	} else if s := c.partition.Stats(); s.Unknown {
		return bounds, errNoHolder(c.Log, c.Partition)
	} else if s.Remote {
		return s.Bounds, nil
	}
	return bounds, err
}

// addRemoteEnds sets the high watermarks of the partitions that this member lacks.
func (a api) addRemoteEnds(groups ...*pb.GroupInfo) {
	wanted, rows := partitionSet{}, map[*pb.GroupPartition]engine.Partition{}
	for _, g := range groups {
		for _, row := range g.Partitions {
			if log, err := a.config.Engine.Log(row.Log); err != nil || row.HighWatermark > 0 {
				continue
			} else if p, err := log.Partition(row.Partition); err == nil {
				wanted.add(log, row.Partition)
				rows[row] = p
			}
		}
	}
	wanted.askRemote(a.config.Engine, false)
	for row, p := range rows {
		s := p.Stats()
		if row.HighWatermark = s.HighWatermark; s.Unknown {
			row.EndUnknown = new(true)
		}
	}
}

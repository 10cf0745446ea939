package partition

import (
	"cmp"
	"context"
	"errors"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// retentionTimeout bounds the wait for a trim, which full followers may not take.
const retentionTimeout = 5 * time.Second

// SizeLimit returns the bytes that retention keeps in a partition, or 0 if it keeps all.
func SizeLimit(c *pb.LogConfig) int64 {
	if !c.GetDelete() {
		return 0
	}
	return int64(c.RetentionBytes)
}

// Maintain implements [Managed].
func (p *Log) Maintain(ctx context.Context) error {
	config := p.Config()
	if !p.HasWAL() || p.committer.Err() != nil {
		return nil
	}
	if bounds, err := p.Bounds(); err == nil && bounds.Start == 0 && !config.GetDelete() && config.GetSegmentMs() == 0 {
		return p.checkpointIfDue() // nothing can be dropped, and thousands of partitions may be like this
	}
	ctx, cancel := context.WithTimeout(ctx, retentionTimeout)
	defer cancel()
	return errors.Join( // a failed step does not stop the later ones, which may free space
		p.trimExpired(ctx),
		p.endOldSegment(),
		p.endTrimmedSegment(ctx),
		p.reclaim(),
		p.checkpointIfDue(),
	)
}

// trimExpired applies retention, if this server leads. The other replicas follow its trim entry.
// The records of an open transaction stay.
func (p *Log) trimExpired(ctx context.Context) error {
	before, err := p.expiredBelow()
	if err != nil || !p.Leader().Here {
		return err
	}
	bounds, _, _ := p.view()
	_, err = p.Trim(ctx, min(before, bounds.Stable()))
	if reason.Of(err) == reason.NotLeader { // the next leader does it
		return nil
	}
	return err
}

// expiredBelow returns the offset below which retention drops the records. Age counts from the append,
// whatever timestamps the client has sent.
func (p *Log) expiredBelow() (before uint64, err error) {
	config := p.Config()
	if !config.GetDelete() {
		return 0, nil
	}
	if age := config.GetRetentionMs(); age > 0 {
		oldest := time.Now().UnixMilli() - int64(age)
		found, err := p.searchAll(func(h entry.Header) bool { return h.Time >= oldest })
		if err != nil {
			return 0, err
		} else if found.damage == nil { // otherwise the damaged entry may be young
			before = found.base
		}
	}
	if limit := config.GetRetentionBytes(); limit > 0 {
		_, last, _ := p.view()
		base, err := p.StartForSize(int64(limit), last)
		return max(before, base), err
	}
	return before, nil
}

// endOldSegment ends the active segment once its first entry is older than segment_ms, or has expired. Otherwise a slow
// log would keep its expired records until the segment is full.
func (p *Log) endOldSegment() error {
	config := p.Config()
	age := millis(config.GetSegmentMs())
	expires := config.GetDelete() && config.GetRetentionMs() > 0
	if expires {
		age = min(cmp.Or(age, century), millis(config.RetentionMs))
	}
	segments := p.WAL().Segments()
	bounds, last, err := p.view()
	if err != nil || age == 0 || len(segments) == 0 || segments[len(segments)-1].First > last {
		return err
	}
	first, err := p.Header(segments[len(segments)-1].First, new([]byte))
	isOld := err == nil && first.Base < bounds.HighWatermark && time.Since(time.UnixMilli(first.Time)) >= age
	isDropped := expires && errors.Is(err, wal.ErrTruncated)
	if !isOld && !isDropped {
		return nil // readers report damage
	}
	err = p.endSegment()
	if reason.Of(err) == reason.NoSpace {
		return nil
	}
	return err
}

// endTrimmedSegment ends the active segment of a partition that has only trimmed records, so that reclaim can
// drop it. Otherwise an idle log would keep them, and its space, for ever.
func (p *Log) endTrimmedSegment(ctx context.Context) error {
	bounds, last, err := p.view()
	first := p.WAL().FirstLSN()
	if err != nil || bounds.Start < bounds.Next || first >= last {
		return err
	}
	if p.committer.KeepsLastEntry() {
		err = p.endSegment()
		if err == nil {
			err = p.AppendTrim(ctx, bounds.Start) // the entry that DropBelow keeps
		}
	} else if h, unread := p.Header(first, new([]byte)); unread == nil && h.Base < bounds.Start {
		err = p.DropBelow(bounds.Start)
	}
	if reason.Of(err) == reason.NoSpace {
		return nil
	}
	return err
}

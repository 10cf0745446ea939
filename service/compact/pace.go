package compact

import (
	"context"
	"time"
)

// slice is how long a compaction works between two rests. The kernel may wake an append on the core
// that runs the compaction. The append then waits until the compaction rests. With 2 ms, the 99th
// percentile of appends rose fourfold (go run ./bench/compaction).
const slice = 50 * time.Microsecond

// pacer lets a compaction work for only a share of the time. A limit in bytes per second would be too
// low for a fast machine, and too high for a slow one.
type pacer struct {
	ctx    context.Context
	share  float64
	resume time.Time // the end of the last rest
}

// rest sleeps if the compaction has worked for a slice. It returns an error once ctx has ended.
func (p *pacer) rest() error {
	if p.share > 0 && p.share < 1 {
		if worked := time.Since(p.resume); worked >= slice {
			select {
			case <-time.After(time.Duration(float64(min(worked, time.Second)) * (1 - p.share) / p.share)):
			case <-p.ctx.Done():
			}
			p.resume = time.Now()
		}
	}
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	return nil
}

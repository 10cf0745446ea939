package repair

import (
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
)

// DefaultScrubRate is in bytes a second.
const DefaultScrubRate = 8 << 20

const (
	replicaCost = 64 << 10              // bytes that a replica counts for, beside its records
	minSleep    = 20 * time.Millisecond // shorter ones are added up

	// The rest between two passes.
	restFactor = 10 // times the length of the pass
	minRest    = 10 * time.Second
	maxRest    = 5 * 24 * time.Hour
)

// Scrub reads all replicas again and again, so that it finds damage while the other copies are still whole.
// It runs until the member stops. A pass begins at a random replica, so frequent restarts leave none out.
func Scrub(host *replica.Host, groups *hosted.Groups, bytesPerSecond int64) {
	limit := rateLimit{lifetime: host.Lifetime, bytesPerSecond: bytesPerSecond}
	for host.Life.Err() == nil {
		began := time.Now()
		all := groups.Replicas()
		first := int(catalog.RandomID() >> 32)
		for i := range all {
			if err := limit.wait(replicaCost); err != nil {
				break
			}
			all[(first+i)%len(all)].Scrub(limit.wait)
		}
		took := time.Since(began)
		host.Dir.Logger.Debug("the scrub has ended a pass", "replicas", len(all), "took", took)
		host.Sleep(min(max(restFactor*took, minRest), maxRest))
	}
}

type rateLimit struct {
	lifetime       *replica.Lifetime
	bytesPerSecond int64
	sleepDue       time.Duration // for the bytes since the last sleep
}

// wait accounts for size bytes, and may sleep. It returns an error once the member has stopped.
func (l *rateLimit) wait(size int) error {
	l.sleepDue += time.Duration(size) * time.Second / time.Duration(l.bytesPerSecond)
	if l.sleepDue >= minSleep {
		l.lifetime.Sleep(l.sleepDue)
		l.sleepDue = 0
	}
	return l.lifetime.Life.Err()
}

package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/internal/server"
)

// With less room for garbage, the collector would run too often.
const (
	leastGarbage = 64 << 20 // bytes below the memory limit
	leastGrowth  = 32 << 20 // bytes between two collections
	leastHeap    = 4 << 20  // bytes; Go paces a smaller heap like this one
)

// limitGarbage sets Go's soft memory limit until ctx ends. Otherwise the heap would grow to twice
// its live size, and full budgets would cost twice their bytes.
//
// The limit is the sum of the budgets. It rises if the process needs more for seconds, as with --memory
// or many partitions. A fixed limit would then keep the collector running all the time.
//
// A small heap may more than double. Otherwise a few hundred requests would cause a collection.
func limitGarbage(ctx context.Context, limits server.Limits) {
	if os.Getenv("GOMEMLIMIT") != "" || os.Getenv("GOGC") != "" {
		return
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer debug.SetGCPercent(100)
	pace := pacer{budgets: limits.RequestBytes + limits.AnswerBytes}
	percent, limit := 100, int64(0) // each change stops the world
	for tick := time.Tick(500 * time.Millisecond); ctx.Err() == nil; {
		nextPercent, nextLimit := pace.next(neededMemory())
		if nextPercent != percent {
			percent = nextPercent
			debug.SetGCPercent(percent)
		}
		if nextLimit>>20 != limit>>20 {
			limit = nextLimit
			debug.SetMemoryLimit(limit)
		}
		select {
		case <-tick:
		case <-ctx.Done():
		}
	}
}

type pacer struct {
	budgets int64
	recent  []int64 // samples of the need; under load, a single one also counts much garbage
}

// next takes a result of neededMemory, and returns the values for GOGC and GOMEMLIMIT.
func (p *pacer) next(live, all int64) (percent int, limit int64) {
	const samples = 4
	p.recent = append(p.recent[max(0, len(p.recent)+1-samples):], all)
	needed := slices.Min(p.recent)
	return int(max(100, 100*leastGrowth/max(live, leastHeap))), max(p.budgets, needed+max(needed/4, leastGarbage))
}

// neededMemory returns the bytes of the live heap, and of the process without its garbage.
func neededMemory() (live, all int64) {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	return int64(s[0].Value.Uint64()), int64(s[0].Value.Uint64() + s[1].Value.Uint64() - s[2].Value.Uint64() - s[3].Value.Uint64() - s[4].Value.Uint64())
}

package chain

import (
	"maps"
	"sync"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// Damage reports the damage that reads find.
type Damage struct {
	// Report gets the first error in a file, and a further one each minute. Set it before the first read.
	Report func(*segment.CorruptError)

	reports reports
}

// Note reports err if it is a CorruptError, and if that is due.
func (d *Damage) Note(err error) {
	e, ok := err.(*segment.CorruptError)
	if ok && d.Report != nil && d.reports.take(e.Path) {
		d.Report(e)
	}
}

// reportEvery is the shortest time between two reports about a file.
const reportEvery = time.Minute

// reports has the time of the recent reports.
type reports struct {
	mu     sync.Mutex
	byPath map[string]time.Time
}

// take reports whether a report about the file at path is due. If so, it counts as made.
func (r *reports) take(path string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byPath, func(_ string, at time.Time) bool { return time.Since(at) >= reportEvery })
	if _, isRecent := r.byPath[path]; isRecent {
		return false
	}
	if r.byPath == nil {
		r.byPath = map[string]time.Time{}
	}
	r.byPath[path] = time.Now()
	return true
}

package load

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// writers is how many goroutines append in the workloads of [Streams].
const writers = 64

// The names of the workloads of [Streams], and of their targets.
const (
	streamAppends   = "streams, appends"
	streamSeparate  = "streams, and a log each"
	streamReclaim   = "streams, reclaiming"
	streamFootprint = "streams, footprint"
	streamOpen      = "streams, open"

	oneLog       = "one log"
	truncatedLog = "one log, truncated"
	aLogEach     = "1,000 logs"
	thousand     = "1,000 streams"
	tenThousand  = "10,000 streams"
	writtenOnce  = "written once"
	writtenOften = "written 10 times"
)

// setNames are the names of the sets with 1, 100, 1,000 and 10,000 streams.
var setNames = [...]string{"1 stream", "100 streams", thousand, tenThousand}

// SetResult has the figures that only a set of streams has.
type SetResult struct {
	Live, Segment, Peak int64  // bytes: the data of the live records, a segment, the most in all files
	Moved, Dropped      uint64 // records and segments

	Descriptors          int     // the most that were open; 0: the system does not list them
	PerStream, PerRecord float64 // bytes of the heap

	Unclosed time.Duration // that Open took if the set had not been closed
}

// Streams returns the workloads of package wal/streams. Each has its own targets.
func Streams() []Workload { return streamsBy(1) }

// streamsBy returns these workloads with 1/part of the streams, and smaller segments.
func streamsBy(part int) []Workload {
	plain, n := Tidemark(oneLog, wal.Options{}), 1000/part
	targets, truncated := []Target{plain}, Truncated(truncatedLog, wal.Options{})
	truncated.OnlyAppends = false // reclaiming has such appends, but does not measure the disk
	for i, count := range [len(setNames)]int{1, 100, 1000, 10_000} {
		targets = append(targets, shape{streams: max(1, count/part)}.target(setNames[i]))
	}
	dropping := func(name string, history int) Target {
		return shape{streams: n, idle: true, keep: 32, history: history}.target(name)
	}
	// A log fills its next segment with zeros. With small segments, each turn has its share of that.
	small, appends := Options{SegmentSize: 4 << 20 / int64(part)}, Durable(writers, CommonSize).Run
	return []Workload{
		{Name: streamAppends, Run: appends, Rounds: 25, For: 200 * time.Millisecond, Targets: targets, Options: small, StaysOpen: true},
		// These are apart, since 1,000 logs go on writing after their turn. To create and remove them takes seconds.
		{Name: streamSeparate, Run: appends, Rounds: 7, For: 500 * time.Millisecond, Options: small, StaysOpen: true,
			Targets: []Target{plain, shape{streams: n}.target(thousand), logEach(aLogEach, n)}},
		{Name: streamReclaim, Run: reclaiming, Rounds: 9, For: 500 * time.Millisecond,
			Targets: []Target{truncated, plain, dropping(thousand, 1)}, Options: small},
		{Name: streamFootprint, Run: footprint, Rounds: 1, For: time.Second,
			Targets: []Target{shape{streams: 10 * n}.target(tenThousand)}},
		{Name: streamOpen, Run: openingSet, Rounds: 3, For: 100 * time.Millisecond,
			Targets: []Target{dropping(writtenOnce, 1), dropping(writtenOften, 10)}},
	}
}

// turnover is how many times its live data a set must take while reclaiming is measured. It then
// has replaced all its segments about twice.
const turnover = 4

// reclaiming is [Durable] on a set that drops records. It fails if the set has reclaimed nothing.
func reclaiming(r *Running) (res Result, err error) {
	s, ok := r.Log.(*set)
	if !ok {
		return closedLoop(r, writers, CommonSize, fixed(CommonSize))
	}
	live := s.Stats().Bytes
	r.least = max(turnover*live, 1<<20) // a small set needs some syncs to reclaim
	var before streams.Stats
	var oldest uint64
	r.warm = func() { before, oldest = s.Stats(), s.Log().Segments()[0].ID }
	peak := peakOf(func() int64 { return lengthOf(r.Dir) }, func() {
		res, err = closedLoop(r, writers, CommonSize, fixed(CommonSize))
	})
	if err != nil {
		return res, err
	}
	after := s.Stats()
	res.Set = SetResult{Live: min(live, before.Bytes, after.Bytes), Segment: r.Options.SegmentSize, Peak: peak,
		Moved: after.MovedRecords - before.MovedRecords, Dropped: s.Log().Segments()[0].ID - oldest}
	if res.Set.Moved == 0 || res.Set.Dropped == 0 {
		err = fmt.Errorf("the set has moved %d records and dropped %d segments, want some of each", res.Set.Moved, res.Set.Dropped)
	}
	return res, errors.Join(err, after.ReclaimErr)
}

// peakOf runs do, and returns the highest value that sample had meanwhile.
func peakOf(sample func() int64, do func()) (peak int64) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			peak = max(peak, sample())
		case <-done:
			return max(peak, sample())
		}
	}
}

// lengthOf returns the bytes of all files in dir. A file counts with its length or with its space on
// the disk, whichever is more.
func lengthOf(dir string) (bytes int64) {
	list, _ := os.ReadDir(dir) // the log reports a directory that cannot be read
	for _, entry := range list {
		if info, err := entry.Info(); err == nil {
			bytes += max(info.Size(), allocated(info))
		}
	}
	return bytes
}

// In footprint a stream gets so many records, and then drops the first ones.
const (
	footRecords = 40
	footDropped = 7
)

// footprint measures the descriptors of a set while it appends and reads, and its heap. The memory
// of a stream includes its first record, and its share of all that the set and its log need.
func footprint(r *Running) (res Result, err error) {
	s := r.Log.(*set)
	var first, all int64
	grow := func() (err error) {
		if err = s.appendToEach(s.active, false); err != nil {
			return err
		}
		first = heap()
		for n := 1; err == nil && n < footRecords+footDropped; n++ {
			err = s.appendToEach(s.active, n >= footRecords)
		}
		if err == nil {
			res, err = measured(r.Dir, s.readEach)
		}
		all = heap()
		return err
	}
	most := peakOf(descriptors, func() { err = grow() })
	n, records := float64(s.streams), float64(s.Stats().Records)
	err = errors.Join(err, s.Close())
	r.Log, *s = nil, set{}
	res.Set = SetResult{Descriptors: int(most - descriptors()), PerStream: float64(first-heap()) / n, PerRecord: float64(all-first) / (records - n)}
	return res, err
}

// readEach reads a random record of each stream.
func (s *set) readEach() (records, bytes int64, _ []*samples, err error) {
	var data []byte
	for _, st := range s.active {
		first, last := st.Bounds()
		if data, err = st.Read(first+rand.N(last+1-first), data[:0]); err != nil {
			break
		}
		records, bytes = records+1, bytes+int64(len(data))
	}
	return records, bytes, nil, err
}

// heap returns the bytes of the heap that are in use.
func heap() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its content through one
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// descriptors returns how many the process has open, or 0 if the system does not list them.
func descriptors() int64 {
	list, _ := os.ReadDir("/dev/fd")
	return int64(len(list))
}

// openingSet is [Opening] for a set. It also opens a copy of the set as a killed process leaves it.
func openingSet(r *Running) (res Result, err error) {
	s, dir := r.Log.(*set), r.Dir+".unclosed"
	live := s.Stats().Bytes
	if err := copyOpen(s.Log(), r.Dir, dir); err != nil {
		return res, err
	}
	start := time.Now()
	l, err := r.Target.Reopen(dir, r.Options)
	took := time.Since(start)
	if err != nil {
		return res, err
	}
	if got := l.(*set).Stats().Bytes; got != live {
		err = fmt.Errorf("the copy has %d bytes of live data, want %d", got, live)
	}
	if err = errors.Join(err, l.Close()); err != nil {
		return res, err
	}
	res, err = openings(r)
	res.Set = SetResult{Live: live, Unclosed: took}
	return res, err
}

// copyOpen copies the files of an open log, and syncs the copies. It begins again if the log has
// changed meanwhile.
func copyOpen(log *wal.Log, from, to string) error {
	state := func() [4]uint64 {
		stats := log.Stats()
		return [4]uint64{stats.Groups, stats.Syncs, uint64(log.FirstLSN()), uint64(lengthOf(from))}
	}
	for {
		before := state()
		if err := os.RemoveAll(to); err != nil {
			return err
		}
		err := os.CopyFS(to, os.DirFS(from))
		if state() == before && !errors.Is(err, os.ErrNotExist) {
			return errors.Join(err, syncAll(to))
		}
	}
}

func syncAll(dir string) error {
	list, err := os.ReadDir(dir)
	for i := 0; err == nil && i < len(list); i++ {
		var file *os.File
		if file, err = os.OpenFile(filepath.Join(dir, list[i].Name()), os.O_RDWR, 0); err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
	}
	return err
}

package probe

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"
	"unsafe"
)

// Sizes in bytes.
const (
	blockSize = 4 << 10  // of each write: the log writes whole pages too
	fileSize  = 16 << 20 // of the file that a way writes over and over

	// NeedsSpace is more than Measure and Appends ever use at a time.
	NeedsSpace = 96 << 20
)

// maxCalls bounds the memory for the times of a way.
const maxCalls = 1 << 20

// A way makes writes durable.
type way struct {
	name  string
	flags int                    // of the open file
	ready func(f *os.File) error // makes a file ready for fileSize bytes of writes
	once  bool                   // ready is needed only for the first ones
	size  int64                  // bytes after which the writes begin again at 0; 0: fileSize
	sync  func(f *os.File) error // after each write; nil: none
}

// Unsynced is the name of the way that makes nothing durable. [AsTheLog] is that of the way that the
// log uses while its groups are small.
const Unsynced = "append, no sync"

// Times says how long a way takes to make a write of 4 KiB durable.
type Times struct {
	Way       string
	PerSecond float64
	P50       time.Duration
	P90       time.Duration
	P99       time.Duration
	P999      time.Duration
	Max       time.Duration
	Err       error // the file system cannot do that
}

// Measure tries each way for the time d in a temporary directory in dir. It calls next before each
// of them. It stops when ctx ends, and returns the error of ctx.
func Measure(ctx context.Context, dir string, d time.Duration, next func(way string)) (all []Times, err error) {
	err = inTemp(dir, func(temp string) error {
		for _, w := range ways {
			next(w.name)
			times, err := w.measure(ctx, filepath.Join(temp, "file"), d, maxCalls)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			t := summary(times)
			t.Way, t.Err = w.name, err
			all = append(all, t)
		}
		return nil
	})
	return all, err
}

// TrySync makes a few syncs in a temporary directory in dir, and returns what they take.
func TrySync(ctx context.Context, dir string) (c Cost, err error) {
	const tries, most = 32, 500 * time.Millisecond
	const size = tries * blockSize // a coarse clock takes more calls, but they need no more space
	err = inTemp(dir, func(temp string) error {
		for _, w := range []struct {
			way  way
			cost *time.Duration
		}{
			{way{ready: empty, once: true, size: size, sync: (*os.File).Sync}, &c.Synced},
			{way{ready: empty, once: true, size: size}, &c.Unsynced},
		} {
			times, err := w.way.measure(ctx, filepath.Join(temp, "file"), most, tries)
			if err != nil {
				return err
			}
			*w.cost = summary(times).P50
		}
		return ctx.Err()
	})
	return c, err
}

// measure writes and syncs blocks for the time d, until it has at least one and at most so many
// readings of a [stopwatch]. It returns how long each call took.
func (w *way) measure(ctx context.Context, name string, d time.Duration, readings int) (times []time.Duration, err error) {
	file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(name)) }()
	if err := w.ready(file); err != nil {
		return nil, err
	}
	if w.flags != 0 {
		plain := file
		if file, err = os.OpenFile(name, os.O_RDWR|w.flags, 0); err != nil {
			file = plain
			return nil, err
		}
		if err := plain.Close(); err != nil {
			return nil, err
		}
	}
	watch := stopwatch{times: make([]time.Duration, 0, readings)}
	block, off := alignedBlock(), int64(0)
	end := time.Now().Add(d)
	for ctx.Err() == nil && watch.readings < readings && len(watch.times) < maxCalls {
		if off == cmp.Or(w.size, fileSize) {
			if off = 0; !w.once {
				if err := w.ready(file); err != nil {
					return nil, err
				}
			}
		}
		start := time.Now()
		if _, err := file.WriteAt(block, off); err != nil {
			return nil, err
		}
		if w.sync != nil {
			if err := w.sync(file); err != nil {
				return nil, err
			}
		}
		now := time.Now()
		watch.note(now.Sub(start))
		off += blockSize
		if now.After(end) && watch.readings > 0 {
			break
		}
	}
	return watch.times, nil
}

// A stopwatch collects the times of calls, also with a clock whose step is longer than a call. That of Windows
// is up to 15.6 ms. The calls during which the clock stood still share the next step.
type stopwatch struct {
	times    []time.Duration // none is 0
	readings int             // how often the clock has advanced
	waiting  int             // calls that have no time yet
}

// note takes what the clock has shown for a call.
func (s *stopwatch) note(shown time.Duration) {
	s.waiting++
	if shown == 0 {
		return
	}
	each := max(1, shown/time.Duration(s.waiting))
	for range s.waiting {
		s.times = append(s.times, each)
	}
	s.readings++
	s.waiting = 0
}

// summary sorts times.
func summary(times []time.Duration) (t Times) {
	if len(times) == 0 {
		return t
	}
	slices.Sort(times)
	var sum time.Duration
	for _, d := range times {
		sum += d
	}
	// The nearest rank: the least time that a share of all does not exceed.
	at := func(perMille int) time.Duration { return times[(len(times)*perMille+999)/1000-1] }
	return Times{
		PerSecond: float64(len(times)) / max(sum, 1).Seconds(),
		P50:       at(500), P90: at(900), P99: at(990), P999: at(999), Max: times[len(times)-1],
	}
}

// empty makes a file ready for appends.
func empty(f *os.File) error { return f.Truncate(0) }

// written fills a file with zeros, so that later writes need no new blocks.
func written(f *os.File) error {
	zeros := make([]byte, 1<<20)
	for off := int64(0); off < fileSize; off += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros, off); err != nil {
			return err
		}
	}
	return f.Sync()
}

// alignedBlock returns a block at an address that direct writes accept.
func alignedBlock() []byte {
	b := make([]byte, 2*blockSize)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(b))) % blockSize
	b = b[skip:][:blockSize]
	for i := range b {
		b[i] = byte(i)
	}
	return b
}

package walprom

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// ErrDuplicate says that a [Collector] already has the log, or an open log with the same name.
// From [Collector.AddArchiver] it says that the log already has an Archiver that runs.
var ErrDuplicate = errors.New("walprom: duplicate")

// Collector is a [prometheus.Collector] for any number of logs, sets and queues. The zero value has none and
// is ready to use. Its methods are safe for concurrent use, even while a log is being closed.
//
// A registry takes one Collector. For more than one, give each a different label value with
// [prometheus.WrapRegistererWith].
type Collector struct {
	mu struct {
		sync.Mutex
		logs map[string]source // by name
	}
}

// source is a log, or the log of a set or a queue.
type source struct {
	log      *wal.Log
	set      *streams.Set      // may be nil
	queue    *queue.Queue      // may be nil
	stats    *statsReader      // of queue
	archiver *archive.Archiver // may be nil
}

// NewCollector returns a Collector without logs. The caller registers it.
func NewCollector() *Collector { return new(Collector) }

// Add reports l from the next scrape on, with name as its label "log". The name is any UTF-8 text
// that is not empty. The caller still owns the log, and closes it.
//
// If the name belongs to a closed log, l replaces that log. So a program that opens a log again
// only has to call Add again.
//
// Add returns [ErrDuplicate], [wal.ErrClosed] if l is closed, or an error that names an invalid
// argument. After an error nothing has changed.
func (c *Collector) Add(name string, l *wal.Log) error {
	if l != nil {
		measure(l)
	}
	return c.add(name, source{log: l})
}

// measure lets the Stats of l have its sizes. The first calls may open files, and a scrape must not wait for the disk.
func measure(l *wal.Log) {
	_, _ = l.LiveBytes()
	_, _ = l.DiskBytes()
}

// AddSet is [Collector.Add] for a set of streams. It reports the log of the set, and totals over all
// streams. No series belongs to one stream. Logs and sets share their names, and
// [Collector.Remove] removes both.
func (c *Collector) AddSet(name string, set *streams.Set) error {
	if set == nil {
		return fmt.Errorf("walprom: set %q is nil, want a set from streams.Open", name)
	}
	set.Stats() // the first call may open files, and a scrape must not wait for the disk
	measure(set.Log())
	return c.add(name, source{log: set.Log(), set: set})
}

// AddArchiver reports a from the next scrape on, as the Archiver of the log, set or queue with that name.
// Add that one first. The caller still owns the Archiver, and closes it.
//
// If the log's Archiver has stopped, a replaces it. Until then the old one is reported as stopped,
// even after Add has replaced the log. That is how an operator learns that the log is no longer
// archived. [Collector.Remove] removes the log together with its Archiver.
//
// AddArchiver returns [ErrDuplicate] if the log has an Archiver that runs, or an error that names an
// invalid argument. After an error nothing has changed.
func (c *Collector) AddArchiver(name string, a *archive.Archiver) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	from, found := c.mu.logs[name]
	switch {
	case a == nil:
		return fmt.Errorf("walprom: the Archiver of log %q is nil, want one from archive.Start", name)
	case !found:
		return fmt.Errorf("walprom: no log has the name %q: call Add or AddSet first", name)
	case from.archiver != nil && !from.archiver.Status().Stopped:
		return fmt.Errorf("%w: log %q has an Archiver that runs", ErrDuplicate, name)
	}
	from.archiver = a
	c.mu.logs[name] = from
	return nil
}

func (c *Collector) add(name string, from source) error {
	l := from.log
	switch {
	case name == "" || !utf8.ValidString(name):
		return fmt.Errorf("walprom: the name of the log is %q, want UTF-8 that is not empty", name)
	case l == nil:
		return fmt.Errorf("walprom: log %q is nil, want a log from wal.Open", name)
	case isClosed(l):
		return fmt.Errorf("walprom: log %q: %w", name, wal.ErrClosed)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, added := range c.mu.logs {
		if added.log == l || from.queue != nil && added.queue == from.queue { // a total over all logs would count it twice
			return fmt.Errorf("%w: log %q is already added as %q", ErrDuplicate, name, other)
		}
	}
	if old := c.mu.logs[name].log; old != nil && !isClosed(old) {
		return fmt.Errorf("%w: another open log has the name %q", ErrDuplicate, name)
	}
	if c.mu.logs == nil {
		c.mu.logs = map[string]source{}
	}
	from.archiver = c.mu.logs[name].archiver
	c.mu.logs[name] = from
	return nil
}

// Remove ends the series of the named log, and reports whether there was such a log. It does not
// close the log. A scrape that has already begun may still report it.
//
// Call Remove when the program no longer needs the log. Otherwise the Collector keeps it in memory
// and reports it as closed. That is how an operator learns that a log could not be opened again.
func (c *Collector) Remove(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.mu.logs[name]
	delete(c.mu.logs, name)
	return found
}

// Describe sends the descriptions of all metrics, even if there is no log. The registry calls it.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range slices.Concat(metrics, setMetrics, archiveMetrics, queueMetrics, []metric{statsFailing}) {
		ch <- m.desc
	}
}

// Collect sends the series of all logs. The registry calls it for each scrape. Add and Remove do
// not wait for it.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	logs := maps.Clone(c.mu.logs)
	c.mu.Unlock()
	for name, from := range logs {
		s := snapshotOf(name, from)
		for _, m := range metrics {
			m.send(ch, s)
		}
		if from.set != nil {
			for _, m := range setMetrics {
				m.send(ch, s)
			}
		}
		if from.archiver != nil {
			for _, m := range archiveMetrics {
				m.send(ch, s)
			}
		}
	}
	collectQueues(ch, logs)
}

func isClosed(l *wal.Log) bool { return errors.Is(l.Err(), wal.ErrClosed) }

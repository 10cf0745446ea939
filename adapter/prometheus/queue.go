package walprom

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidemark/tidemark/wal/queue"
)

// AddQueue is [Collector.Add] for a queue. It reports the log of the queue, its backlog, and each consumer that it has
// at the time of a scrape. Queues share their names with logs and sets.
func (c *Collector) AddQueue(name string, q *queue.Queue) error {
	if q == nil {
		return fmt.Errorf("walprom: queue %q is nil, want a queue from queue.Open", name)
	}
	measure(q.Log())
	return c.add(name, source{log: q.Log(), queue: q, stats: new(statsReader)})
}

// statsTimeout is how long a scrape waits for all queues together.
const statsTimeout = time.Second

// statsReader calls Queue.Stats, which reads the disk. If that hangs, the scrape must still report it. So the call runs on
// a goroutine, and scrapes share it until it returns.
type statsReader struct {
	mu      sync.Mutex
	running *statsCall // nil: none
}

type statsCall struct {
	done  chan struct{} // closed once the other fields are set
	stats queue.Stats
	err   error
}

func (r *statsReader) start(q *queue.Queue) *statsCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == nil {
		r.running = &statsCall{done: make(chan struct{})}
		go r.run(q, r.running)
	}
	return r.running
}

func (r *statsReader) run(q *queue.Queue, call *statsCall) {
	call.stats, call.err = q.Stats()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = nil
	close(call.done)
}

// collectQueues sends the further series of the open queues among logs.
func collectQueues(ch chan<- prometheus.Metric, logs map[string]source) {
	ctx, cancel := context.WithTimeout(context.Background(), statsTimeout)
	defer cancel()
	var queues sync.WaitGroup
	for name, from := range logs {
		if from.queue != nil && !isClosed(from.log) {
			queues.Go(func() { from.stats.start(from.queue).send(ctx, ch, name) })
		}
	}
	queues.Wait()
}

func (call *statsCall) send(ctx context.Context, ch chan<- prometheus.Metric, name string) {
	s := &snapshot{name: name, statsFailing: 1}
	select {
	case <-call.done:
		s.queue = call.stats
		if call.err == nil {
			s.statsFailing = 0
		}
		for _, m := range queueMetrics {
			m.send(ch, s)
		}
	case <-ctx.Done():
	}
	statsFailing.send(ch, s)
}

var statsFailing = number(gauge, "queue_stats_failing", "1 if this scrape could not read the oldest items, otherwise 0.",
	func(s *snapshot) uint64 { return s.statsFailing })

// queueMetrics follow queue.Stats.
var queueMetrics = []metric{
	number(gauge, "queue_consumers", "Consumers that the queue has now.",
		func(s *snapshot) uint64 { return uint64(len(s.queue.Consumers)) }),
	ofBacklog("queue_backlog_bytes", "Bytes from the oldest needed item to the end of the log.", bytesOf),
	ofBacklog("queue_oldest_age_seconds", "Age of the oldest needed item. 0 if there is none.", ageOf),
	number(gauge, "queue_max_bytes", "The limit for the backlog. 0 if there is none.",
		func(s *snapshot) uint64 { return uint64(s.queue.MaxBytes) }),
	number(gauge, "queue_blocked_puts", "Calls of Put that wait for room now.",
		func(s *snapshot) uint64 { return uint64(s.queue.Blocked) }),
	number(counter, "queue_refused_puts_total", "Calls of Put that have returned ErrFull.",
		func(s *snapshot) uint64 { return s.queue.Refused }),
	number(counter, "queue_dropped_items_total", "Items that the limits have dropped.",
		func(s *snapshot) uint64 { return s.queue.Dropped }),

	ofConsumers(gauge, "consumer_lag_items", "Items that the consumer has not acknowledged.",
		func(c queue.ConsumerStats) (float64, bool) { return float64(c.Lag), true }),
	ofConsumers(gauge, "consumer_pending_items", "Items that the consumer has got, and not acknowledged.",
		func(c queue.ConsumerStats) (float64, bool) { return float64(c.Pending), true }),
	ofConsumers(gauge, "consumer_delayed_items", "Pending items whose delay after a Nack has not ended.",
		func(c queue.ConsumerStats) (float64, bool) { return float64(c.Delayed), true }),
	ofConsumers(gauge, "consumer_unreadable_items", "Pending items that have a bad sector, or lack their key.",
		func(c queue.ConsumerStats) (float64, bool) { return float64(c.Unreadable), true }),
	ofConsumers(gauge, "consumer_backlog_bytes", "Bytes from the consumer's oldest item to the end of the log.",
		func(c queue.ConsumerStats) (float64, bool) { return bytesOf(c.Backlog, c.Lag) }),
	ofConsumers(gauge, "consumer_oldest_age_seconds", "Age of the consumer's oldest item. 0 if there is none.",
		func(c queue.ConsumerStats) (float64, bool) { return ageOf(c.Backlog, c.Lag) }),
	ofConsumers(counter, "consumer_dropped_items_total", "Items that a limit or DropBefore has taken from the consumer.",
		func(c queue.ConsumerStats) (float64, bool) { return float64(c.Dropped), true }),
	ofConsumers(counter, "consumer_damaged_items_total", "Items that the consumer could not read, and has given up.",
		func(c queue.ConsumerStats) (float64, bool) { return float64(c.Damaged), true }),
}

func bytesOf(b queue.Backlog, items uint64) (bytes float64, known bool) {
	return float64(b.Bytes), b.Bytes > 0 || items == 0
}

func ageOf(b queue.Backlog, items uint64) (age float64, known bool) {
	if b.Oldest.IsZero() {
		return 0, items == 0
	}
	return max(0, time.Since(b.Oldest).Seconds()), true
}

// ofBacklog has no series while the value is not known.
func ofBacklog(name, help string, value func(queue.Backlog, uint64) (float64, bool)) metric {
	desc := describe(name, help, "log")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		if v, known := value(s.queue.Backlog, s.queue.Items); known {
			ch <- prometheus.MustNewConstMetric(desc, gauge, v, s.name)
		}
	}}
}

// ofConsumers has a series for each consumer whose value is known. The queue has checked that the names are UTF-8.
func ofConsumers(kind prometheus.ValueType, name, help string, value func(queue.ConsumerStats) (float64, bool)) metric {
	desc := describe(name, help, "log", "consumer")
	return metric{desc, func(ch chan<- prometheus.Metric, s *snapshot) {
		for _, c := range s.queue.Consumers {
			if v, known := value(c); known {
				ch <- prometheus.MustNewConstMetric(desc, kind, v, s.name, c.Name)
			}
		}
	}}
}

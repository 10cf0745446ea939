package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

func (p plan) lifeTable() (table, error) {
	rows, err := only(p.only, []string{"single", "members"}, func(name string) string { return name })
	return func(ctx context.Context, w io.Writer, bin, root string) error {
		serve := []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh", filepath.Join(bin, "tidemark"), "serve"}
		for _, n := range p.partitionsOr(10_000) {
			for _, name := range rows {
				l := &life{w: w, serve: serve}
				if err := l.run(ctx, filepath.Join(root, name), map[string]int{"single": 1, "members": 3}[name], n, p.idle); err != nil {
					return fmt.Errorf("%s, %d partitions: %w", name, n, err)
				}
			}
		}
		return nil
	}, err
}

// life takes a topic from its creation to the death of its server, and prints each figure at once.
type life struct {
	w       io.Writer
	serve   []string // the command line of a server
	topic   *wide
	records int64 // that were acknowledged
}

// print writes a line of the table. A limit of 0 is none.
func (l *life) print(title string, value float64, unit string, limit float64) {
	fmt.Fprintf(l.w, "| %s | %s %s%s |\n", title, number(value), unit, bar{"<=", limit}.verdict(value))
}

// timed prints how long a step takes. The limit is in seconds.
func (l *life) timed(title string, limit float64, step func() error) error {
	began := time.Now()
	if err := step(); err != nil {
		return fmt.Errorf("%s: %w", title, err)
	}
	l.print(title, time.Since(began).Seconds(), "s", limit)
	return nil
}

func (l *life) run(ctx context.Context, dir string, servers, partitions int, idle time.Duration) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	group, err := startEmpty(ctx, dir, servers, l.serve...)
	if err != nil {
		return err
	}
	defer func() {
		err = group.Explain(err)
		group.Kill()
	}()
	fmt.Fprintf(l.w, "\n| %d partitions, 1,024 descriptors | servers: %d |\n|---|---|\n", partitions, servers)
	err = l.timed("create", map[int]float64{1: 15, 3: 30}[servers], func() (err error) {
		l.topic, err = createWide(ctx, group, "wide", partitions, nil)
		return err
	})
	if err != nil {
		return err
	}
	defer func() { l.topic.close() }()
	steps := []func() error{
		func() error { return l.footprint("empty", 400, 200) },
		func() error { return l.restart(ctx, "ready after SIGKILL, empty") },
		func() error { return l.touchFirst(ctx) },
		func() error { return l.rest(ctx, idle) },
		func() error { return l.footprint("with a record in each partition", 0, 0) },
		func() error { return l.scrape(ctx) },
		func() error { return l.restart(ctx, "ready after SIGKILL, with those records") },
		func() error {
			return l.timed("another append to each partition", 0, func() error { return l.touch(ctx) })
		},
		func() error { return l.restart(ctx, "ready after SIGKILL, right after those appends") },
		func() error { return l.failOver(ctx) },
		func() error { return l.topic.check(ctx, l.records) },
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// footprint prints the memory and the disk space of the largest member. The limits are in MiB.
func (l *life) footprint(state string, memoryLimit, diskLimit float64) error {
	var memory int64
	for _, p := range l.topic.group {
		n, err := p.Memory()
		if err != nil {
			return err
		}
		memory = max(memory, n)
	}
	_, disk, err := l.topic.group.DiskBytes()
	l.print("memory, "+state, float64(memory)/(1<<20), "MiB", memoryLimit)
	l.print("disk, "+state, float64(disk)/(1<<20), "MiB", diskLimit)
	return err
}

// touch appends one record to each partition.
func (l *life) touch(ctx context.Context) error {
	records := make([]*kgo.Record, l.topic.partitions)
	for i := range records {
		records[i] = &kgo.Record{Partition: int32(i), Value: make([]byte, recordSize)}
	}
	l.records += int64(len(records))
	return l.topic.client.ProduceSync(ctx, records...).FirstErr()
}

// touchFirst times the first touch, which makes the files. That work must not cost a cluster its leaders.
func (l *life) touchFirst(ctx context.Context) error {
	before, err := l.topic.epochs(ctx)
	if err != nil {
		return err
	}
	err = l.timed("a first append to each partition", 0, func() error { return l.touch(ctx) })
	if err != nil || len(l.topic.group) == 1 {
		return err
	}
	after, err := l.topic.epochs(ctx)
	l.print("meanwhile", float64(after-before), "elections", 0)
	return err
}

// rest leaves the servers alone for twice d, and prints their CPU time in the second half.
func (l *life) rest(ctx context.Context, d time.Duration) error {
	sleep(ctx, d)
	share, err := shareOfCore(ctx, l.topic.group, d)
	l.print("idle, all servers together", 100*share, "% of a core", 5)
	return err
}

// scrape reads the metrics of a single server. It leaves a cluster alone, whose next steps would pay for the garbage.
func (l *life) scrape(ctx context.Context) error {
	if len(l.topic.group) > 1 {
		return nil
	}
	p := l.topic.group[0]
	if err := l.timed("a scrape of /metrics", 0, func() error { return get(ctx, p, "/metrics") }); err != nil {
		return err
	}
	memory, err := p.Memory()
	l.print("memory, after that scrape", float64(memory)/(1<<20), "MiB", 0)
	return err
}

// restart kills a single server, and times its start. It leaves a cluster alone.
func (l *life) restart(ctx context.Context, title string) error {
	old := l.topic
	if len(old.group) > 1 {
		return nil
	}
	old.group.Kill()
	old.close() // While it looks for the server, the client takes half a core.
	began := time.Now()
	err := l.timed(title, 5, func() error {
		p, err := peer.ServeBy(filepath.Dir(old.group[0].Data), l.serve)
		if err != nil {
			return err
		}
		old.group[0] = p
		w, err := openWide(old.group, old.topic, old.partitions) // The server has new ports.
		if err != nil {
			return err
		}
		l.topic = w
		return await(ctx, func(ctx context.Context) error { return get(ctx, p, "/readyz") })
	})
	if err != nil {
		return err
	}
	return l.serveAfter(ctx, began)
}

// serveAfter prints when a server that has started at that time serves one partition, and when all.
// A ready server may still be opening partitions, the last one last.
func (l *life) serveAfter(ctx context.Context, began time.Time) error {
	record := &kgo.Record{Partition: int32(l.topic.partitions - 1), Value: make([]byte, recordSize)}
	l.records++
	if err := l.topic.client.ProduceSync(ctx, record).FirstErr(); err != nil {
		return err
	}
	l.print("from that start to an append to the last partition", time.Since(began).Seconds(), "s", 5)
	if err := l.topic.check(ctx, l.records); err != nil {
		return err
	}
	l.print("from that start to the offsets of all partitions", time.Since(began).Seconds(), "s", 0)
	return nil
}

// get reads a page of a server, and drops it.
func get(ctx context.Context, p *peer.Process, path string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.Address+path, nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", path, answer.Status)
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return err
}

// failOver kills the member that leads most partitions. It leaves a single server alone.
func (l *life) failOver(ctx context.Context) error {
	if len(l.topic.group) == 1 {
		return nil
	}
	leaders, err := l.topic.leaders(ctx, time.Now())
	if err != nil {
		return err
	}
	led := map[string]int{}
	for _, address := range leaders {
		led[address]++
	}
	victim := slices.MaxFunc(l.topic.group, func(a, b *peer.Process) int { return led[a.Kafka] - led[b.Kafka] })
	return l.timed(fmt.Sprintf("an append to each partition, after SIGKILL of the leader of %d", led[victim.Kafka]), 3, func() error {
		victim.Kill()
		return l.touch(ctx)
	})
}

// countElections runs the closed loops and the pipelined clients together on three members, for p.period.
// It prints a line after each tenth of that time.
func (p plan) countElections(ctx context.Context, w io.Writer, bin, root string, partitions int) (err error) {
	const parts, mebibyte = 10, "1048576"
	group, err := startEmpty(ctx, root, len(members), filepath.Join(bin, "tidemark"), "serve")
	if err != nil {
		return err
	}
	defer func() {
		err = group.Explain(err)
		group.Kill()
	}()
	topic, err := createWide(ctx, group, "wide", partitions, map[string]*string{"retention.bytes": new(mebibyte), "segment.bytes": new(mebibyte)})
	if err != nil {
		return err
	}
	defer topic.close()
	closed, closedErr := closedLoops.connect(ctx, topic)
	defer closed.disconnect()
	piped, pipedErr := pipelines.connect(ctx, topic)
	defer piped.disconnect()
	first, err := topic.epochs(ctx)
	if err = errors.Join(closedErr, pipedErr, err); err != nil {
		return err
	}

	fmt.Fprintf(w, "\n| %d partitions, after | closed loops, records/s | pipelined, records/s | disk of a member, MiB | elections so far |\n|---|---|---|---|---|\n", partitions)
	for i := range time.Duration(parts) {
		var a, b span
		loads, loading := errgroup.WithContext(ctx)
		loads.Go(func() (err error) {
			a, err = closed.runFor(loading, closedLoops.loop(closed, ignore), p.period/parts)
			return err
		})
		loads.Go(func() (err error) {
			b, err = piped.runFor(loading, pipelines.loop(piped, ignore), p.period/parts)
			return err
		})
		loadErr := loads.Wait()
		_, disk, diskErr := group.DiskBytes()
		now, err := topic.epochs(ctx)
		if err = errors.Join(loadErr, diskErr, err); err != nil {
			return err
		}
		fmt.Fprintf(w, "| %v | %.0f | %.0f | %d | %d |\n", (i+1)*p.period/parts, a.rate(), b.rate(), disk>>20, now-first)
	}
	return topic.check(ctx, closed.records.Load()+piped.records.Load())
}

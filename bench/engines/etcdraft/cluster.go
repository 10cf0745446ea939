package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/bench/engines/internal/compare"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// clusterLoad runs three nodes in this process. Each writer proposes an entry to the leader, and
// waits until the leader has applied it.
type clusterLoad struct {
	writers int
	sync    time.Duration // 0: the nodes share the real disk. Otherwise each has a simulated one
}

type counts struct{ seconds, commits, messages, syncs float64 }

func (l clusterLoad) row(name string, result func(counts) float64) compare.Row {
	disk := "one real disk"
	if l.sync > 0 {
		disk = fmt.Sprint("sync of ", l.sync)
	}
	return compare.Row{
		Name: fmt.Sprintf("%s, %s, %d writers", name, disk, l.writers),
		Measure: func(loop, dir string, d time.Duration) (float64, error) {
			c, err := l.measure(loop, dir, d)
			return result(c), err
		},
	}
}

func (l clusterLoad) options() *etcdraft.Options {
	if l.sync == 0 {
		return nil
	}
	d := waltest.New(4096)
	d.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Sync {
			time.Sleep(l.sync)
		}
	})
	return &etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS(), SegmentSize: 4 << 20}}
}

type cluster struct {
	loop              string
	nodes             []*node
	proposals         chan []byte
	applied           []chan struct{} // by writer
	commits, messages atomic.Int64
}

func (l clusterLoad) measure(loop, dir string, d time.Duration) (_ counts, err error) {
	c := &cluster{loop: loop, proposals: make(chan []byte, l.writers)}
	for range l.writers {
		c.applied = append(c.applied, make(chan struct{}, 1))
	}
	for id := range uint64(3) {
		s, openErr := etcdraft.Open(filepath.Join(dir, fmt.Sprint(id)), l.options())
		if openErr != nil {
			return counts{}, openErr
		}
		defer func() { err = errors.Join(err, s.Close()) }()
		n, err := newNode(c, id+1, s)
		if err != nil {
			return counts{}, err
		}
		c.nodes = append(c.nodes, n)
	}

	var group sync.WaitGroup
	defer group.Wait()
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	for _, n := range c.nodes {
		group.Go(func() { stop(n.run(ctx)) })
	}
	for writer := range l.writers {
		group.Go(func() { c.write(ctx, writer) })
	}
	c.observe(ctx, d/4) // warms up
	return c.observe(ctx, d), context.Cause(ctx)
}

func (c *cluster) write(ctx context.Context, writer int) {
	data := make([]byte, entrySize)
	binary.LittleEndian.PutUint32(data, uint32(writer))
	for {
		c.proposals <- data
		select {
		case <-c.applied[writer]:
			c.commits.Add(1)
		case <-ctx.Done():
			return
		}
	}
}

// observe counts for the time d, or for longer if nothing commits.
func (c *cluster) observe(ctx context.Context, d time.Duration) counts {
	start, commits, messages, syncs := time.Now(), c.commits.Load(), c.messages.Load(), c.syncs()
	for time.Sleep(d); c.commits.Load() == commits && ctx.Err() == nil; {
		time.Sleep(d)
	}
	return counts{
		seconds:  time.Since(start).Seconds(),
		commits:  float64(c.commits.Load() - commits),
		messages: float64(c.messages.Load() - messages),
		syncs:    float64(c.syncs() - syncs),
	}
}

func (c *cluster) syncs() (total uint64) {
	for _, n := range c.nodes {
		total += n.storage.Log().Stats().Syncs
	}
	return total
}

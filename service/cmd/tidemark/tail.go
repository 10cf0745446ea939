package main

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/client"
)

// growthCheck is how often a tail looks for new partitions. Only tests change it.
var growthCheck = 5 * time.Second

type tailCommand struct {
	scopeFlags
	viewFlags
	selection
	recordFormat
	remote
}

func (*tailCommand) Help() string {
	return "It starts 10 offsets before the end, unless a flag says otherwise. " +
		"It goes on across a restart of the server, and neither skips nor repeats a record. Ctrl-C ends it.\n\n" +
		"It follows all partitions at once, also those that the log gets later. With several, a line begins with PARTITION@OFFSET."
}

func (c *tailCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error { return c.adviseOnMajority(c.tail(t, c.view(server.Log(c.Log)))) })
}

// arrival is a record of a partition, or the error that has ended its tail.
type arrival struct {
	partition uint32
	record    *client.Record
	err       error
}

func (c *tailCommand) tail(t *tool, log *client.Log) error {
	partitions, err := c.find(t.ctx, log)
	if err := cmp.Or(err, c.check(c.Log, partitions)); err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.ctx)
	defer stop()
	arrivals := make(chan arrival)
	for _, n := range partitions {
		running.Go(func() { c.follow(ctx, log, n, client.Last(10), arrivals) })
	}
	if c.Partition == nil {
		running.Go(func() { followNew(ctx, log, len(partitions), arrivals) })
	}
	several := len(partitions) > 1
	for range c.limit() {
		var a arrival
		select {
		case a = <-arrivals:
		case <-ctx.Done():
		}
		if err := cmp.Or(ctx.Err(), a.err); err != nil {
			return err
		}
		several = several || a.partition != partitions[0]
		var label *uint32
		if several {
			label = &a.partition
		}
		c.printer(t, label)(a.record) // Flush returns its error
		if err := t.out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// follow sends the records of partition n, until an error or the end of ctx.
func (s selection) follow(ctx context.Context, log *client.Log, n uint32, fallback client.Start, arrivals chan<- arrival) {
	send := func(r *client.Record, err error) bool {
		select {
		case arrivals <- arrival{n, r, err}:
			return true
		case <-ctx.Done():
			return false
		}
	}
	log = log.Partition(n)
	start, err := s.start(ctx, log, fallback)
	if err != nil {
		send(nil, err)
		return
	}
	s.records(ctx, log, start, nil)(send)
}

// followNew follows each partition that the log gets after the known ones, from its first record.
func followNew(ctx context.Context, log *client.Log, known int, arrivals chan<- arrival) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-time.After(growthCheck):
		case <-ctx.Done():
			return
		}
		info, _ := log.Info(ctx) // the running tails report an outage
		for ; known < len(info.GetPartitions()); known++ {
			n := uint32(known)
			running.Go(func() { selection{}.follow(ctx, log, n, client.Earliest(), arrivals) })
		}
	}
}

//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/client"
)

const (
	slowRate   = 1e6 // bytes a second
	importRate = 8e6 // a burst would take the processors from the servers
	bulkName   = "bulk"
	quietName  = "quiet"
)

// slowCatchUps brings a member back behind a slow link. The link must carry little more than it has missed.
func slowCatchUps(r *rig) {
	r.prepare(3)
	r.beginIdle()
	r.catchUpSlowly(1, r.scaled(5), 1e6)
	r.catchUpSlowly(16, r.scaled(10), 100e3)
	r.catchUpSlowly(120, r.scaled(7), 100e3) // more than a link queues
	r.startLoad()
	r.finish()
}

// catchUpSlowly lets a member miss so many records in each partition, and return behind a slow link.
func (r *rig) catchUpSlowly(partitions, records, size int) {
	r.createBulk(partitions)
	m := r.follower()
	r.stop(m)
	r.must(r.importBulk(context.Background(), partitions, records, size))
	missed := float64(partitions * records * size)

	undo := r.slowLink(m)
	r.start(m)
	began := r.now()
	ready := r.within(patience+time.Duration(2*missed/slowRate)*time.Second, m.isReady)
	took := r.now() - began
	r.hold(time.Second) // for repetitions that are still queued
	ratio := r.carried(m) / missed
	r.bar(ready && ratio <= 1.3, "%.0f MB missed in %d partitions: ready %v after %.0f s; the link carried %.2f times that, want <= 1.3",
		missed/1e6, partitions, ready, took.Seconds(), ratio)
	undo()
	r.deleteBulk()
}

// slowImports fills slow links with an import. Appends to a quiet log must stay fast, and the followers ready.
func slowImports(r *rig) {
	r.prepare(3)
	r.beginIdle()
	r.createLog(quietName, 0)
	r.importSlowly(12, 1e6)
	r.importSlowly(120, 100e3)
	r.startLoad()
	r.finish()
}

// importSlowly appends to a quiet log, while an import fills the links from its leader.
func (r *rig) importSlowly(partitions, size int) {
	r.createBulk(partitions)
	leader := r.follower()
	r.tidemark("transfer", leader.name)
	followers := r.except(leader)
	defer r.deleteBulk()
	for _, m := range r.members {
		defer r.slowLink(m)()
	}
	var importing sync.WaitGroup
	defer importing.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	importing.Go(func() { r.importBulk(ctx, partitions, 120e6/partitions/size, size) }) // the links show whether it ran

	r.hold(5 * time.Second)
	var took durations
	unready, began, before := 0, r.now(), r.carried(followers[0])
	for r.now()-began < time.Duration(10+r.scaled(30))*time.Second {
		span := r.during(func() {
			_, err := leader.client.Log(quietName).Append(ctx, &client.Record{Value: []byte(padding)})
			r.must(err)
		})
		took = append(took, span.End-span.Start)
		if !followers[0].isReady() || !followers[1].isReady() {
			unready++
		}
		r.hold(100 * time.Millisecond)
	}
	use := (r.carried(followers[0]) - before) / slowRate / (r.now() - began).Seconds()
	r.bar(use >= 0.9, "an import into %d partitions takes %.0f %% of a link; want >= 90 %%", partitions, 100*use)
	r.bar(took.quantile(1) <= 500*time.Millisecond, "appends to a quiet log: %v; want max <= 0.5 s", took)
	r.bar(unready == 0, "a follower was not ready in %d of %d looks", unready, len(took))
}

func (r *rig) createBulk(partitions int) {
	r.tidemark("logs", "create", bulkName, "--partitions", fmt.Sprint(partitions))
	r.awaitHealth()
}

func (r *rig) deleteBulk() {
	c := r.cluster()
	defer c.Close()
	r.must(c.DeleteLog(context.Background(), bulkName))
}

// importBulk appends so many records to each partition, with a client for each. Any goroutine may call it.
func (r *rig) importBulk(ctx context.Context, partitions, records, size int) error {
	value := make([]byte, size)
	rand.Read(value)
	pace := time.Tick(time.Duration(size) * time.Second / importRate)
	var writers errgroup.Group
	for partition := range uint32(partitions) {
		writers.Go(func() error {
			c, err := client.New(addresses(r.members), nil)
			if err != nil {
				return err
			}
			defer c.Close()
			log := c.Log(bulkName).Partition(partition)
			for range records {
				<-pace
				if _, err := log.AppendAsync(ctx, &client.Record{Value: value}); err != nil {
					return err
				}
			}
			return log.Flush(ctx)
		})
	}
	return writers.Wait()
}

// slowLink bounds the traffic from the other members to m. The clients, which come from its gateway, keep their speed.
func (r *rig) slowLink(m *member) (undo func()) {
	r.system("tc qdisc add dev %s root handle 1: htb", m.namespace)
	r.system("tc class add dev %s parent 1: classid 1:1 htb rate 10gbit", m.namespace)
	r.system("tc qdisc add dev %s parent 1:1 tbf rate %.0fbps burst 16kb latency 1s", m.namespace, slowRate)
	for _, other := range r.members {
		r.system("tc filter add dev %s parent 1: protocol ip u32 match ip src %s flowid 1:1", m.namespace, other.ip)
	}
	return func() { r.system("tc qdisc del dev %s root", m.namespace) }
}

var sentBytes = regexp.MustCompile(`qdisc tbf .*\n Sent (\d+)`)

// carried returns the bytes that the slow link to m has carried, with the headers of their packets.
func (r *rig) carried(m *member) float64 {
	output, err := execute(patience, "tc", "-s", "qdisc", "show", "dev", m.namespace)
	r.must(err)
	found := sentBytes.FindSubmatch(output)
	if found == nil {
		r.fatal("tc shows no slow link to %s: %s", m.name, output)
	}
	bytes, err := strconv.ParseFloat(string(found[1]), 64)
	r.must(err)
	return bytes
}

func (m *member) isReady() bool {
	direct := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := direct.Get("http://" + m.address() + "/readyz")
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

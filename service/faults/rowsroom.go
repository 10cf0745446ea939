//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// fewDescriptors gives one member too many partitions and connections for its descriptors. It must stay up.
func fewDescriptors(r *rig) {
	const few = 1024
	r.crowd = 4
	r.prepare(3)
	weakest := r.members[2]
	weakest.descriptors = few
	r.begin(3)
	r.tidemark("logs", "create", "wide", "--partitions", "600")
	r.awaitHealth()
	r.bar(true, "600 partitions fit, although %s has %d descriptors", weakest.name, few)

	var crowd []net.Conn
	for range few {
		conn, err := net.DialTimeout("tcp", weakest.address(), patience)
		r.must(err)
		crowd = append(crowd, conn)
	}
	r.hold(5 * time.Second) // The log of the load needs new files meanwhile.
	r.awaitWrites()
	r.bar(weakest.running(), "%s stays up with %d more connections", weakest.name, few)
	for _, conn := range crowd {
		conn.Close()
	}

	r.stop(weakest)
	weakest.descriptors = few / 8
	r.start(weakest)
	r.awaitHealth()
	r.bar(true, "%s starts with only %d, and is well", weakest.name, few/8)
	r.tidemark("logs", "delete", "wide")
	r.finish()
}

// fullDisks fills the disks of all members. They must serve reads and the status. After "logs delete",
// appends must resume without a restart.
func fullDisks(r *rig) {
	r.crowd, r.flags = 4, []string{"--reserve", "5%"}
	r.prepareDisks(3)
	r.begin(3)
	for range r.scaled(2) {
		r.exhaust("by appends", 1<<30, func() func() { return func() {} })
		r.exhaust("by another file", 96<<20, r.fillAll)
		r.exhaust("by another file, with a restart", 96<<20, func() func() {
			undo := r.fillAll()
			r.hold(time.Second)
			r.kill(r.members...)
			undoAgain := r.fillAll()
			r.start(r.members...)
			return func() { undo(); undoAgain() }
		})
	}
	r.finish()
}

// saysFull reports whether a status names a lack of space.
var saysFull = regexp.MustCompile(`NO_SPACE|is full|reserve`).MatchString

func (r *rig) fillAll() (undo func()) {
	var undos []func()
	for _, m := range r.members {
		undos = append(undos, r.fill(m))
	}
	return func() {
		for _, undo := range undos {
			undo()
		}
	}
}

// exhaust appends some bytes to a log of 30 partitions, or as many as fit. Then fill takes the rest of
// the disks. Only the deletion of that log makes room again.
func (r *rig) exhaust(how string, bytes int, fill func() (undo func())) {
	const name, partitions, size = "big", 30, 64 << 10
	r.stopLoad() // A refusal would end the sequences of its idempotent writers.
	c := r.cluster()
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	r.tidemark("logs", "create", name, "--partitions", fmt.Sprint(partitions))
	var records int
	push := func(limit int) (err error) {
		for ; records < limit/size && err == nil; records++ {
			_, err = c.Log(name).Partition(uint32(records%partitions)).Append(ctx, &client.Record{Value: make([]byte, size)})
		}
		return err
	}
	if err := push(bytes); reason.Of(err) != reason.NoSpace {
		r.must(err)
	}
	undo := fill()
	if err := push(2 << 30); reason.Of(err) != reason.NoSpace {
		r.fatal("an append to full disks: got %v, want NO_SPACE", err)
	}
	commits := r.commitUntilRefused(ctx, c, name, partitions)
	for _, m := range r.members {
		page, err := m.client.Log(name).Partition(0).Stale().Read(ctx, 0, nil)
		r.must(err)
		if health := r.health(m); len(page.Records) == 0 || !saysFull(health) {
			r.fatal("%s reads %d records from its full disk, and its status says: %s", m.name, len(page.Records), health)
		}
	}
	span := r.during(func() {
		r.tidemark("logs", "delete", name)
		r.awaitHealth()
		r.startLoad()
		r.settle()
	})
	r.bar(true, "full %s, after %d MiB and %d commits: all members serve; appends resume %.1f s after a delete, without a restart",
		how, records*size>>20, commits, (span.End - span.Start).Seconds())
	undo()
}

// commitUntilRefused commits the offsets of a group, 2,000 times at most.
func (r *rig) commitUntilRefused(ctx context.Context, c *client.Client, log string, partitions uint32) (n int) {
	for ; n < 2000; n++ {
		var offsets []*client.GroupOffset
		for p := range partitions {
			offsets = append(offsets, &client.GroupOffset{Log: log, Partition: p, Metadata: fmt.Sprintf("%0400d", n)})
		}
		err := c.CommitOffsets(ctx, "billing", offsets...)
		if reason.Of(err) == reason.NoSpace {
			break
		}
		r.must(err)
	}
	return n
}

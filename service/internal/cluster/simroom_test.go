package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const (
	bulkLog  = "bulk" // takes the room, until the operator deletes it
	diskSize = 9 << 20

	fewDescriptors = 48 // the logs then keep 12 files open
)

// planFull leaves only faults that end no process. So no stop has an excuse.
func planFull(s *sim) {
	s.planScene()
	s.dropFaults("power", "blackout", "kill", "stop", "sync", "full", "slow")
	p := &s.plan
	p.servers, p.earlyKills, p.smallDisks, p.groups = 3, false, true, 1
}

// space implements engine.Disk.Space. Other programs have taken the bytes beyond the limit.
func (p *process) space(string) (free, total int64, err error) {
	return max(0, p.limit.Load()-p.disk.Used()), diskSize, nil
}

func (server *simServer) setLimit(bytes int64) {
	server.limit.Store(bytes)
	server.disk.SetLimit(bytes)
}

// fillAllDisks fills the disks of all members, with appends or with other files. The members must
// go on serving. After the operator has deleted a log, appends must resume without a restart.
func fillAllDisks(a *actor) {
	bulk := stream{bulkLog, 0}
	a.endFaultsSoon()
	a.createBulk(&pb.LogConfig{Partitions: 1})
	for range 6 {
		a.eventually("take a large append", func() error { return a.appendBulk(bulk) })
	}
	a.eventually("copy the large appends", func() error { return a.everyMember(func(p *process) error { return p.readAll(bulk) }) })

	kind, left := "disks filled by other files", int64(0)
	if a.oneIn(2) {
		kind, left = "disks filled by appends", 1<<20
	}
	a.note(kind)
	for _, server := range a.members() {
		server.setLimit(server.disk.Used() + left)
	}
	a.eventually("refuse appends", func() error {
		if err := a.appendBulk(bulk); reason.Of(err) != reason.NoSpace {
			return fmt.Errorf("an append says: %v", err)
		}
		return nil
	})
	if a.sleep(a.about(time.Second / 2)); a.oneIn(2) {
		left, _ := a.sides()
		a.cutPower("starts on full disks", oneOf(a.sim, left, a.members()))
	}
	a.eventually("serve on full disks", func() error { return a.everyMember(a.serves) })

	a.deleteBulk()
	a.takeAppends("after a log was deleted")
	a.note("appends resumed")
}

func (a *actor) createBulk(config *pb.LogConfig) {
	a.eventually("create a log", func() error { return a.createOnce(bulkLog, config) })
}

// deleteBulk first waits for earlier calls, since one of them would create another log with that name.
func (a *actor) deleteBulk() {
	a.eventually("delete a log", func() error {
		for _, server := range a.members() {
			if p := server.process; p.running() && p.creating.Load() > 0 {
				return fmt.Errorf("%v still creates a log", p)
			}
		}
		_, err := a.ask(a.anyProcess(), func(_ context.Context, e *engine.Engine) error { return e.DeleteLog(bulkLog) })
		if reason.Of(err) == reason.NoSuchLog {
			return nil
		}
		return err
	})
}

func (a *actor) appendBulk(id stream) error { return a.appendPadded(id, 256<<10) }

func (a *actor) appendPadded(id stream, size int) error {
	v := a.leaderOf(id)
	if v == nil {
		return fmt.Errorf("%v has no leader", id)
	}
	b := a.newBatch(id, engine.Conditions{})
	b.records[0].Value = append(b.records[0].Value, bytes.Repeat([]byte("~"), size)...)
	a.pack(b)
	t := a.send(v, b)
	if a.await(t, time.Second); !t.done {
		return errNoAnswer
	}
	return t.err
}

// everyMember returns nil if all members run, and pass the test.
func (s *sim) everyMember(test func(*process) error) error {
	for _, server := range s.members() {
		if p := server.process; !p.running() {
			return fmt.Errorf("%v is down", server)
		} else if err := test(p); err != nil {
			return err
		}
	}
	return nil
}

// readAll returns nil if the process shows all committed records of a partition.
func (p *process) readAll(id stream) error {
	if v := p.view(id); v == nil || v.bounds.HighWatermark < v.end() || !v.read(v.bounds.Start, v.end()) {
		return fmt.Errorf("%v on %v is behind", id, p)
	}
	return nil
}

// serves returns nil if a process answers a read, and has all members in its status.
func (a *actor) serves(p *process) error {
	var status *pb.Status
	if _, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error { status = e.Status(ctx); return nil }); err != nil {
		return err
	} else if len(status.Members) != len(a.members()) {
		return fmt.Errorf("%v has the status %v", p, status)
	}
	if v := p.view(a.anyStream()); v == nil || !v.read(v.bounds.Start, v.bounds.HighWatermark) {
		return fmt.Errorf("%v does not serve reads", p)
	}
	return nil
}

func planDescriptors(s *sim) {
	s.planScene()
	p := &s.plan
	p.servers, p.meta, p.delayEvery, p.repeatEvery = 3, false, 0, 0 // a late packet would tell of an old limit
	s.dropFaults("pause", "doze")
}

// countDescriptors makes a call of a write-ahead log, unless it needs a descriptor beyond the limit.
func (p *process) countDescriptors(c vfs.Call, do func(int) (int, error)) (int, error) {
	opens := c.Op == vfs.Create || c.Op == vfs.Open || c.Op == vfs.Lock
	if opens && p.descriptors > 0 && int(p.open.Load()) >= p.descriptors {
		return 0, &fs.PathError{Op: c.Op.String(), Path: c.Name, Err: syscall.EMFILE}
	}
	n, err := do(int(c.Size))
	if opens && err == nil {
		p.open.Add(1)
	} else if c.Op == vfs.Close && err == nil {
		p.open.Add(-1)
	}
	return n, err
}

// lackDescriptors restarts some members with fewer descriptors than their partitions have files.
// They serve all partitions, and take more.
func lackDescriptors(a *actor) {
	a.endFaultsSoon()
	a.createBulk(&pb.LogConfig{Partitions: 25, SegmentBytes: wal.MinSegmentSize})
	weak, _ := a.sides()
	for _, server := range weak {
		server.nextDescriptors = fewDescriptors
	}
	a.cutPower("starts with few descriptors", weak)
	a.takeAppends("with few descriptors")
	a.eventually("serve with few descriptors", func() error { return a.everyMember(a.serves) })
	a.eventually("create another log", func() error { return a.createOnce("narrow", &pb.LogConfig{Partitions: 2}) })
	a.deleteBulk()
	a.note("crowded members served")
}

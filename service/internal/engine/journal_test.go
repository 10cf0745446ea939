package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const (
	journalName = "journal"
	crowdSize   = 50 // partitions: the last two are those of the compacted log "c"
)

// allPartitions returns the partitions of all logs.
func allPartitions(e *Engine) (all []Partition) {
	for _, log := range e.Logs() {
		for _, p := range logset.PartitionsOf(log) {
			all = append(all, p)
		}
	}
	return all
}

// keyedAt is batchAt with a key that compaction keeps.
func keyedAt(offset uint64) entry.Batch {
	records := make([]*pb.Record, batchSize)
	for i := range records {
		records[i] = &pb.Record{Key: fmt.Append(nil, offset+uint64(i)), Value: valueAt(offset + uint64(i))}
	}
	return pack(records...)
}

// debts are what each partition owes after a power cut at one moment.
type debts struct {
	partitions [crowdSize]promise
	state      *waltest.State
}

// crowd changes many partitions at random, and notes their debts before each change of the disk.
type crowd struct {
	*rig
	*rand.Rand
	mu      sync.Mutex
	now     debts
	moments []debts
}

func (c *crowd) note(waltest.Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.moments = append(c.moments, debts{c.now.partitions, c.disk.State()})
}

func (c *crowd) set(n *uint64, to uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*n = to
}

// burst appends to several partitions, and then waits for all.
func (c *crowd) burst() {
	all, acks := allPartitions(c.Engine), []func(){}
	for range 1 + c.IntN(30) {
		n := crowdSize - 1 - c.IntN(1+c.IntN(crowdSize))
		end := &c.now.partitions[n].end
		base := end.asked
		if base-end.acked == batchSize*(rememberedBatches-1) {
			continue
		}
		c.set(&end.asked, base+batchSize)
		ticket, err := all[n].Append(keyedAt(base), by(7, 0, uint32(base)))
		require.NoError(c.t, err)
		acks = append(acks, func() {
			require.NoError(c.t, ticket.Wait(ctx))
			c.set(&end.acked, base+batchSize)
		})
	}
	for _, ack := range acks {
		ack()
	}
}

func (c *crowd) step() {
	switch op := c.IntN(20); {
	case op < 10:
		c.burst()
	case op < 13:
		time.Sleep(600 * time.Millisecond) // the second one brings a checkpoint of the journal
	case op < 17:
		n := crowdSize - 1 - c.IntN(8)
		p := &c.now.partitions[n]
		start := p.start.acked + c.Uint64N(1+p.end.acked-p.start.acked)
		c.set(&p.start.asked, start)
		_, err := allPartitions(c.Engine)[n].Trim(ctx, start)
		require.NoError(c.t, err)
		c.set(&p.start.acked, start)
	case op < 19:
		require.NoError(c.t, errors.Join(c.CompactLog(ctx, "c"), c.Maintain(ctx)))
	default:
		c.restart()
	}
}

// check opens the engine on d, and compares it with the debts. It repeats the last batch of some
// partitions, which must add nothing.
func (m debts) check(d *waltest.Disk, some int) error {
	e, err := open(Options{Dir: "data", Disk: diskOf(d), MaintainEvery: 1000 * time.Hour}, tuning{sharing: journal.Always})
	if err != nil {
		return err
	}
	defer e.Close()
	defer d.Kill() // it saves the work of a clean stop
	all := allPartitions(e)
	if len(all) != crowdSize || !e.Identity().HasJournal() {
		return fmt.Errorf("%d partitions, and %+v", len(all), e.Identity())
	}
	for n, p := range all {
		want := m.partitions[n]
		b, err := p.Bounds()
		if err != nil || !want.start.has(b.Start) || !want.end.has(b.Next) || b.Next%batchSize != 0 {
			return fmt.Errorf("partition %d has %+v, want %+v: %v", n, b, want, err)
		} else if err := checkValues(p, b.Start, b.Next); err != nil {
			return fmt.Errorf("partition %d: %w", n, err)
		}
		if base := want.end.acked - batchSize; want.end.acked > 0 && n%5 == some%5 {
			if result, err := try(p, keyedAt(base), by(7, 0, uint32(base))); err != nil || !result.Duplicate || result.Base != base {
				return fmt.Errorf("partition %d: the repeated batch for offset %d has got %+v: %v", n, base, result, err)
			}
		}
	}
	return nil
}

// Each run begins with the migration of a directory of format 1.
func TestPowerCutsWithManyPartitions(t *testing.T) {
	t.Parallel()
	want, images := scale.Pick(t, 4, 60, 600, 20_000), 0
	for seed := uint64(0); images < want; seed++ {
		synctest.Test(t, func(t *testing.T) {
			c := &crowd{rig: simulated(t, &pb.LogConfig{Partitions: crowdSize - 2, SegmentBytes: 2 * wal.MinSegmentSize}), Rand: rand.New(rand.NewPCG(seed, 0))}
			_, err := c.CreateLog("c", &pb.LogConfig{Partitions: 2, Compact: true, SegmentBytes: wal.MinSegmentSize})
			require.NoError(t, err)
			c.burst()
			c.downgrade(1)
			c.tuning.sharing, c.racy = []journal.Sharing{journal.Always, journal.WhenBusy}[seed%2], true
			c.disk.OnChange(c.note)
			c.open()
			migration := len(c.moments)
			for range scale.Pick(t, 15, 40, 40, 40) {
				c.step()
			}
			require.NoError(t, c.Close())
			c.note(waltest.Call{})
			for i, m := range c.moments {
				if i < migration && want > 100 || c.IntN(len(c.moments)) < want {
					image := m.state.Draw(uint64(i))
					require.NoError(t, m.check(image.Disk(), i), "seed %d, moment %d:\n%v", seed, i, image)
					images++
				}
			}
			require.Error(t, c.now.check(c.moments[0].state.Newest().Disk(), 0), "the check can fail")
		})
	}
	t.Logf("%d images with %d partitions: nothing acknowledged is lost or repeated", images, crowdSize)
}

func TestOneRequestForManyPartitionsSharesItsSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, &pb.LogConfig{Partitions: 100})
		r.racy = true
		r.restart()
		appendToAll := func() {
			var tickets []Ticket
			for _, p := range allPartitions(r.Engine) {
				ticket, err := p.Append(batchAt(0, 1), Conditions{})
				require.NoError(t, err)
				tickets = append(tickets, ticket)
			}
			for _, ticket := range tickets {
				require.NoError(t, ticket.Wait(ctx))
			}
		}
		appendToAll() // it makes the segments
		time.Sleep(time.Minute)
		r.disk.SetSyncTime(100 * time.Microsecond)
		appendToAll()
		r.disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
		began := time.Now()
		appendToAll()
		require.Less(t, r.disk.Matched(), 20)
		require.Less(t, time.Since(began), 5*time.Millisecond, "on the clock of the bubble")
	})
}

func TestStalledSyncOfOnePartitionHidesNoRecordOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalls atomic.Bool
		d, resume := waltest.New(512), make(chan struct{})
		defer close(resume)
		logs := vfs.Wrap(d.FS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if stalls.Load() && c.Op == vfs.Sync && isSyncOfA(waltest.Call{Op: waltest.Sync, Name: c.Name}) {
				<-resume
			}
			return do(int(c.Size))
		})
		r := start(t, Options{Dir: "data", Disk: &Disk{Files: d, Logs: logs}}, &pb.LogConfig{Partitions: 2})
		r.fill(1, 1)
		all := allPartitions(r.Engine)
		visibleAfterAppend := func(p Partition) uint64 {
			_, err := p.Append(batchAt(0, 1), Conditions{})
			require.NoError(t, err)
			time.Sleep(time.Second)
			b, err := p.Bounds()
			require.NoError(t, err)
			return b.HighWatermark
		}
		stalls.Store(true)
		_, err := all[0].Append(batchAt(1, 1), Conditions{})
		require.NoError(t, err)
		require.EqualValues(t, 1, visibleAfterAppend(all[1]))
		require.EqualValues(t, 2, visibleAfterAppend(all[1]))
		require.EqualValues(t, 1, visibleAfterAppend(all[0]), "its sync is stalled")

		stalls.Store(false)
		resume <- struct{}{}
		time.Sleep(time.Second)
		require.EqualValues(t, 3, r.bounds().HighWatermark)
	})
}

func TestEmptyPartitionOfAnotherLogIsRefused(t *testing.T) {
	r := simulated(t, &pb.LogConfig{Partitions: 2})
	r.fill(1, 1)
	require.NoError(t, errors.Join(r.Close(), r.disk.RemoveAll("data/logs/1/0"), r.disk.Rename("data/logs/1/1", "data/logs/1/0")))
	r.open()
	_, err := r.a().Bounds()
	require.Contains(t, requireReason(t, reason.Corrupt, err).Message, "put the right directory in its place")
}

// crashedCopy returns a copy of a running server's directory. Only its journal has the 3 records of log "a".
// The server runs on a simulated disk, since it puts writes off only on some file systems.
func crashedCopy(t *testing.T) *rig {
	r := &rig{t: t, options: Options{Dir: t.TempDir(), Reserve: -1}}
	synctest.Test(t, func(t *testing.T) { // no checkpoint comes in between
		d := waltest.New(512)
		running := startTuned(t, Options{Dir: "data", Disk: diskOf(d), Reserve: -1}, tuning{sharing: journal.Always}, nil)
		for range 3 {
			running.fill(1, 1)
		}
		synctest.Wait()
		copyOut(t, d, "data", r.options.Dir)
	})
	return r
}

// copyOut copies a directory of d to the operating system.
func copyOut(t *testing.T, d *waltest.Disk, dir, out string) {
	list, err := d.ReadDir(dir)
	require.NoError(t, errors.Join(err, os.MkdirAll(out, 0o700)))
	for _, f := range list {
		from, to := filepath.Join(dir, f.Name()), filepath.Join(out, f.Name())
		if f.IsDir() {
			copyOut(t, d, from, to)
			continue
		}
		data, err := d.ReadFile(from)
		require.NoError(t, errors.Join(err, os.WriteFile(to, data, 0o600)))
	}
}

func TestVerifyAndDumpReadTheJournal(t *testing.T) {
	r := crashedCopy(t)
	reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
	require.NoError(t, err)
	require.Equal(t, Report{Log: "a", Dir: r.path("wal"), Next: 3}, reports[1])
	words, report := r.dump(func() {})
	require.Equal(t, "0 1 2", words)
	require.Equal(t, reports[1], report)
	_, err = wal.Open(r.path("wal"), nil)
	require.ErrorIs(t, err, wal.ErrNeedsJournal, "the partition is whole without the journal, so this test shows nothing")
	r.open()
	r.holds(0, 3)
}

func TestDamagedOrMissingJournalIsAnError(t *testing.T) {
	for name, damage := range map[string]func(r *rig, dir string){
		"damaged": func(r *rig, dir string) { r.flipIn(dir, 0) },
		"missing": func(r *rig, dir string) { require.NoError(t, os.RemoveAll(dir)) },
	} {
		r := crashedCopy(t)
		damage(r, filepath.Join(r.options.Dir, journalName))
		_, err := Open(r.options)
		require.Contains(t, requireReason(t, reason.Corrupt, err).Message, "the journal", name)
		reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
		require.NoError(t, err)
		require.Equal(t, Damaged, reports[0].Verdict, name)
		require.True(t, strings.Contains(fmt.Sprint(reports[0].Findings), "the journal"), name)
	}
}

func TestJournalWaitsForAMissingPartitionUntilItsLogIsDeleted(t *testing.T) {
	r := crashedCopy(t)
	require.NoError(t, os.RemoveAll(r.path()))
	r.open()
	require.Contains(t, fmt.Sprint(r.Status(ctx).Warnings), "keeps them for the next start")
	require.NoError(t, r.DeleteLog("a"))
	require.Empty(t, r.Status(ctx).Warnings)
	require.NoError(t, r.Close())
}

func TestMemberStopsIfALaterSyncOfAPartitionFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.tuning.sharing = journal.Always
		a := f.grow(3, nil).leader()
		a.fill(1, 1)
		time.Sleep(time.Minute)
		a.disk.Fail(waltest.Fault{Match: isSyncOfA})
		a.fill(1, 1)
		<-a.Down()
		require.ErrorContains(t, a.Err(), "keeps them for the next start")
		a.crash()
		a.start()
		f.hold(0, 2)
	})
}

// The sample has the formats 3 and 4, of running servers. Only the journals have the last 5 of the 30
// records in log "a", and the creation of log "b". The other partitions are empty.
func TestStoredJournalsOpenWhole(t *testing.T) {
	t.Parallel()
	dir := sample.Unpack(t, "5e28d0f3-killed", "97ae7ba0832fc39da2f0bd7aea42b4c416093f0a49535eae3ae2d97850b0bc8a")
	for _, name := range []string{"single", "member"} {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{t: t, options: Options{Dir: filepath.Join(dir, name), Name: "a", Reserve: -1}}
			reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
			require.NoError(t, err)
			require.EqualValues(t, 30, reports[1].Next)
			for _, report := range reports {
				require.Equal(t, Sound, report.Verdict, "%+v", report)
			}
			if name == "member" {
				r.options.Cluster = &Cluster{Network: link{newFleet(t), "a"}, PeerAddress: "a"}
			}
			r.open()
			time.Sleep(5 * time.Second) // for the elections
			r.holds(0, 30)
			require.True(t, r.put(batchAt(29, 1), by(7, 0, 29)).Duplicate)
			require.Len(t, allPartitions(r.Engine), 3)
			for _, p := range allPartitions(r.Engine) {
				_, err := try(p, batchAt(0, 1), Conditions{})
				require.NoError(t, err)
			}
		})
	}
}

// swapJournal gives a stopped server another journal, as a wrong volume would. It returns the way back.
func (r *rig) swapJournal() (undo func()) {
	const dir, aside = "data/" + journalName, "data/aside"
	require.NoError(r.t, r.disk.Rename(dir, aside))
	other, err := journal.Open("data", &journal.Options{FS: r.disk.FS(), AcceptLoss: true})
	require.NoError(r.t, err)
	require.NoError(r.t, other.Close())
	return func() { require.NoError(r.t, errors.Join(r.disk.RemoveAll(dir), r.disk.Rename(aside, dir))) }
}

func TestCrashedServerRefusesAnotherJournal(t *testing.T) {
	for _, alone := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			f.tuning.sharing = journal.Always
			a := &node{fleet: f, rig: simulated(t, nil).tune(f.tuning)}
			if !alone {
				a = f.grow(1, nil).nodes[0]
			}
			for range 3 {
				a.fill(1, 1)
			}
			a.crash()
			undo := a.swapJournal()
			require.Contains(t, requireReason(t, reason.Corrupt, a.tryStart()).Message, "only in a journal")
			undo()
			a.start()
			f.settle()
			a.holds(0, 3)
		})
	}
}

package engine

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

const smallDisk = 10 << 20

// machine is a node with a disk of some size.
type machine struct {
	*node
	size int64
}

// withMachines runs a test on a voter for each size of a disk. The first one leads the log "a".
func withMachines(t *testing.T, sizes []int64, test func(*fleet, []*machine)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).grow(len(sizes), small())
		var all []*machine
		for i, n := range f.nodes {
			all = append(all, &machine{node: n, size: sizes[i]})
			all[i].reboot()
		}
		f.settle()
		require.NoError(t, all[0].TransferLeadership(ctx, "a"))
		test(f, all)
	})
}

func (m *machine) free() int64 { return m.size - m.disk.Used() }

func (m *machine) reboot() {
	m.t.Helper()
	m.stop()
	m.disk.SetLimit(m.size)
	m.options.Disk = diskOf(m.disk)
	m.options.Disk.Space = func(string) (int64, int64, error) { return m.free(), m.size, nil }
	m.open()
	m.fleet.update(func(f *fleet) { f.running[m.name] = m.Engine })
}

// stuff lets another program take every free byte.
func (m *machine) stuff() {
	m.t.Helper()
	synctest.Wait()
	name := fmt.Sprint("filler", m.disk.Used(), time.Now().UnixNano(), m.free())
	file, err := m.disk.Create(name)
	require.NoError(m.t, err)
	_, err = file.Write(make([]byte, m.free()+1))
	require.ErrorIs(m.t, err, syscall.ENOSPC)
	require.NoError(m.t, file.Close())
}

func (m *node) warns(text string) bool {
	return slices.ContainsFunc(m.Status(ctx).Warnings, func(w string) bool { return strings.Contains(w, text) })
}

// lead waits for the leader of a partition, and returns it.
func (f *fleet) lead(name string, n uint32) (leader Partition) {
	f.t.Helper()
	f.await("a leader of "+name, func() bool {
		for _, m := range f.members() {
			if log, err := m.Log(name); err == nil && logset.PartitionsOf(log)[n].Leader().Here {
				leader = logset.PartitionsOf(log)[n]
			}
		}
		return leader != nil
	})
	return leader
}

// flood appends 64 KiB to each partition in turn, up to most bytes. It returns the first refusal.
func (f *fleet) flood(name string, partitions uint32, most int) error {
	batch := pack(&pb.Record{Value: make([]byte, 64<<10)})
	for i := range uint32(most >> 16) {
		if _, err := try(f.lead(name, i%partitions), batch, Conditions{}); err != nil {
			return err
		}
		time.Sleep(TickEvery)
	}
	return nil
}

func (f *fleet) maintainAll() {
	for _, n := range f.members() {
		require.NoError(f.t, n.Maintain(ctx))
	}
}

// resumes requires that the log "a" comes to take its record at offset, and that all members have it.
func (f *fleet) resumes(offset uint64) {
	f.t.Helper()
	f.await("an append", func() bool {
		_, err := try(f.lead("a", 0), batchAt(offset, 1), Conditions{})
		return err == nil
	})
	f.hold(0, offset+1)
	require.Len(f.t, f.members(), len(f.nodes), "members that run")
}

// commitMuch commits about size bytes of offsets, with a pause after each 4 KiB. It returns the first refusal.
func (f *fleet) commitMuch(size int, pause time.Duration) error {
	for i := range size / MaxOffsetMetadata {
		coordinator := f.nodes[f.nodes[0].Coordinator().Peer.Id-1]
		if err := coordinator.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Metadata: fmt.Sprintf("%04096d", i)}}); err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}

func TestOperatorFreesFullDisksOfAllMembers(t *testing.T) {
	t.Parallel()
	const partitions = 8
	stuff := func(f *fleet, all []*machine) {
		require.NoError(f.t, f.flood("big", partitions, 3<<20))
		for _, m := range all {
			m.stuff()
		}
		time.Sleep(3 * TickEvery)
	}
	fills := map[string]func(*fleet, []*machine){
		"appends": func(f *fleet, all []*machine) {
			requireReason(f.t, reason.NoSpace, f.flood("big", partitions, smallDisk))
			require.Greater(f.t, all[1].free(), int64(smallDisk/20-80<<10), "free bytes")
			require.NoError(f.t, f.commitMuch(512<<10, TickEvery))
		},
		"appends that ignore the reserve": func(f *fleet, all []*machine) {
			_, err := all[0].UpdateLog("big", &pb.LogConfig{IgnoreReserve: true})
			require.NoError(f.t, err)
			requireReason(f.t, reason.NoSpace, f.flood("big", partitions, smallDisk))
			require.Less(f.t, all[0].free(), int64(smallDisk/20/2), "free bytes")
		},
		"another program": func(f *fleet, all []*machine) {
			stuff(f, all)
			requireReason(f.t, reason.NoSpace, f.commitMuch(1<<20, 0))
		},
		"another program before a start": func(f *fleet, all []*machine) {
			stuff(f, all)
			for _, m := range all {
				m.stop()
				m.stuff()
			}
			for _, m := range all {
				m.reboot()
			}
			f.settle()
		},
	}
	remedies := map[string]func(*fleet){
		"delete": func(f *fleet) { require.NoError(f.t, f.nodes[2].DeleteLog("big")) },
		"trim": func(f *fleet) {
			for n := range uint32(partitions) {
				p := f.lead("big", n)
				_, err := p.Trim(ctx, p.Stats().HighWatermark)
				require.NoError(f.t, err)
			}
			f.settle()
			f.maintainAll()
		},
	}
	for i, cause := range slices.Sorted(maps.Keys(fills)) {
		for j, remedy := range slices.Sorted(maps.Keys(remedies)) {
			if scale.Of(t) == scale.Quick && i%len(remedies) != j { // each cause and each remedy, but not each pair
				continue
			}
			fill, free := fills[cause], remedies[remedy]
			t.Run(cause+", "+remedy, func(t *testing.T) {
				withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
					all[0].fill(1, 1)
					_, err := all[0].CreateLog("big", &pb.LogConfig{Partitions: partitions})
					require.NoError(f.t, err)
					fill(f, all)
					_, err = try(f.lead("big", 0), pack(&pb.Record{Value: make([]byte, 512<<10)}), Conditions{})
					requireReason(f.t, reason.NoSpace, err)
					for _, m := range all {
						requireReason(f.t, reason.NoSpace, m.Full())
						require.NoError(f.t, m.a().ReadBarrier(ctx))
						m.holds(0, 1)
					}
					free(f)
					f.resumes(1)
				})
			})
		}
	}
}

func TestFullFollowerFallsBehindUntilATrim(t *testing.T) {
	t.Parallel()
	withMachines(t, []int64{1 << 30, 1 << 30, 32 << 20}, func(f *fleet, all []*machine) {
		a, c := all[0], all[2]
		_, err := a.CreateLog("big", nil)
		require.NoError(f.t, err)
		require.NoError(f.t, f.flood("big", 1, 4<<20))
		c.stuff()
		require.NoError(f.t, f.flood("big", 1, 2<<20))
		require.NoError(f.t, f.commitMuch(3<<20, TickEvery/64)) // more than the ballast
		require.True(f.t, a.warns("disk of c"))
		f.await("c to follow the meta log", func() bool { return c.Barrier(ctx) == nil })
		_, err = a.CreateLog("more", nil)
		require.Contains(f.t, requireReason(f.t, reason.NoSpace, err).Message, "member c")

		big := f.lead("big", 0)
		_, err = big.Trim(ctx, big.Stats().HighWatermark)
		require.NoError(f.t, err)
		f.resumes(0)
		f.await("a good status", func() bool { return !a.warns("") })
	})
}

func TestAppendsNeedRoomOnAMajority(t *testing.T) {
	t.Parallel()
	withMachines(t, []int64{1 << 30, smallDisk / 2, smallDisk / 2}, func(f *fleet, all []*machine) {
		_, err := all[0].CreateLog("big", nil)
		require.NoError(f.t, err)
		require.NoError(f.t, all[0].TransferLeadership(ctx, "a"))
		require.Contains(f.t, requireReason(f.t, reason.NoSpace, f.flood("big", 1, smallDisk)).Message, "b, c")
		require.NoError(f.t, all[0].DeleteLog("big"))
		f.resumes(0)
	})
}

func TestFullLeaderHandsOver(t *testing.T) {
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		a := all[0]
		a.stuff()
		time.Sleep(TickEvery)
		a.refuses(reason.NotLeader, batchAt(0, 1), Conditions{})
		f.await("another leader", func() bool { return f.leader() != a.node })
		f.leader().fill(1, 1)
		require.NoError(f.t, a.Err())
	})
}

func TestWriteWithoutRoomWaitsAndIsNotAcknowledged(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EMFILE} {
		withFleet(t, 3, func(f *fleet) {
			a := f.nodes[0]
			a.fill(1, 1)
			for _, n := range f.nodes[1:] {
				n.disk.Fail(waltest.Fault{Err: cause, Sticky: true, Match: func(c waltest.Call) bool {
					return c.Op == waltest.Create || cause == syscall.ENOSPC && (c.Op == waltest.Allocate || c.Op == waltest.Write)
				}})
			}
			var ticket Ticket
			for offset := uint64(1); offset < 300; offset += 100 { // more than the segments that are ready
				var err error
				ticket, err = a.a().Append(batchAt(offset, 100), Conditions{})
				require.NoError(t, err)
				time.Sleep(TickEvery)
			}
			wait, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			requireReason(t, reason.UnknownOutcome, ticket.Wait(wait))
			require.Contains(t, fmt.Sprint(a.Status(ctx).Warnings), "on b, log a waits to write")
			f.maintainAll()

			require.Error(t, f.nodes[2].stop())
			f.nodes[1].disk.Heal()
			require.NoError(t, ticket.Wait(ctx))
			f.hold(0, 301)
			require.Len(t, f.members(), 2)
		})
	}
}

func TestMemberWithTooFewDescriptorsTakesTheDelete(t *testing.T) {
	t.Parallel()
	for name, hasFiles := range map[string]bool{"it has the files": true, "it has missed the creation": false} {
		t.Run(name, func(t *testing.T) {
			withMachines(t, []int64{1 << 30, 1 << 30, 1 << 30}, func(f *fleet, all []*machine) {
				a, c := all[0], all[2]
				if !hasFiles {
					c.stop()
				}
				for i, name := range []string{"wide", "later", "x0", "x1"} {
					_, err := a.CreateLog(name, &pb.LogConfig{Partitions: []uint32{12, 1, 1, 1}[i]})
					require.NoError(f.t, err)
				}
				f.settle()
				for i := range 2 {
					c.stop()
					c.disk.Fail(waltest.Fault{Err: syscall.EMFILE, Sticky: true, Match: func(c waltest.Call) bool {
						return c.Op == waltest.Lock && strings.Contains(filepath.ToSlash(c.Name), "logs/2/5/")
					}})
					c.reboot()
					f.await("a warning", func() bool { return a.warns("on c, some partitions are not open") && c.warns("too many open files") })
					require.NoError(f.t, c.Barrier(ctx))
					time.Sleep(2 * maxLag)
					f.requireBehind("c")
					wide, _ := c.Log("wide")
					locked, _ := wide.Partition(5)
					_, err := locked.Bounds()
					requireReason(f.t, reason.NotLeader, err)
					require.NoError(f.t, c.DeleteLog(fmt.Sprint("x", i))) // that must not make the missing files count as damage
				}
				require.NoError(f.t, c.DeleteLog("wide"))
				f.await("a good status", func() bool { return !a.warns("") })
				require.NoError(f.t, partitionOf(f.t, c.Engine, "later").ReadBarrier(ctx))
				f.resumes(0)
			})
		})
	}
}

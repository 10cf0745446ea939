package engine

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// positions parses offsets such as "a/0=5".
func positions(text string) (offsets []*pb.GroupOffset) {
	for _, word := range strings.Fields(text) {
		o := new(pb.GroupOffset)
		fmt.Sscanf(strings.Replace(word, "/", " ", 1), "%s %d=%d", &o.Log, &o.Partition, &o.Offset)
		offsets = append(offsets, o)
	}
	return offsets
}

func membersOf(ids ...string) *pb.Membership {
	m := &pb.Membership{Generation: 7}
	for _, id := range ids {
		m.Members = append(m.Members, &pb.MemberState{Member: &pb.GroupMember{Id: id}})
	}
	return m
}

// groupsText describes all groups: "g: a/0=5 member; h: …".
func groupsText(e *Engine) string {
	var groups []string
	for _, g := range e.Groups() {
		text := g.Group + ":"
		for _, o := range g.Offsets {
			text += fmt.Sprintf(" %s/%d=%d", o.Log, o.Partition, o.Offset)
		}
		for _, m := range g.Membership.GetMembers() {
			text += " " + m.Member.Id
		}
		groups = append(groups, text)
	}
	return strings.Join(groups, "; ")
}

func (r *rig) commit(group, offsets string) {
	r.t.Helper()
	require.NoError(r.t, r.CommitOffsets(group, positions(offsets)))
}

// hasGroups checks the groups, also after a power cut.
func (r *rig) hasGroups(want string) {
	r.t.Helper()
	require.Equal(r.t, want, groupsText(r.Engine))
	size := r.Usage().GroupBytes
	r.losePower()
	require.Equal(r.t, want, groupsText(r.Engine))
	require.Equal(r.t, size, r.Usage().GroupBytes)
}

func (r *rig) committing(group, offsets string) func() error {
	return func() error { return r.CommitOffsets(group, positions(offsets)) }
}

// together runs the changes as one queue, in this order. It needs a synctest bubble.
func (r *rig) together(changes ...func() error) []error {
	var running sync.WaitGroup
	errs := make([]error, len(changes))
	r.mode.Lock()
	for i, change := range changes {
		running.Go(func() { errs[i] = change() })
		synctest.Wait()
	}
	r.mode.Unlock()
	running.Wait()
	return errs
}

func isSyncOfMeta(c waltest.Call) bool {
	return c.Op == waltest.Sync && named(metaDirName)(c) && strings.HasSuffix(c.Name, ".seg")
}

func TestGroupExistsWhileItHasOffsetsOrMembers(t *testing.T) {
	r := simulated(t, &pb.LogConfig{Partitions: 3})
	r.commit("g", "a/2=1 a/0=5 a/2=9")
	first := r.Group("g")
	r.commit("g", "a/1=3 a/0=4")
	r.commit("nothing", "")
	require.Equal(t, uint64(5), first.Offsets[0].Offset, "a state never changes")
	require.NoError(t, r.SetMembership("é f", membersOf("ann", "bob")))
	require.NoError(t, r.SetMembership("g", membersOf("eve")))
	r.hasGroups("g: a/0=4 a/1=3 a/2=9 eve; é f: ann bob")

	require.NoError(t, r.DeleteOffsets("g", positions("a/1 a/7 b/0")))
	require.NoError(t, r.SetMembership("g", membersOf()))
	require.NoError(t, r.SetMembership("é f", membersOf()))
	r.hasGroups("g: a/0=4 a/2=9")
	require.EqualValues(t, 7, r.Group("g").Membership.Generation)

	r.commit("h", "a/0=1")
	require.NoError(t, r.DeleteOffsets("g", positions("a/0 a/2")))
	require.NoError(t, r.DeleteGroup("h"))
	requireReason(t, reason.NoSuchGroup, r.DeleteGroup("g"))
	r.hasGroups("")
	require.Zero(t, r.Usage().GroupBytes)

	require.NoError(t, r.Close())
	requireReason(t, reason.Stopping, r.committing("g", "a/0=1")())
}

func TestBadChangeOfAGroupChangesNothing(t *testing.T) {
	r := simulated(t, nil)
	requireReason(t, reason.NoSuchLog, r.committing("g", "a/0=1 a/1=1")())
	requireReason(t, reason.NoSuchLog, r.committing("g", "a/0=1 b/0=1")())
	requireReason(t, reason.Invalid, r.committing("g", "a/0=1 \xff/0=1")())
	requireReason(t, reason.TooLarge, r.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Metadata: strings.Repeat("x", MaxOffsetMetadata+1)}}))
	requireReason(t, reason.Invalid, r.SetMembership("g", membersOf("\xff")))
	for _, name := range []string{"", "\xff", "a\n", "\x1b[2J", "\u202e", strings.Repeat("é", 128)} {
		requireReason(t, reason.Invalid, r.committing(name, "a/0=1")())
	}
	r.hasGroups("")
}

func TestMetadataOfAnOffsetIsMadeValid(t *testing.T) {
	r := simulated(t, nil)
	r.commit("g", "a/0=0")
	offsets := []*pb.GroupOffset{{Log: "a", Metadata: "a\xffb"}}
	require.NoError(t, r.CommitOffsets("g", offsets))
	offsets[0].Offset = 9
	r.hasGroups("g: a/0=0")
	require.Equal(t, "a\uFFFDb", r.Group("g").Offsets[0].Metadata)
}

func TestQueuedChangesShareOneSyncAndSeeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, &pb.LogConfig{Partitions: 50})
		drop := func() error { return r.DeleteGroup("g") }
		changes := []func() error{drop, r.committing("g", "a/0=1"), drop, r.committing("g", "a/1=2")}
		for i := range 50 {
			changes = append(changes, r.committing("h", fmt.Sprintf("a/%d=1", i)))
		}
		r.disk.Fail(waltest.Fault{At: -1, Match: isSyncOfMeta})
		errs := r.together(changes...)
		require.LessOrEqual(t, r.disk.Matched(), 3, "an idle log syncs once more, before and after")
		requireReason(t, reason.NoSuchGroup, errs[0])
		require.NoError(t, errors.Join(errs[1:]...))
		require.Len(t, r.Group("h").Offsets, 50)
		require.NoError(t, r.DeleteGroup("h"))
		r.hasGroups("g: a/1=2")

		last := r.metaLog().LastLSN()
		r.commit("g", "a/1=2")
		require.Equal(t, last, r.metaLog().LastLSN(), "the same offset again costs no write")
	})
}

func TestReaderOfAGroupNeitherWaitsNorSeesTheFuture(t *testing.T) {
	r := simulated(t, nil)
	r.commit("g", "a/0=1")
	var seen atomic.Value
	r.disk.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Write {
			seen.CompareAndSwap(nil, groupsText(r.Engine))
		}
	})
	r.commit("g", "a/0=2")
	require.Equal(t, "g: a/0=1", seen.Load())
}

func TestFailedCommitIsNotVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.commit("g", "a/0=1")
		require.NoError(t, r.metaLog().Sync())
		r.disk.Fail(waltest.Fault{Sticky: true, Match: isSyncOfMeta})
		for _, err := range r.together(r.committing("g", "a/0=2"), r.committing("g", "a/0=2")) {
			requireReason(t, reason.UnknownOutcome, err)
		}
		requireReason(t, reason.Failed, r.committing("g", "a/0=1")()) // the disk may have offset 2
		r.hasGroups("g: a/0=1")
	})
}

func TestLaterLogOfTheSameNameHasNoOffsets(t *testing.T) {
	r := simulated(t, nil)
	_, err := r.CreateLog("b", nil)
	require.NoError(t, err)
	r.commit("g", "a/0=1 b/0=2")
	r.commit("h", "a/0=3")

	late, err := consumers.CommitOffsets(r.meta.Find, "late", positions("a/0=4"))
	require.NoError(t, err)
	require.NoError(t, r.DeleteLog("a"))
	_, err = r.CreateLog("a", nil)
	require.NoError(t, err)
	requireReason(t, reason.NoSuchLog, r.changeGroup(late))
	r.hasGroups("g: b/0=2")
}

func bulky(size int) *pb.Membership {
	m := membersOf("m")
	m.Members[0].Assignment = make([]byte, size)
	return m
}

func TestSnapshotFitsAtAllLimits(t *testing.T) {
	t.Parallel()
	r := onFiles(t, nil)
	r.commit("g", "a/0=1")
	full, lsn := r.meta.Snapshot()
	for i := range producers.MaxNames {
		name := fmt.Sprintf("%0*d", producers.MaxName, i)
		full.Producers = append(full.Producers, &pb.NamedProducer{Name: name, Id: 1<<63 - 1, Epoch: 1<<32 - 1})
	}
	full.FreedIds = make([]uint64, 50_000)
	data, err := proto.Marshal(full)
	require.NoError(t, errors.Join(err, r.meta.Restore(lsn, data)))
	for size, i := 16<<20, 0; size > 0; i++ {
		if err := r.SetMembership(fmt.Sprint(i), bulky(size)); err != nil {
			requireReason(t, reason.TooLarge, err)
			size /= 2
		}
	}
	require.ErrorContains(t, r.committing("new", "a/0=1")(), "tidemark groups delete")
	r.commit("g", "a/0=1000000000000")
	require.NoError(t, r.SetMembership("g", bulky(4<<20-1024)))

	r.meta.NoteSnapshot(0)
	for range 2 { // these make a snapshot due
		require.NoError(t, r.SetMembership("g", bulky(4<<20-1024)))
	}
	require.Equal(t, r.metaLog().LastLSN(), r.metaLog().FirstLSN())
	snapshot, err := r.metaLog().Read(r.metaLog().LastLSN(), nil)
	require.NoError(t, err)
	require.Greater(t, len(snapshot), 30<<20)
	require.Less(t, len(snapshot)+MaxPartitionLimit*512, storage.MaxMetaRecord, "the logs fit too")

	want := groupsText(r.Engine)
	require.NoError(t, CheckDirectory(r.options), "a read-only log has the default limit for records")
	r.restart()
	require.Equal(t, want, groupsText(r.Engine))
	require.NoError(t, r.DeleteGroup("g"))
	r.commit("h", "a/0=1")
}

func TestLongQueueIsSplitAndItsBytesCauseSnapshots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Options{Memory: 1 << 30}, nil)
		var changes []func() error
		for range storage.MaxMetaRecord>>20 + 2 {
			changes = append(changes, func() error { return r.SetMembership("g", bulky(1<<20)) })
		}
		require.NoError(t, errors.Join(r.together(changes...)...))
		require.LessOrEqual(t, r.metaLog().LastLSN()-r.metaLog().FirstLSN(), wal.LSN(4), "a snapshot is due after 4 MiB")
	})
}

func TestSnapshotsCostNoMoreThanTheCommands(t *testing.T) {
	r := simulated(t, nil).tune(tuning{snapshotEvery: 3})
	require.NoError(t, r.SetMembership("big", bulky(10_000)))
	starts := map[wal.LSN]bool{}
	for i := range 1000 { // each takes about 55 bytes
		if r.commit("g", fmt.Sprint("a/0=", i)); i%100 == 0 {
			r.restart()
		}
		starts[r.metaLog().FirstLSN()] = true
	}
	require.InDelta(t, 6, len(starts), 1)
	r.hasGroups("big: m; g: a/0=999")
}

func TestDeletingWorksAfterCommitsHaveFilledTheDisk(t *testing.T) {
	r := simulated(t, small())
	r.commit("g", "a/0=1")
	r.fillDisk()
	acked := 0
	for size := 64 << 10; size > 0; {
		m := bulky(size)
		if m.Members[0].Member.Id = fmt.Sprint(acked + 1); r.SetMembership(fmt.Sprint("big", acked), m) == nil {
			acked++
		} else {
			size /= 2
		}
	}
	require.NoError(t, r.Err())
	require.NoError(t, r.DeleteLog("a"))
	for i := range acked {
		require.NoError(t, r.DeleteGroup(fmt.Sprint("big", i)))
	}
	r.hasGroups("")
}

func TestFailedSnapshotIsNotRepeatedAtOnce(t *testing.T) {
	r := simulated(t, nil)
	require.NoError(t, r.SetMembership("big", bulky(3<<20)))
	r.tune(tuning{snapshotEvery: 1})
	r.disk.Fail(waltest.Fault{Err: syscall.ENOSPC, Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Allocate }})
	for i := range 10 {
		r.commit("g", fmt.Sprint("a/0=", i))
	}
	require.EqualValues(t, 1, r.metaLog().Stats().NoSpace)
	r.hasGroups("big: m; g: a/0=9")
}

// TestPowerCutsKeepAcknowledgedCommits runs concurrent committers. Each commit sets two offsets to
// the same number.
func TestPowerCutsKeepAcknowledgedCommits(t *testing.T) {
	t.Parallel()
	type moment struct {
		commits [3]span
		state   *waltest.State
	}
	var mu sync.Mutex
	var now moment
	var moments []moment
	locked := func(change func()) { mu.Lock(); change(); mu.Unlock() }

	r := simulated(t, &pb.LogConfig{Partitions: 2}).tune(tuning{snapshotEvery: 5})
	r.disk.OnChange(func(waltest.Call) { locked(func() { moments = append(moments, moment{now.commits, r.disk.State()}) }) })
	rounds := scale.Pick[uint64](t, 10, 20, 200, 2000)
	var committers sync.WaitGroup
	for g := range now.commits {
		committers.Go(func() {
			for n := uint64(1); n <= rounds; n++ {
				locked(func() { now.commits[g].asked = n })
				if err := r.committing(fmt.Sprint(g), fmt.Sprintf("a/0=%d a/1=%[1]d", n))(); err != nil {
					t.Error(err)
				}
				locked(func() { now.commits[g].acked = n })
			}
		})
	}
	committers.Wait()
	require.Greater(t, r.metaLog().FirstLSN(), wal.LSN(10))
	require.NoError(t, r.Close())

	images := 0
	for i, m := range moments {
		for image := range m.state.Images(scale.Pick(t, 2, 3, 8, 20), uint64(i)) {
			e, err := Open(Options{Dir: "data", Disk: diskOf(image.Disk())})
			require.NoError(t, err, "%v", image)
			for g, want := range m.commits {
				got := append(e.Group(fmt.Sprint(g)).GetOffsets(), nil, nil)
				require.True(t, want.has(got[0].GetOffset()) && got[0].GetOffset() == got[1].GetOffset(), "got %v, want %+v\n%v", got, want, image)
			}
			require.NoError(t, e.Close())
			images++
		}
	}
	t.Logf("%d images at %d moments: 0 acknowledged commits lost", images, len(moments))
}

// BenchmarkCommitOffsets shows that the number of other groups does not matter.
func BenchmarkCommitOffsets(b *testing.B) {
	for _, groups := range []int{1, 50_000} {
		b.Run(fmt.Sprint("groups=", groups), func(b *testing.B) {
			e, err := Open(Options{Memory: 1 << 30})
			require.NoError(b, err)
			defer e.Close()
			_, err = e.CreateLog("a", nil)
			offsets := positions("a/0")
			for i := range groups {
				err = errors.Join(err, e.CommitOffsets(fmt.Sprint(i), offsets))
			}
			for b.Loop() {
				offsets[0].Offset++
				err = errors.Join(err, e.CommitOffsets("0", offsets))
			}
			require.NoError(b, err)
		})
	}
}

func TestCommitsThatShareASyncDoNotWaitForTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		for i := range commandsPerSnapshot - 5 {
			r.commit("g", fmt.Sprint("a/0=", i))
		}
		r.disk.SetSyncTime(time.Second)
		var answered, afterSnapshot atomic.Int32
		first := r.metaLog().FirstLSN()
		for i := range 6 {
			go func() {
				if r.committing(fmt.Sprint("h", i), "a/0=1")() == nil {
					answered.Add(1)
				}
				if r.metaLog().FirstLSN() > first {
					afterSnapshot.Add(1)
				}
			}()
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		r.disk.SetSyncTime(0)
		require.EqualValues(t, 6, answered.Load())
		require.EqualValues(t, 1, afterSnapshot.Load(), "only the caller that makes the snapshot waits for it")
	})
}

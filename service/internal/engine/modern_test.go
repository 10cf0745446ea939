package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/outline"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// changeOf parses a change of the group "g". The word "ann" sets a member, "-ann" removes it, and "whole" drops all others.
func changeOf(text string) *pb.MembersChange {
	c := &pb.MembersChange{Group: "g", Epoch: 7}
	for _, word := range strings.Fields(text) {
		id, removes := strings.CutPrefix(word, "-")
		switch {
		case word == "whole":
			c.Whole = true
		case removes:
			c.Removed = append(c.Removed, id)
		default:
			c.Members = append(c.Members, &pb.MemberState{Member: &pb.GroupMember{Id: id}})
		}
	}
	return c
}

func (r *rig) tryChange(c *pb.MembersChange) error { return TenantOf(r.Engine, "").ChangeMembers(c) }

func (r *rig) change(text string) {
	r.t.Helper()
	require.NoError(r.t, r.tryChange(changeOf(text)))
}

// snapshot makes a single server replace its commands by a snapshot. The rig must have the tuning snapshotEvery: 1.
func (r *rig) snapshot() {
	r.t.Helper()
	r.meta.NoteSnapshot(0)
	r.named("p")
	require.NoError(r.t, r.Maintain(ctx))
	require.Equal(r.t, r.metaLog().LastLSN(), r.metaLog().FirstLSN())
}

func TestModernMembersAreSetRemovedAndReplaced(t *testing.T) {
	r := simulated(t, nil)
	require.NoError(t, r.SetMembership("g", membersOf("classic")))
	r.commit("g", "a/0=5")
	for _, step := range []struct{ change, want string }{
		{"eve bob", "bob eve"},
		{"ann dan", "ann bob dan eve"},
		{"-bob -nobody ann cat", "ann cat dan eve"},
		{"whole fay dan", "dan fay"},
	} {
		for range 2 { // a coordinator repeats a change after an unknown outcome
			r.change(step.change)
			r.hasGroups("g: a/0=5 " + step.want)
		}
	}
	r.change("-dan -fay")
	r.hasGroups("g: a/0=5")
	require.EqualValues(t, 7, r.Group("g").Membership.Generation)
}

func TestAChangedMemberSurvivesARestartAndASnapshot(t *testing.T) {
	r := simulated(t, nil)
	r.change("ann bob")
	before := r.Group("g")
	c := changeOf("bob")
	c.Epoch = 8
	c.Members[0].Ownership = &pb.Ownership{Epoch: 8, Assigned: []*pb.OwnedPartitions{{Partitions: []int32{3}, Epochs: []int32{8}}}}
	require.NoError(t, r.tryChange(c))
	require.Nil(t, before.Membership.Members[1].Ownership, "a state never changes")

	want := &pb.Membership{Modern: true, Generation: 8, Members: append(changeOf("ann").Members, c.Members...)}
	r.losePower()
	require.Equal(t, want.String(), r.Group("g").Membership.String())
	r.tune(tuning{snapshotEvery: 1}).snapshot()
	r.losePower()
	require.Equal(t, want.String(), r.Group("g").Membership.String())
	r.change("-ann cat")
	r.hasGroups("g: bob cat")
}

func TestTheSizeOfAModernGroupDoesNotDrift(t *testing.T) {
	r, random := inMemory(t, nil), rand.New(rand.NewPCG(1, 2))
	r.commit("g", "a/0=1")
	withoutMembers := r.Usage().GroupBytes
	words := strings.Fields("a b c d e f a b c d e f -a -b -c -d -e -f whole")
	word := func() string { return words[random.IntN(len(words))] + " " }
	for i := range 500 {
		c := changeOf(word() + word() + word())
		c.Epoch = int32(i)
		for _, m := range c.Members {
			m.Subscription = &pb.Subscription{Pattern: strings.Repeat("x", random.IntN(300))}
		}
		if i%50 == 49 {
			require.NoError(t, r.SetMembership("g", membersOf("z", "a")))
		} else {
			require.NoError(t, r.tryChange(c))
		}
		require.Equal(t, withoutMembers+proto.Size(r.Group("g").Membership), r.Usage().GroupBytes, "change %d: %v", i, c)
	}
}

func TestTheCommandForOneMemberDoesNotGrowWithItsGroup(t *testing.T) {
	cost := func(members int) (size int) {
		r := inMemory(t, nil)
		var ids []string
		for i := range members {
			ids = append(ids, fmt.Sprint("m", i))
		}
		r.change(strings.Join(ids, " "))
		first := r.metaLog().LastLSN() + 1
		r.change("m5")
		for lsn := first; lsn <= r.metaLog().LastLSN(); lsn++ {
			record, err := r.metaLog().Read(lsn, nil)
			require.NoError(t, err)
			size += len(record)
		}
		return size
	}
	require.Positive(t, cost(10))
	require.Equal(t, cost(10), cost(500))
}

func TestOutlineChangesOnlyWithTheLogs(t *testing.T) {
	r := simulated(t, nil)
	of := func(name string, partitions int32) outline.Log {
		log, err := r.Log(name)
		require.NoError(t, err)
		return outline.Log{Name: name, ID: log.UUID, Partitions: partitions}
	}
	first := Outline(r.Engine)
	r.change("ann")
	_, err := r.UpdateLog("a", &pb.LogConfig{Compression: "zstd"})
	require.NoError(t, err)
	require.Same(t, first, Outline(r.Engine))

	_, err = r.CreateLog("b", nil)
	require.NoError(t, err)
	require.Equal(t, []outline.Log{of("a", 1), of("b", 1)}, Outline(r.Engine).All())
	_, err = r.UpdateLog("b", &pb.LogConfig{Partitions: 3})
	require.NoError(t, err)
	grown := of("b", 3)
	require.Equal(t, grown, Outline(r.Engine).ByName("b"))

	require.NoError(t, r.DeleteLog("b"))
	_, err = r.CreateLog("b", &pb.LogConfig{Partitions: 3})
	require.NoError(t, err)
	require.Zero(t, Outline(r.Engine).ByID(grown.ID), "the new log has another id")
	require.NoError(t, r.DeleteLog("a"))
	require.Equal(t, []outline.Log{of("b", 3)}, Outline(r.Engine).All())
	require.Len(t, first.All(), 1, "an outline never changes")
}

func TestRestoreKeepsTheOffsetsOfAModernGroupAndDropsItsMembers(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(1, 3)
		r.commit("g", "a/0=2")
		r.change("ann")
		v.run()
		n := v.restored()
		require.Nil(r.t, n.Group("g").Membership)
		require.Equal(r.t, Outline(r.Engine).All(), Outline(n.Engine).All())
		n.change("bob")
		n.hasGroups("g: a/0=2 bob")
	})
}

func TestModernMembersAreEncryptedAndPassVerify(t *testing.T) {
	for _, codec := range []*wal.Codec{nil, codecOf(t, wal.Key{1})} {
		synctest.Test(t, func(t *testing.T) {
			r := simulated(t, nil)
			r.options.Codec = codec
			r.tune(tuning{snapshotEvery: 1})
			r.change("planted-in-a-snapshot")
			r.snapshot()
			r.tune(tuning{}).change("planted-in-a-command")
			r.hasGroups("g: planted-in-a-command planted-in-a-snapshot")
			require.NoError(t, r.Close())
			for _, id := range []string{"planted-in-a-snapshot", "planted-in-a-command"} {
				require.Equal(t, codec == nil, len(filesWith(t, r.disk, "data", id)) > 0, id)
			}

			dir := t.TempDir()
			copyOut(t, r.disk, "data", dir)
			reports, err := Verify(ctx, dir, codec, func(_, _ int64) {})
			require.NoError(t, err)
			require.Len(t, reports, 2)
			for _, report := range reports {
				require.Equal(t, Sound, report.Verdict, "%+v", report)
			}
		})
	}
}

func TestAFullDiskRefusesAChangeOfMembersAndKeepsTheEarlierOnes(t *testing.T) {
	r := simulated(t, small())
	r.fillDisk()
	r.disk.SetLimit(r.disk.Used() + 64<<10)
	r.change("ann")
	big := changeOf("bob -ann")
	big.Members[0].Subscription = &pb.Subscription{Pattern: strings.Repeat("x", 3<<20)}
	requireReason(t, reason.NoSpace, r.tryChange(big))
	require.NoError(t, r.Err())
	r.hasGroups("g: ann")

	r.disk.SetLimit(0)
	require.NoError(t, r.tryChange(big))
	r.hasGroups("g: bob")
}

// A member's saved partitions name their logs by id.
func TestModernMembersAndTheIDsOfLogsSurviveABootstrapAndATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, nil)
		r.change("ann")
		logs := Outline(r.Engine).All()
		f := r.bootstrap()
		a, b := f.nodes[0], f.standby()
		a.isolate()
		b.force()
		a.connect()
		f.settle()
		for _, n := range f.nodes {
			require.Equal(t, "g: ann", groupsText(n.Engine))
			require.Equal(t, logs, Outline(n.Engine).All())
			require.EqualValues(t, logs[0].ID, n.Logs()[0].UUID)
		}
		b.change("bob")
	})
}

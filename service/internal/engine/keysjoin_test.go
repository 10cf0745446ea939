package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func (n *node) restartWithKeys(numbers ...byte) keyFile {
	require.NoError(n.t, n.stop())
	file := n.useKeys(numbers...)
	n.start()
	n.fleet.settle()
	return file
}

// warnOf requires that the warnings of each member match a pattern.
func (f *fleet) warnOf(pattern string) {
	f.t.Helper()
	f.settle()
	for _, n := range f.members() {
		require.Regexp(f.t, pattern, n.warnings())
	}
}

func TestMembersWarnAndRunWhileTheirKeysDiffer(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		a := f.nodes[0].restartWithKeys(1)
		f.warnOf("not encrypted on b,")
		f.leader().fill(1, 1)
		b := f.nodes[1].restartWithKeys(1)
		f.warnOf("^$")
		require.NoError(f.t, b.reload(1, 2))
		f.warnOf(wal.Key{2}.ID().String() + " encrypts on b, and is missing on a:")
		f.leader().fill(1, 1)
		require.NoError(f.t, a.reload(2, 1))
		f.warnOf("^$")
		f.hold(0, 2)
	})
}

func TestNewcomerNeedsAKeyWithWhichTheClusterEncrypts(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		b.restartWithKeys(1, 2) // a decides, and has no keys yet
		f.spare(waltest.New(512))
		refused := a.AddMember(ctx, &pb.AddMemberRequest{Id: "d", PeerAddress: "d"})
		require.Contains(f.t, requireReason(f.t, reason.Invalid, refused).Message, "d has no keys")

		replace := func(numbers ...byte) error {
			c.useKeys(numbers...)
			c.wipe()
			f.settle()
			return a.AddMember(ctx, &pb.AddMemberRequest{Id: "c", Replace: true})
		}
		require.ErrorContains(f.t, replace(1, 3), wal.Key{2}.ID().String())
		require.NoError(f.t, replace(2))
		require.NoError(f.t, b.AddMember(ctx, &pb.AddMemberRequest{Id: "a", PeerAddress: "a"}), "a plain member may tell its address")
	})
}

func TestTheOldKeyOfASilentMemberAdmitsNoNewcomer(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, c, d := f.nodes[0], f.nodes[2], f.spare(waltest.New(512))
		a.restartWithKeys(1, 2)
		c.restartWithKeys(1)
		c.isolate()
		d.useKeys(1, 9)
		d.wipe()
		require.ErrorContains(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "d", PeerAddress: "d"}), wal.Key{2}.ID().String())
	})
}

package moves

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// The members.
const a, b, c, d = 1, 2, 3, 4

// cluster has one partition. It begins as the example in the package comment does.
type cluster struct {
	table   *logs.Table
	roster  *pb.Roster
	version uint64
}

func newCluster() *cluster {
	k := &cluster{table: logs.NewTable(), roster: new(pb.Roster), version: 6}
	for id := uint64(a); id <= d; id++ {
		k.roster.Members = append(k.roster.Members, &pb.Peer{Id: id, Role: pb.Peer_VOTER})
	}
	k.table.Create(&pb.LogCommand{
		LogId:      1,
		Log:        "orders",
		Config:     &pb.LogConfig{Partitions: 1},
		Placements: []*pb.Placement{{Replicas: []uint64{a, b, c}}},
	})
	return k
}

func (k *cluster) slot() logs.Slot { return logs.Slot{Log: k.table.Find("orders")} }

func (k *cluster) commit(edit func(*Editor)) {
	e := NewEditor(k.table, k.roster, k.version, func(uint64) bool { return true }, Census{})
	edit(e)
	if command := e.Command(); command != nil {
		k.table.SetPlacements(command.GetSetPlacements().Changes)
		k.version++
	}
}

func (k *cluster) assign(t *testing.T, members ...uint64) {
	k.commit(func(e *Editor) { require.NoError(t, e.Assign(k.slot(), members)) })
}

func (k *cluster) advance(arrivedAt uint64) {
	k.commit(func(e *Editor) {
		e.Advance(map[uint64]uint64{k.slot().Group(): arrivedAt}, func(logs.Slot) bool { return true })
	})
}

// row returns the partition as a row of the table in the package comment.
func (k *cluster) row() string {
	p := k.slot().Placement()
	state := "settled"
	if p.Moving {
		state = "running"
	} else if len(p.Next) > 0 {
		state = "waiting"
	}
	replicas := func(ids []uint64) (text string) {
		for _, id := range ids {
			text += fmt.Sprintf(" %c.%d", 'A'+raft.MemberOf(id)-a, raft.GenerationOf(id))
		}
		return text
	}
	next := strings.ReplaceAll(replicas(p.Next), ".0", "")
	return fmt.Sprint(k.version, " ", state, replicas(p.Replicas), next, replicas(p.Leaving), replicas(p.Origin), " ", p.Epoch)
}

func TestExampleInThePackageCommentIsTrue(t *testing.T) {
	k := newCluster()
	rows := []string{k.row()}
	k.assign(t, a, b, d)
	rows = append(rows, k.row())
	k.advance(0)
	rows = append(rows, k.row())
	require.False(t, k.slot().IsObsolete(c))
	k.advance(8)
	rows = append(rows, k.row())
	require.True(t, k.slot().IsObsolete(c))

	doc, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	require.Contains(t, strings.Join(strings.Fields(string(doc)), " "), strings.Join(rows, " // "))
}

func TestLateArrivalDoesNotFinishACancelledMove(t *testing.T) {
	k := newCluster()
	k.assign(t, a, b, d)
	k.advance(0)
	k.commit(func(e *Editor) { e.CancelAll() })
	k.advance(8)
	require.True(t, k.slot().Moves())
	k.advance(9)
	require.Equal(t, "10 settled A.0 B.0 C.0 9", k.row())
}

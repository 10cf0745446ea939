package consumers

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
)

func TestSizeOfAGroupCoversItsEncoding(t *testing.T) {
	members := []*pb.MemberState{{Assignment: make([]byte, 1<<20)}}
	g := &pb.GroupState{Group: strings.Repeat("g", MaxName), Membership: &pb.Membership{Members: members}}
	worst := &pb.GroupOffset{
		Log: strings.Repeat("a", 249), Partition: logs.MaxPartitionLimit,
		Offset: 1<<64 - 1, Metadata: strings.Repeat("x", MaxOffsetMetadata),
	}
	for range 1000 {
		g.Offsets = append(g.Offsets, worst)
	}
	require.LessOrEqual(t, proto.Size(&pb.MetaState{Groups: []*pb.GroupState{g}}), growth(nil, g))
}

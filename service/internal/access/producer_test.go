package access

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/status"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

func (c *caller) initProducer(name string) *pb.ProducerRef {
	answer := new(pb.InitProducerResponse)
	require.NoError(c.t, c.grpc.Invoke(c.ctx, "/"+logService+"InitProducer", &pb.InitProducerRequest{Name: name}, answer))
	return &pb.ProducerRef{Id: answer.Id, Epoch: answer.Epoch}
}

// produce returns "appended", "duplicate" or a reason.
func (c *caller) produce(id uint64, epoch, sequence uint32) string {
	r := &pb.AppendRequest{Records: []*pb.Record{{Value: []byte("x")}}, Producer: &pb.ProducerRef{Id: id, Epoch: epoch, Sequence: sequence}}
	answer := new(pb.AppendResponse)
	if err := c.grpc.Invoke(c.ctx, "/"+appendOne.method, r, answer); err != nil {
		return reason.Of(fromStatus(status.Convert(err), err)).String()
	} else if answer.Duplicate {
		return "duplicate"
	}
	return "appended"
}

func TestPrincipalsDoNotShareAProducerID(t *testing.T) {
	s := start(t, allowAll)
	a, b := ann(s), shop(s)
	require.Equal(t, "appended", a.produce(1, 0, 0))
	require.Equal(t, "appended", b.produce(1, 0, 0))
	require.Equal(t, "duplicate", a.produce(1, 0, 0))

	require.Equal(t, "appended", b.produce(1, 7, 0))
	require.Equal(t, "FENCED", b.produce(1, 0, 1))
	require.Equal(t, "appended", a.produce(1, 0, 1))
}

func TestPrincipalsDoNotShareAProducerName(t *testing.T) {
	s := start(t, allowAll)
	a, b := ann(s), shop(s)
	first, other := a.initProducer("billing"), b.initProducer("billing")
	require.Equal(t, first.Epoch, other.Epoch)
	require.Equal(t, "appended", a.produce(first.Id, first.Epoch, 0))
	require.Equal(t, "appended", b.produce(other.Id, other.Epoch, 0))

	b.initProducer("billing")
	require.Equal(t, "FENCED", b.produce(other.Id, other.Epoch, 1))
	require.Equal(t, "appended", b.produce(first.Id, first.Epoch+1, 0))
	require.Equal(t, "appended", a.produce(first.Id, first.Epoch, 1))
}

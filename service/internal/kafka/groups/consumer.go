package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// ConsumerHeartbeat refuses KIP-848, as Kafka does if that is turned off. If the API were not
// listed, librdkafka would send nothing, and neither side would report why it gets no records.
func (a *API) ConsumerHeartbeat(_ context.Context, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	err := reason.New(reason.Unsupported,
		"group %.249q: Tidemark does not have group.protocol=consumer (KIP-848): set group.protocol=classic", req.Group)
	resp.ErrorCode = a.caller.Code(err)
	resp.ErrorMessage = wire.Message(err)
	return resp
}

package produce

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/transactions"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// InitProducerID always returns a new id. Kafka does so too for a producer without transactions.
func (a *API) InitProducerID(_ context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	var producer entry.Producer
	err := wire.As(kerr.ClusterAuthorizationFailed, a.caller.AllowSome(auth.Append))
	if req.TransactionalID != nil {
		err = transactions.Unsupported()
	} else if err == nil && (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		err = wire.Invalid(kerr.InvalidRequest,
			"InitProducerId: got the producer %d with the epoch %d, want both or neither", req.ProducerID, req.ProducerEpoch)
	} else if err == nil {
		producer, err = a.Engine.InitProducer("")
	}
	resp.ErrorCode = a.caller.Code(err)
	resp.ProducerID = -1
	resp.ProducerEpoch = -1
	if err == nil {
		resp.ProducerID = int64(a.caller.Principal().ScopeProducer(producer.ID))
		resp.ProducerEpoch = 0
	}
	return resp
}

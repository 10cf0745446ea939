package produce

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/kafka/transactions"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// InitProducerID always returns a new id. Kafka does so too for a producer without transactions.
func (a *API) InitProducerID(_ context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	var producer entry.Producer
	err := wire.As(kerr.ClusterAuthorizationFailed, a.caller.AllowSome(auth.Append))
	if err == nil {
		err = transactions.CheckProducer(req)
	}
	if err == nil {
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

package client

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// The messages for the names of producers. The files in service/proto describe their fields.
type (
	ProducerFilter = pb.ProducerFilter
	ProducerInfo   = pb.ProducerInfo
)

// ListProducers returns the producer names of all principals that match the filter. If the server
// is too old to filter by principal, the reason of the error is Unsupported.
func (c *Client) ListProducers(ctx context.Context, filter *ProducerFilter) ([]*ProducerInfo, error) {
	list, err := query(ctx, c, anyMember, (*server).ListProducers, filter)
	for _, p := range list.GetProducers() {
		if want := filter.GetPrincipal(); want != "" && p.Principal != want {
			return nil, reason.New(reason.Unsupported, "the server cannot choose producers by their principal: upgrade it")
		}
	}
	return list.GetProducers(), err
}

// DeleteProducers frees the producer names that match the filter, and returns them. Their producers
// get Fenced from then on. After UnknownOutcome, the names may be gone.
func (c *Client) DeleteProducers(ctx context.Context, filter *ProducerFilter) ([]*ProducerInfo, error) {
	if filter.GetPrincipal() != "" { // an older server would delete the names of all principals
		if _, err := c.ListProducers(ctx, filter); err != nil {
			return nil, err
		}
	}
	list, err := change(ctx, c, anyMember, (*server).DeleteProducers, filter)
	return list.GetProducers(), err
}

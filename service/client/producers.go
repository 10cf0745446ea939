package client

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// The messages for the names of producers. The files in service/proto describe their fields.
type (
	ProducerFilter = pb.ProducerFilter
	ProducerInfo   = pb.ProducerInfo
)

// ListProducers returns the producer names of all principals that match the filter.
func (c *Client) ListProducers(ctx context.Context, filter *ProducerFilter) ([]*ProducerInfo, error) {
	list, err := query(ctx, c, anyMember, (*server).ListProducers, filter)
	return list.GetProducers(), err
}

// DeleteProducers frees the producer names that match the filter, and returns them. Their producers
// get Fenced from then on. After UnknownOutcome, the names may be gone.
func (c *Client) DeleteProducers(ctx context.Context, filter *ProducerFilter) ([]*ProducerInfo, error) {
	list, err := change(ctx, c, anyMember, (*server).DeleteProducers, filter)
	return list.GetProducers(), err
}

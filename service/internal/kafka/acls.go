package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// noACLs is the answer of a broker without an authorizer, which MirrorMaker and consoles accept. The
// rules of the ACL file have no equal among Kafka's, and a partial copy might allow more.
const noACLs = "Tidemark has none of Kafka's ACLs: its rights are in the file of --acl"

func (c *conn) describeACLs(_ context.Context, req *kmsg.DescribeACLsRequest) kmsg.Response {
	return &kmsg.DescribeACLsResponse{Version: req.Version, ErrorCode: kerr.SecurityDisabled.Code, ErrorMessage: new(noACLs)}
}

func (c *conn) createACLs(_ context.Context, req *kmsg.CreateACLsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	for range req.Creations {
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: kerr.SecurityDisabled.Code, ErrorMessage: new(noACLs)})
	}
	return resp
}

func (c *conn) deleteACLs(_ context.Context, req *kmsg.DeleteACLsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	for range req.Filters {
		resp.Results = append(resp.Results, kmsg.DeleteACLsResponseResult{ErrorCode: kerr.SecurityDisabled.Code, ErrorMessage: new(noACLs)})
	}
	return resp
}

package security

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// noACLs is the answer of a broker without an authorizer, which MirrorMaker and consoles accept. The
// rules of the ACL file have no equal among Kafka's, and a partial copy might allow more.
const noACLs = "Tidemark has none of Kafka's ACLs: its rights are in the file of --acl"

// DescribeACLs refuses the whole request.
func (a *API) DescribeACLs(_ context.Context, req *kmsg.DescribeACLsRequest) kmsg.Response {
	return &kmsg.DescribeACLsResponse{Version: req.Version, ErrorCode: kerr.SecurityDisabled.Code, ErrorMessage: new(noACLs)}
}

// CreateACLs refuses each ACL.
func (a *API) CreateACLs(_ context.Context, req *kmsg.CreateACLsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	for range req.Creations {
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{
			ErrorCode:    kerr.SecurityDisabled.Code,
			ErrorMessage: new(noACLs),
		})
	}
	return resp
}

// DeleteACLs refuses each filter.
func (a *API) DeleteACLs(_ context.Context, req *kmsg.DeleteACLsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	for range req.Filters {
		resp.Results = append(resp.Results, kmsg.DeleteACLsResponseResult{
			ErrorCode:    kerr.SecurityDisabled.Code,
			ErrorMessage: new(noACLs),
		})
	}
	return resp
}

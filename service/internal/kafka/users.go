package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/reason"
)

// bothMechanisms are SCRAM-SHA-256 and SCRAM-SHA-512. A token has the keys for both or for none.
var bothMechanisms = []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{
	{Mechanism: 1, Iterations: auth.SCRAMIterations}, {Mechanism: 2, Iterations: auth.SCRAMIterations},
}

func (c *conn) describeUsers(_ context.Context, req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := as(kerr.ClusterAuthorizationFailed, c.allow(auth.Cluster, "")); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.code(err), message(err)
		return resp
	}
	known, times := c.Guard.SCRAMUsers(), map[string]int{}
	var names []string
	for _, user := range req.Users {
		if times[user.Name]++; times[user.Name] == 1 {
			names = append(names, user.Name)
		}
	}
	if names == nil {
		names = known
	}
	for _, name := range names {
		result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: name}
		if _, found := slices.BinarySearch(known, name); times[name] > 1 {
			result.ErrorCode, result.ErrorMessage = kerr.DuplicateResource.Code, new("the request names this user twice")
		} else if !found {
			result.ErrorCode, result.ErrorMessage = kerr.ResourceNotFound.Code, new("no token with SCRAM keys has this name")
		} else {
			result.CredentialInfos = bothMechanisms
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// alterUsers refuses each user. The response has no field for an error of the whole request.
func (c *conn) alterUsers(_ context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	err := as(kerr.ClusterAuthorizationFailed, c.allow(auth.Cluster, ""))
	if err == nil {
		err = as(kerr.PolicyViolation, reason.New(reason.Unsupported,
			"Tidemark's users are in its tokens file: add one with `tidemark token`, or remove its line"))
	}
	var names []string
	for _, user := range req.Deletions {
		names = append(names, user.Name)
	}
	for _, user := range req.Upsertions {
		names = append(names, user.Name)
	}
	slices.Sort(names)
	code, text := c.code(err), message(err)
	for _, name := range slices.Compact(names) {
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: name, ErrorCode: code, ErrorMessage: text})
	}
	return resp
}

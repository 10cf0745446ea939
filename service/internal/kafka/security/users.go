package security

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// bothMechanisms are SCRAM-SHA-256 and SCRAM-SHA-512. A token has the keys for both or for none.
var bothMechanisms = []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{
	{Mechanism: 1, Iterations: auth.SCRAMIterations}, {Mechanism: 2, Iterations: auth.SCRAMIterations},
}

// DescribeUsers lists the tokens that have SCRAM keys.
func (a *API) DescribeUsers(_ context.Context, req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := a.caller.AllowCluster(); err != nil {
		resp.ErrorCode = a.caller.Code(err)
		resp.ErrorMessage = wire.Message(err)
		return resp
	}
	known := a.guard.SCRAMUsers()
	mentions := map[string]int{}
	var names []string
	for _, user := range req.Users {
		mentions[user.Name]++
		if mentions[user.Name] == 1 {
			names = append(names, user.Name)
		}
	}
	if names == nil {
		names = known
	}
	for _, name := range names {
		result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: name}
		if _, found := slices.BinarySearch(known, name); mentions[name] > 1 {
			result.ErrorCode = kerr.DuplicateResource.Code
			result.ErrorMessage = new("the request names this user twice")
		} else if !found {
			result.ErrorCode = kerr.ResourceNotFound.Code
			result.ErrorMessage = new("no token with SCRAM keys has this name")
		} else {
			result.CredentialInfos = bothMechanisms
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// AlterUsers refuses each user. The response has no field for an error of the whole request.
func (a *API) AlterUsers(_ context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	err := a.caller.AllowCluster()
	if err == nil {
		err = wire.As(kerr.PolicyViolation, reason.New(reason.Unsupported,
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
	code := a.caller.Code(err)
	text := wire.Message(err)
	for _, name := range slices.Compact(names) {
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{
			User:         name,
			ErrorCode:    code,
			ErrorMessage: text,
		})
	}
	return resp
}

package kafka_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUsersAreDescribedButNotAltered(t *testing.T) {
	r, ann := withTokens(t)
	w := r.dial().bareSCRAM(ann)
	describe := func(users ...kmsg.DescribeUserSCRAMCredentialsRequestUser) []kmsg.DescribeUserSCRAMCredentialsResponseResult {
		return w.ask(&kmsg.DescribeUserSCRAMCredentialsRequest{Users: users}).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results
	}
	require.Equal(t, []kmsg.DescribeUserSCRAMCredentialsResponseResult{{User: "ann", CredentialInfos: []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{
		{Mechanism: 1, Iterations: 4096}, {Mechanism: 2, Iterations: 4096},
	}}}, describe())
	named := describe([]kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "ann"}, {Name: "bob"}, {Name: "ann"}}...)
	require.Len(t, named, 2)
	requireCode(t, kerr.DuplicateResource, named[0].ErrorCode)
	requireCode(t, kerr.ResourceNotFound, named[1].ErrorCode)

	altered := w.ask(&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "ann"}}})
	result := altered.(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0]
	requireCode(t, kerr.PolicyViolation, result.ErrorCode)
	require.Contains(t, *result.ErrorMessage, "tidemark token")
}

func TestListingUsersNeedsTheActionCluster(t *testing.T) {
	answer := fortify(t).as("monitor").ask(new(kmsg.DescribeUserSCRAMCredentialsRequest)).(*kmsg.DescribeUserSCRAMCredentialsResponse)
	requireCode(t, kerr.ClusterAuthorizationFailed, answer.ErrorCode)
	require.Empty(t, answer.Results)
}

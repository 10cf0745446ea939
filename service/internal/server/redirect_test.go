package server_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/service/internal/server"
)

func TestCurlFollowsARedirectOrFails(t *testing.T) {
	need.Programs(t, "curl")
	t.Parallel()
	_, leader, follower := startCluster(t, server.Config{})
	const proxied = "X-Forwarded-For: 127.0.0.1"
	curl := func(flags ...string) (stored bool) {
		before := leader.stats().Next
		err := exec.Command("curl", append(flags, "-sf", "--noproxy", "*", "-d", "x", follower.URL+"/v1/logs/default/records")...).Run()
		stored = leader.stats().Next > before
		require.Equal(t, stored, err == nil, "curl %v: %v", flags, err)
		return stored
	}
	require.False(t, curl())
	require.False(t, curl("--http2-prior-knowledge"))
	require.False(t, curl("-H", proxied))
	require.True(t, curl("-L"))

	require.Regexp(t, "^503 .*only with -L -A follow", follower.curl(postRecords, "x", "User-Agent: curl/8", proxied))
	require.True(t, curl("-H", proxied, "-L", "-A", "follow"))
}

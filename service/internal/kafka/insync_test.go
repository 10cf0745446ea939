package kafka_test

import (
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRestartedMemberIsNeitherInSyncNorReadyUntilItHasCaughtUp(t *testing.T) {
	c := startTrio(t, 1)
	leader, late := c.gather(), c.Members[2]
	late.Stop()
	c.at(leader).dial().put("orders", batchOf("missed"))
	late.Starve()
	late.Restart()

	get := func(url string) string {
		response, err := http.Get(url)
		require.NoError(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return string(body)
	}
	c.await(func() bool { return get(late.URL+"/readyz") == "the server has not caught up with its cluster\n" })
	require.Contains(t, get(late.URL+"/metrics"), "\ntidemark_caught_up 0\n")
	for _, s := range c.Members[:2] {
		w := c.at(s).dial()
		c.await(func() bool {
			p := w.metadata("orders").Topics[0].Partitions[0]
			return len(p.OfflineReplicas) == 0 && len(p.ISR) == 2 && !slices.Contains(p.ISR, idOf(late))
		})
		require.Contains(t, get(s.URL+"/v1/status"), `"warnings":["c has not caught up`)
	}

	late.Rejoin()
	w := c.at(leader).dial()
	c.await(func() bool { return len(w.metadata("orders").Topics[0].Partitions[0].ISR) == 3 })
	require.Equal(t, "ok\n", get(late.URL+"/readyz"))
	require.NotContains(t, get(leader.URL+"/v1/status"), "caught up")
}

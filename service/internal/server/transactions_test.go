package server_test

import (
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// beginEmpty begins a transaction that has a group, and no records.
func beginEmpty(t *testing.T, s *servertest.Server, id string) {
	all := engine.TransactionsOf(s.Engine)
	p, err := all.Init(ctx, engine.TransactionStart{Producer: engine.TransactionProducer{Name: id}, Timeout: 10 * time.Minute})
	require.NoError(t, err)
	require.NoError(t, all.AddGroup(ctx, p, "billing"))
}

func TestMetricsShowTheOldestOpenTransaction(t *testing.T) {
	const open, age = "tidemark_open_transactions", "tidemark_oldest_transaction_age_seconds"
	r := start(t, server.Config{})
	require.Zero(t, r.metric(open))
	require.Zero(t, r.metric(age))
	beginEmpty(t, r.Server, "old")
	until(func() bool { return r.metric(age) >= 0.05 })
	beginEmpty(t, r.Server, "new")
	require.GreaterOrEqual(t, r.metric(age), 0.05)
	require.EqualValues(t, 2, r.metric(open))

	for _, id := range []string{"old", "new"} {
		_, err := engine.TransactionsOf(r.Engine).Abort(ctx, id)
		require.NoError(t, err)
	}
	require.Zero(t, r.metric(open))
	require.Zero(t, r.metric(age))
	require.Positive(t, r.metric("tidemark_transactional_ids_size_bytes"))
	require.EqualValues(t, 6<<20, r.metric("tidemark_transactional_ids_limit_bytes"))
}

func TestAnotherMemberThanTheCoordinatorHasOnlyAStaleListOfTransactions(t *testing.T) {
	c := servertest.StartCluster(t, 3, servertest.Options{})
	beginEmpty(t, c.Coordinator(), "slow")
	r := &rig{Server: c.Others(c.Coordinator())[0], t: t}
	until(func() bool { return engine.TransactionsOf(r.Engine).Find("slow").GetNumber() > 0 })
	require.Regexp(t, `^307 `, r.curl("GET /v1/transactions", ""))
	require.Regexp(t, `^200 .*"slow"`, r.curl("GET /v1/transactions?stale=true", ""))
	require.Regexp(t, `^400 .*want true or false`, r.curl("GET /v1/transactions?all=1", ""))
	require.NotContains(t, r.curl("GET /metrics", ""), "tidemark_open_transactions")
}

func TestAlertsUseOnlyMetricsOfTheServer(t *testing.T) {
	rules, err := os.ReadFile("../../deploy/alerts.yml")
	require.NoError(t, err)
	names, scrape := regexp.MustCompile(`tidemark_\w+`).FindAllString(string(rules), -1), string(dashboardScrape(t))
	require.NotEmpty(t, names)
	for _, name := range names {
		require.Contains(t, scrape, "# TYPE "+name+" ")
	}
}

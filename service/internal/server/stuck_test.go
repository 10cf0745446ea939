package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestOnlyATransactionThatShouldHaveEndedGetsAWarning(t *testing.T) {
	unfinished := []*pb.Transactor{
		{Name: "long", State: pb.Transactor_ONGOING, TimeoutMs: 900_000},
		{Name: "overdue", State: pb.Transactor_ONGOING, TimeoutMs: 60_000},
		{Name: "decided", State: pb.Transactor_PREPARE_COMMIT, TimeoutMs: 60_000, UsedMs: 50_000},
		{Name: "later", State: pb.Transactor_PREPARE_ABORT, TimeoutMs: 60_000, UsedMs: 55_000},
	}
	require.Empty(t, stuckTransactions(unfinished, time.Unix(79, 0)))
	warnings := stuckTransactions(unfinished, time.Unix(90, 0))
	require.Len(t, warnings, 2)
	require.ErrorContains(t, warnings[0], `"decided" is decided, and has waited 40s for a partition (and 1 more);`)
	require.ErrorContains(t, warnings[1], `"overdue" is open 30s after its timeout;`)
}

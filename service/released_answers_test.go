package service_test

import (
	"context"
	"fmt"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
)

// answers is the file answers.json of a sample with transactions: what the released server has answered
// before it stopped. A listing cannot say that, since its reads wait for open transactions. The text that
// this file makes is part of the samples, so it never changes.
type answers struct {
	Logs        []string // each server gives these
	Members     []string
	Coordinator []string // groups and transactions
}

// readAll returns the records of a partition, and the last page.
func readAll(ctx context.Context, t require.TestingT, log *client.Log) (records []*client.Record, page *client.Page) {
	for offset := uint64(0); page == nil || offset < page.HighWatermark; offset = page.NextOffset {
		var err error
		page, err = log.Read(ctx, offset, nil)
		require.NoError(t, err)
		records = append(records, page.Records...)
	}
	return records, page
}

// askLogs describes each partition, with all its records. It then names those that a reader of committed records gets.
func askLogs(ctx context.Context, t require.TestingT, n *node) (lines []string) {
	infos, err := n.ListLogs(ctx, "")
	require.NoError(t, err)
	for _, info := range infos {
		for i := range info.Config.Partitions {
			log := n.Log(info.Log).Partition(i)
			all, end := readAll(ctx, t, log.Uncommitted())
			committed, stable := readAll(ctx, t, log)
			lines = append(lines, fmt.Sprintf("%s/%d id=%s compact=%t stable=%d end=%d",
				info.Log, i, end.LogId, info.Config.Compact, stable.HighWatermark, end.HighWatermark))
			for _, r := range all {
				lines = append(lines, recordLine(r))
			}
			for _, r := range committed {
				lines = append(lines, fmt.Sprint("committed ", r.Offset))
			}
		}
	}
	return lines
}

func askCoordinator(ctx context.Context, n *node) ([]string, error) {
	lines, err := listGroups(ctx, n)
	if err != nil {
		return nil, err
	}
	transactions, err := n.ListTransactions(ctx, &client.TransactionFilter{All: true})
	for _, x := range transactions {
		lines = append(lines, fmt.Sprintf("%s is %s: producer=%s timeout=%d groups=%v", x.TransactionalId, x.State, x.ProducerId, x.TimeoutMs, x.Groups))
		for _, p := range x.Partitions {
			lines = append(lines, fmt.Sprintf("%s writes %s/%d", x.TransactionalId, p.Log, p.Partition))
		}
	}
	return lines, err
}

package service_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
)

// listing is the file listing.json of a sample: what the released server has answered before it
// stopped. The text that this file makes is part of the samples, so it never changes.
type listing struct {
	Logs     []string
	Records  []partition
	Groups   []string
	Members  []string
	Producer uint64 // the id of the producer "till", which had the epoch 1
}

type partition struct {
	Log, LogID string
	Index      uint32
	Start, End uint64
	AtMidTime  uint64 // the offset at midTime
	Lines      []string
}

// midTime is among the timestamps of the records.
var midTime = time.UnixMilli(1_700_000_010_000)

func quoted(b []byte) string {
	if b == nil {
		return "null"
	}
	return fmt.Sprintf("%q", b)
}

func recordLine(r *client.Record) string {
	line := fmt.Sprintf("offset=%d time=%d key=%s value=%s", r.Offset, r.TimestampMs, quoted(r.Key), quoted(r.Value))
	for _, h := range r.Headers {
		line += fmt.Sprintf(" %s=%s", h.Key, quoted(h.Value))
	}
	return line
}

func listLogs(ctx context.Context, t require.TestingT, n *node) (logs []string, records []partition) {
	infos, err := n.ListLogs(ctx, "")
	require.NoError(t, err)
	for _, info := range infos {
		c := info.Config
		logs = append(logs, fmt.Sprintf("%s partitions=%d delete=%t,%d,%d compact=%t,%d,%d segment=%d record=%d compression=%q reserve=%t",
			info.Log, c.Partitions, c.Delete, c.RetentionMs, c.RetentionBytes, c.Compact, c.DeleteRetentionMs, c.MinCompactionLagMs,
			c.SegmentBytes, c.MaxRecordBytes, c.Compression, !c.IgnoreReserve))
		for i := range c.Partitions {
			records = append(records, listPartition(ctx, t, n, info.Log, i))
		}
	}
	return logs, records
}

func listPartition(ctx context.Context, t require.TestingT, n *node, name string, index uint32) partition {
	log := n.Log(name).Partition(index)
	bounds, err := log.Linearizable().Offsets(ctx)
	require.NoError(t, err)
	p := partition{Log: name, Index: index, Start: bounds.StartOffset, End: bounds.HighWatermark}
	p.AtMidTime, err = log.OffsetAt(ctx, midTime)
	require.NoError(t, err)
	for offset := p.Start; p.LogID == "" || offset < p.End; {
		page, err := log.Read(ctx, offset, nil)
		require.NoError(t, err)
		for _, r := range page.Records {
			p.Lines = append(p.Lines, recordLine(r))
		}
		require.NotEmpty(t, page.LogId)
		p.LogID, offset = page.LogId, page.NextOffset
	}
	return p
}

// listGroups needs the coordinator.
func listGroups(ctx context.Context, n *node) (lines []string, err error) {
	groups, err := n.ListGroups(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		if g, err = n.DescribeGroup(ctx, g.Group); err != nil {
			return nil, err
		}
		lines = append(lines, fmt.Sprintf("%s is %s: protocol=%s,%s generation=%d", g.Group, g.State, g.ProtocolType, g.Protocol, g.Generation))
		for _, m := range g.Members {
			lines = append(lines, fmt.Sprintf("%s has %s: instance=%s client=%s host=%s", g.Group, m.Id, m.InstanceId, m.ClientId, m.Host))
		}
		for _, p := range g.Partitions {
			lines = append(lines, fmt.Sprintf("%s reads %s/%d: committed=%t,%d metadata=%q member=%s",
				g.Group, p.Log, p.Partition, p.Offset != nil, p.GetOffset(), p.Metadata, p.MemberId))
		}
	}
	return lines, nil
}

func listMembers(ctx context.Context, t require.TestingT, n *node) (lines []string) {
	status, err := n.Status(ctx)
	require.NoError(t, err)
	require.Empty(t, status.Failed)
	for _, m := range status.Members {
		lines = append(lines, fmt.Sprintf("%s number=%d learner=%t promoted=%t peer=%s", m.Id, m.Number, m.Learner, m.Promoted, m.PeerAddress))
	}
	slices.Sort(lines)
	return append(lines, "cluster "+status.ClusterId)
}

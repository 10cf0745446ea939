package server_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/server"
)

// survivors are the offsets that have a record in the log of startGapped. Each value is its offset.
var survivors = []uint64{2, 4, 9, 13}

const gappedEnd = 14

// startGapped starts a server with a compacted log. It has gaps at its start, and within
// and between batches of both codecs.
func startGapped(t *testing.T) *rig {
	r := start(t, server.Config{})
	log, err := r.Engine.UpdateLog(server.DefaultLog, &pb.LogConfig{Compact: true})
	require.NoError(t, err)
	p, err := log.Partition(0)
	require.NoError(t, err)
	offset := 0
	for _, keys := range []string{"ab", "acbc", "cd", "dcd", "dd", "d"} {
		var records []*pb.Record
		for _, key := range keys {
			records = append(records, &pb.Record{Key: []byte{byte(key)}, Value: fmt.Append(nil, offset)})
			offset++
		}
		b, err := log.Pack(records)
		require.NoError(t, err)
		if keys == "dcd" {
			batch, err := entry.AppendKafka(nil, entry.Entry{
				Header: entry.Header{Kind: entry.KindRecords, Codec: b.Codec, Count: b.Count, Time: -1}, Payload: b.Payload,
			})
			require.NoError(t, err)
			b, _, err = log.AdmitKafka(batch)
			require.NoError(t, err)
		}
		ticket, err := p.Append(b, engine.Conditions{})
		require.NoError(t, err)
		require.NoError(t, ticket.Wait(ctx))
	}
	require.NoError(t, r.Engine.CompactLog(ctx, server.DefaultLog))
	return r
}

func survivorsIn(from, before uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(survivors), func(o uint64) bool { return o < from || o >= before })
}

func offsetsOf(t *testing.T, records []*pb.Record) []uint64 {
	offsets := []uint64{}
	for _, r := range records {
		require.Equal(t, fmt.Sprint(r.Offset), string(r.Value))
		offsets = append(offsets, r.Offset)
	}
	return offsets
}

func TestMaxRecordsCountsRecordsAndNotOffsets(t *testing.T) {
	r := startGapped(t)
	for from := range uint64(gappedEnd + 1) {
		for limit := range len(survivors) + 2 {
			want, next := survivorsIn(from, gappedEnd), uint64(gappedEnd)
			if limit > 0 && limit <= len(want) {
				want, next = want[:limit], want[limit-1]+1
			}
			answer, err := r.logs.Read(ctx, &pb.ReadRequest{Offset: from, MaxRecords: uint32(limit)})
			require.NoError(t, err)
			require.Equal(t, want, offsetsOf(t, answer.Records), "from %d, limit %d", from, limit)
			require.Equal(t, next, answer.NextOffset, "from %d, limit %d", from, limit)
		}
	}
}

func TestTailStopsAtItsOffsetAlsoInAGap(t *testing.T) {
	r := startGapped(t)
	for stopAt := range uint64(gappedEnd + 1) {
		for from := range stopAt + 1 {
			stream, err := r.logs.Tail(ctx, &pb.TailRequest{
				Start: &pb.TailRequest_Offset{Offset: from}, StopAt: &stopAt, MaxBytes: uint32(from % 2), // 1: a record to a message
			})
			require.NoError(t, err)
			var records []*pb.Record
			var next uint64
			for answer, err := stream.Receive(); !errors.Is(err, io.EOF); answer, err = stream.Receive() {
				require.NoError(t, err)
				records, next = append(records, answer.Records...), answer.NextOffset
			}
			stream.Close()
			require.Equal(t, survivorsIn(from, stopAt), offsetsOf(t, records), "from %d, stop at %d", from, stopAt)
			require.Equal(t, stopAt, next, "from %d", from)
		}
	}
}

func TestClientTailsAcrossGapsToNewRecords(t *testing.T) {
	r := startGapped(t)
	c, err := client.New(r.Addr, nil)
	require.NoError(t, err)
	defer c.Close()
	var records []*pb.Record
	for record, err := range c.Log("default").Tail(ctx, client.Earliest(), &client.TailOptions{StopAt: new(uint64(gappedEnd + 1))}) {
		require.NoError(t, err)
		if records = append(records, record); len(records) == len(survivors) {
			_, err := r.logs.Append(ctx, &pb.AppendRequest{Records: []*pb.Record{{Key: []byte("e"), Value: []byte("14")}}})
			require.NoError(t, err)
		}
	}
	require.Equal(t, []uint64{2, 4, 9, 13, 14}, offsetsOf(t, records))
}

func TestGetOfACompactedOffsetIsNotFound(t *testing.T) {
	r := startGapped(t)
	for offset := range uint64(gappedEnd + 2) {
		want := fmt.Sprintf(`^404 {"error":{"reason":"COMPACTED",.* at offset %d,`, offset)
		if slices.Contains(survivors, offset) {
			want = fmt.Sprintf("^200 %d$", offset)
		} else if offset >= gappedEnd {
			want = "^416 "
		}
		line := fmt.Sprint("GET /v1/logs/default/records/", offset)
		require.Regexp(t, want, r.curl(line, ""))
		require.Equal(t, "no-store", r.request(line, "").Header.Get("Cache-Control"), "compaction may remove any record")
	}
	require.Regexp(t, "^416 ", r.curl("GET /v1/logs/default/records/18446744073709551615", ""))
}

func TestHTTPReadsAndTailsPassGaps(t *testing.T) {
	r := startGapped(t)
	const last = `{"offset":9,"timestamp_ms":T,"key":"c","value":"9"}`
	require.Contains(t, r.curl("GET /v1/logs/default/records?from=5&limit=1", ""), `[`+last+`],"next_offset":10,`)
	require.Contains(t, r.curl("GET /v1/logs/default/records?from=10&wait=60s", ""), `"value":"13"}],"next_offset":14,`)
	require.Equal(t, "200 id: 9\ndata: "+last+"\n\nid: 12\n\nevent: end\ndata: {}\n",
		r.curl("GET /v1/logs/default/tail?stop_at=13", "", "Last-Event-ID: 4"))
}

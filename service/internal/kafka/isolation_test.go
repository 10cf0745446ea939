package kafka_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// withAllOutcomes returns a rig whose log "default" has these offsets, and the producer of the open transaction:
//
//	0 kept, 1 marker, 2 aborted, 3 marker, 4 plain, 5 open, 6 behind
func withAllOutcomes(t *testing.T) (*rig, *transactor) {
	r := simulate(t)
	p := r.dial().transactor("app")
	p.write("default", "kept")
	p.commit()
	p.write("default", "aborted")
	p.abort()
	p.put("default", batchOf("plain"))
	p.write("default", "open")
	p.put("default", batchOf("behind"))
	return r, p
}

func (w *wire) endOf(topic string, isolation int8) int64 {
	req := askingForTheEnd()
	req.IsolationLevel, req.Topics[0].Topic = isolation, topic
	p := w.ask(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	requireCode(w.t, nil, p.ErrorCode)
	return p.Offset
}

// page is the answer to a read over HTTP.
type page struct {
	Records []struct{ Offset json.Number }
	Next    json.Number `json:"next_offset"`
	End     json.Number `json:"high_watermark"`
	Durable json.Number `json:"durable_end"`
}

func (r *rig) page(query string) (p page, offsets []json.Number) {
	require.NoError(r.t, json.Unmarshal([]byte(r.http("GET", "/v1/logs/default/records?"+query, "", "")), &p))
	for _, record := range p.Records {
		offsets = append(offsets, record.Offset)
	}
	return p, offsets
}

func TestTheEndForACommittedConsumerIsTheLastStableOffset(t *testing.T) {
	r, _ := withAllOutcomes(t)
	w := r.dial()
	require.EqualValues(t, 5, w.endOf("default", 1))
	require.EqualValues(t, 7, w.endOf("default", 0))

	beyond := fetched(w.ask(fetchingCommitted("default", 6)))[0]
	requireCode(t, nil, beyond.ErrorCode)
	require.Empty(t, beyond.RecordBatches)
	require.Equal(t, []int64{5, 7}, []int64{beyond.LastStableOffset, beyond.HighWatermark})
}

func TestHTTPReadersGetOnlyCommittedRecordsUnlessTheyAsk(t *testing.T) {
	r, p := withAllOutcomes(t)
	got, offsets := r.page("from=0")
	require.Equal(t, []json.Number{"0", "4"}, offsets)
	require.Equal(t, []json.Number{"5", "5", "7"}, []json.Number{got.Next, got.End, got.Durable})

	got, offsets = r.page("from=0&isolation=read_uncommitted")
	require.Equal(t, []json.Number{"0", "2", "4", "5", "6"}, offsets)
	require.Empty(t, got.Durable)

	p.abort()
	got, offsets = r.page("from=5&consistency=linearizable")
	require.Equal(t, []json.Number{"6"}, offsets)
	require.Equal(t, []json.Number{"8", "8", ""}, []json.Number{got.Next, got.End, got.Durable})
}

func TestATailWaitsBehindAnOpenTransaction(t *testing.T) {
	r, p := withAllOutcomes(t)
	c, err := client.New(r.Addr, nil)
	require.NoError(t, err)
	defer c.Close()
	var got []string
	for record, err := range c.Log("default").Tail(r.ctx, client.Earliest(), nil) {
		require.NoError(t, err)
		got = append(got, string(record.Value))
		if record.Offset == 4 {
			p.abort()
		} else if record.Offset == 6 {
			break
		}
	}
	require.Equal(t, []string{"kept", "plain", "behind"}, got)
}

func TestASessionReportsANewLastStableOffset(t *testing.T) {
	r, p := withAllOutcomes(t)
	c, _ := r.dial().begin(fetchingCommitted("default", 5))
	waits := waiting(unchanged())
	waits.IsolationLevel = 1
	c.send(c.stamp(waits))
	p.commit()
	require.Equal(t, "default/0 0-8 [open behind]", c.describe(c.receive(waits)))
}

func TestAnAbortedTransactionIsListedHoweverFewOfItsRecordsFit(t *testing.T) {
	r := simulate(t)
	p, other := r.dial().classicTransactor("app"), r.dial().classicTransactor("other")
	p.write("default", "aborted")
	other.write("default", "first")
	p.write("default", "aborted")
	p.abort()
	p.write("default", "second")
	other.commit()
	p.commit()

	for offset, want := range [][]string{{"first", "second"}, {"first", "second"}, {"second"}, {"second"}, {"second"}, nil} {
		values, _ := committedIn(t, fetched(p.ask(fetchingCommitted("default", int64(offset))))[0], int64(offset))
		require.Equal(t, want, values, "from offset %d", offset)
	}
	for size := int32(1); size < 600; size += 40 {
		require.Equal(t, []string{"first", "second"}, p.committedWithin("default", size))
	}
	require.Len(t, fetched(p.ask(fetchingCommitted("default", 0)))[0].AbortedTransactions, 1)
}

func TestACompactedBatchDoesNotReachIntoAListedAbort(t *testing.T) {
	r := simulate(t)
	r.create("table", &pb.LogConfig{Compact: true})
	p, other := r.dial().transactor("app"), r.dial().transactor("other")
	p.writeKey("table", "kept")
	p.commit()
	p.writeKey("table", "aborted")
	other.writeKey("table", "other")
	p.abort()
	require.NoError(t, r.Engine.CompactLog(r.ctx, "table")) // it ends before the marker
	other.commit()
	require.Equal(t, []string{"kept", "other"}, p.committed("table"))
}

func TestAPendingOffsetIsAnErrorAndNeverOffsetZero(t *testing.T) {
	r := simulate(t)
	p := r.dial().transactor("app")
	p.offer(3)
	offset, err := p.stableOffset()
	require.Error(t, err)
	require.EqualValues(t, -1, offset)
}

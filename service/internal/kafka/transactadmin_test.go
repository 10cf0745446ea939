package kafka_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func (w *wire) listTransactions(change func(*kmsg.ListTransactionsRequest)) (ids []string, _ error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.Version = 2
	change(req)
	resp := w.ask(req).(*kmsg.ListTransactionsResponse)
	for _, state := range resp.TransactionStates {
		ids = append(ids, state.TransactionalID)
	}
	return ids, kerr.ErrorForCode(resp.ErrorCode)
}

// mark sends what Kafka's tool sends for its command abort.
func (p *transactor) mark(commit bool) error {
	resp := p.ask(&kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: p.id, ProducerEpoch: p.epoch, Committed: commit,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "default", Partitions: []int32{0}}},
	}}})
	return kerr.ErrorForCode(resp.(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode)
}

func TestTransactionsAreListedByTheirFilters(t *testing.T) {
	r, p := withAllOutcomes(t)
	r.dial().transactor("idle")
	for want, change := range map[string]func(*kmsg.ListTransactionsRequest){
		"app":  func(req *kmsg.ListTransactionsRequest) { req.ProducerIDFilters = []int64{p.id} },
		"idle": func(req *kmsg.ListTransactionsRequest) { req.StateFilters = []string{"Empty", "odd"} },
	} {
		ids, err := p.listTransactions(change)
		require.NoError(t, err)
		require.Equal(t, []string{want}, ids)
	}
	for pattern, want := range map[string][]string{"i.*": {"idle"}, "a|idl": nil} {
		ids, _ := p.listTransactions(func(req *kmsg.ListTransactionsRequest) { req.TransactionalIDPattern = &pattern })
		require.Equal(t, want, ids)
	}
	_, err := p.listTransactions(func(req *kmsg.ListTransactionsRequest) { req.TransactionalIDPattern = new("a)|(b") })
	require.Equal(t, kerr.InvalidRegularExpression, err)
	requireCode(t, kerr.TransactionalIDNotFound, p.describeTransaction("unknown").ErrorCode)
}

func TestKafkasToolAbortsAWholeTransactionAndCommitsNone(t *testing.T) {
	r, p := withAllOutcomes(t)
	r.create("other", nil)
	p.write("other", "open")
	topics := []kmsg.DescribeProducersRequestTopic{{Topic: "default", Partitions: []int32{0}}}
	described := p.ask(&kmsg.DescribeProducersRequest{Topics: topics}).(*kmsg.DescribeProducersResponse)
	active := described.Topics[0].Partitions[0].ActiveProducers[0]
	require.Equal(t, []int64{p.id, 5}, []int64{active.ProducerID, active.CurrentTxnStartOffset})
	require.Len(t, p.describeTransaction("app").Topics, 2)

	require.Equal(t, kerr.InvalidRequest, p.mark(true))
	require.NoError(t, p.mark(false))
	require.Equal(t, []string{"kept", "plain", "behind"}, p.committed("default"))
	require.EqualValues(t, 2, p.endOf("other", 1))
	require.Empty(t, p.committed("other"))
	require.Error(t, p.end(p.ending(true)))
}

func TestEveryRequestNeedsTheRightToItsTransactionalID(t *testing.T) {
	acl := filepath.Join(t.TempDir(), "acl.json")
	require.NoError(t, os.WriteFile(acl, []byte(`{"rules": [{"principals": ["*"], "actions": ["append", "read", "group", "transaction"],
		"logs": ["default"], "groups": ["g"], "transactional_ids": ["mine"], "effect": "allow"}]}`), 0o600))
	r := simulate(t, func(o *servertest.Options) { o.Auth.ACLFile = acl })
	r.create("secret", nil)
	start := engine.TransactionStart{Producer: engine.TransactionProducer{Name: "theirs"}, Timeout: time.Minute}
	theirs, err := engine.TransactionsOf(r.Engine).Init(r.ctx, start)
	require.NoError(t, err)

	thief := &transactor{wire: r.dial(), name: "theirs", id: int64(theirs.ID)}
	denied := kerr.TransactionalIDAuthorizationFailed
	requireCode(t, denied, thief.ask(initializing("theirs", time.Minute)).(*kmsg.InitProducerIDResponse).ErrorCode)
	addGroup := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "theirs", ProducerID: thief.id, Group: "g"}
	requireCode(t, denied, thief.ask(addGroup).(*kmsg.AddOffsetsToTxnResponse).ErrorCode)
	requireCode(t, denied, thief.describeTransaction("theirs").ErrorCode)
	require.Equal(t, []error{denied}, thief.add("default"))
	require.Equal(t, denied, thief.tryWrite("default", "a"))
	require.Equal(t, denied, offered(thief.ask(thief.offering(1))))
	require.Equal(t, denied, thief.end(thief.ending(false)))
	require.Equal(t, kerr.ClusterAuthorizationFailed, thief.mark(false))
	require.Equal(t, "Empty", engine.TransactionState(engine.TransactionsOf(r.Engine).Find("theirs")))

	p := r.dial().transactor("mine")
	require.Equal(t, kerr.TopicAuthorizationFailed, p.tryWrite("secret", "a"))
	require.Equal(t, []error{kerr.TopicAuthorizationFailed}, p.add("secret"))
	foreign := p.offering(1)
	foreign.Group = "h"
	require.Equal(t, kerr.GroupAuthorizationFailed, offered(p.ask(foreign)))
	p.write("default", "a")
	thief.name, thief.id = "mine", int64(theirs.ID)
	require.Equal(t, kerr.InvalidProducerIDMapping, thief.tryWrite("default", "a"))
	ids, _ := p.listTransactions(func(*kmsg.ListTransactionsRequest) {})
	require.Equal(t, []string{"mine"}, ids)
}

package kafka_test

// These tests replay public bug reports about the transactions of other servers.

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// redpanda#6630
func TestAnUncommittedConsumerGetsAbortedRecordsAndNoList(t *testing.T) {
	r, _ := withAllOutcomes(t)
	p := fetched(r.dial().ask(fetching("default", 0)))[0]
	require.Equal(t, []string{"kept", "aborted", "plain", "open", "behind"}, valuesIn(t, p))
	require.Empty(t, p.AbortedTransactions)
}

// kop#1283
func TestAWaitingConsumerLearnsOfAnAbortWithItsRecords(t *testing.T) {
	r, p := withAllOutcomes(t)
	w, req := r.dial(), waiting(fetchingCommitted("default", 5))
	w.send(req)
	p.abort()
	values, next := committedIn(t, fetched(w.receive(req))[0], 5)
	require.Equal(t, []string{"behind"}, values)
	require.EqualValues(t, 8, next)
}

// redpanda#3159
func TestTheLastStableOffsetIsNeverBelowTheStart(t *testing.T) {
	r, p := withAllOutcomes(t)
	r.http("POST", "/v1/logs/default/trim?before=7", "", "")
	require.EqualValues(t, 7, p.endOf("default", 1))
	p.commit()
	r.Restart()
	require.EqualValues(t, 8, r.dial().endOf("default", 1))
}

// redpanda#6423, franz-go#581
func TestAProducerThatNeverReturnsDoesNotBlockItsGroup(t *testing.T) {
	r := simulate(t)
	p := r.dial().transactor("app")
	p.offer(1)
	p.commit()
	p.epoch = p.ask(initializing("app", 200*time.Millisecond)).(*kmsg.InitProducerIDResponse).ProducerEpoch
	p.offer(2)
	r.Restart()

	w := r.dial()
	offset, err := w.stableOffset()
	for err == kerr.UnstableOffsetCommit && r.ctx.Err() == nil {
		offset, err = w.stableOffset()
	}
	require.NoError(t, err)
	require.EqualValues(t, 1, offset)
}

// redpanda#13609
func TestAConsumerReachesTheEndOfACompactedLogThatEndsWithAnAbort(t *testing.T) {
	r := simulate(t)
	r.create("table", &pb.LogConfig{Compact: true})
	p := r.dial().transactor("app")
	p.writeKey("table", "aborted")
	p.abort()
	require.NoError(t, r.Engine.CompactLog(r.ctx, "table"))
	require.Empty(t, p.committed("table"))
	require.Empty(t, valuesIn(t, fetched(p.ask(fetching("table", 0)))[0]))
}

// quix-streams#1017
func TestAConsumerReachesAnOpenTransactionThatFollowsAnAbortedBatchOfACompactedLog(t *testing.T) {
	r := simulate(t)
	r.create("table", &pb.LogConfig{Compact: true})
	p, other := r.dial().transactor("app"), r.dial().transactor("other")
	p.writeKey("table", "aborted")
	other.writeKey("table", "open")
	p.abort()
	require.NoError(t, r.Engine.CompactLog(r.ctx, "table"))
	require.Empty(t, p.committed("table"))
}

// KAFKA-19163
func TestAGroupWithPendingOffsetsDoesNotExpire(t *testing.T) {
	r := simulate(t)
	p := r.dial().transactor("app")
	p.offer(1)
	p.commit()
	p.offer(2)
	require.Equal(t, reason.GroupInUse, reason.Of(r.Engine.DeleteIdleGroup("g", -time.Hour)))
	p.abort()
	require.NoError(t, r.Engine.DeleteIdleGroup("g", -time.Hour))
}

// KAFKA-14505
func TestADeletedGroupWithPendingOffsetsSurvivesARestart(t *testing.T) {
	r := simulate(t)
	p := r.dial().transactor("app")
	p.offer(1)
	p.commit()
	p.offer(2)
	require.NoError(t, r.Engine.DeleteGroup("g"))
	r.Restart()
	p.wire = r.dial()
	require.Nil(t, r.Engine.Group("g"))
	p.commit()
	offset, _ := p.stableOffset()
	require.EqualValues(t, 2, offset, "offsets take effect with their commit")
}

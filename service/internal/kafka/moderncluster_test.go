package kafka_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// heartbeatCounter counts the answers to a client's ConsumerGroupHeartbeat.
type heartbeatCounter struct{ atomic.Int32 }

func (c *heartbeatCounter) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if key == kmsg.ConsumerGroupHeartbeat.Int16() && e2e.Err() == nil {
		c.Add(1)
	}
}

func TestModernConsumersKeepTheirPartitionsWhenTheCoordinatorStops(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), forever)
	defer cancel()
	options := servertest.Options{Server: server.Config{ConsumerSession: 9 * time.Second}}
	c := trio{servertest.StartCluster(t, 3, options), t, ctx}
	_, err := c.Members[0].Engine.CreateLog("orders", &pb.LogConfig{Partitions: 4})
	require.NoError(t, err)
	c.Settle()

	s := &groupSite{Server: c.Members[0], t: t, ctx: c.ctx}
	seeds := kgo.SeedBrokers(c.Members[0].KafkaAddr, c.Members[1].KafkaAddr, c.Members[2].KafkaAddr)
	s.client = s.connect(seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var annBeats, bobBeats heartbeatCounter
	ann := s.member(seeds, kgo.Dialer(dialOrTimeOut), kgo.ServerSideBalancer(), kgo.WithHooks(&annBeats))
	bob := s.member(seeds, kgo.Dialer(dialOrTimeOut), kgo.ServerSideBalancer(), kgo.WithHooks(&bobBeats))
	s.share(ann, bob)
	s.round(0, ann, bob)
	revoked := ann.revoked.Load() + bob.revoked.Load()

	c.Coordinator().Stop()
	s.round(1, ann, bob)
	annBeats.Store(0)
	bobBeats.Store(0)
	c.await(func() bool { return annBeats.Load() >= 2 && bobBeats.Load() >= 2 }) // each has acted on the first answer
	require.Equal(t, revoked, ann.revoked.Load()+bob.revoked.Load())
	require.True(t, c.Coordinator().Engine.Group("g").Membership.Modern)

	bob.Close()
	s.share(ann)
	s.round(2, ann)
}

package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
)

// LeaderWithoutWaiting returns the leader that Metadata names for partition 0 if the request's time is up.
func LeaderWithoutWaiting(t *testing.T, e *engine.Engine, topic string) int32 {
	config := bareBroker(t).Config
	config.Engine = e
	ctx, cancel := context.WithDeadline(t.Context(), longAgo)
	defer cancel()
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	return newBroker(config).connect(ctx, nil).ask(request).(*kmsg.MetadataResponse).Topics[0].Partitions[0].Leader
}

package replicas

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// DescribeLogDirs returns the sizes of this member's whole replicas. It leaves out the topics that the client may not see.
func (a *API) DescribeLogDirs(_ context.Context, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	asked := map[wire.TopicPartition]bool{}
	for _, topic := range req.Topics {
		for _, n := range topic.Partitions {
			asked[wire.At(topic.Topic, n)] = true
		}
	}
	dir := kmsg.NewDescribeLogDirsResponseDir()
	if free, total := a.engine.Space(); total > 0 {
		dir.UsableBytes = free
		dir.TotalBytes = total
	}
	dir.Dir = wire.LogDir
	for _, log := range a.logs.AllVisible() {
		sizes := kmsg.DescribeLogDirsResponseDirTopic{Topic: log.Name}
		for n := range log.Config.Partitions {
			if req.Topics != nil && !asked[wire.At(log.Name, int32(n))] {
				continue
			}
			p, _ := log.Partition(n)
			if stats := p.Stats(); !stats.Remote {
				sizes.Partitions = append(sizes.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{
					Partition: int32(n),
					Size:      stats.Bytes,
				})
			}
		}
		if len(sizes.Partitions) > 0 {
			dir.Topics = append(dir.Topics, sizes)
		}
	}
	return &kmsg.DescribeLogDirsResponse{Version: req.Version, Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}
}

package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// logDir stands for the data directory. Its path is no business of a client.
const logDir = "data"

// describeLogDirs returns the sizes of this member's whole replicas. It leaves out the topics that the client may not see.
func (c *conn) describeLogDirs(_ context.Context, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	asked := map[topicPartition]bool{}
	for _, topic := range req.Topics {
		for _, n := range topic.Partitions {
			asked[topicPartition{topic.Topic, n}] = true
		}
	}
	dir := kmsg.NewDescribeLogDirsResponseDir()
	if free, total := c.Engine.Space(); total > 0 {
		dir.UsableBytes, dir.TotalBytes = free, total
	}
	dir.Dir = logDir
	for _, log := range c.visibleLogs() {
		sizes := kmsg.DescribeLogDirsResponseDirTopic{Topic: log.Name}
		for n := range log.Config.Partitions {
			if req.Topics != nil && !asked[topicPartition{log.Name, int32(n)}] {
				continue
			}
			p, _ := log.Partition(n)
			if stats := p.Stats(); !stats.Remote {
				sizes.Partitions = append(sizes.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: int32(n), Size: stats.Bytes})
			}
		}
		if len(sizes.Partitions) > 0 {
			dir.Topics = append(dir.Topics, sizes)
		}
	}
	return &kmsg.DescribeLogDirsResponse{Version: req.Version, Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}
}

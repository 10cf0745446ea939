package produce

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// minFilesTime lets a request with a tiny timeout make progress too.
const minFilesTime = time.Second

var errNoFilesYet = wire.As(kerr.NotEnoughReplicas,
	reason.New(reason.NotLeader, "the replicas of this new partition have no files yet, and many others came first: try again"))

// isLateForFiles reports whether a request has no time left for a replica that must first get its files.
//
// One request may name thousands of those. If it timed out, the client would repeat batches that are in the log. So it
// spends half of its timeout on them, and the client sends the rest again. With acks=0, the client would not.
func isLateForFiles(p engine.Partition, req *kmsg.ProduceRequest, began time.Time) bool {
	replica, ok := p.(interface{ IsFileless() bool })
	if !ok || !replica.IsFileless() || req.Acks == 0 {
		return false
	}
	return time.Since(began) > max(time.Duration(req.TimeoutMillis)*time.Millisecond/2, minFilesTime)
}

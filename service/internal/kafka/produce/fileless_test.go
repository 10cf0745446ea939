package produce

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
)

type newReplica struct {
	engine.Partition
	fileless bool
}

func (r newReplica) IsFileless() bool { return r.fileless }

func TestRequestSpendsHalfOfItsTimeoutOnNewFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isLate := func(p newReplica, acks int16, timeout int32, spent time.Duration) bool {
			return isLateForFiles(p, &kmsg.ProduceRequest{Acks: acks, TimeoutMillis: timeout}, time.Now().Add(-spent))
		}
		fileless := newReplica{fileless: true}
		require.False(t, isLate(fileless, -1, 10_000, 5*time.Second))
		require.True(t, isLate(fileless, -1, 10_000, 6*time.Second))
		require.False(t, isLate(fileless, -1, 0, time.Second))
		require.False(t, isLate(fileless, 0, 10_000, time.Hour), "a batch that nobody repeats is refused")
		require.False(t, isLate(newReplica{}, -1, 10_000, time.Hour))
	})
}

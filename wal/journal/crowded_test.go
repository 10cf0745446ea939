package journal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestFewDescriptorsCostNoSyncsOfFront(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs = 10
		r := newRig(t)
		r.options = Options{Sharing: Never, Descriptors: 4}
		r.start()
		defer r.stop()
		r.count(waltest.Sync, segment.FrontName)
		for n := range logs {
			r.fill(n, "a")
			time.Sleep(time.Millisecond) // or all logs write FRONT at once, and take descriptors before their syncs
		}
		time.Sleep(maxPause)
		require.Equal(t, 2*logs, r.disk.Matched()) // one creates it, and one names the segment
	})
}

package spin

import (
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// The holder yields now and then, so that the others give up trying, and park.
func TestMutexExcludes(t *testing.T) {
	var (
		m     Mutex
		all   sync.WaitGroup
		count int
	)
	for range 8 {
		all.Go(func() {
			for i := range 1000 {
				m.Lock()
				seen := count
				if i%16 == 0 {
					runtime.Gosched()
				}
				count = seen + 1
				m.Unlock()
			}
		})
	}
	all.Wait()
	require.Equal(t, 8000, count)
}

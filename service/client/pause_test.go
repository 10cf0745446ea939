package client

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// With -race, this ends the process if a pause of 0 starts a timer.
func TestWritersOfABubbleGoOnAtOnceSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() {
				for range 100_000 {
					pause(t.Context(), 0)
				}
			})
		}
		writers.Wait()
		require.Zero(t, time.Since(began))
	})
}

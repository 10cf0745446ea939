package chansync

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestContextEndsOnlyTheWaitForAMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		m := NewMutex()
		m.Lock()
		require.ErrorIs(t, m.LockContext(ctx), context.DeadlineExceeded)
		m.Unlock()
		for range 100 { // a select would choose at random
			require.NoError(t, m.LockContext(ctx))
			m.Unlock()
		}
	})
}

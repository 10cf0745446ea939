package detach

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestGroupBeginsNoWorkBesideAbandonedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		began, runs := time.Now(), make(chan struct{}, 10)
		for range 10 {
			err := g.Do(within(t, time.Second), func() error {
				runs <- struct{}{}
				time.Sleep(time.Hour)
				return nil
			})
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.Equal(t, 10*time.Second, time.Since(began))
		require.Len(t, runs, 1)
		g.Wait()
		require.Equal(t, time.Hour, time.Since(began))
		require.NoError(t, g.Do(within(t, time.Second), func() error { return nil }))
	})
}

func TestAdmitWaitsOnlyAtTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		for range MostAbandoned {
			require.NoError(t, g.Admit(within(t, time.Second)))
			g.Go(func() { time.Sleep(time.Hour) })
		}
		require.ErrorIs(t, g.Admit(within(t, time.Second)), context.DeadlineExceeded)
		require.NoError(t, g.Admit(t.Context()))
		g.Wait()
	})
}

func TestCallerStaysForItsOwnCodeAndNoLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, late := time.Now(), make(chan error)
		err := Run(within(t, time.Second), func(c *Caller) error {
			c.Notify(func() { time.Sleep(time.Minute) })
			late <- c.Do(func() error { return nil })
			return nil
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Minute, time.Since(began))
		require.ErrorIs(t, <-late, context.DeadlineExceeded)
	})
}

func TestPanicAndGoexitReachTheCaller(t *testing.T) {
	require.Panics(t, func() { _ = Run(t.Context(), func(*Caller) error { panic("in the work") }) })
	returned := make(chan bool, 1)
	go func() {
		defer close(returned)
		_ = Run(t.Context(), func(*Caller) error {
			runtime.Goexit()
			return nil
		})
		returned <- true
	}()
	require.False(t, <-returned)
}

func TestJobWaitsForAnAbandonedOneWithItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var jobs Jobs[string]
		began := time.Now()
		takes := func(d time.Duration) func(*Caller) error {
			return func(*Caller) error {
				time.Sleep(d)
				return nil
			}
		}
		require.ErrorIs(t, jobs.Do(within(t, time.Second), "a", takes(time.Hour)), context.DeadlineExceeded)
		require.Equal(t, time.Second+Grace, time.Since(began))
		require.NoError(t, jobs.Do(within(t, time.Second), "b", takes(time.Second+Grace/2)))
		require.NoError(t, jobs.Do(t.Context(), "a", takes(0)))
		require.Equal(t, time.Hour, time.Since(began))
		require.Empty(t, jobs.abandoned)
	})
}

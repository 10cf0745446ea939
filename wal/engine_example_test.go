package wal_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEngineOfTheExampleIsSafeForAnyGoroutine(t *testing.T) {
	const goroutines, rounds = 8, 10
	dir := t.TempDir()
	c, err := open(dir)
	require.NoError(t, err)
	var callers sync.WaitGroup
	for range goroutines {
		callers.Go(func() {
			for range rounds {
				assert.NoError(t, c.add("apples"))
				assert.NoError(t, c.snapshot())
			}
		})
	}
	callers.Wait()
	require.NoError(t, c.log.Close())

	c, err = open(dir)
	require.NoError(t, err)
	require.NoError(t, c.log.Close())
	require.Equal(t, map[string]int{"apples": goroutines * rounds}, c.Values)
}

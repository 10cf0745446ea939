package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
)

func TestStatusLooksPastAnEmptyMember(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{})
	empty, other := c.StartSpare(), c.StartSpare()
	c.Settle()
	shown := tidemark("status", "-s", empty.URL+","+d.server).ok(t)
	require.Contains(t, shown, "Coordinator")
	require.Contains(t, shown, empty.URL+" is empty")
	tidemark("status", "-s", empty.URL+","+other.URL).fails(t, exitError, `waits for "tidemark members add"`)
}

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
)

func TestOneAddRejoinsAClusterWithAllNewAddresses(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 3, engine.Cluster{})
	d.run("append", "before").ok(t)
	for _, s := range c.Members {
		s.Stop()
	}
	for _, s := range c.Members {
		s.PeerAddr = ""
		s.Restart()
	}
	require.Contains(t, d.run("status").stdout, "members add NAME NEWADDRESS")

	// The first server of the list is a itself, which learns nothing from this.
	require.Contains(t, d.run("members", "add", "a", c.Members[0].PeerAddr).ok(t), "a is at "+c.Members[0].PeerAddr)
	d.run("append", "after").ok(t)
	c.Settle()
	require.Equal(t, "before\nafter\n", d.run("read", "--values").ok(t))
}

func TestAddedLearnerHasTheLogsForAForcedPromotion(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 1, engine.Cluster{Manual: true})
	a, b := c.Members[0], c.StartSpare()
	d.run("logs", "create", "wide", "--partitions", "20").ok(t)
	piped(numbers(100), "append", "-s", a.URL, "--log", "wide", "-p", "19", "-f", "-").ok(t)

	d.run("members", "add", "b", b.PeerAddr, "--learner").ok(t)
	b.Isolate()
	tidemark("promote", "b", "--force", "-s", b.URL).ok(t)
	require.Equal(t, 100, strings.Count(tidemark("read", "--values", "-s", b.URL, "--log", "wide", "-p", "19").ok(t), "\n"))
}

func TestNewMemberIsAwaitedUntilItHasCaughtUp(t *testing.T) {
	for want, m := range map[string]*client.Member{
		"b does not answer at b:7070":           {Settled: true},
		"b copies the logs, and has a lag of 7": {Settled: true, Live: true, Behind: true, LagEntries: 7},
		"":                                      {Settled: true, Live: true, LagEntries: 7},
	} {
		m.Id, m.PeerAddress, m.Learner = "b", "b:7070", true
		require.Equal(t, want, joining(m)(&client.Status{Members: []*client.Member{m}}))
	}
}

func TestChangeWithoutProgressEndsAtItsTimeout(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{})
	d.run("members", "demote", "b").ok(t)
	c.Members[1].Stop()
	require.Eventually(t, func() bool { return len(c.Members[0].Engine.Peers()) == 1 }, time.Minute, engine.TickEvery)
	d.run("members", "promote", "b", "--timeout", "200ms").
		fails(t, exitError, "no progress for 200ms (--timeout): b does not answer", "The cluster goes on with the change.")
}

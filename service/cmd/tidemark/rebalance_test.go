package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
)

func TestLogsArePlacedRebalancedAndDrained(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{Rack: "r1"})
	d.note("logs", "create", "orders", "--partitions=3", "--replication-factor=2")
	for n := range 3 {
		d.run("append", "-l", "orders", "-p", fmt.Sprint(n), "kept").ok(t)
	}
	d.run("logs", "update", "orders", "--replication-factor=0").fails(t, exitError, "cannot go back to all members")
	d.run("members", "drain", "a").fails(t, exitError, "no other member to go to")
	d.run("members", "drain", "").fails(t, exitError, "is empty")
	d.run("rebalance", "--show", "--rate=1MiB").fails(t, exitError, "go neither")

	third := c.StartSpare()
	d.note("members", "add", "c", third.PeerAddr)
	d.note("rebalance", "--dry-run")
	d.note("rebalance", "--rate=50MiB", "--rate-only")
	d.run("rebalance", "--rate-only").fails(t, exitError, "needs --rate")
	d.note("rebalance", "--show")
	d.note("rebalance")
	d.note("members", "drain", "b", "--dry-run")
	d.note("members", "drain", "b")
	d.note("transfer", "b")
	c.Settle()
	// A move ends before its first replica has claimed the lead.
	thirdLeadsTwo := func() bool { return findMember(c.Members[0].Engine.Status(t.Context()), "c").GetLeads() == 2 }
	require.Eventually(t, thirdLeadsTwo, time.Minute, 10*time.Millisecond)
	d.note("status")
	d.note("rebalance", "--cancel")
	d.note("members", "remove", "a", "--dry-run")
	d.note("members", "remove", "a") // b gets the partitions back
	d.server = third.URL
	d.note("rebalance", "--show")
	golden(t, "rebalance.txt", d.text)

	require.Regexp(t, `LEADER +REPLICAS\ndefault .* all\n(orders .* (b,c|c,b)\n){3}$`, d.run("logs").ok(t))
	for n := range 3 {
		require.Equal(t, "kept\n", d.run("read", "--values", "-l", "orders", "-p", fmt.Sprint(n)).ok(t))
	}
}

func TestReplaceWaitsForTheCopiesOfPlacedLogs(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 3, engine.Cluster{})
	d.run("logs", "create", "orders", "--partitions=10", "--replication-factor=3").ok(t) // more than a member copies at a time
	c.Members[2].Wipe()
	d.run("members", "replace", "c").ok(t)
	require.Equal(t, "No moves.\n", d.run("rebalance", "--show").ok(t))
}

func TestAPlanOutlastsItsCommandUntilItIsCancelled(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{})
	d.run("logs", "create", "orders", "--replication-factor=1").ok(t)
	for range 8 {
		d.run("append", "-l", "orders", strings.Repeat("x", 520_000)).ok(t)
	}
	holder := c.Leader("orders", 0).Name()
	d.run("members", "drain", holder, "--rate=1KiB", "--timeout=300ms").
		fails(t, exitError, "no progress for 300ms (--timeout): the plan still has 1 move", "The cluster goes on with the moves.")
	require.Contains(t, d.run("status").stdout, `1; "tidemark rebalance --show" lists them`)
	require.Contains(t, d.run("rebalance", "--show", "--json").ok(t), `"from":["`+holder+`"]`)

	ctx, interrupt := context.WithCancel(t.Context())
	stderr := &interrupter{interrupt: interrupt}
	require.Equal(t, exitInterrupted, (&tool{ctx: ctx, stdout: io.Discard, stderr: stderr}).run([]string{"rebalance", "-s", d.server}))
	require.Regexp(t, `^Waiting: the plan still has 1 move(?s:.*)The cluster goes on with the moves`, stderr.text)

	require.Contains(t, d.run("rebalance", "--cancel").ok(t), "Cancelled 1 move and 1 drain.")
	require.Contains(t, d.run("rebalance", "--cancel", "--json").ok(t), `"cancelled":{"moves":0,"drains":0}`)
	d.run("rebalance").ok(t)
	require.Regexp(t, " "+holder+"\n$", d.run("logs", "--prefix=orders").ok(t))
}

// The test takes the steps of the advice, in their order.
func TestALogWithALostOnlyCopyIsMadeAnewAsTheStatusSays(t *testing.T) {
	t.Parallel()
	const partitions = 18 // so many begin without files
	c, d := startCluster(t, 1, engine.Cluster{})
	a := c.Members[0]
	dir := a.Options.Engine.Dir
	create := []string{"logs", "create", "orders", fmt.Sprint("--partitions=", partitions), "--replication-factor=1"}
	d.run(create...).ok(t)
	d.run("append", "--log=orders", "--partition=3", "kept").ok(t)
	a.Stop()
	require.NoError(t, os.Remove(filepath.Join(dir, "logs", "2", "votes-0")))
	a.Restart()
	c.Leader("orders", 3)

	for _, told := range []result{d.run("status"), tidemark("verify", dir)} {
		require.NotEqual(t, exitDone, told.code)
		require.Regexp(t, `(?s)No other member has a copy.*tidemark read --log LOG --partition N --json > FILE, or a damaged one with tidemark dump\.`+
			`.*tidemark logs delete LOG, create the log again, and fill it with tidemark append --log LOG --partition N --records -f FILE`, told.stdout)
		require.NotContains(t, told.stdout, "promote")
	}
	saved := d.run("read", "--log=orders", "--partition=3", "--json").ok(t)
	require.Empty(t, tidemark("dump", dir, "--log=orders", "--partition=4", "--json").stdout)
	d.run("logs", "delete", "orders").ok(t)
	d.run(create...).ok(t)
	piped(saved, "append", "--log=orders", "--partition=3", "--records", "-f", "-", "-s", d.server).ok(t)

	require.Equal(t, "kept\n", d.run("read", "--log=orders", "--partition=3", "--values").ok(t))
	d.run("append", "--log=orders", "--partition=4", "new").ok(t)
	require.Eventually(t, func() bool { return d.run("status").code == exitDone }, time.Minute, 10*time.Millisecond)
	tidemark("verify", dir).ok(t)
}

func TestARemovalThatWaitsSaysForWhatAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 3, engine.Cluster{})
	c.Members[2].Stop()
	d.run("members", "remove", "b", "--no-wait").ok(t)
	d.run("members", "remove", "b", "--timeout=1ms").fails(t, exitError, "b is leaving, and waits for ")
}

func TestALeavingVoterThatTheMajorityNeedsGetsNoAdviceToForce(t *testing.T) {
	status := &client.Status{LeaderId: "a", Members: []*client.Member{{Id: "a", Live: true}, {Id: "b", Live: true, Leaving: true, WaitsFor: "c"}, {Id: "c"}}}
	require.Equal(t, []string{"c does not answer", "the majority needs b: keep it running, and start the voters that are down"}, clusterProblems(status))
}

// interrupter is a user who presses Ctrl-C at the first line.
type interrupter struct {
	interrupt func()
	text      string
}

func (i *interrupter) Write(p []byte) (int, error) {
	i.text += string(p)
	i.interrupt()
	return len(p), nil
}

func TestToleranceCountsTheVotersOfTheMetaLogAndThePlacedLogs(t *testing.T) {
	status := &client.Status{MetaVoters: 5}
	for range 7 {
		status.Members = append(status.Members, &client.Member{Leads: 1, Replicas: 7})
	}
	require.Equal(t, "The cluster has 7 voters, and 2 of them may fail.", tolerance(status))
	status.Members[3].Replicas--
	require.Contains(t, tolerance(status), "as long as each partition keeps a majority")
}

func TestForcedPromotionSaysWhatItDoesNotCover(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{})
	d.run("logs", "create", "orders", "--partitions=2", "--replication-factor=1").ok(t)
	survivor := c.Leader("orders", 0)
	c.Others(survivor)[0].Stop()
	survivor.Options.Engine.Cluster.Manual = true
	survivor.Restart()

	out := tidemark("promote", survivor.Name(), "--force", "--dry-run", "-s", survivor.URL).ok(t)
	require.Regexp(t, `(?s)does not cover these partitions.*\norders +1\n`, out)
	require.NotRegexp(t, `orders +1 +offsets`, out)
}

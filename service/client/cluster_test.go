package client_test

import (
	"bytes"
	"context"
	"iter"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

// startCluster returns three members with the log "l". It makes the test parallel.
func startCluster(t *testing.T, member engine.Cluster) *servertest.Cluster {
	t.Parallel()
	members := servertest.StartCluster(t, 3, servertest.Options{Engine: engine.Options{Cluster: &member}})
	must(members.Coordinator().Engine.CreateLog("l", nil))
	members.Settle()
	return members
}

// requireEverywhere checks the log "l" on each member.
func requireEverywhere(t *testing.T, members *servertest.Cluster, want []string) {
	t.Helper()
	members.Settle()
	for _, s := range members.Members {
		must(connect(t, s.URL, nil).Log("l").Linearizable().Offsets(t.Context()))
		require.Equal(t, want, contents(t, s), s.Name())
	}
}

func TestAppendsOutliveTheirLeaderInOrder(t *testing.T) {
	for name, fault := range map[string][2]func(*servertest.Server){
		"stopped":  {(*servertest.Server).Stop, (*servertest.Server).Restart},
		"isolated": {(*servertest.Server).Isolate, (*servertest.Server).Rejoin},
	} {
		t.Run(name, func(t *testing.T) {
			members, values := startCluster(t, engine.Cluster{}), numbers(600)
			log := connect(t, members.URLs(), &client.Options{Producer: "p", BatchBytes: 100}).Log("l")
			put(t, log, values[0])
			leader := members.Leader("l", 0)
			putAsync(t, log, values[1:300]...)
			fault[0](leader)
			putAsync(t, log, values[300:]...)
			require.NoError(t, log.Flush(t.Context()))
			fault[1](leader)
			requireEverywhere(t, members, values)
		})
	}
}

func TestHandOverFailsNoAppendEvenWithoutIdempotence(t *testing.T) {
	members, values := startCluster(t, engine.Cluster{}), numbers(300)
	c := connect(t, members.Members[2].URL, &client.Options{NoIdempotence: true, BatchBytes: 100})
	for i, some := range slices.Collect(slices.Chunk(values, 100)) {
		putAsync(t, c.Log("l"), some...)
		to := members.Members[(i+1)%3].Name()
		require.Equal(t, to, must(c.TransferLeadership(t.Context(), to)).LeaderId)
	}
	require.NoError(t, c.Log("l").Flush(t.Context()))
	requireEverywhere(t, members, values)
}

func TestReadersLeaveAMemberThatIsCutOff(t *testing.T) {
	members := startCluster(t, engine.Cluster{})
	leader := members.Leader("l", 0)
	follower, writer := members.Others(leader)[0], connect(t, leader.URL, nil).Log("l")
	addresses := follower.URL + "," + leader.URL
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	next, stop := iter.Pull2(connect(t, addresses, nil).Log("l").Tail(ctx, client.From(0), &client.TailOptions{Heartbeat: 200 * time.Millisecond}))
	defer stop()
	for i, value := range numbers(4) {
		if i == 2 {
			follower.Isolate()
		}
		put(t, writer, value)
		r, err, _ := next()
		require.NoError(t, err)
		require.Equal(t, value, string(r.Value))
	}
	poller := connect(t, addresses, nil).Log("l").Stale()
	await(t, func() bool { return len(must(poller.Read(ctx, 2, nil)).Records) == 2 })
}

func TestGroupCallsFindTheCoordinator(t *testing.T) {
	members, ctx := startCluster(t, engine.Cluster{}), t.Context()
	first := members.Coordinator()
	c := connect(t, members.Others(first)[0].URL, nil)
	put(t, c.Log("l"), "0")
	require.NoError(t, c.CommitOffsets(ctx, "g", &client.GroupOffset{Log: "l", Offset: 1}))
	first.Stop()
	require.EqualValues(t, 1, must(c.FetchOffsets(ctx, "g"))[0].Offset)
	require.Len(t, must(c.ListGroups(ctx, "")), 1)
	require.NoError(t, c.DeleteGroup(ctx, "g"))
}

func TestCallsChangeTheMembers(t *testing.T) {
	members, ctx := startCluster(t, engine.Cluster{Manual: true}), t.Context()
	c, spare := connect(t, members.URLs(), nil), members.StartSpare()
	require.True(t, must(c.AddMember(ctx, &client.AddMemberRequest{Id: "d", PeerAddress: spare.PeerAddr, Learner: true})).Members[3].Learner)
	require.False(t, must(c.UpdateMember(ctx, &client.UpdateMemberRequest{Id: "d"})).Members[3].Learner)
	members.Settle()
	require.Equal(t, "b", must(c.Promote(ctx, &client.PromoteRequest{Id: "b"})).Status.LeaderId)
	must(c.RemoveMember(ctx, "d"))
	await(t, func() bool { return len(must(c.Status(ctx)).Members) == 3 })
	requireReason(t, reason.Invalid, errorOf(c.RemoveMember(ctx, "nobody")))
}

func TestReadThatMeetsDamageGoesOnElsewhere(t *testing.T) {
	members := startCluster(t, engine.Cluster{})
	put(t, connect(t, members.URLs(), nil).Log("l"), "precious")
	members.Settle()
	damaged := members.Others(members.Leader("l", 0))[0]
	path := must(damaged.Engine.Log("l")).Stats()[0].WAL.Segments()[0].Path
	await(t, func() bool { return bytes.Contains(must(os.ReadFile(path)), []byte("precious")) }) // the journal may delay that
	f := must(os.OpenFile(path, os.O_WRONLY, 0))
	must(f.WriteAt([]byte("P"), int64(bytes.Index(must(os.ReadFile(path)), []byte("precious")))))
	require.NoError(t, f.Close())

	page, err := connect(t, damaged.URL, nil).Log("l").Read(t.Context(), 0, nil)
	require.NoError(t, err)
	require.Equal(t, "precious", string(page.Records[0].Value))

	pinned := connect(t, damaged.URL, &client.Options{Pinned: true})
	await(t, func() bool { page, err = pinned.Log("l").Read(t.Context(), 0, nil); return err == nil }) // after the repair
	require.Equal(t, "precious", string(page.Records[0].Value))
}

func TestReadersSeeWhatAMemberHasMissed(t *testing.T) {
	members, ctx := startCluster(t, engine.Cluster{}), t.Context()
	leader := members.Leader("l", 0)
	follower := members.Others(leader)[0]
	follower.Isolate()
	put(t, connect(t, leader.URL, nil).Log("l"), "missed")
	open := func() *client.Log { return connect(t, follower.URL+","+leader.URL, nil).Log("l") }
	require.Zero(t, must(open().Stale().Offsets(ctx)).HighWatermark)

	var readers sync.WaitGroup
	readers.Go(func() { assert.EqualValues(t, 1, must(open().Offsets(ctx)).HighWatermark) })
	readers.Go(func() { assert.Len(t, must(open().Read(ctx, 0, nil)).Records, 1) })
	readers.Go(func() { assert.EqualValues(t, 1, must(open().OffsetAt(ctx, time.Now().Add(time.Hour)))) })
	readers.Wait()
}

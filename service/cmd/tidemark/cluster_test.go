package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// diary runs commands on a cluster. It collects some with their output, for a golden file.
type diary struct {
	t            *testing.T
	server, text string
}

func startCluster(t *testing.T, n int, member engine.Cluster) (*servertest.Cluster, *diary) {
	c := servertest.StartCluster(t, n, servertest.Options{Engine: engine.Options{Cluster: &member}, Server: server.Config{Version: "v1"}})
	return c, &diary{t: t, server: c.URLs()}
}

func (d *diary) run(args ...string) result { return tidemark(append(args, "-s", d.server)...) }

var unsteady = regexp.MustCompile(`127\.0\.0\.1:\d+|\b[a-z2-7]{26}\b|[\d.]+ (B|KiB|MiB)\b`)

func (d *diary) note(args ...string) {
	d.t.Helper()
	text := unsteady.ReplaceAllString("$ tidemark "+strings.Join(args, " ")+"\n"+d.run(args...).ok(d.t), "*")
	d.text += regexp.MustCompile(`(\S)  +`).ReplaceAllString(text, "$1  ") + "\n"
}

func TestMembersAreAddedChangedReplacedAndRemoved(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 1, engine.Cluster{})
	a, b, third := c.Members[0], c.StartSpare(), c.StartSpare()
	d.run("append", "one").ok(t)
	tidemark("status", "-s", b.URL).fails(t, exitError, `waits for "tidemark members add"`)
	tidemark("members", "add", "b", b.PeerAddr, "-s", b.URL).fails(t, exitError, "Set --server to the address of a member.")
	d.note("members", "add", "b", b.PeerAddr)
	d.note("members", "add", "c", third.PeerAddr, "--learner")
	d.note("members", "promote", "c")
	d.note("transfer", "b")
	c.Settle()
	d.note("status")
	d.note("logs")

	third.Wipe()
	d.note("members", "replace", "c")
	d.note("members", "demote", "c")
	d.note("members", "remove", "a") // the server that the command talks to
	<-a.Engine.Down()
	d.server = third.URL
	c.Settle()
	d.note("members")
	require.Equal(t, "one\n", d.run("read", "--values").ok(t))
	golden(t, "members.txt", d.text)

	d.run("members", "promote", "nobody").fails(t, exitError, "nobody")
	require.Contains(t, d.run("members", "promote", "c", "--no-wait", "--json").ok(t), `"id":"c"`)
}

func TestForcedPromotionPrintsWhatMayBeLost(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 2, engine.Cluster{Manual: true})
	a, b := c.Members[0], c.Members[1]
	d.note("members", "demote", "b")
	d.note("promote", "b")
	d.run("append", "0", "1").ok(t)
	c.Settle()
	a.Stop()
	tidemark("append", "-s", b.URL, "lost").ok(t)
	b.Stop()
	a.Restart()

	d.note("promote", "a", "--force", "--dry-run")
	d.note("promote", "a", "--force")
	golden(t, "promote.txt", d.text)

	// The printed steps work.
	b.Restart()
	d.run("members", "promote", "b").ok(t)
	saved, err := filepath.Glob(filepath.Join(b.Options.Engine.Dir, "*.diverged"))
	require.NoError(t, err)
	require.Len(t, saved, 1)
	d.run("append", "--records", "-f", saved[0]).ok(t)
	require.Equal(t, "0\n1\nlost\n", tidemark("read", "--values", "-s", a.URL).ok(t))
}

func TestDoubtfulOffsetsAreMarked(t *testing.T) {
	text := losses([]*client.Loss{{Log: "sure", FirstLost: 4, FirstDoubtful: 4}, {Log: "open", Partition: 1, FirstLost: 9, FirstDoubtful: 7}})
	require.Contains(t, text, "sure  0          offsets from 4 on\nopen  1          offsets from 9 on, and offsets 7 to 8 (*)\n\n(*) This member")
}

func TestStatusSaysWhyAClusterStands(t *testing.T) {
	const noMajority = "b does not answer; no majority: 1 of 2 voters up, and appends need 2; " +
		"start the voters that are down; if they run, read their logs, and run tidemark verify on this member; " +
		`if their peer addresses have changed, run "tidemark members add NAME NEWADDRESS" for each; ` +
		`if they are lost for good, restart a survivor with --elect manual, and see "tidemark promote NAME --force --dry-run"`
	for want, members := range map[string][]*client.Member{
		"":                  {{Live: true}, {Id: "b", Leaving: true}},
		"c does not answer": {{Live: true}, {Live: true}, {Id: "c"}},
		noMajority:          {{Live: true}, {Id: "b"}, {Live: true, Learner: true}},
		`c does not answer; start the promoted member, or choose another with "tidemark promote NAME"`: {{Live: true}, {Live: true}, {Id: "c", Promoted: true}},
	} {
		require.Equal(t, want, strings.Join(clusterProblems(&client.Status{LeaderId: "a", MetaVoters: 3, Members: members}), "; "))
	}
}

func TestSlowMembersAreNoLostMajority(t *testing.T) {
	status := &client.Status{LeaderId: "a", MetaVoters: 3, Members: []*client.Member{{Id: "a", Live: true}, {Id: "b", Slow: true, Promoted: true}, {Id: "c"}}}
	want := []string{"b answers slowly: check its load, its disk and the network", "c does not answer"}
	require.Equal(t, want, clusterProblems(status))
	require.Regexp(t, `b .* SLOW .*\nc .* DOWN`, memberTable(status))
	status.LeaderId = ""
	require.Equal(t, append(want, "no coordinator, so logs, groups and members cannot change"), clusterProblems(status))
}

func TestBadFlagsOfAMemberAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("certs", "dev", ".", "--members=a,b").ok(t)
	before := snapshot(t, ".")
	const member, beyond = "--name=a --peer-listen=127.0.0.1:0 ", "--name=a --peer-listen=:0 --peer-advertise=a.example:1 "
	for flags, want := range map[string]string{
		"--bootstrap":                                                 "no --peer-listen",
		"--elect=manual":                                              "no --peer-listen",
		"--peer-listen=127.0.0.1:0":                                   "needs --name",
		"--name=a --peer-listen=0.0.0.0:1":                            "set --peer-advertise",
		member + "--seeds=a=h:1,b=h:2":                                "got 2 servers, want 3 or more",
		member + "--seeds=a=h:1,b=h:2,a=h:3":                          "the name a twice",
		member + "--seeds=a=h:1,b=h:2,h:3":                            `--seeds: got "h:3"`,
		member + "--seeds=a=h:1 --bootstrap":                          "want one of them",
		member + "--rack=a/b":                                         `--rack is "a/b"`,
		member + "--replication-factor=1000":                          "--replication-factor is 1000",
		member + "--scrub-rate=fast":                                  "--scrub-rate",
		member + "--memory":                                           "needs --data",
		member + "--peer-ca=peer-ca.pem":                              "want all of",
		member + "--peer-advertise=0.0.0.0:1":                         "--peer-advertise: got",
		member + "--advertise=http://[::]:1":                          "--advertise: got",
		member + "--advertise=ftp://a:1":                              "--advertise: got",
		member + "--kafka-advertise=0.0.0.0:1":                        "--kafka-advertise",
		beyond:                                                        "--listen is on loopback",
		beyond + "--advertise=a.example:2":                            "could act as a member",
		beyond + "--advertise=a.example:2 --kafka-listen=127.0.0.1:0": "--kafka-listen is on loopback",
		member + "--peer-ca=peer-ca.pem --peer-cert=peer-b-cert.pem --peer-key=peer-b-key.pem": `want the member's name "a"`,
		member + "--peer-ca=ca.pem --peer-cert=peer-a-cert.pem --peer-key=peer-a-key.pem":      "want a certificate from a CA in ca.pem",
	} {
		for _, command := range []string{"serve ", "config check "} {
			tidemark(strings.Fields(command+flags)...).fails(t, exitError, want)
		}
	}
	require.Equal(t, before, snapshot(t, "."))
}

func TestListenersOnAllInterfacesAdvertiseTheHostOfThePeerAddress(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func(flags string) string {
		return tidemark(strings.Fields("config check --name=a --insecure --allow-anonymous --kafka-allow-anonymous --peer-allow-anonymous --peer-listen=:1 --peer-advertise=a.example:4 --listen=:2 " + flags)...).ok(t)
	}
	require.Contains(t, check("--kafka-listen=:3"), "send clients to http://a.example:2, and Kafka clients to a.example:3\n")
	require.Contains(t, check(""), "send clients to http://a.example:2\n")
	require.Contains(t, check("--advertise=b:5 --kafka-advertise=c:6"), "send clients to http://b:5, and Kafka clients to c:6\n")
}

// serveMember runs serve as a member with peer TLS, with its files in dir.
func serveMember(t *testing.T, dir, name string, args ...string) (s summary, stop func() int) {
	stdout, stop := background(t, nil, append([]string{
		"serve", "--json", "--name", name, "--data", dir + name,
		"--listen", ports.Reserve(t), "--kafka-listen", ports.Reserve(t), "--peer-listen", ports.Reserve(t),
		"--peer-ca", dir + "peer-ca.pem", "--peer-cert", dir + "peer-" + name + "-cert.pem", "--peer-key", dir + "peer-" + name + "-key.pem",
	}, args...)...)
	require.NoError(t, json.Unmarshal([]byte(until(t, stdout, "}")), &s))
	return s, stop
}

func leaderSeenBy(t *testing.T, url string) string {
	c, err := client.New(url, &client.Options{Pinned: true})
	require.NoError(t, err)
	defer c.Close()
	status, err := c.Status(t.Context()) // ListLogs would wait for an election
	require.NoError(t, err)
	return status.LeaderId
}

func TestOneServerGrowsIntoThreeAndHandsOverWhenItStops(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/"
	tidemark("certs", "dev", dir, "--members=a,b,c").ok(t)
	_, url, stop := serve(t, "--data", dir+"a")
	tidemark("append", "-s", url, "old").ok(t)
	stop()

	a, stopA := serveMember(t, dir, "a", "--bootstrap")
	b, _ := serveMember(t, dir, "b")
	c, _ := serveMember(t, dir, "c")
	tidemark("members", "add", "-s", a.URL, "b", b.Peer).ok(t)
	tidemark("members", "add", "-s", a.URL, "c", c.Peer).ok(t)
	tidemark("transfer", "-s", a.URL, "a").ok(t)
	require.Equal(t, exitDone, stopA())

	// Without the handover, both would name a until their election timeout.
	require.Regexp(t, "b|c", leaderSeenBy(t, b.URL)+leaderSeenBy(t, c.URL))
	tidemark("append", "-s", c.URL, "--expect=1", "new").ok(t)
	for _, command := range [][]string{{"serve", "--listen=127.0.0.1:0"}, {"config", "check"}} {
		tidemark(append(command, "--data", dir+"a")...).fails(t, exitError, "--peer-listen")
	}
}

func TestRemovedMemberEndsWithAnError(t *testing.T) {
	t.Parallel()
	_, d := startCluster(t, 1, engine.Cluster{})
	dir := t.TempDir()
	stdout, stop := background(t, nil, "serve", "--listen=127.0.0.1:0", "--peer-listen", ports.Reserve(t), "--name=b", "--data", dir)
	add := regexp.MustCompile(`tidemark (members add) --server ADDRESS (b \S+)`).FindStringSubmatch(until(t, stdout, "Ctrl-C"))
	require.NotNil(t, add)
	d.run(strings.Fields(add[1] + " " + add[2])...).ok(t)
	d.run("members", "remove", "b").ok(t)
	for stdout.Scan() {
	}
	require.Equal(t, exitError, stop())
}

func TestDamagedReplicaWithoutPeersShowsTheRemedy(t *testing.T) {
	t.Parallel()
	args := []string{"--peer-listen=127.0.0.1:0", "--name=a", "--data", t.TempDir()}
	_, _, stop := serve(t, args[1:]...) // a cluster of one begins as a single server
	stop()
	_, url, stop := serve(t, append(args, "--bootstrap")...)
	for _, value := range []string{"needle", "later"} {
		tidemark("append", "-s", url, value).ok(t)
	}
	stop()
	segments, _ := filepath.Glob(filepath.Join(args[3], "logs/1/0/wal/*"))
	for _, path := range segments {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		write(t, path, strings.Replace(string(data), "needle", "noodle", 1))
	}
	_, url, _ = serve(t, args...)
	require.Eventually(t, func() bool { return strings.Contains(tidemark("status", "-s", url).stdout, "walctl repair") }, time.Minute, engine.TickEvery)
	response, err := http.Get(url + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	metrics, _ := io.ReadAll(response.Body)
	require.Contains(t, string(metrics), "tidemark_incomplete_replicas 1\n")
	require.Contains(t, string(metrics), `tidemark_partition_ok{log="default",partition="0"} 0`)
}

func TestFailedMemberEndsEvenIfItsDiskHangs(t *testing.T) {
	t.Parallel()
	c, d := startCluster(t, 1, engine.Cluster{})
	b := c.StartSpare()
	d.run("members", "add", "b", b.PeerAddr).ok(t)
	d.run("members", "remove", "b").ok(t)

	require.ErrorIs(t, awaitEnd(b.Engine, make(chan error), func() {}), engine.ErrRemoved)
}

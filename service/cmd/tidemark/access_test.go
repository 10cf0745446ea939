package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/ports"
)

const adminOnly = `{"rules": [{"principals": ["user:admin"], "actions": ["*"], "logs": ["*"], "effect": "allow"}]}`

const allowAll = `{"rules": [{"principals": ["*"], "actions": ["*"], "logs": ["*"], "effect": "allow"}]}`

func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestEachRemedyOfARefusedPortWorks(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("certs", "dev", ".", "--members=a").ok(t)
	tidemark("token", "admin", "--tokens=tokens").ok(t)
	const tls, member = " --tls-cert=server.pem --tls-key=server-key.pem", "--name=a --peer-listen=127.0.0.1:1 "
	const peerTLS = "--peer-cert=peer-a-cert.pem --peer-key=peer-a-key.pem --peer-ca=peer-ca.pem"
	clients, peers := []string{"--tokens=tokens", "--allow-anonymous"}, []string{peerTLS, "--peer-allow-anonymous"}
	for flags, remedies := range map[string][]string{
		"--listen=:1 --tokens=tokens":       {tls, "--insecure"},
		"--listen=:1" + tls:                 append(clients, "--client-ca=ca.pem"),
		"--listen=:1 --insecure":            clients,
		"--insecure":                        clients,
		"--kafka-listen=:1" + tls:           {"--tokens=tokens", "--kafka-allow-anonymous"},
		"--kafka-advertise=k:1":             {"--tokens=tokens", "--kafka-allow-anonymous"},
		member + "--advertise=a.example:2":  {"--allow-anonymous"},
		member + "--tokens=tokens":          peers,
		member + "--client-ca=ca.pem" + tls: peers,
		member + "--peer-advertise=a.example:1 --insecure --listen=:2 --allow-anonymous": peers,
	} {
		check := func(more string) result { return tidemark(strings.Fields("config check " + flags + " " + more)...) }
		for _, remedy := range remedies {
			flag, _, _ := strings.Cut(strings.TrimSpace(remedy), "=")
			check("").fails(t, exitError, flag)
			check(remedy).ok(t)
		}
	}
}

func TestOneCAForClientsAndMembersIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("certs", "dev", ".", "--members=a").ok(t)
	clients, err := os.ReadFile("ca.pem")
	require.NoError(t, err)
	members, err := os.ReadFile("peer-ca.pem")
	require.NoError(t, err)
	write(t, "both.pem", string(clients)+string(members))
	flags := strings.Fields("--name=a --peer-listen=127.0.0.1:0 --tls-cert=server.pem --tls-key=server-key.pem --peer-cert=peer-a-cert.pem --peer-key=peer-a-key.pem")
	refused(t, "a client could act as a member", append(flags, "--client-ca=both.pem", "--peer-ca=peer-ca.pem")...)
	refused(t, "a client could act as a member", append(flags, "--client-ca=ca.pem", "--peer-ca=both.pem")...)
}

func TestAServerWithoutTokensRefusesAToken(t *testing.T) {
	t.Parallel()
	token := write(t, t.TempDir()+"/token", "tidemark_SOMETHING")
	_, url, _ := serve(t, "--memory")
	tidemark("append", "-s", url, "--token-file", token, "x").fails(t, exitError, "this server has no --tokens")
	_, url, _ = serve(t, "--memory", "--allow-anonymous")
	tidemark("append", "-s", url, "--token-file", token, "x").ok(t)
}

// guardedCluster has members with peer certificates, whose flags for clients change at restarts.
type guardedCluster struct {
	t       *testing.T
	dir     string
	address map[string][]string // the flags with the ports of each member
	running map[string]summary
	stop    map[string]func() int

	tokens, acl, asAdmin string // flags
}

func newGuardedCluster(t *testing.T) *guardedCluster {
	dir := t.TempDir() + "/"
	tidemark("certs", "dev", dir, "--members=a,b,c").ok(t)
	c := &guardedCluster{t: t, dir: dir, address: map[string][]string{}, running: map[string]summary{}, stop: map[string]func() int{}}
	c.tokens = "--tokens=" + dir + "tokens"
	c.acl = "--acl=" + write(t, dir+"acl", adminOnly)
	c.asAdmin = "--token-file=" + write(t, dir+"admin", tidemark("token", "admin", c.tokens).ok(t))
	for _, name := range []string{"a", "b", "c"} {
		c.address[name] = []string{
			"--name", name, "--data", dir + name, "--listen", ports.Reserve(t), "--kafka-listen=off", "--peer-listen", ports.Reserve(t),
			"--peer-ca", dir + "peer-ca.pem", "--peer-cert", dir + "peer-" + name + "-cert.pem", "--peer-key", dir + "peer-" + name + "-key.pem",
		}
	}
	return c
}

// start stops the member first, if it runs.
func (c *guardedCluster) start(name string, flags ...string) {
	if stop := c.stop[name]; stop != nil {
		stop()
	}
	stdout, stop := background(c.t, nil, slices.Concat([]string{"serve", "--json"}, c.address[name], flags)...)
	var s summary
	require.NoError(c.t, json.Unmarshal([]byte(until(c.t, stdout, "}")), &s))
	c.running[name], c.stop[name] = s, stop
}

// at runs a command with one member as its server.
func (c *guardedCluster) at(name string, args ...string) result {
	return tidemark(append(args, "-s", c.running[name].URL)...)
}

// awaitStatus waits until the status has that exit code and that text.
func (c *guardedCluster) awaitStatus(name string, code int, text string, flags ...string) {
	c.t.Helper()
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		r := c.at(name, append([]string{"status"}, flags...)...)
		require.Equal(t, code, r.code, r.stdout+r.stderr)
		require.Contains(t, r.stdout+r.stderr, text)
	}, time.Minute, 20*time.Millisecond)
}

func TestAMemberCannotLoseItsGuards(t *testing.T) {
	t.Parallel()
	c := newGuardedCluster(t)
	c.start("a", "--bootstrap", c.tokens, c.acl)
	for want, flags := range map[string][]string{"would serve its logs to anyone": nil, "would let each caller do everything": {c.tokens}} {
		c.start("b", flags...)
		c.at("a", "members", "add", "b", c.running["b"].Peer, c.asAdmin).fails(t, exitError, want)
	}
	c.start("b", c.tokens, c.acl)
	c.at("a", "members", "add", "b", c.running["b"].Peer, c.asAdmin).ok(t)

	// It needs no other member to know.
	c.stop["b"]()
	c.stop["a"]()
	start := func(flags ...string) result {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		return runWith(ctx, nil, slices.Concat([]string{"serve"}, c.address["b"], flags)...)
	}
	check := func(flags ...string) result {
		return tidemark(slices.Concat([]string{"config", "check"}, c.address["b"], flags)...)
	}
	for _, try := range []func(...string) result{start, check} {
		try().fails(t, exitError, "has demanded credentials", "has had an ACL")
		try(c.tokens).fails(t, exitError, "has had an ACL")
		try(c.tokens, "--allow-anonymous").fails(t, exitError, "has had an ACL")
	}
	check("--allow-anonymous", "--acl", write(t, c.dir+"public", strings.Replace(adminOnly, "user:admin", "anonymous", 1))).ok(t)
}

func TestAMemberGivesUpOnlyAnACLThatAllowsEverything(t *testing.T) {
	t.Parallel()
	c := newGuardedCluster(t)
	awaitCheck := func(code int) result {
		var r result
		eventually(t, "the verdict", func() bool {
			r = tidemark(slices.Concat([]string{"config", "check", c.tokens}, c.address["a"])...)
			return r.code == code
		})
		return r
	}
	write(t, c.dir+"acl", allowAll)
	c.start("a", "--bootstrap", c.tokens, c.acl)
	awaitCheck(exitDone)

	write(t, c.dir+"acl", adminOnly)
	advice := awaitCheck(exitError).stderr
	c.stop["a"]()
	write(t, c.dir+"acl", advice[strings.Index(advice, "{"):strings.LastIndex(advice, "}")+1])
	c.start("a", c.tokens, c.acl)
	c.start("a", c.tokens)
}

func TestConfigCheckNamesAKeptBootstrapBesideABadFile(t *testing.T) {
	t.Parallel()
	c := newGuardedCluster(t)
	c.start("a", "--bootstrap")
	c.start("b")
	c.at("a", "members", "add", "b", c.running["b"].Peer).ok(t)
	tidemark(slices.Concat([]string{"config", "check", "--bootstrap", "--tokens=missing"}, c.address["a"])...).
		fails(t, exitError, "tokens file missing", "Remove --bootstrap")
}

func TestAnOpenMemberBesideAGuardedOneServesNobody(t *testing.T) {
	t.Parallel()
	c := newGuardedCluster(t)
	beginSingle(t, c.dir+"a")
	c.start("a", "--bootstrap")
	c.at("a", "append", "secret").ok(t)
	c.start("b", c.tokens)
	c.at("a", "members", "add", "b", c.running["b"].Peer, "--no-wait").ok(t)

	c.awaitStatus("a", exitError, "the member b demands credentials")
	c.at("a", "read").fails(t, exitError, "UNAUTHENTICATED")
	ready, err := http.Get(c.running["a"].URL + "/readyz")
	require.NoError(t, err)
	ready.Body.Close()
	require.Equal(t, http.StatusServiceUnavailable, ready.StatusCode)

	c.start("a", c.tokens)
	c.awaitStatus("a", exitDone, "good", c.asAdmin)
}

func TestAClusterTurnsAuthenticationOnWithoutDowntime(t *testing.T) {
	t.Parallel()
	c := newGuardedCluster(t)
	c.start("a", "--bootstrap")
	for _, name := range []string{"b", "c"} {
		c.start(name)
		c.at("a", "members", "add", name, c.running[name].Peer).ok(t)
	}
	servers := "--server=" + c.running["a"].URL + "," + c.running["b"].URL + "," + c.running["c"].URL
	var want string
	roll := func(difference string, client []string, flags ...string) {
		for _, name := range []string{"a", "b", "c"} {
			c.stop[name]()
			tidemark(append([]string{"append", servers, "without " + name}, client...)...).ok(t)
			c.start(name, flags...)
			if name == "a" {
				c.awaitStatus("b", exitError, difference, client...)
			}
			tidemark(append([]string{"append", servers, "with " + name}, client...)...).ok(t)
			want += fmt.Sprintf("without %s\nwith %[1]s\n", name)
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				ready, err := http.Get(c.running[name].URL + "/readyz")
				require.NoError(t, err)
				ready.Body.Close()
				require.Equal(t, http.StatusOK, ready.StatusCode)
			}, time.Minute, 20*time.Millisecond)
		}
		c.awaitStatus("b", exitDone, "good", client...)
	}
	roll("the members differ in their tokens", nil, c.tokens, "--allow-anonymous")
	roll("the members differ in their ACL", []string{c.asAdmin}, c.tokens, c.acl)

	require.Equal(t, want, tidemark("read", "--values", servers, c.asAdmin).ok(t))
	for name := range c.running {
		c.at(name, "read").fails(t, exitError, "UNAUTHENTICATED")
	}
}

func TestTheStatusNamesAMemberWithOtherTokens(t *testing.T) {
	t.Parallel()
	c := newGuardedCluster(t)
	lines, err := os.ReadFile(c.dir + "tokens")
	require.NoError(t, err)
	copied := write(t, c.dir+"copy", "# a comment is no difference\r\n"+string(lines))
	c.start("a", "--bootstrap", c.tokens)
	c.start("b", "--tokens", copied)
	c.at("a", "members", "add", "b", c.running["b"].Peer, c.asAdmin).ok(t)
	c.awaitStatus("a", exitDone, "good", c.asAdmin)

	tidemark("token", "ann", "--tokens", copied).ok(t)
	c.awaitStatus("a", exitError, "the members differ in their tokens", c.asAdmin)
}

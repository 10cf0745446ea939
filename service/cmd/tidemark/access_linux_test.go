package main

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/cluster"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// outside is an address of the test's own network namespace that is not loopback.
const outside = "192.0.2.1"

// accessChoices has the alternatives for each part of a configuration. A flag with a file finds it in the working directory.
var accessChoices = [][]string{
	{"--listen=127.0.0.1:0", "--listen=:0", "--listen=127.0.0.1:0 --advertise=a.example:1"},
	{"--kafka-listen=off", "--kafka-listen=127.0.0.1:0", "--kafka-listen=:0", "--kafka-listen=127.0.0.1:0 --kafka-advertise=a.example:2"},
	{"", "--insecure", "--tls-cert=server.pem --tls-key=server-key.pem"},
	{"", "--tokens=tokens", "--client-ca=ca.pem", "--tokens=tokens --client-ca=ca.pem"},
	{"", "--acl=admin.json", "--acl=public.json"},
	{"", "--allow-anonymous"},
	{"", "--kafka-allow-anonymous"},
	{"--memory", "--peer-listen=127.0.0.1:0", "--peer-listen=" + outside + ":0"},
	{"", "--peer-allow-anonymous", "--peer-cert=peer-a-cert.pem --peer-key=peer-a-key.pem --peer-ca=peer-ca.pem"},
}

// setup is one combination of accessChoices.
type setup string

func allSetups() []setup {
	all := []setup{""}
	for _, choices := range accessChoices {
		var longer []setup
		for _, s := range all {
			for _, choice := range choices {
				longer = append(longer, s+" "+setup(choice))
			}
		}
		all = longer
	}
	return all
}

func (s setup) has(flags ...string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { return strings.Contains(string(s), " "+flag) })
}

// rights are what a caller without credentials gets.
type rights struct{ Read, Append, Monitor, Kafka, Peer bool }

// granted states the rule of the manual, and shares no code with the server.
func (s setup) granted() (r rights) {
	checks := s.has("--tokens", "--client-ca")
	api := s.has("--allow-anonymous") || !checks && !s.has("--listen=:", "--advertise", "--insecure")
	kafka := s.has("--kafka-allow-anonymous") || !checks && !s.has("--kafka-listen=:", "--kafka-advertise")
	r.Read = api && !s.has("--acl=admin")
	r.Append = api && !s.has("--acl")
	r.Monitor = r.Append
	r.Kafka = kafka && !s.has("--acl=admin", "--kafka-listen=off")
	r.Peer = s.has("--peer-allow-anonymous") || s.has("--peer-listen=127") && !checks && !s.has("--acl", "--peer-cert")
	return r
}

// The scale ci starts each combination that "config check" accepts. A lower one starts a sample.
func TestACallerWithoutCredentialsGetsOnlyWhatAFlagGrants(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	tidemark("certs", "dev", ".", "--members=a").ok(t)
	tidemark("token", "admin", "--tokens=tokens").ok(t)
	write(t, "admin.json", adminOnly)
	write(t, "public.json", `{"rules": [{"principals": ["anonymous"], "actions": ["read"], "logs": ["*"], "effect": "allow"}]}`)

	setups := allSetups()
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(setups), func(i, j int) { setups[i], setups[j] = setups[j], setups[i] })
	setups = setups[:scale.Pick(t, 100, 400, len(setups), len(setups))]
	var grammar commands
	parser := newParser(&grammar, onlyCommandOf([]string{"serve"})...)
	started := 0
	for _, s := range setups {
		args := append([]string{"serve", "--json"}, strings.Fields(string(s))...)
		if s.has("--peer-listen") {
			args = append(args, "--name=a", "--data="+strconv.Itoa(started), "--bootstrap")
		}
		_, err := parser.Parse(args)
		require.NoError(t, err)
		if _, err := grammar.Serve.load(io.Discard); err != nil {
			continue
		}
		data := strconv.Itoa(started)
		started++
		t.Run(data, func(t *testing.T) {
			t.Parallel()
			defer os.RemoveAll(data)
			if s.has("--peer-listen") {
				beginSingle(t, data)
			}
			stdout, stop := background(t, nil, append(args, "--log-level=error")...)
			defer stop()
			var server summary
			require.NoError(t, json.Unmarshal([]byte(until(t, stdout, "}")), &server))
			require.Equal(t, s.granted(), s.tryAsStranger(t, server), s)
		})
	}
	require.Greater(t, started, len(setups)/20)
	t.Logf("%d of %d combinations start", started, len(setups))
}

func (s setup) tryAsStranger(t *testing.T, server summary) (r rights) {
	// at returns the most distant address that reaches a listener.
	at := func(listener, everywhere string) string {
		_, port, err := net.SplitHostPort(listener)
		require.NoError(t, err)
		if s.has(everywhere) {
			return net.JoinHostPort(outside, port)
		}
		return net.JoinHostPort("127.0.0.1", port)
	}
	var secure *tls.Config
	scheme := "http://"
	if s.has("--tls-cert") {
		secure, scheme = &tls.Config{InsecureSkipVerify: true}, "https://"
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: secure}}
	defer web.CloseIdleConnections()
	ask := func(method, path, body string) (status int, answer []byte) {
		request, err := http.NewRequest(method, scheme+at(server.Listen, "--listen=:")+path, strings.NewReader(body))
		require.NoError(t, err)
		response, err := web.Do(request)
		require.NoError(t, err)
		defer response.Body.Close()
		answer, _ = io.ReadAll(response.Body)
		return response.StatusCode, answer
	}
	may := func(method, path, body string) bool {
		status, answer := ask(method, path, body)
		for end := time.Now().Add(time.Minute); status == http.StatusServiceUnavailable && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond) // a member listens before its partitions have a leader
			status, answer = ask(method, path, body)
		}
		require.Contains(t, []int{200, 201, 401, 403}, status, "%s: %s", s, answer)
		return status < 400
	}
	r.Append = may("POST", "/v1/logs/default/records", "x")
	r.Read = may("GET", "/v1/logs/default/records", "")
	r.Monitor = may("GET", "/metrics", "") || may("GET", "/v1/status", "")
	if server.Kafka != "" {
		r.Kafka = seesATopic(t, at(server.Kafka, "--kafka-listen=:"), secure)
	}
	if server.Peer != "" {
		r.Peer = answersAsToAMember(t, server.Peer)
	}
	return r
}

func seesATopic(t *testing.T, address string, secure *tls.Config) bool {
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close()
	if secure != nil {
		conn = tls.Client(conn, secure)
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 4
	_, err = conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, request, 1))
	require.NoError(t, err)
	var size uint32
	if binary.Read(conn, binary.BigEndian, &size) != nil { // the server hangs up on a stranger
		return false
	}
	frame := make([]byte, size)
	_, err = io.ReadFull(conn, frame)
	require.NoError(t, err)
	response := request.ResponseKind().(*kmsg.MetadataResponse)
	require.NoError(t, response.ReadFrom(frame[4:]))
	return len(response.Topics) > 0
}

func answersAsToAMember(t *testing.T, address string) bool {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	network := cluster.New(cluster.Config{Listener: listener})
	defer network.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	identify := &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Identify{Identify: new(peerpb.Identify)}}
	response, _ := network.Call(ctx, &pb.Peer{Name: "a", PeerAddress: address}, identify)
	return response.GetIdentify() != nil
}

// inOwnNetwork reports whether the process has a network namespace for the test. If not, it runs the test in
// such a process, with a working directory of its own.
func inOwnNetwork(t *testing.T) bool {
	const inside = "IN_OWN_NETWORK"
	if os.Getenv(inside) != "" {
		raiseInterfaces(t)
		return true
	}
	t.Parallel()
	need.Command(t, "unshare", "--user", "--map-root-user", "--net", "true")
	child := exec.Command("unshare", "--user", "--map-root-user", "--net", os.Args[0], "-test.v", "-test.parallel=8", "-test.run=^"+t.Name()+"$", "-scale="+scale.Of(t).String())
	child.Dir = t.TempDir()
	child.Env = append(os.Environ(), inside+"=true")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS")
	t.Log(regexp.MustCompile(`\d+ of \d+ combinations start`).FindString(string(out)))
	return false
}

// raiseInterfaces turns loopback on, and gives it the address outside too.
func raiseInterfaces(t *testing.T) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	require.NoError(t, err)
	defer unix.Close(socket)
	up, err := unix.NewIfreq("lo")
	require.NoError(t, err)
	up.SetUint16(unix.IFF_UP)
	require.NoError(t, unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, up))
	alias, err := unix.NewIfreq("lo:1")
	require.NoError(t, err)
	require.NoError(t, alias.SetInet4Addr(net.ParseIP(outside).To4()))
	require.NoError(t, unix.IoctlIfreq(socket, unix.SIOCSIFADDR, alias))
}

package kafka_test

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestWhatIsNotSupportedGetsKafkasOwnError(t *testing.T) {
	r := simulate(t)
	w := r.dial()
	w.send(&kmsg.ApiVersionsRequest{Version: 5})
	versions := w.receive(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse)
	requireCode(t, kerr.UnsupportedVersion, versions.ErrorCode)
	require.Equal(t, []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.ApiVersions.Int16(), MaxVersion: 4}}, versions.ApiKeys)

	requireCode(t, kerr.UnsupportedVersion, w.ask(new(kmsg.ShareGroupHeartbeatRequest)).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode)

	w.send(&kmsg.ProduceRequest{Version: 13}) // its response has no field for an error
	w.requireClosed()
}

func TestAnotherProtocolIsClosed(t *testing.T) {
	r := simulate(t)
	for _, greeting := range []string{"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x02\x00\x01\x00", "\x00\x00\x00\x02\x00\x03"} {
		w := r.dial()
		w.Write([]byte(greeting))
		w.requireClosed()
	}
	r.awaitMetric(`tidemark_rejected_total{reason="INVALID"}`, 3)
}

func TestAStalledClientLosesItsConnectionAndItsMemory(t *testing.T) {
	r := simulate(t)
	r.http("POST", "/v1/logs/default/records", "", strings.Repeat("x", 1<<20))
	r.Options.Server.Limits.Stall = 200 * time.Millisecond // only now: a busy machine can stall an honest client too
	r.Restart()

	big := producing("default", batchOf(strings.Repeat("x", 1<<20)))
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, big, 0)
	half := r.dial()
	half.Write(frame[:len(frame)/2])
	half.requireClosed()

	deaf := r.dial()
	deaf.send(slices.Repeat([]kmsg.Request{fetching("default", 0)}, 50)...)
	r.awaitMetric(`tidemark_rejected_total{reason="STALLED"}`, 2)
	r.awaitMetric("tidemark_request_memory_bytes", 0)
	r.awaitMetric("tidemark_answer_memory_bytes", 0)
}

func TestARequestThatLacksOneByteStalls(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.Limits.Stall = 200 * time.Millisecond })
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, producing("default", batchOf("x")), 0)
	for _, size := range []int{5, len(frame) - 1} { // within the length and the key, and within the rest
		w := r.dial()
		w.Write(frame[:size])
		w.requireClosed()
	}
	r.awaitMetric(`tidemark_rejected_total{reason="STALLED"}`, 2)
}

func TestALargeRequestWaitsWhileMemoryIsShort(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.Limits.RequestBytes = 1 << 20 })
	big := producing("default", batchOf(strings.Repeat("x", 300<<10)))
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, big, 0)
	hogs := []*wire{r.dial(), r.dial()}
	for i, hog := range hogs {
		hog.Write(frame[:len(frame)-1])
		booked := func() bool { return r.metric("tidemark_request_memory_bytes") >= float64((i+1)*(len(frame)-4)) }
		require.Eventually(t, booked, forever, time.Millisecond)
	}
	w := r.dial()
	go w.Write(frame)
	r.dial().put("default", batchOf("a small request goes first"))
	hogs[0].Close()
	hogs[1].Close()
	require.EqualValues(t, 1, produced(w.receive(big)).BaseOffset)
}

func TestBothListenersShareTheLimitOnConnections(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.Limits.Connections = 1 })
	w := r.dial()
	w.ask(describing())
	web, err := http.Get(r.URL + "/v1/logs")
	require.NoError(t, err)
	web.Body.Close()
	require.Equal(t, http.StatusServiceUnavailable, web.StatusCode)
}

// fortress is a server with TLS, client certificates, tokens and an ACL. The user that is named like
// an action may do that on all logs.
type fortress struct {
	*rig
	ca     *devcert.CA
	tokens map[string]string
}

var actions = []string{"append", "read", "trim", "admin", "monitor"}

func fortify(t *testing.T) *fortress {
	f, dir := &fortress{tokens: map[string]string{}}, t.TempDir()
	write := func(name, content string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
		return filepath.Join(dir, name)
	}
	f.ca, _ = devcert.NewCA()
	certificate, _ := f.ca.Issue(devcert.Localhost())
	lines, rules := "", `{"principals":["spiffe://dev/app"],"actions":["append"],"logs":["*"],"effect":"allow"}`
	for _, name := range append(actions, "cluster") {
		token, line := servertest.Token(t, name)
		f.tokens[name], lines = token, lines+line+"\n"
		rules += `,{"principals":["user:` + name + `"],"actions":["` + name + `"],"logs":["*"],"effect":"allow"}`
	}
	pair := write("server.pem", string(certificate.CertPEM)+string(certificate.KeyPEM))
	f.rig = simulate(t, func(o *servertest.Options) {
		o.Server.AutoCreate = true
		o.Auth = auth.Config{
			CertFile: pair, KeyFile: pair, ClientCAFile: write("ca.pem", string(f.ca.CertPEM)),
			TokensFile: write("tokens", lines), ACLFile: write("acl.json", `{"rules":[`+rules+`]}`),
		}
	})
	return f
}

func (f *fortress) secure(certificates ...tls.Certificate) *wire {
	w := f.dial()
	w.Conn = tls.Client(w.Conn, &tls.Config{RootCAs: f.ca.Pool(), ServerName: "localhost", Certificates: certificates})
	return w
}

func (w *wire) logIn(user, token string) error {
	shaken := w.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}).(*kmsg.SASLHandshakeResponse)
	if shaken.ErrorCode != 0 {
		return kerr.ErrorForCode(shaken.ErrorCode)
	}
	answer := w.ask(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00" + user + "\x00" + token)})
	return kerr.ErrorForCode(answer.(*kmsg.SASLAuthenticateResponse).ErrorCode)
}

func (f *fortress) as(user string) *wire {
	w := f.secure()
	require.NoError(f.t, w.logIn(user, f.tokens[user]))
	return w
}

func TestAStrangerGetsNothingButVersionsAndSASL(t *testing.T) {
	f := fortify(t)
	w := f.secure()
	requireCode(t, nil, w.ask(new(kmsg.ApiVersionsRequest)).(*kmsg.ApiVersionsResponse).ErrorCode)
	w.send(describing())
	w.requireClosed()

	w = f.secure()
	requireCode(t, kerr.SaslAuthenticationFailed, w.ask(fetching("default", 0)).(*kmsg.FetchResponse).ErrorCode)
	w.requireClosed()

	w = f.secure()
	w.Write([]byte{0, 1, 0, 0, 0, byte(kmsg.ApiVersions)}) // 64 KiB
	w.requireClosed()

	for user, token := range map[string]string{"read": "guessed", "admin": f.tokens["read"], "append": ""} {
		w = f.secure()
		require.Equal(t, kerr.SaslAuthenticationFailed, w.logIn(user, token))
		w.requireClosed()
	}
	require.Equal(t, kerr.IllegalSaslState, f.as("read").logIn("admin", f.tokens["admin"]))
}

func TestACertificateOrABareTokenNamesTheClient(t *testing.T) {
	f := fortify(t)
	certificate, _ := f.ca.Issue(devcert.Spec{Usage: devcert.Client, URIs: []string{"spiffe://dev/app"}})
	w := f.secure(certificate.TLS)
	w.put("default", from(1, 0, 0, batchOf("a")))
	require.Equal(t, "localhost", w.ask(describing()).(*kmsg.MetadataResponse).Brokers[0].Host)

	w = f.secure()
	w.ask(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
	secret := "append\x00append\x00" + f.tokens["append"]
	w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(secret))), secret...))
	require.Empty(t, w.frame())
	w.put("default", from(1, 0, 0, batchOf("b")))
	require.EqualValues(t, 2, f.stats("default").Next, "two principals with one producer id")
}

func TestAClientThatAsksLearnsItsRights(t *testing.T) {
	f := fortify(t)
	names := func(bits int32) string {
		var list []string
		for op := range kmsg.ACLOperation(32) {
			if bits>>op&1 == 1 {
				list = append(list, op.String())
			}
		}
		return strings.Join(list, " ")
	}
	request := describing("default")
	request.IncludeClusterAuthorizedOperations, request.IncludeTopicAuthorizedOperations = true, true
	for user, want := range map[string]struct{ topic, cluster string }{
		"read":    {"READ DESCRIBE DESCRIBE_CONFIGS", "DESCRIBE DESCRIBE_CONFIGS"},
		"append":  {"WRITE DESCRIBE DESCRIBE_CONFIGS", "DESCRIBE DESCRIBE_CONFIGS IDEMPOTENT_WRITE"},
		"trim":    {"DESCRIBE DESCRIBE_CONFIGS", "DESCRIBE DESCRIBE_CONFIGS"},
		"admin":   {"CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS", "CREATE DESCRIBE DESCRIBE_CONFIGS"},
		"monitor": {"", "DESCRIBE DESCRIBE_CONFIGS"},
	} {
		w := f.as(user)
		got := w.ask(request).(*kmsg.MetadataResponse)
		require.Equal(t, want.topic, names(got.Topics[0].AuthorizedOperations), user)
		require.Equal(t, want.cluster, names(got.AuthorizedOperations), user)
		cluster := w.ask(&kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true}).(*kmsg.DescribeClusterResponse)
		require.Equal(t, want.cluster, names(cluster.ClusterAuthorizedOperations), user)
	}
}

func TestEachRequestNeedsItsRight(t *testing.T) {
	f := fortify(t)
	topic := kmsg.ConfigResourceTypeTopic
	anyRight := "append read trim admin"
	for _, c := range []struct {
		allowed string
		request kmsg.Request
	}{
		{"append", producing("default", batchOf("a"))},
		{"append", new(kmsg.InitProducerIDRequest)},
		{"read", fetching("default", 0)},
		{"read", &kmsg.ListOffsetsRequest{Version: 1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "default", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}}},
		{"trim", &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "default", Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)}}}},
		{anyRight, describing("default")},
		{anyRight, &kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: topic, ResourceName: "default"}}}},
		{"admin", &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: topic, ResourceName: "default"}}}},
		{"admin", &kmsg.CreateTopicsRequest{Version: 2, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}}},
		{"admin", &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}}},
		{"admin", &kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"t"}}},
		{"", &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}},
	} {
		for _, user := range actions {
			w := f.as(user)
			err := errorIn(reflect.ValueOf(w.ask(c.request)))
			if w.Close(); strings.Contains(c.allowed, user) {
				require.NoError(t, err, "%T by %s", c.request, user)
			} else {
				require.ErrorContains(t, err, "_AUTHORIZATION_FAILED", "%T by %s", c.request, user)
			}
		}
	}
	require.Empty(t, f.as("monitor").ask(describing()).(*kmsg.MetadataResponse).Topics)
	create := describing("new")
	create.AllowAutoTopicCreation = true
	require.Equal(t, kerr.UnknownTopicOrPartition, errorIn(reflect.ValueOf(f.as("read").ask(create))))
}

// errorIn returns the first error code in a response.
func errorIn(v reflect.Value) (err error) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for _, element := range v.Seq2() {
			err = cmp.Or(err, errorIn(element))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == "ErrorCode" {
				err = cmp.Or(err, kerr.ErrorForCode(int16(value.Int())))
			}
			err = cmp.Or(err, errorIn(value))
		}
	}
	return err
}

func TestARevokedTokenGetsNoFurtherRecord(t *testing.T) {
	f := fortify(t)
	reader, request := f.as("read"), waiting(fetching("default", 0))
	reader.send(request)
	_, line, _ := auth.NewToken("other")
	require.NoError(t, os.WriteFile(f.Options.Auth.TokensFile, []byte(line), 0o600))
	require.NoError(t, f.Guard.Reload())
	certificate, _ := f.ca.Issue(devcert.Spec{Usage: devcert.Client, URIs: []string{"spiffe://dev/app"}})
	f.secure(certificate.TLS).put("default", batchOf("secret"))
	require.NotContains(t, string(reader.frame()), "secret")
	reader.requireClosed()
}

func TestATokenAsTheUserNameIsNotRepeated(t *testing.T) {
	f := fortify(t)
	w, token := f.secure(), f.tokens["read"]
	w.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	answer := w.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + token + "\x00" + token)}).(*kmsg.SASLAuthenticateResponse)
	require.NotContains(t, *answer.ErrorMessage, token, "the server's log has the same text")
}

// FindCoordinator would repeat the name for each of thousands of keys.
func TestAnOverlongServerNameIsNotAdvertised(t *testing.T) {
	f := fortify(t)
	w := f.dial()
	w.Conn = tls.Client(w.Conn, &tls.Config{InsecureSkipVerify: true, ServerName: strings.Repeat("x", 10_000)})
	require.NoError(t, w.logIn("read", f.tokens["read"]))
	require.Equal(t, "127.0.0.1", w.ask(describing()).(*kmsg.MetadataResponse).Brokers[0].Host)
}

func TestStopResetsOnlyNewConnections(t *testing.T) {
	r := simulate(t)
	fresh, used := r.dial(), r.dial()
	fresh.ask(kmsg.NewPtrApiVersionsRequest())
	used.ask(kmsg.NewPtrMetadataRequest())
	r.Stop()
	used.requireClosed()
	_, err := fresh.Read(make([]byte, 1))
	require.Error(t, err)
	require.NotErrorIs(t, err, io.EOF)
}

package access

import (
	"crypto/tls"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/reason"
)

var tail = request{logService + "Tail", `{"log":"{log}","heartbeatMs":600000}`, "GET /v1/logs/{log}/tail", ""}

// revocation takes the rights of a victim, and leaves those of the user ops.
type revocation struct {
	name   string
	victim func(*site) *caller
	revoke func(*site)
	want   reason.Reason
}

func ann(s *site) *caller  { return s.withToken("ann") }
func shop(s *site) *caller { return s.withCertificate("spiffe://test/shop") }

var revocations = []revocation{
	{"ACL changed", shop, func(s *site) { s.write(s.files.ACLFile, strings.Replace(allowAll, "*", "user:ops", 1)) }, reason.Denied},
	{"token removed", ann, func(s *site) { s.write(s.files.TokensFile, s.lines["ops"]) }, reason.Unauthenticated},
	{"CA removed", shop, func(s *site) { s.write(s.files.ClientCAFile, string(newCA(s.t).CertPEM)) }, reason.Unauthenticated},
}

// openTails returns a running tail on each protocol, by its name.
func (c *caller) openTails() map[string]answers {
	streams := map[string]answers{}
	for _, p := range protocols {
		streams[p.name] = p.send(c, tail.on("default"))
		_, err := streams[p.name]()
		require.NoError(c.t, err, p.name)
	}
	return streams
}

// openAppends returns a running AppendStream. Each call of step appends, and waits for the answer.
func (c *caller) openAppends() (step, next answers) {
	stream, next := c.openGRPC(appendStream)
	require.NotNil(c.t, stream)
	message := c.message(appendStream.on("default"))
	step = func() (string, error) {
		stream.SendMsg(message) // next returns the error
		return next()
	}
	requireAppended(c.t, step)
	return step, next
}

func requireAppended(t *testing.T, step answers) {
	t.Helper()
	answer, err := step()
	require.NoError(t, err)
	require.Contains(t, answer, `"appended"`)
}

// requireEnd reads all streams at once, and wants each to end with that reason.
func requireEnd(t *testing.T, want reason.Reason, streams map[string]answers) {
	var readers sync.WaitGroup
	for name, next := range streams {
		readers.Go(func() {
			if _, err := next.all(); reason.Of(err) != want {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		})
	}
	readers.Wait()
}

func TestRevocationEndsIdleStreams(t *testing.T) {
	t.Parallel()
	for _, r := range revocations {
		t.Run(r.name, func(t *testing.T) {
			s := start(t, allowAll)
			victim := r.victim(s)
			_, appends := victim.openAppends()
			streams := victim.openTails()
			streams["AppendStream"] = appends
			bystander, _ := s.withToken("ops").openAppends()

			r.revoke(s)
			requireEnd(t, r.want, streams)
			requireAppended(t, bystander)
			_, err := victim.overGRPC(read.on("default")).all() // on the old connection
			requireReason(t, r.want, err, "a new call")
		})
	}
}

func TestRevocationEndsBusyStreams(t *testing.T) {
	t.Parallel()
	for _, r := range revocations {
		t.Run(r.name, func(t *testing.T) {
			s := start(t, allowAll)
			victim := r.victim(s)
			streams := victim.openTails()
			streams["AppendStream"], _ = victim.openAppends()
			bystander, _ := s.withToken("ops").openAppends()

			r.revoke(s)
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				requireEnd(t, r.want, streams)
			}()
			for {
				select {
				case <-ended:
					return
				default:
					requireAppended(t, bystander)
				}
			}
		})
	}
}

// Otherwise a thief could open a stream, and use it long after the token was revoked.
func TestRevocationEndsAStreamBeforeItsFirstAppend(t *testing.T) {
	t.Parallel()
	for _, r := range revocations {
		t.Run(r.name, func(t *testing.T) {
			s := start(t, allowAll)
			victim := r.victim(s)
			stream, next := victim.openGRPC(appendStream)
			// This message names no possible log. Its answer shows that the server has let the stream in.
			require.NoError(t, stream.SendMsg(victim.message(appendStream.on("no/name"))))
			answer, err := next()
			require.NoError(t, err)
			require.Contains(t, answer, "INVALID")
			_, silent := victim.openGRPC(appendStream)
			victim.want(ok, listLogs)

			r.revoke(s)
			requireEnd(t, r.want, map[string]answers{"refused": next, "silent": silent})
		})
	}
}

func TestRevocationEndsAReadThatWaits(t *testing.T) {
	s := start(t, allowAll)
	next := ann(s).overGRPC(request{method: read.method, message: `{"maxWaitMs":60000}`})
	ops := s.withToken("ops")
	for metrics := ""; !strings.Contains(metrics, "\ntidemark_calls 2\n"); {
		var err error
		metrics, err = ops.overHTTP(ops.h1, request{route: "GET /metrics"}).all()
		require.NoError(t, err)
	}
	s.write(s.files.TokensFile, s.lines["ops"])
	requireEnd(t, reason.Unauthenticated, map[string]answers{"Read": next})
}

func TestAnACLWithATypingErrorLeavesTheOldOneInForce(t *testing.T) {
	s := start(t, tableACL)
	c := s.withToken("bob")
	step, _ := c.openAppends()
	s.write(s.files.ACLFile, strings.Replace(allowAll, `"actions": ["*"]`, `"actions": ["raed"]`, 1))
	s.awaitLine(`"level":"ERROR"`, "acl.json", "raed", "the last good one stays in force")
	c.want(ok, read.on("default"))
	c.want(reason.Denied, appendOne.on("orders"))
	requireAppended(t, step)

	s.write(s.files.ACLFile, allowAll)
	s.awaitLine("the ACL file is good again")
	c.want(ok, appendOne.on("orders"))
	require.Len(t, s.journal.find("raed"), 1)
}

func TestRotationDropsNoStream(t *testing.T) {
	t.Parallel()
	s := start(t, allowAll)
	var steps, tails []answers
	for _, c := range []*caller{ann(s), shop(s)} {
		step, _ := c.openAppends()
		steps = append(steps, step)
		for _, next := range c.openTails() {
			tails = append(tails, next)
		}
	}
	doomed := s.withToken("bob").overGRPC(tail.on("default"))
	_, err := doomed()
	require.NoError(t, err)

	ca := newCA(t)
	token, line, err := auth.NewToken("ann")
	require.NoError(t, err)
	certificate := s.certify(ca)
	s.write(s.files.ClientCAFile, string(s.ca.CertPEM), string(ca.CertPEM))
	s.write(s.files.TokensFile, s.lines["ann"], line)
	// The end of this stream shows that the server checks streams against the new files.
	requireEnd(t, reason.Unauthenticated, map[string]answers{"bob": doomed})
	s.awaitLine("reloaded the server certificate")
	s.awaitLine("reloaded the client CA file")

	connection, err := tls.Dial("tcp", s.Addr, &tls.Config{RootCAs: ca.Pool()})
	require.NoError(t, err)
	require.Equal(t, certificate.TLS.Leaf.Raw, connection.ConnectionState().PeerCertificates[0].Raw)
	connection.Close()
	old := s.ca
	s.ca = ca
	for _, c := range []*caller{shop(s), s.dial(s.issue(old, "spiffe://test/shop", devcert.Spec{}), ""), ann(s), s.dial(nil, token)} {
		c.want(ok, read.on("default"))
	}

	for _, step := range steps {
		requireAppended(t, step)
	}
	s.put("default", "rotated")
	for _, next := range tails {
		for answer := ""; !strings.Contains(answer, "rotated") && !strings.Contains(answer, "cm90YXRlZA=="); {
			answer, err = next()
			require.NoError(t, err)
		}
	}
}

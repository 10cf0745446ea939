package access

import (
	"crypto/tls"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

var checkHealth = request{method: health.Health_ServiceDesc.ServiceName + "/Check", message: `{}`}

// wantNoConnection wants each protocol to fail before the server has seen a request.
func (s *site) wantNoConnection(c *caller, serverSays string) {
	s.t.Helper()
	before := s.state()
	for _, p := range protocols {
		_, err := p.send(c, appendOne.on("default")).all()
		require.Error(s.t, err, p.name)
	}
	s.awaitLine("TLS handshake error", serverSays)
	require.Empty(s.t, s.journal.find(`"msg":"request"`))
	require.Equal(s.t, before, s.state())
}

func TestBadCertificatesFailTheHandshake(t *testing.T) {
	const name = "spiffe://test/root"
	t.Run("wrong CA", func(t *testing.T) {
		s := start(t, allowAll)
		s.wantNoConnection(s.dial(s.issue(newCA(t), name, devcert.Spec{}), ""), "unknown authority")
	})
	t.Run("wrong CA with a good token", func(t *testing.T) {
		s := start(t, allowAll)
		s.wantNoConnection(s.dial(s.issue(newCA(t), name, devcert.Spec{}), s.tokens["ann"]), "unknown authority")
	})
	t.Run("expired", func(t *testing.T) {
		s := start(t, allowAll)
		s.wantNoConnection(s.dial(s.issue(s.ca, name, devcert.Spec{NotAfter: time.Now().Add(-time.Minute)}), ""), "expired")
	})
	t.Run("only for servers", func(t *testing.T) {
		s := start(t, allowAll)
		s.wantNoConnection(s.dial(s.issue(s.ca, name, devcert.Spec{Usage: devcert.Server}), ""), "key usage")
	})
}

func TestPlaintextToTheTLSPortIsRefused(t *testing.T) {
	s := start(t, allowAll)
	s.wantNoConnection(s.dialWith(nil, ""), "HTTP request to an HTTPS server")
}

func TestATokenInPlaintextIsRefused(t *testing.T) {
	s := start(t, allowAll)
	s.wantNoConnection(s.dialWith(nil, s.tokens["ann"]), "HTTP request to an HTTPS server")
	require.Empty(t, s.journal.find(s.tokens["ann"]))
}

func TestCallersWithoutANameAreRefused(t *testing.T) {
	s := start(t, allowAll)
	before := s.state()
	basic := s.dial(nil, "")
	basic.header.Set("Authorization", "Basic "+s.tokens["ann"])
	for _, c := range []*caller{
		s.dial(nil, ""),
		s.dial(nil, "wrong"),
		s.dial(nil, strings.Fields(s.lines["ann"])[1]), // the hash from the tokens file
		s.dial(s.issue(s.ca, "", devcert.Spec{CommonName: "no SAN"}), ""),
		s.dial(s.issue(s.ca, "user:ann", devcert.Spec{}), ""),
		basic,
	} {
		c.want(reason.Unauthenticated, appendOne.on("default"))
	}
	require.Equal(t, before, s.state())
}

func TestProbesAndThePageNeedNoCredentials(t *testing.T) {
	s := start(t, `{"rules": [{"principals": ["*"], "actions": ["*"], "logs": ["*"], "effect": "deny"}]}`)
	c := s.dial(nil, "")
	for _, r := range []request{checkHealth, {route: "GET /livez"}, {route: "GET /readyz"}, {route: "GET /"}} {
		c.want(ok, r)
	}
	watch, err := health.NewHealthClient(c.grpc).Watch(c.ctx, new(health.HealthCheckRequest))
	require.NoError(t, err)
	state, err := watch.Recv()
	require.NoError(t, err)
	require.Equal(t, health.HealthCheckResponse_SERVING, state.Status)
}

func TestReflectionIsOffByDefault(t *testing.T) {
	_, err := start(t, allowAll).withToken("ann").overGRPC(reflection).all()
	require.True(t, reason.Of(err) == reason.Unsupported || status.Code(err) == codes.Unimplemented, err)

	answer, err := start(t, allowAll, withReflection).withToken("ann").overGRPC(reflection).all()
	require.NoError(t, err)
	require.Contains(t, answer, "commitlog.v1.LogService")
}

// An earlier commit log had each of these five bugs.
func TestP13IdentityAndACLHaveNoHoles(t *testing.T) {
	const acl = `{"rules": [
	  {"principals": ["spiffe://test/ann"], "actions": ["read"], "logs": ["*"], "effect": "allow"},
	  {"principals": ["cn:root"], "actions": ["*"], "logs": ["*"], "effect": "allow"}]}`
	t.Run("the SAN names the caller, not the common name", func(t *testing.T) {
		s := start(t, acl, func(o *servertest.Options) { o.Auth.CommonName = true })
		s.dial(s.issue(s.ca, "spiffe://test/ann", devcert.Spec{CommonName: "root"}), "").want(reason.Denied, appendOne.on("default"))
		s.dial(s.issue(s.ca, "", devcert.Spec{CommonName: "root"}), "").want(ok, appendOne.on("default"))
	})
	t.Run("a caller without a certificate causes no panic", func(t *testing.T) {
		s := start(t, acl)
		s.dialWith(&tls.Config{RootCAs: s.ca.Pool()}, "").want(reason.Unauthenticated, read.on("default"))
		require.Empty(t, s.journal.find("panic"))
	})
	t.Run("a server without TLS serves", func(t *testing.T) {
		c := start(t, acl, withoutTLS).dialWith(nil, "")
		c.want(ok, checkHealth)
		c.want(ok, appendOne.on("default"))
	})
	t.Run("the list of servers needs a right", func(t *testing.T) {
		start(t, acl).withCertificate("spiffe://test/ann").want(reason.Denied, getStatus)
	})
	t.Run("a star is a wildcard", func(t *testing.T) {
		start(t, acl).withCertificate("spiffe://test/ann").want(ok, read.on("default"))
	})
}

func TestWebPagesCannotReachAServerWithoutTLS(t *testing.T) {
	s := start(t, allowAll, withoutTLS)
	for _, c := range []struct {
		header, value string
		read, append  reason.Reason // a browser does not show another origin the answer to a read
	}{
		{"Host", "rebound.example:80", reason.Denied, reason.Denied},
		{"Host", "localhost.rebound.example", reason.Denied, reason.Denied},
		{"Origin", "http://other.example", ok, reason.Denied},
		{"Origin", "http://127.0.0.1:1", ok, reason.Denied},
		{"Origin", "null", ok, reason.Denied},
		{"Sec-Fetch-Site", "cross-site", ok, reason.Denied},
		{"Host", "localhost:80", ok, ok},
		{"Origin", s.URL, ok, ok},
	} {
		browser := s.dialWith(nil, "")
		browser.header.Set(c.header, c.value)
		for _, p := range protocols[1:] { // a browser has no gRPC
			before := s.state()
			_, err := p.send(browser, appendOne.on("default")).all()
			requireReason(t, c.append, err, "%s: %+v", p.name, c)
			require.Equal(t, c.append == ok, before != s.state())
		}
		response, err := browser.do(browser.h1, "GET /v1/logs/default/records", "", nil)
		require.NoError(t, err)
		require.Empty(t, response.Header.Get("Access-Control-Allow-Origin"))
		_, err = whole(response, fromHTTP).all()
		requireReason(t, c.read, err, "%+v", c)
	}
}

func TestLogLinesHaveRequestIDAndPrincipalButNoToken(t *testing.T) {
	s := start(t, tableACL)
	bob, typo := s.withToken("bob"), s.dial(nil, s.tokens["ann"]+"x")
	bob.want(ok, appendOne.on("default"))
	bob.want(reason.Denied, appendOne.on("secret"))
	typo.want(reason.Unauthenticated, appendOne.on("default"))
	typo.header.Set("Authorization", s.tokens["ann"]) // without "Bearer"
	typo.want(reason.Unauthenticated, request{route: "GET /v1/logs?access_token=" + s.tokens["ann"]})
	s.write(s.files.TokensFile, "ann "+s.tokens["ann"]) // the token in place of its hash
	s.awaitLine("cannot use the tokens file")

	response, err := bob.do(bob.h1, "GET /v1/logs/secret", "", nil)
	require.NoError(t, err)
	response.Body.Close()
	s.awaitLine(`"request_id":"`+response.Header.Get("X-Request-Id")+`"`, `"principal":"user:bob"`, "DENIED")

	const requests = 3*5 + 2 + 1
	require.Eventually(t, func() bool { return len(s.journal.find(`"msg":"request"`)) == requests }, patience, tick)
	ids := map[string]bool{}
	for _, line := range s.journal.find(`"msg":"request"`) {
		var fields map[string]any
		require.NoError(t, json.Unmarshal([]byte(line), &fields))
		ids[fields["request_id"].(string)] = true
		require.Equal(t, !strings.Contains(line, "UNAUTHENTICATED"), fields["principal"] == "user:bob", line)
	}
	require.Len(t, ids, requests)
	for _, token := range s.tokens {
		require.Empty(t, s.journal.find(strings.TrimPrefix(token, "tidemark_")))
	}
}

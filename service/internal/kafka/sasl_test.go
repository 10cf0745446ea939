package kafka_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// withTokens starts a server without TLS. It has a token for ann, and a line without SCRAM keys for bob.
func withTokens(t *testing.T) (*rig, scram.Auth) {
	token, line := servertest.Token(t, "ann")
	_, bob := servertest.Token(t, "bob")
	file := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(file, []byte(line+"\n"+bob[:len("bob ")+64]), 0o600))
	return simulate(t, func(o *servertest.Options) { o.Auth = auth.Config{TokensFile: file} }),
		scram.Auth{User: "ann", Pass: token}
}

func TestFranzLogsInWithEachMechanismWithoutTLS(t *testing.T) {
	r, ann := withTokens(t)
	for _, m := range []sasl.Mechanism{ann.AsSha256Mechanism(), ann.AsSha512Mechanism(), plain.Auth{User: ann.User, Pass: ann.Pass}.AsMechanism()} {
		require.NoError(t, r.franz(kgo.SASL(m)).ProduceSync(r.ctx, kgo.StringRecord("x")).FirstErr(), m.Name())
	}
	ann.Pass += "x"
	require.ErrorIs(t, r.franz(kgo.SASL(ann.AsSha512Mechanism())).Ping(r.ctx), kerr.SaslAuthenticationFailed)
}

// librdkafka before 2.6.1 sends its nonce twice in the final message.
func TestKcatLogsInWithSCRAM(t *testing.T) {
	t.Parallel()
	k, token, _ := kcatStartTLS(t)
	k.with("security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=ann", "sasl.password="+token).produce("a:right\n")
}

// bareSCRAM logs in as after version 0 of SaslHandshake.
func (w *wire) bareSCRAM(user scram.Auth) *wire {
	w.ask(&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-512"})
	session, message, err := user.AsSha512Mechanism().Authenticate(w.t.Context(), "")
	require.NoError(w.t, err)
	for range 2 {
		w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
		_, message, err = session.Challenge(w.frame())
		require.NoError(w.t, err)
	}
	return w
}

func TestRevocationEndsASCRAMConnection(t *testing.T) {
	f := fortify(t)
	w := f.secure().bareSCRAM(scram.Auth{User: "read", Pass: f.tokens["read"]})
	requireCode(t, nil, fetched(w.ask(fetching("default", 0)))[0].ErrorCode)
	require.NoError(t, os.WriteFile(f.Options.Auth.TokensFile, []byte("# none"), 0o600))
	require.NoError(t, f.Guard.Reload())
	requireCode(t, kerr.SaslAuthenticationFailed, w.ask(fetching("default", 0)).(*kmsg.FetchResponse).ErrorCode)
	w.requireClosed()
}

func TestHalfOfSCRAMIsNoLogin(t *testing.T) {
	r, _ := withTokens(t)
	w := r.dial()
	w.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"})
	requireCode(t, nil, w.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,n=ann,r=x")}).(*kmsg.SASLAuthenticateResponse).ErrorCode)
	requireCode(t, kerr.SaslAuthenticationFailed, w.ask(fetching("default", 0)).(*kmsg.FetchResponse).ErrorCode)
	w.requireClosed()
}

func TestAServerWithoutTokensRefusesALogin(t *testing.T) {
	require.Error(t, simulate(t).dial().logIn("anyone", "password"))
}

func TestAnOpenPortWithoutTokensTakesPLAINAndExplainsSCRAM(t *testing.T) {
	r := simulate(t, func(o *servertest.Options) { o.Server.KafkaAllowAnonymous = true })
	w := r.dial()
	require.NoError(t, w.logIn("anyone", "password"))
	w.put("default", batchOf("a"))
	require.ErrorContains(t, r.franz(kgo.SASL(scram.Auth{User: "ann", Pass: "x"}.AsSha512Mechanism())).Ping(r.ctx), "the server has no tokens")

	shaken := r.dial().ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}).(*kmsg.SASLHandshakeResponse)
	requireCode(t, kerr.UnsupportedSaslMechanism, shaken.ErrorCode)
	require.Equal(t, []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}, shaken.SupportedMechanisms)
}

package auth

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/xdg-go/scram"

	"github.com/tidemark/tidemark/service/reason"
)

func withoutTLS(c *Config) { *c = Config{TokensFile: c.TokensFile} }

// converse runs a login with the client of package scram, which also checks the server's proof.
func converse(t testing.TB, s *SCRAM, user, token string) (Principal, error) {
	client, _ := s.hash.NewClientUnprepped(user, token, "")
	talk := client.NewConversation()
	for answer := []byte{}; ; {
		message, err := talk.Step(string(answer))
		require.NoError(t, err)
		if talk.Valid() {
			return s.Identify()
		}
		if answer, _, err = s.Step([]byte(message)); err != nil {
			return "", err
		}
	}
}

func (f *fixture) scram() *SCRAM { return f.NewSCRAM("SCRAM-SHA-256", nil) }

func TestEachTokenOfANameLogsInUntilItIsRevoked(t *testing.T) {
	f := newFixture(t, withoutTLS)
	old, oldLine, _ := NewToken("ann")
	next, nextLine, _ := NewToken("ann")
	for mechanism := range scramHashes {
		f.replace(f.files.TokensFile, oldLine+" # laptop\n"+nextLine)
		logins := map[string]*SCRAM{old: f.NewSCRAM(mechanism, nil), next: f.NewSCRAM(mechanism, nil)}
		for token, s := range logins {
			p, err := converse(t, s, "ann", token)
			require.NoError(t, err)
			require.EqualValues(t, "user:ann", p)
		}
		f.replace(f.files.TokensFile, nextLine)
		_, err := logins[old].Identify()
		require.ErrorContains(t, err, "revoked")
		_, err = logins[next].Identify()
		require.NoError(t, err)
	}
}

func TestAllFailedLoginsLookAlike(t *testing.T) {
	f := newFixture(t, withoutTLS)
	line, _ := TokenLine("ann", f.token)
	fields := strings.Fields(line)
	_, want := converse(t, f.scram(), "ann", "guessed")
	require.ErrorContains(t, want, "--line-for")
	for why, c := range map[string]struct{ file, user, token string }{
		"unknown user":         {line, "bob", f.token},
		"no tokens":            {"# none", "ann", f.token},
		"hash as the password": {line, "ann", fields[1]},
		"line without keys":    {"ann " + fields[1], "ann", f.token},
		"replaced hash":        {strings.Replace(line, fields[1], abc, 1), "ann", f.token},
		"replaced name":        {"bob" + line[3:], "bob", f.token},
	} {
		f.replace(f.files.TokensFile, c.file)
		_, err := converse(t, f.scram(), c.user, c.token)
		require.EqualError(t, err, want.Error(), why)
	}
	f.replace(f.files.TokensFile, "bob"+line[3:])
	f.is("user:bob", Credentials{Token: f.token})
	require.Empty(t, f.SCRAMUsers())
}

// Released servers want two fields before the comment. Stored lines need the same salt for ever.
func TestTheLineOfATokenKeepsItsForm(t *testing.T) {
	line, err := TokenLine("ann", "abc")
	require.NoError(t, err)
	require.Regexp(t, "^ann "+abc+` # scram1=\S{264}$`, line)
	require.Equal(t, "2901cbf4b2071285", fmt.Sprintf("%.8x", sha256.Sum256([]byte(line))))
	_, err = TokenLine("ann", "")
	require.ErrorContains(t, err, "empty")
}

func TestAProofCountsOnlyInItsOwnLogin(t *testing.T) {
	f := newFixture(t, withoutTLS)
	client, _ := scram.SHA256.NewClient("ann", f.token, "")
	talk, own, other := client.NewConversation(), f.scram(), f.scram()
	first, _ := talk.Step("")
	challenge, _, _ := own.Step([]byte(first))
	other.Step([]byte(first))
	final, _ := talk.Step(string(challenge))
	_, _, err := other.Step([]byte(final))
	require.ErrorContains(t, err, "the nonce of this login")
	_, done, _ := own.Step([]byte(final))
	require.True(t, done)
	_, _, err = own.Step([]byte(final))
	require.ErrorContains(t, err, "after the end")
}

func TestSCRAMNeedsTokensAndAValidConnection(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.TokensFile = "" })
	_, err := converse(t, f.scram(), "ann", f.token)
	require.ErrorContains(t, err, "accepts no tokens")

	f = newFixture(t)
	s := f.NewSCRAM("SCRAM-SHA-256", f.connect(issue(t, f.ca, uris(annURI))).TLS)
	_, err = converse(t, s, "ann", f.token)
	require.NoError(t, err)
	f.replace(f.files.ClientCAFile, string(newCA(t).CertPEM))
	_, err = s.Identify()
	require.ErrorContains(t, err, "unknown authority")
}

func TestBadFirstMessageIsExplainedWithoutItsSecrets(t *testing.T) {
	f := newFixture(t, withoutTLS)
	for message, want := range map[string]string{
		"n,,SECRET,r=x":                          "bad first message",
		"p=tls-unique,,n=SECRET,r=x":             "without channel binding",
		"n,a=SECRET,n=ann,r=x":                   "authorization id",
		"n,,n=ann,r=" + strings.Repeat("x", 5e3): "above 4 KiB",
	} {
		_, _, err := f.scram().Step([]byte(message))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "SECRET")
	}
}

// FuzzSCRAM puts the nonce of the login in place of $, so that a final message can reach the proof.
func FuzzSCRAM(f *testing.F) {
	site := newFixture(f, withoutTLS)
	f.Add("n,,n=ann,r=x", "c=biws,$,p="+strings.Repeat("A", 43)+"=")
	f.Add("y,a=ann,n=ann,r=,e=1", "p=")
	f.Fuzz(func(t *testing.T, first, final string) {
		s := site.scram()
		challenge, _, _ := s.Step([]byte(first))
		nonce, _, _ := strings.Cut(string(challenge), ",")
		_, done, err := s.Step([]byte(strings.Replace(final, "$", nonce, 1)))
		require.False(t, done)
		require.Equal(t, reason.Unauthenticated, reason.Of(err))
		_, err = s.Identify()
		require.Error(t, err)
	})
}

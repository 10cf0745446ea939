package auth

import (
	"crypto/hmac"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/tidemark/tidemark/service/reason"
)

const maxSCRAMMessage = 4096 // bytes

var scramHashes = map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}

// SCRAM is the server's side of one login by RFC 5802. The user is the name of a token, and the
// password is the token. A SCRAM is not safe for concurrent use.
type SCRAM struct {
	guard *Guard
	tls   *tls.ConnectionState
	hash  scram.HashGeneratorFcn

	user, clientFirst, serverFirst string // set by the first step

	ended bool
	token *tokenHash // nil until the client has proved it
}

// NewSCRAM begins a login on a connection. The state is nil without TLS. NewSCRAM returns nil if the
// mechanism is neither SCRAM-SHA-256 nor SCRAM-SHA-512.
func (g *Guard) NewSCRAM(mechanism string, state *tls.ConnectionState) *SCRAM {
	if hash, ok := scramHashes[mechanism]; ok {
		return &SCRAM{guard: g, tls: state, hash: hash}
	}
	return nil
}

// SCRAMUsers returns the sorted names of the tokens that have SCRAM keys.
func (g *Guard) SCRAMUsers() []string {
	if known := g.tokens.Load(); known != nil {
		return slices.Sorted(maps.Keys(known.scram))
	}
	return nil
}

// Step returns the answer to the client's next message. Once done is true, call [SCRAM.Identify].
//
// An error has [reason.Unauthenticated], and ends the login. It may go to the client and to a log: it
// does not quote the message, and does not reveal whether the user exists.
func (s *SCRAM) Step(message []byte) (answer []byte, done bool, err error) {
	var text string
	switch {
	case s.guard.config.anonymous():
		err = scramError("the server has no tokens, so it cannot prove that it knows the password: " +
			"connect without SASL, or start the server with --tokens")
	case s.guard.config.TokensFile == "":
		err = scramError("this server accepts no tokens, want only " + s.guard.wanted())
	case s.ended:
		err = scramError("got a message after the end of the login")
	case len(message) > maxSCRAMMessage:
		err = scramError("got a message above 4 KiB")
	case s.serverFirst == "":
		text, err = s.challenge(string(message))
	default:
		text, err = s.verify(string(message))
		done = err == nil
	}
	s.ended = done || err != nil
	return []byte(text), done, err
}

// Identify is like [Guard.Identify], for the token that the client has proved.
func (s *SCRAM) Identify() (Principal, error) {
	if s.token == nil {
		return "", scramError("the login is not complete")
	} else if _, err := s.guard.checkConnection(s.tls); err != nil {
		return "", err
	}
	if p, ok := s.guard.tokens.Load().byHash[*s.token]; ok {
		return p, nil
	}
	return refuse("the token is revoked")
}

// challenge does not look at the tokens, so its answer reveals nothing about them.
func (s *SCRAM) challenge(clientFirst string) (string, error) {
	server, err := s.hash.NewServer(func(user string) (scram.StoredCredentials, error) {
		return scram.StoredCredentials{KeyFactors: keyFactors(user)}, nil
	})
	if err != nil {
		return "", scramError(err.Error())
	}
	talk := server.NewConversation()
	serverFirst, err := talk.Step(clientFirst)
	if err != nil { // its text quotes the message, which may have a token in place of the user
		return "", scramError(`got a bad first message, want "n,,n=USER,r=NONCE" without channel binding`)
	} else if as := talk.AuthzID(); as != "" && as != talk.Username() {
		return "", scramError("got an authorization id that is not the user name")
	}
	s.user, s.clientFirst, s.serverFirst = talk.Username(), clientFirst, serverFirst
	return serverFirst, nil
}

// verify checks the client's proof, as in section 3 of the RFC. Package scram cannot do that here. It
// knows only one password for a user, and it refuses librdkafka before 2.6.1, which repeats its own
// nonce before the joint one.
func (s *SCRAM) verify(clientFinal string) (string, error) {
	first, final := strings.Split(s.clientFirst, ","), strings.Split(clientFinal, ",")
	header, clientNonce := first[0]+","+first[1]+",", first[3]
	nonce, _, _ := strings.Cut(s.serverFirst, ",")
	last := len(final) - 1
	encoded, marked := strings.CutPrefix(final[last], "p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	if last < 2 || !marked || err != nil || len(proof) != s.hash().Size() ||
		final[0] != "c="+base64.StdEncoding.EncodeToString([]byte(header)) ||
		final[1] != nonce && final[1] != clientNonce+nonce[len("r="):] {
		return "", scramError(`got a bad final message, want "c=HEADER,r=NONCE,p=PROOF" with the nonce of this login`)
	}
	signed := []byte(s.clientFirst[len(header):] + "," + s.serverFirst + "," + strings.Join(final[:last], ","))
	sign := func(key []byte) []byte {
		mac := hmac.New(s.hash, key)
		mac.Write(signed)
		return mac.Sum(nil)
	}

	// Every name takes the same number of tries. No proof matches the zeros that fill the list.
	known := s.guard.tokens.Load()
	candidates := make([]scramKeys, known.mostKeys)
	copy(candidates, known.scram[s.user])
	for _, k := range candidates {
		storedKey, serverKey := k.pair(len(proof))
		clientKey, hash := sign(storedKey), s.hash()
		subtle.XORBytes(clientKey, clientKey, proof)
		if hash.Write(clientKey); hmac.Equal(hash.Sum(nil), storedKey) {
			s.token = new(k.token)
			return "v=" + base64.StdEncoding.EncodeToString(sign(serverKey)), nil
		}
	}
	return "", scramError("the user name or the token is wrong, or the token's line in the tokens file has no SCRAM keys; " +
		"`tidemark token NAME --line-for TOKEN-FILE` prints a line that has them")
}

func scramError(text string) error { return reason.New(reason.Unauthenticated, "SCRAM: %s", text) }

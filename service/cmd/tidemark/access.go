package main

import (
	"fmt"
	"net"
	"strings"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/internal/reach"
)

// accessFlags are the flags of "serve" that say who may use it.
type accessFlags struct {
	TLSCert    string `group:"Access" env:"TIDEMARK_TLS_CERT" placeholder:"FILE" predictor:"file" help:"Serve TLS with this certificate and its intermediates, in PEM."`
	TLSKey     string `group:"Access" env:"TIDEMARK_TLS_KEY" placeholder:"FILE" predictor:"file" help:"The key of that certificate."`
	ClientCA   string `group:"Access" env:"TIDEMARK_CLIENT_CA" placeholder:"FILE" predictor:"file" help:"Identify callers by certificates from these CAs."`
	CommonName bool   `group:"Access" env:"TIDEMARK_COMMON_NAME" help:"Accept the common name of a client certificate that has no URI or DNS name."`
	Tokens     string `group:"Access" env:"TIDEMARK_TOKENS" placeholder:"FILE" predictor:"file" help:"Identify callers by the bearer tokens in this file. See \"tidemark token\"."`
	ACL        string `group:"Access" env:"TIDEMARK_ACL" placeholder:"FILE" predictor:"file" help:"Allow only the requests that the rules in this file allow."`
	Insecure   bool   `group:"Access" env:"TIDEMARK_INSECURE" help:"Serve clients beyond loopback without TLS, as behind a proxy. Anyone who reads the traffic sees the records and the tokens."`

	AllowAnonymous      bool `group:"Access" env:"TIDEMARK_ALLOW_ANONYMOUS" help:"Let callers without credentials use --listen, also beyond loopback and beside --tokens. They are the principal anonymous. Without an ACL, they may do everything."`
	KafkaAllowAnonymous bool `group:"Access" env:"TIDEMARK_KAFKA_ALLOW_ANONYMOUS" help:"The same for --kafka-listen."`
}

// ports returns what package reach needs to know of the settings.
func (s *settings) ports() reach.Config {
	c := reach.Config{
		API:         reach.Port{Listen: s.address, AllowAnonymous: s.server.AllowAnonymous},
		TLS:         s.auth.CertFile != "",
		Insecure:    s.server.Insecure,
		Credentials: s.auth.TokensFile != "" || s.auth.ClientCAFile != "",
		ACL:         s.auth.ACLFile != "",
	}
	if s.kafka != nil {
		c.Kafka = reach.Port{Listen: s.kafka, Advertised: s.server.KafkaAdvertise, AllowAnonymous: s.server.KafkaAllowAnonymous}
	}
	if p := s.peers; p != nil {
		c.API.Advertised = p.clientAdvertise
		c.Peers = reach.Port{Listen: p.address, Advertised: p.advertise, AllowAnonymous: p.allowAnonymous}
		c.PeerTLS = p.auth.CertFile != ""
	}
	return c
}

// loadGuards reads the certificates, the tokens and the ACL.
func (s *settings) loadGuards() (err error) {
	s.server.Guard, err = auth.Load(s.auth)
	if err != nil {
		return err
	}
	for _, user := range s.server.Guard.UsersWithoutToken() {
		s.server.Logger.Warn("a rule of the ACL names a user that no token has", "principal", user, "file", s.auth.ACLFile)
	}
	if s.peers == nil {
		return nil
	}
	s.engine.Cluster.Access = clientAccess{s}
	if s.peers.auth.CertFile != "" {
		s.peers.auth.Clients = s.server.Guard
		s.peers.tls, err = auth.LoadPeerTLS(s.peers.auth)
	}
	return err
}

// clientAccess tells the other members whom this one lets in.
type clientAccess struct{ *settings }

func (c clientAccess) Access() *peerpb.Access {
	digests := c.server.Guard.Digests()
	return &peerpb.Access{
		Tokens: digests.Tokens, ClientCas: digests.ClientCAs, Acl: digests.ACL, HasAcl: c.auth.ACLFile != "",
		AllowAnonymous: c.server.AllowAnonymous, KafkaAllowAnonymous: c.server.KafkaAllowAnonymous,
	}
}

// accessRows are the banner's rows about who may use the server.
func (s *settings) accessRows() []string {
	access := s.server.Guard.Describe()
	what := "may read, change and delete all logs"
	if s.auth.ACLFile != "" {
		what = fmt.Sprintf("may do what %s allows (%s)", s.auth.ACLFile, count(uint64(access.Rules), "rule"))
	}
	var proofs, rows []string
	if s.auth.ClientCAFile != "" {
		proofs = append(proofs, "a certificate from "+s.auth.ClientCAFile)
	}
	if s.auth.TokensFile != "" {
		proofs = append(proofs, "a token from "+s.auth.TokensFile)
	}
	if len(proofs) > 0 {
		rows = append(rows, "  Access\tcallers with "+strings.Join(proofs, " or ")+" "+what)
	}
	open := func(address *net.TCPAddr, what string) {
		rows = append(rows, fmt.Sprintf("  Access\tANYONE who reaches the port %v %s", address, what))
	}
	if s.server.AllowAnonymous {
		open(s.address, what)
	}
	if s.server.KafkaAllowAnonymous && s.kafka != nil {
		open(s.kafka, what)
	}
	if len(rows) == 0 {
		rows = append(rows, "  Access\tanyone on this machine "+what)
	}
	if s.peers != nil && s.peers.allowAnonymous {
		open(s.peers.address, "may act as a member")
	}

	tls := "off"
	if access.Certificate != nil {
		tls = access.Certificate.String()
	}
	return append(rows, "  TLS\t"+tls)
}

package auth

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// PeerConfig names the files with which the members of a cluster identify each other. Only Clients
// and Logger are optional.
type PeerConfig struct {
	Name     string // of this member
	CertFile string // PEM: a certificate with Name as a DNS SAN, for both serverAuth and clientAuth
	KeyFile  string // PEM: the key of that certificate, not encrypted

	// CAFile has the CAs of the members, in PEM. A certificate with the name of a member can read and change
	// all logs. So the file is refused if one of its CAs is a client CA of Clients, or has signed one.
	CAFile  string
	Clients *Guard

	Logger *slog.Logger // gets a line when a file changes
}

// PeerTLS holds a member's certificate and the CAs of all members. It follows their files as a
// [Guard] does. It is safe for concurrent use.
type PeerTLS struct {
	config      PeerConfig
	certificate source[tls.Certificate]
	cas         source[authorities]
	reloading   sync.Mutex

	// The results of the last Reload.
	err   atomic.Pointer[error]
	chain atomic.Pointer[peerChain]
}

// LoadPeerTLS reads the files of c. It refuses a certificate that the other members would refuse if
// they have the same CAs.
func LoadPeerTLS(c PeerConfig) (*PeerTLS, error) {
	if c.CertFile == "" || c.KeyFile == "" || c.CAFile == "" {
		return nil, errors.New("auth: peer TLS needs a certificate, its key and a CA file")
	}
	quiet := slog.New(slog.DiscardHandler)
	c.Logger = cmp.Or(c.Logger, quiet)
	p := &PeerTLS{config: c}
	p.cas.init("peer CA file", oneFile(p.parseAuthorities), c.CAFile)
	p.certificate.init("peer certificate", p.parseKeyPair, c.CertFile, c.KeyFile)
	if err := p.cas.reload(quiet); err != nil {
		return nil, err
	}
	if err := p.certificate.reload(quiet); err != nil {
		return nil, err
	}
	p.err.Store(new(error))
	p.noteChain()
	return p, nil
}

func (p *PeerTLS) parseAuthorities(data []byte) (*authorities, error) {
	cas, err := parseAuthorities(data)
	if err != nil {
		return nil, err
	}
	return cas, p.checkApart(cas)
}

// checkApart returns an error if a certificate of a client could pass for that of a member.
func (p *PeerTLS) checkApart(members *authorities) error {
	if p.config.Clients == nil || p.config.Clients.clientCAs.Load() == nil {
		return nil
	}
	for _, client := range p.config.Clients.clientCAs.Load().list {
		for _, member := range members.list {
			sameKey := bytes.Equal(client.RawSubjectPublicKeyInfo, member.RawSubjectPublicKeyInfo)
			if sameKey || bytes.Equal(client.RawIssuer, member.RawSubject) && client.CheckSignatureFrom(member) == nil {
				return fmt.Errorf("the CA %q of the members also stands behind the clients of %s, so a client could act as a member: "+
					"issue the peer certificates from a CA of their own", member.Subject, p.config.Clients.config.ClientCAFile)
			}
		}
	}
	return nil
}

func (p *PeerTLS) parseKeyPair(contents [][]byte) (*tls.Certificate, error) {
	pair, err := parseKeyPair(contents)
	if err != nil {
		return nil, err
	}
	chain, _ := parseCertificates(contents[0]) // parseKeyPair has checked it
	if err := checkMemberName(pair.Leaf, p.config.Name); err != nil {
		return nil, err
	}
	if err := p.cas.Load().verify(&tls.ConnectionState{PeerCertificates: chain}); err != nil {
		return nil, fmt.Errorf("%w: want a certificate from a CA in %s, for both serverAuth and clientAuth", err, p.config.CAFile)
	}
	return pair, nil
}

// Reload puts the files in force whose content has changed. If a file is bad or missing, its last
// good version stays in force. Reload logs that, so the caller need not log the error.
func (p *PeerTLS) Reload() error {
	p.reloading.Lock()
	defer p.reloading.Unlock()
	err := errors.Join(p.cas.reload(p.config.Logger), p.certificate.reload(p.config.Logger))
	if err == nil { // the client CAs may have changed instead
		err = p.checkApart(p.cas.Load())
	}
	p.err.Store(&err)
	p.noteChain()
	return err
}

// Err returns an error if the last Reload found a file that it could not put in force.
func (p *PeerTLS) Err() error { return *p.err.Load() }

// Dialer returns the configuration for one connection to the member of that name.
func (p *PeerTLS) Dialer(name string) *tls.Config {
	c := p.base()
	c.ServerName, c.RootCAs = name, p.cas.Load().pool
	if net.ParseIP(name) != nil {
		c.ServerName += "." // without the dot, crypto/x509 would look for an IP SAN
	}
	c.VerifyConnection = func(conn tls.ConnectionState) error { return p.Verify(conn, name) }
	return c
}

// Acceptor returns the configuration for one accepted connection. It admits any certificate of the
// CAs. Call [PeerTLS.Verify] once the other side has said its name.
func (p *PeerTLS) Acceptor() *tls.Config {
	c := p.base()
	c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, p.cas.Load().pool
	return c
}

func (p *PeerTLS) base() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*p.certificate.Load()},
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
}

// Verify checks that the member of that name is at the other end of a finished handshake. It uses
// the CAs and the time of now.
func (p *PeerTLS) Verify(conn tls.ConnectionState, name string) error {
	if err := checkMemberName(conn.PeerCertificates[0], name); err != nil {
		return err
	}
	return p.cas.Load().verify(&conn)
}

// checkMemberName accepts no wildcard, since its holder could speak for every member.
func checkMemberName(c *x509.Certificate, name string) error {
	if !slices.Contains(c.DNSNames, name) {
		return fmt.Errorf("the certificate has the DNS names %q, want the member's name %q", c.DNSNames, name)
	}
	return nil
}

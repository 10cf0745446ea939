// Package devcert makes a CA and certificates for development and tests.
//
// The keys are ECDSA P-256, which browsers, OpenSSL and Go all accept. Anyone with the key of a CA
// can impersonate any site to a client that trusts this CA. So [CA] keeps its key in memory only.
package devcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"
)

const (
	year = 365 * 24 * time.Hour
	skew = time.Hour // a certificate starts this early, for machines whose clock is late
)

// Usage says on which side of a connection a certificate works.
type Usage int

// The usages. Server|Client works on both sides.
const (
	Server Usage = 1 << iota
	Client
)

// Spec describes a certificate. Only Usage is required.
type Spec struct {
	Usage      Usage
	URIs       []string // such as "spiffe://dev/ann"
	DNS        []string // such as "localhost"
	IPs        []string // such as "127.0.0.1"
	CommonName string
	NotBefore  time.Time // zero means an hour before now or before NotAfter, whichever is earlier
	NotAfter   time.Time // zero means in a year; a time in the past makes an expired certificate
}

// Localhost returns the Spec of a server on the loopback interface.
func Localhost() Spec {
	return Spec{Usage: Server, DNS: []string{"localhost"}, IPs: []string{"127.0.0.1", "::1"}}
}

// Member returns the Spec of a member of a cluster.
func Member(name string) Spec { return Spec{Usage: Server | Client, DNS: []string{name}} }

// CA issues certificates. It is safe for concurrent use.
type CA struct {
	CertPEM []byte // for the CA file of a server or a client

	self tls.Certificate
}

// Certificate is an issued certificate with its key.
type Certificate struct {
	CertPEM, KeyPEM []byte
	TLS             tls.Certificate // with Leaf set
}

// NewCA returns a new CA that is valid for ten years.
func NewCA() (*CA, error) {
	now := time.Now()
	c, err := sign(&x509.Certificate{
		// Clients find a CA by its name, and Firefox refuses two CAs with the same name.
		Subject:        pkix.Name{CommonName: "Tidemark development CA " + rand.Text()[:8]},
		NotBefore:      now.Add(-skew),
		NotAfter:       now.Add(10 * year),
		KeyUsage:       x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:           true,
		MaxPathLenZero: true,
	}, nil)
	if err != nil {
		return nil, fmt.Errorf("devcert: make a CA: %w", err)
	}
	return &CA{CertPEM: c.CertPEM, self: c.TLS}, nil
}

// Issue returns a certificate with a new key. It does not check that the names are useful, so that
// tests can make certificates that a server must refuse.
func (ca *CA) Issue(s Spec) (*Certificate, error) {
	template, err := s.template()
	if err != nil {
		return nil, fmt.Errorf("devcert: %w", err)
	}
	c, err := sign(template, &ca.self)
	if err != nil {
		return nil, fmt.Errorf("devcert: issue a certificate: %w", err)
	}
	return c, nil
}

// Pool returns a new pool that holds only this CA.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.self.Leaf)
	return pool
}

// WriteFile writes the certificate of the CA, without its key. It replaces an existing file.
func (ca *CA) WriteFile(certFile string) error { return replace(certFile, ca.CertPEM, 0o644) }

// WriteFiles writes the certificate with mode 0644 and the key with mode 0600. It replaces existing
// files, each in one step. It does not sync them.
func (c *Certificate) WriteFiles(certFile, keyFile string) error {
	if err := replace(keyFile, c.KeyPEM, 0o600); err != nil {
		return err
	}
	return replace(certFile, c.CertPEM, 0o644)
}

func (s Spec) template() (*x509.Certificate, error) {
	t := &x509.Certificate{
		// Some clients refuse an empty subject.
		Subject:   pkix.Name{Organization: []string{"Tidemark development"}, CommonName: s.CommonName},
		DNSNames:  s.DNS,
		NotBefore: s.NotBefore,
		NotAfter:  s.NotAfter,
		KeyUsage:  x509.KeyUsageDigitalSignature,
	}
	now := time.Now()
	if t.NotAfter.IsZero() {
		t.NotAfter = now.Add(year) // Apple's systems refuse more than 825 days
	}
	if t.NotBefore.IsZero() {
		t.NotBefore = time.Unix(min(now.Unix(), t.NotAfter.Unix()), 0).Add(-skew)
	}
	if s.Usage&Server != 0 {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	if s.Usage&Client != 0 {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	if t.ExtKeyUsage == nil {
		return nil, fmt.Errorf("got the usage %d, want Server, Client or both", s.Usage)
	}
	for _, text := range s.URIs {
		uri, err := url.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%w, want a URI such as spiffe://dev/ann", err)
		}
		t.URIs = append(t.URIs, uri)
	}
	for _, text := range s.IPs {
		ip := net.ParseIP(text)
		if ip == nil {
			return nil, fmt.Errorf("got %q, want an IP address such as 127.0.0.1", text)
		}
		t.IPAddresses = append(t.IPAddresses, ip)
	}
	return t, nil
}

// sign completes template with a new key. If issuer is nil, that key signs the certificate.
func sign(template *x509.Certificate, issuer *tls.Certificate) (*Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.BasicConstraintsValid = true
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &Certificate{
		CertPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		KeyPEM:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
		TLS:     tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf},
	}, nil
}

// replace renames a new file to path. Writing in place would keep the mode of the old file, and a
// running server could read half of the content.
func replace(path string, data []byte, mode fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".devcert-*")
	if err == nil {
		defer os.Remove(f.Name())
		_, err = f.Write(data)
		err = errors.Join(err, f.Chmod(mode), f.Close())
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("devcert: write %s: %w", path, err)
	}
	return nil
}

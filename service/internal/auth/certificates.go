package auth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// parseKeyPair parses the contents of the certificate file and the key file.
func parseKeyPair(contents [][]byte) (*tls.Certificate, error) {
	certPEM, keyPEM := contents[0], contents[1]
	chain, err := parseCertificates(certPEM)
	if err != nil {
		return nil, err
	}
	leaf := chain[0]
	if err := checkDates(leaf, time.Now()); err != nil {
		return nil, fmt.Errorf("%w: install a valid one, or correct the clock", err)
	}
	if usage := leaf.ExtKeyUsage; len(usage) > 0 && !slices.Contains(usage, x509.ExtKeyUsageAny) &&
		!slices.Contains(usage, x509.ExtKeyUsageServerAuth) {
		return nil, errors.New("the certificate is not for servers, " +
			"want one with the extended key usage serverAuth")
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%w: want the key of the first certificate, as PEM and not encrypted", err)
	}
	pair.Leaf = leaf
	return &pair, nil
}

// authorities are the CAs that may issue the certificates of clients, or those of members.
type authorities struct {
	list   []*x509.Certificate
	pool   *x509.CertPool
	digest uint64
}

func parseAuthorities(data []byte) (*authorities, error) {
	list, err := parseCertificates(data)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	var entries []string
	for i, c := range list {
		if c.Version >= 3 && !c.IsCA { // older versions cannot say whether they are a CA
			return nil, fmt.Errorf("certificate %d, %q, is not a CA: "+
				"want the certificate that signed the others", i+1, c.Subject)
		}
		pool.AddCert(c)
		entries = append(entries, string(c.Raw))
	}
	// A bundle often keeps an expired CA next to its successor.
	now := time.Now()
	if !slices.ContainsFunc(list, func(c *x509.Certificate) bool { return validAt(c, now) }) {
		return nil, fmt.Errorf("%w: add a valid CA, or correct the clock", checkDates(list[0], now))
	}
	return &authorities{list, pool, digestOf(entries)}, nil
}

// verify checks the client certificate of a connection against the CAs and the time of now. The
// handshake may be days old, or may have resumed an even older session.
func (a *authorities) verify(conn *tls.ConnectionState) error {
	now := time.Now()
	// The handshake has checked the signatures of these chains.
	for _, chain := range conn.VerifiedChains {
		outdated := slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return !validAt(c, now) })
		if !outdated && slices.ContainsFunc(a.list, chain[len(chain)-1].Equal) {
			return nil
		}
	}

	// Another chain may exist now, for example to a CA that was renewed with the same key.
	leaf, intermediates := conn.PeerCertificates[0], x509.NewCertPool()
	if err := checkDates(leaf, now); err != nil {
		return err
	}
	for _, c := range conn.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots: a.pool, Intermediates: intermediates, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err
}

// parseCertificates returns at least one certificate. Unlike the standard library, it refuses a
// damaged block: skipping it would silently drop a CA or an intermediate.
func parseCertificates(data []byte) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	blocks := 0
	block, rest := pem.Decode(data)
	for ; block != nil; block, rest = pem.Decode(rest) {
		blocks++
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(list)+1, err)
		}
		list = append(list, c)
	}
	begun := bytes.Count(data, []byte("-----BEGIN"))
	if blocks != begun || bytes.HasPrefix(bytes.TrimSpace(rest), []byte("-")) {
		return nil, errors.New("a PEM block is damaged or half written: copy the file again")
	}
	if len(list) == 0 {
		return nil, errors.New(`found no certificate, want PEM with "-----BEGIN CERTIFICATE-----"`)
	}
	return list, nil
}

func validAt(c *x509.Certificate, now time.Time) bool {
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

// checkDates leaves now out of its error, so that Reload sees the same problem each time.
func checkDates(c *x509.Certificate, now time.Time) error {
	switch {
	case validAt(c, now):
		return nil
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate expired at %s", c.NotAfter.Format(time.RFC3339))
	}
	return fmt.Errorf("the certificate is not valid before %s", c.NotBefore.Format(time.RFC3339))
}

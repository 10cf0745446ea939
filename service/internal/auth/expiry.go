package auth

import (
	"crypto/x509"
	"slices"
)

// Certificates returns the server's certificate in force, and the client CA that expires last. Each
// is nil if it is not configured. The caller must not change them.
func (g *Guard) Certificates() (own, ca *x509.Certificate) {
	if pair := g.certificate.Load(); pair != nil {
		own = pair.Leaf
	}
	if cas := g.clientCAs.Load(); cas != nil {
		ca = slices.MaxFunc(cas.list, byExpiry) // a bundle often keeps an old CA next to its successor
	}
	return own, ca
}

// Certificates returns the member's certificate in force, and the CA above it that expires first.
// That may be an intermediate. The caller must not change them.
func (p *PeerTLS) Certificates() (own, ca *x509.Certificate) {
	c := p.chain.Load()
	return c.own, c.ca
}

// peerChain has the results of [PeerTLS.Certificates].
type peerChain struct{ own, ca *x509.Certificate }

// noteChain finds the CA on which the member's certificate depends. If none is valid now, the last
// one stays. The caller holds reloading.
func (p *PeerTLS) noteChain() {
	pair, intermediates := p.certificate.Load(), x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		c, _ := x509.ParseCertificate(der) // parseKeyPair has checked it
		intermediates.AddCert(c)
	}
	chains, _ := pair.Leaf.Verify(x509.VerifyOptions{
		Roots: p.cas.Load().pool, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	var weakest []*x509.Certificate // of each chain
	for _, chain := range chains {
		weakest = append(weakest, slices.MinFunc(chain[min(1, len(chain)-1):], byExpiry))
	}
	found := &peerChain{pair.Leaf, p.cas.Load().list[0]}
	if len(weakest) > 0 {
		found.ca = slices.MaxFunc(weakest, byExpiry)
	} else if last := p.chain.Load(); last != nil {
		found.ca = last.ca
	}
	p.chain.Store(found)
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

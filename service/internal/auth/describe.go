package auth

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Description is the configuration in force. It holds no secrets.
type Description struct {
	Certificate *CertificateInfo  `json:"certificate,omitempty"` // nil without TLS
	ClientCAs   []CertificateInfo `json:"client_cas,omitempty"`
	CommonName  bool              `json:"common_name"` // a common name can identify a caller
	Anonymous   bool              `json:"anonymous"`   // callers need no credentials
	Tokens      int               `json:"tokens"`
	Rules       int               `json:"rules"` // 0 only without an ACL file
}

// CertificateInfo describes one certificate.
type CertificateInfo struct {
	Names    []string  `json:"names"` // its DNS, IP and URI SANs; without any, its subject
	NotAfter time.Time `json:"not_after"`
}

// Describe returns the configuration in force. It differs from the files while [Guard.Err] returns
// an error.
func (g *Guard) Describe() Description {
	d := Description{CommonName: g.config.CommonName, Anonymous: g.config.anonymous()}
	if pair := g.certificate.Load(); pair != nil {
		d.Certificate = new(describeCertificate(pair.Leaf))
	}
	if cas := g.clientCAs.Load(); cas != nil {
		for _, c := range cas.list {
			d.ClientCAs = append(d.ClientCAs, describeCertificate(c))
		}
	}
	if t := g.tokens.Load(); t != nil {
		d.Tokens = len(t.byHash)
	}
	if l := g.acl.Load(); l != nil {
		d.Rules = len(l.allow) + len(l.deny)
	}
	return d
}

// UsersWithoutToken returns the principals "user:NAME" in the ACL that match no token. Their rules
// have no effect, so a misspelt name in a deny rule leaves a door open.
func (g *Guard) UsersWithoutToken() (users []string) {
	l, t := g.acl.Load(), cmp.Or(g.tokens.Load(), new(tokens))
	if l == nil {
		return nil
	}
	known := slices.Collect(maps.Values(t.byHash))
	for _, r := range slices.Concat(l.deny, l.allow) {
		for _, p := range r.principals {
			matches := func(user Principal) bool { return p.match(string(user)) }
			if strings.HasPrefix(p[0], sourceToken+":") && !slices.ContainsFunc(known, matches) {
				users = append(users, strings.Join(p, "*"))
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}

// checkDeniedUsers refuses a deny rule that misses the name of a token only by its case.
func (g *Guard) checkDeniedUsers() error {
	l, t := g.acl.Load(), g.tokens.Load()
	if l == nil || t == nil {
		return nil
	}
	unknown := g.UsersWithoutToken()
	for _, r := range l.deny {
		for _, p := range r.principals {
			text := strings.Join(p, "*")
			if !slices.Contains(unknown, text) {
				continue
			}
			folded := newPattern(strings.ToLower(text))
			for _, user := range t.byHash {
				if folded.match(strings.ToLower(string(user))) {
					return fmt.Errorf("a rule denies %q, and the token has the name %q: names are case-sensitive, so correct the rule", text, user)
				}
			}
		}
	}
	return nil
}

// String returns the names and the end of the validity, on one line.
func (c CertificateInfo) String() string {
	verb := "expires"
	if time.Now().After(c.NotAfter) {
		verb = "EXPIRED"
	}
	return fmt.Sprintf("%s (%s %s)", strings.Join(c.Names, ", "), verb,
		c.NotAfter.UTC().Format("2006-01-02 15:04 MST"))
}

func describeCertificate(c *x509.Certificate) CertificateInfo {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	if len(names) == 0 {
		names = []string{c.Subject.String()}
	}
	return CertificateInfo{Names: names, NotAfter: c.NotAfter}
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

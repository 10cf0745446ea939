package auth

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth/devcert"
)

func TestLoadSaysHowToRepairAConfig(t *testing.T) {
	for want, change := range map[string]func(*fixture, *Config){
		"add its key file":             func(_ *fixture, c *Config) { c.KeyFile = "" },
		"add its certificate file":     func(_ *fixture, c *Config) { c.CertFile = "" },
		"client certificates need TLS": func(_ *fixture, c *Config) { *c = Config{ClientCAFile: "x"} },
		"add a client CA file":         func(_ *fixture, c *Config) { *c = Config{CommonName: true} },
		"every caller is anonymous":    func(_ *fixture, c *Config) { *c = Config{ACLFile: c.ACLFile} },
		"auth: ACL file missing.json:": func(_ *fixture, c *Config) { c.ACLFile = "missing.json" },
		"want a regular file":          func(_ *fixture, c *Config) { c.ACLFile = "." },
		"found no certificate":         func(_ *fixture, c *Config) { c.CertFile = c.KeyFile },
		"want the key of the first":    func(_ *fixture, c *Config) { c.CertFile = c.ClientCAFile },
		"is not a CA":                  func(_ *fixture, c *Config) { c.ClientCAFile = c.CertFile },
		"not for servers":              func(f *fixture, _ *Config) { f.install(uris(annURI)) },
		`acl.json: field "rules/0"`:    func(f *fixture, c *Config) { f.write(c.ACLFile, `{"rules":[1]}`) },
		"want at most 16 MiB": func(_ *fixture, c *Config) {
			require.NoError(t, os.Truncate(c.TokensFile, maxFileSize+1))
		},
		"certificate 1: x509": func(f *fixture, c *Config) {
			f.write(c.CertFile, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
		},
		"expired at 2020-09-13T12:26:40Z: install a valid one": func(f *fixture, _ *Config) {
			f.install(devcert.Spec{Usage: devcert.Server, NotAfter: time.Unix(1.6e9, 0)})
		},
	} {
		f := newFixture(t)
		change(f, &f.files)
		_, err := Load(f.files)
		require.ErrorContains(t, err, want)
	}
}

func TestACLAppliesToAnonymousCallers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "acl.json")
	text := "\uFEFF" + strings.Replace(readersACL, "user:ann", "anonymous", 1)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	g, err := Load(Config{ACLFile: path})
	require.NoError(t, err)
	require.NoError(t, g.Allow(Anonymous, Read, "orders"))
	require.Error(t, g.Allow(Anonymous, Append, "orders"))
}

func TestBadFileLeavesTheOldOneInForceAndIsLoggedOnce(t *testing.T) {
	f := newFixture(t)
	ann := issue(t, f.ca, uris(annURI))
	c := f.files
	for _, path := range []string{c.CertFile, c.KeyFile, c.ClientCAFile, c.TokensFile, c.ACLFile} {
		good, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, damage := range []func(){
			func() { f.write(path, "") },
			func() { f.write(path, string(good[:len(good)/2])) },
			func() { require.NoError(t, os.Remove(path)) },
		} {
			f.log.Reset()
			damage()
			for range 3 {
				require.ErrorContains(t, f.Reload(), path)
			}
			require.ErrorContains(t, f.Err(), path)
			conn := f.connect(ann)
			f.is(annURI, conn)
			f.is("user:ann", Credentials{conn.TLS, f.token})
			require.NoError(t, f.Allow(annURI, Read, "orders"))
			require.Error(t, f.Allow(annURI, Append, "orders"))

			f.replace(path, string(good))
			require.NoError(t, f.Reload())
			require.NoError(t, f.Err())
			require.Regexp(t, `^.*ERROR.*stays in force.*\n.*INFO.*good again.*\n$`, f.log.String())
		}
	}
}

func TestBadFileDoesNotHoldBackTheOthers(t *testing.T) {
	f := newFixture(t)
	f.write(f.files.CertFile, "")
	f.write(f.files.TokensFile, "# none")
	require.Error(t, f.Reload())
	f.refuses(Credentials{f.connect(nil).TLS, f.token}, "revoked")
}

func TestReloadNoticesAChangeWithTheSameSizeAndTime(t *testing.T) {
	f := newFixture(t)
	before, err := os.Stat(f.files.ACLFile)
	require.NoError(t, err)
	f.write(f.files.ACLFile, strings.Replace(readersACL, "read", "trim", 1))
	require.NoError(t, os.Chtimes(f.files.ACLFile, before.ModTime(), before.ModTime()))
	require.NoError(t, f.Reload())
	require.NoError(t, f.Reload())
	require.NoError(t, f.Allow(annURI, Trim, "orders"))
	require.Error(t, f.Allow(annURI, Read, "orders"))
	require.Regexp(t, `^.*reloaded the ACL file.*\n$`, f.log.String())
}

func TestCertificateAndKeyMayBeReplacedInAnyOrder(t *testing.T) {
	f := newFixture(t)
	server, client := f.TLSConfig(), f.client(nil)
	var served []byte
	client.VerifyConnection = func(c tls.ConnectionState) error {
		served = c.PeerCertificates[0].Raw
		return nil
	}
	serves := func(want []byte) {
		_, err := f.handshake(server, client)
		require.NoError(t, err)
		require.Equal(t, want, served)
	}
	paths := []string{f.files.CertFile, f.files.KeyFile}
	for first := range 2 {
		old, next := f.certificate.Load().Leaf.Raw, issue(t, f.ca, devcert.Localhost())
		contents := []string{string(next.CertPEM), string(next.KeyPEM)}
		f.write(paths[first], contents[first])
		require.ErrorContains(t, f.Reload(), "does not match")
		serves(old)
		f.replace(paths[1-first], contents[1-first])
		serves(next.TLS.Leaf.Raw)
	}
}

func TestCertificateAndKeyMayShareAFile(t *testing.T) {
	f := newFixture(t)
	c := issue(t, f.ca, devcert.Localhost())
	f.write(f.files.CertFile, string(c.KeyPEM)+string(c.CertPEM))
	_, err := Load(Config{CertFile: f.files.CertFile, KeyFile: f.files.CertFile})
	require.NoError(t, err)
}

func TestEarlyCertificateComesIntoForceWhenItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		start := time.Now().Add(2 * time.Second)
		f.install(devcert.Spec{Usage: devcert.Server, DNS: []string{"next"}, NotBefore: start})
		for range 2 {
			require.ErrorContains(t, f.Reload(), "not valid before")
			time.Sleep(time.Second)
		}
		require.NoError(t, f.Reload())
		require.Equal(t, []string{"next"}, f.Describe().Certificate.Names)
		require.Equal(t, 1, strings.Count(f.log.String(), "ERROR"))
	})
}

func TestCAFileNeedsOneValidCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expired := newCA(t).CertPEM
		time.Sleep(11 * 365 * 24 * time.Hour)
		_, err := parseAuthorities(expired)
		require.ErrorContains(t, err, "add a valid CA")
		_, err = parseAuthorities(append(expired, newCA(t).CertPEM...))
		require.NoError(t, err)
	})
}

func TestBundleCutWithinACertificateIsRefused(t *testing.T) {
	first, second := string(newCA(t).CertPEM), string(newCA(t).CertPEM)
	for n := 1; n < len(second)-1; n++ {
		for _, bundle := range []string{first + second[:n], first + "# next\n" + second[:max(n, 11)]} {
			_, err := parseAuthorities([]byte(bundle))
			require.ErrorContains(t, err, "half written", "cut at %d", n)
		}
	}
}

func TestRequestsSucceedDuringReloads(t *testing.T) {
	f := newFixture(t)
	conn := f.connect(issue(t, f.ca, uris(annURI)))
	var group sync.WaitGroup
	for range 2 {
		group.Go(func() {
			for range 200 {
				_ = f.Reload() // may see a half-written file
				p, _ := f.Identify(conn)
				if err := f.Allow(p, Read, f.Describe().Certificate.Names[0]); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for range 20 {
		f.write(f.files.ClientCAFile, string(f.ca.CertPEM)+string(newCA(t).CertPEM))
		f.write(f.files.ACLFile, readersACL)
		f.connect(nil)
	}
	group.Wait()
}

func TestDescriptionShowsTheConfigurationInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, commonName)
		f.write(f.files.ACLFile, "{")
		require.Error(t, f.Reload())
		d := f.Describe()
		require.Equal(t, "localhost, 127.0.0.1, ::1 (expires 2000-12-31 00:00 UTC)", d.Certificate.String())
		require.Equal(t, []int{1, 1, 1}, []int{len(d.ClientCAs), d.Tokens, d.Rules})
		require.False(t, d.Anonymous)
		time.Sleep(366 * 24 * time.Hour)
		require.Contains(t, d.Certificate.String(), "EXPIRED")
	})
	g, err := Load(Config{})
	require.NoError(t, err)
	require.True(t, g.Describe().Anonymous)
}

func TestATokensFileThatStaysEmptyRefusesEveryToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { *c = Config{TokensFile: c.TokensFile, Logger: c.Logger} })
		line, err := os.ReadFile(f.files.TokensFile)
		require.NoError(t, err)
		ann := Credentials{Token: f.token}
		leaveEmpty := func(seconds int) (err error) {
			f.write(f.files.TokensFile, "\r\n")
			for range seconds {
				require.ErrorContains(t, f.Reload(), "the file is empty")
				time.Sleep(time.Second)
			}
			return f.Reload()
		}
		for range 2 { // the time of two saves does not add up
			leaveEmpty(4)
			f.is("user:ann", ann)
			f.replace(f.files.TokensFile, string(line))
		}

		require.ErrorContains(t, leaveEmpty(5), "every token is refused")
		f.refuses(ann, "token")
		f.refuses(Credentials{}, "token")
		require.Error(t, f.Reload())
		require.Equal(t, 1, strings.Count(f.log.String(), "every token is refused"))

		f.write(f.files.TokensFile, "bad line")
		require.Error(t, f.Reload())
		f.refuses(ann, "token")
		f.replace(f.files.TokensFile, string(line))
		f.is("user:ann", ann)
	})
}

func TestATokensFileThatStaysMissingRefusesEveryToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, withoutTLS)
		require.NoError(t, os.Remove(f.files.TokensFile))
		require.Error(t, f.Reload())
		f.is("user:ann", Credentials{Token: f.token})
		time.Sleep(emptyFor)
		require.ErrorContains(t, f.Reload(), "every token is refused")
		f.refuses(Credentials{Token: f.token}, "token")
	})
}

func TestADenyRuleThatMissesAUserByItsCaseIsRefused(t *testing.T) {
	f := newFixture(t)
	const deny = `{"rules": [{"principals": [%q], "actions": ["*"], "logs": ["*"], "effect": "deny"}]}`
	for principal, refused := range map[string]bool{"user:Ann": true, "user:A*": true, "user:ann": false, "user:gone": false} {
		f.write(f.files.ACLFile, fmt.Sprintf(deny, principal))
		_, err := Load(f.files)
		require.Equal(t, refused, err != nil, "%s: %v", principal, err)
	}
}

func TestOnlyAnACLThatAllowsEverythingCountsAsNone(t *testing.T) {
	f := newFixture(t)
	const all = `{"principals": ["*"], "actions": ["*"], "logs": ["*"], "effect": "allow"}`
	for rules, isNone := range map[string]bool{
		all: true,
		strings.Replace(all, `"principals": ["*"]`, `"principals": ["user:*"]`, 1):                    false,
		strings.Replace(all, `"actions": ["*"]`, `"actions": ["read"]`, 1):                            false,
		strings.Replace(all, `"logs": ["*"]`, `"logs": ["a*"]`, 1):                                    false,
		strings.Replace(all, `"logs": ["*"]`, `"logs": ["*"], "groups": ["a*"]`, 1):                   false,
		all + `, {"principals": ["anonymous"], "actions": ["trim"], "logs": ["a"], "effect": "deny"}`: false,
	} {
		f.write(f.files.ACLFile, `{"rules": [`+rules+`]}`)
		g, err := Load(f.files)
		require.NoError(t, err)
		require.Equal(t, isNone, g.Digests().ACL == 0, rules)
	}
}

func TestAnOpenPortStillChecksTheCredentialsThatItGets(t *testing.T) {
	f := newFixture(t, withoutTLS)
	open := &fixture{Guard: f.WithAnonymous(), t: t}
	open.is(Anonymous, Credentials{})
	open.is("user:ann", Credentials{Token: f.token})
	open.refuses(Credentials{Token: "wrong"}, "unknown or revoked")
	f.refuses(Credentials{}, "no credentials")
}

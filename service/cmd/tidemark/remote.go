package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/textfile"
	"github.com/tidemark/tidemark/service/reason"
)

// remote are the flags of the commands that call a server.
type remote struct {
	Server     string        `group:"Server" short:"s" env:"TIDEMARK_SERVER" default:"127.0.0.1:8080" help:"The server: HOST:PORT, or a URL with http or https. For a cluster, list several members with commas."`
	CA         string        `group:"Server" env:"TIDEMARK_CA" placeholder:"FILE" predictor:"file" help:"Use TLS, and trust these CAs instead of the system's."`
	Cert       string        `group:"Server" env:"TIDEMARK_CERT" placeholder:"FILE" predictor:"file" help:"Use TLS, and show this client certificate."`
	CertKey    string        `group:"Server" env:"TIDEMARK_CERT_KEY" placeholder:"FILE" predictor:"file" help:"The key of that certificate, if it has a file of its own."`
	TokenFile  string        `group:"Server" env:"TIDEMARK_TOKEN_FILE" placeholder:"FILE" predictor:"file" help:"Send the bearer token in this file, instead of the one in TIDEMARK_TOKEN."`
	PlainToken bool          `group:"Server" env:"TIDEMARK_PLAIN_TOKEN" help:"Send the token without TLS even beyond loopback. Anyone on the network can then read it."`
	RetryFor   time.Duration `group:"Server" env:"TIDEMARK_RETRY_FOR" default:"30s" help:"How long to retry after the connection breaks; 0 for not at all."`
}

const adviceOnDamage = "Run \"tidemark verify DIR\" on the server's data directory. It says what is affected, and what to do."

// call runs do with a client of the server.
func (r *remote) call(do func(*client.Client) error) error { return r.callAs("", do) }

// callAs is like call, and names the producer.
func (r *remote) callAs(producer string, do func(*client.Client) error) (err error) {
	options := &client.Options{Producer: producer, RetryFor: cmp.Or(r.RetryFor, -1), PlainToken: client.Loopback}
	if r.PlainToken {
		options.PlainToken = client.Anywhere
	}
	if options.TLS, err = r.tlsConfig(); err != nil {
		return err
	}
	if options.Token, err = r.token(); err != nil {
		return err
	}
	c, err := client.New(r.Server, options)
	if err != nil && strings.Contains(err.Error(), "a token needs TLS") {
		return advise(err, "Use --ca or an https URL. If something else protects the network, set --plain-token.")
	} else if err != nil {
		return err
	}
	defer c.Close() // do has waited for its appends
	err = do(c)
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case errors.Is(err, client.ErrSeveralPartitions):
		return advise(err, adviceOnPartition)
	case untrusted:
		return advise(err, "Name the CA of the server's certificate with --ca.")
	case errors.Is(err, client.ErrUnreachable):
		return advise(err, "Check that \"tidemark serve\" runs at %s, and that this is the address of its --listen, not a port for Kafka or for members. "+
			"If it has TLS, use --ca or an https URL.", r.Server)
	case reason.Of(err) == reason.Unauthenticated:
		return advise(err, "Identify yourself with --cert and --cert-key, or with --token-file.")
	case reason.Of(err) == reason.NotLeader:
		return advise(err, "\"tidemark status\" shows which members are down, and what to do.")
	case reason.Of(err) == reason.Corrupt:
		return advise(err, adviceOnDamage)
	}
	return err
}

func (r *remote) tlsConfig() (*tls.Config, error) {
	if r.CertKey != "" && r.Cert == "" {
		return nil, errors.New("--cert-key needs --cert")
	} else if r.CA == "" && r.Cert == "" {
		return nil, nil
	}
	config := new(tls.Config)
	if r.CA != "" {
		data, err := textfile.Read(r.CA)
		if err != nil {
			return nil, fmt.Errorf("--ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("--ca: %s has no certificate in PEM", r.CA)
		}
	}
	if r.Cert != "" {
		pair, err := loadKeyPair(r.Cert, cmp.Or(r.CertKey, r.Cert))
		if err != nil {
			return nil, fmt.Errorf("--cert and --cert-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// token returns the bearer token. No flag takes the token itself, since ps would show it.
func (r *remote) token() (string, error) {
	if r.TokenFile == "" {
		return strings.TrimSpace(os.Getenv("TIDEMARK_TOKEN")), nil
	}
	return readToken("--token-file", r.TokenFile)
}

func readToken(flag, path string) (string, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	words := strings.Fields(string(data))
	if len(words) != 1 {
		return "", fmt.Errorf("%s: %s has %d words, want only the token", flag, path, len(words))
	}
	return words[0], nil
}

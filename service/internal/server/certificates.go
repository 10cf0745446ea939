package server

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// watchedCertificate is a certificate whose end would lock callers or members out.
type watchedCertificate struct {
	what, metric string
	*x509.Certificate
}

// certificates returns those in force. A reload changes them, but not their number or order.
func (s *Server) certificates() (all []watchedCertificate) {
	add := func(what, metric string, c *x509.Certificate) {
		if c != nil {
			all = append(all, watchedCertificate{what, metric, c})
		}
	}
	own, ca := s.config.Guard.Certificates()
	add("the server's certificate", "tidemark_certificate_expiry_timestamp_seconds", own)
	add("the client CA", "tidemark_client_ca_expiry_timestamp_seconds", ca)
	if peers := s.config.PeerTLS; peers != nil {
		own, ca = peers.Certificates()
		add("the peer certificate", "tidemark_peer_certificate_expiry_timestamp_seconds", own)
		add("the peer CA", "tidemark_peer_ca_expiry_timestamp_seconds", ca)
	}
	return all
}

// expiries returns an error for each certificate in the last fifth of its life, or at most its last
// 14 days. The notice is at least a minute. Tools that renew short-lived certificates do so earlier.
func (s *Server) expiries() (warnings []error) {
	for _, c := range s.certificates() {
		notice := min(max(c.NotAfter.Sub(c.NotBefore)/5, time.Minute), 14*24*time.Hour)
		if left := time.Until(c.NotAfter); left < notice {
			verb := "expires"
			if left < 0 {
				verb = "expired"
			}
			warnings = append(warnings, fmt.Errorf("%s %s at %s: renew it", c.what, verb, c.NotAfter.UTC().Format(time.RFC3339)))
		}
	}
	return warnings
}

// logExpiries logs the warnings unless their text is logged, and returns their text.
func (s *Server) logExpiries(logged string) string {
	text := errorText(errors.Join(s.expiries()...))
	if text != "" && text != logged {
		s.config.Logger.Warn("a certificate needs renewal", "error", text)
	}
	return text
}

// authErr returns an error while a changed certificate, tokens file, ACL or key file is not in force.
func (s *Server) authErr() error {
	err := s.config.Guard.Err()
	if peers := s.config.PeerTLS; peers != nil {
		err = errors.Join(err, peers.Err())
	}
	if s.config.Keys != nil {
		err = errors.Join(err, s.config.Keys.Err())
	}
	return err
}

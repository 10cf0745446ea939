// Package reach decides who can reach each port of a server, and refuses a configuration that opens
// a port by accident. Every start of a server and "tidemark config check" ask [Check].
//
// A caller without credentials gets in only in two ways:
//
//  1. The port's own flag allows it.
//  2. The port is on loopback, and the server checks no credentials and no rights at all.
//
// An ACL without credentials still limits the callers of the second way, so it keeps only the peers' port closed.
package reach

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// Config is the part of a server's configuration that concerns access.
type Config struct {
	API, Kafka, Peers Port

	TLS         bool // on the two ports for clients
	Insecure    bool // something else protects the traffic of clients, such as a proxy
	Credentials bool // the server has tokens or client CAs
	ACL         bool
	PeerTLS     bool // the members identify each other by certificates
}

// Port is one listener. The zero Port is off.
type Port struct {
	Listen         net.Addr
	Advertised     string // a URL or a host:port that others are told to use; may be empty
	AllowAnonymous bool
}

// Check returns an error that names each port that is more open than its flags say, and the remedies.
func Check(c Config) error {
	api := c.API.exposure("--listen", "--advertise")
	if api == "" && c.Insecure && c.API.Listen != nil {
		api = "--insecure lets a proxy pass on requests from beyond loopback"
	}
	return errors.Join(
		c.checkTLS(c.API, "--listen"),
		c.checkClients(c.API, api, "--allow-anonymous"),
		c.checkTLS(c.Kafka, "--kafka-listen"),
		c.checkClients(c.Kafka, c.Kafka.exposure("--kafka-listen", "--kafka-advertise"), "--kafka-allow-anonymous"),
		c.checkPeers(),
	)
}

func (c Config) checkTLS(p Port, flag string) error {
	if c.TLS || c.Insecure || !p.listensBeyondLoopback() {
		return nil
	}
	return fmt.Errorf("%s %v is beyond loopback, and without TLS the network sees all records and tokens: set --tls-cert and --tls-key "+
		"(\"tidemark certs dev\" makes them for a trial). If something else protects the traffic, set --insecure", flag, p.Listen)
}

func (c Config) checkClients(p Port, exposure, waiver string) error {
	if exposure == "" || c.Credentials || p.AllowAnonymous {
		return nil
	}
	return fmt.Errorf("%s, and the server does not know its callers: set --tokens or --client-ca. To let anyone use that port, set %s", exposure, waiver)
}

func (c Config) checkPeers() error {
	exposure := c.Peers.exposure("--peer-listen", "--peer-advertise")
	switch {
	case c.PeerTLS && c.Peers.AllowAnonymous:
		return errors.New("got --peer-cert and --peer-allow-anonymous, want one of them: a member with a certificate talks only to members with one")
	case c.Peers.Listen == nil, c.PeerTLS, c.Peers.AllowAnonymous:
		return nil
	case exposure != "":
	case c.Credentials || c.ACL:
		exposure = "tokens, client certificates and the ACL do not guard --peer-listen"
	default:
		return nil
	}
	return fmt.Errorf("%s, and anyone who reaches that port could act as a member, and read and change all logs: set --peer-cert, --peer-key and --peer-ca "+
		"(\"tidemark certs dev --members a,b,c\" makes them for a trial). If only members can reach it, set --peer-allow-anonymous. "+
		"Members with and without certificates cannot talk, so a running cluster needs that flag until all members restart together", exposure)
}

// exposure says why other machines can reach the port, or returns "".
func (p Port) exposure(listenFlag, advertiseFlag string) string {
	switch {
	case p.listensBeyondLoopback():
		return fmt.Sprintf("%s %v is beyond loopback", listenFlag, p.Listen)
	case p.Listen == nil || p.Advertised == "":
		return ""
	}
	host := p.Advertised
	if u, err := url.Parse(host); err == nil && u.Host != "" {
		host = u.Host
	}
	if IsLoopback(host) {
		return ""
	}
	return fmt.Sprintf("%s %s is beyond loopback", advertiseFlag, p.Advertised)
}

func (p Port) listensBeyondLoopback() bool {
	tcp, ok := p.Listen.(*net.TCPAddr)
	return ok && !tcp.IP.IsLoopback()
}

// IsLoopback reports whether a host, with or without a port, can only mean this machine.
func IsLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	return ip.IsLoopback() || strings.EqualFold(host, "localhost") || strings.HasSuffix(host, ".localhost")
}

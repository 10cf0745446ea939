package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/seeds"
)

// clusterFlags are the flags of "serve" that make it a member of a cluster.
type clusterFlags struct {
	PeerListen    string `group:"Cluster" env:"TIDEMARK_PEER_LISTEN" placeholder:"ADDRESS" help:"Be a member of a cluster, and listen here for the other members. It needs --name. Beyond loopback, or beside --tokens, --client-ca or --acl, it needs --peer-cert or --peer-allow-anonymous."`
	PeerAdvertise string `group:"Cluster" env:"TIDEMARK_PEER_ADVERTISE" mayBeEmpty:"" placeholder:"HOST:PORT" help:"The address at which the other members reach this one. The default is its address in --seeds, or that of --peer-listen."`
	Advertise     string `group:"Cluster" env:"TIDEMARK_ADVERTISE" mayBeEmpty:"" placeholder:"URL" help:"The address to which the other members send clients. The default is that of --listen. A listener on all interfaces gets the host of the peer address."`
	Bootstrap     bool   `group:"Cluster" env:"TIDEMARK_BOOTSTRAP" help:"Found a cluster with this server and its logs. Set it on one server, for one start. The others wait for \"tidemark members add\", and so do the clients of an empty founder."`
	Seeds         string `group:"Cluster" env:"TIDEMARK_SEEDS" placeholder:"NAME=HOST:PORT,..." help:"Found or join a cluster without a command. Give all servers the same three or more peer addresses. An empty server then adds itself, or replaces the member of its name."`
	Elect         string `group:"Cluster" env:"TIDEMARK_ELECT" default:"raft" enum:"raft,manual" help:"With raft, the members elect the leaders. With manual, you choose them with \"tidemark promote\". Set it on all members alike."`
	PeerCert      string `group:"Cluster" env:"TIDEMARK_PEER_CERT" placeholder:"FILE" predictor:"file" help:"Use TLS between the members. The certificate must have --name as a DNS name."`
	PeerKey       string `group:"Cluster" env:"TIDEMARK_PEER_KEY" placeholder:"FILE" predictor:"file" help:"The key of that certificate."`
	PeerCA        string `group:"Cluster" env:"TIDEMARK_PEER_CA" placeholder:"FILE" predictor:"file" help:"The CAs of the members' certificates. None of them may be in --client-ca."`

	PeerAllowAnonymous bool `group:"Cluster" env:"TIDEMARK_PEER_ALLOW_ANONYMOUS" help:"Do without --peer-cert. Anyone who reaches --peer-listen can then act as a member, and read and change all logs."`

	Rack              string     `group:"Cluster" env:"TIDEMARK_RACK" mayBeEmpty:"" placeholder:"NAME" help:"The rack or zone of this member. The replicas of a partition go to different racks."`
	ReplicationFactor uint32     `group:"Cluster" env:"TIDEMARK_REPLICATION_FACTOR" placeholder:"N" help:"How many members have each partition of a new log that names no number. The default, 0, is all. Set it on all members alike. It has no effect with --elect manual."`
	ScrubRate         *rateOrOff `group:"Cluster" env:"TIDEMARK_SCRUB_RATE" placeholder:"SIZE" help:"The bytes a second at which the member reads its records to find damage; 0 or off for not at all. The default is 8MiB."`
}

// peerSettings are the settings of a member. The rest is in engine.Options.Cluster.
type peerSettings struct {
	address *net.TCPAddr
	host    string // at which the others reach this machine

	advertise, clientAdvertise string // the flags; they may be empty

	seeds seeds.List // nil: only a command changes the members

	allowAnonymous bool
	auth           auth.PeerConfig
	tls            *auth.PeerTLS // set by load; nil: no TLS
}

var rackName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]{0,252}$`)

// addCluster checks the flags of a cluster, and adds them to s.
func (f *serveFlags) addCluster(s *settings) (err error) {
	switch {
	case f.PeerListen == "" && f.clusterFlags == clusterFlags{Elect: "raft"}:
		return nil
	case f.PeerListen == "":
		return errors.New("got a flag of a cluster, but no --peer-listen: add it, with an address such as 127.0.0.1:7070")
	case f.Memory:
		return errors.New("got --memory and --peer-listen: a member must remember its votes, so it needs --data")
	case f.Name == "":
		return errors.New("--peer-listen needs --name, such as --name a")
	case (f.PeerCert == "") != (f.PeerKey == "") || (f.PeerCert == "") != (f.PeerCA == ""):
		return errors.New("want all of --peer-cert, --peer-key and --peer-ca, or none")
	case f.Bootstrap && f.Seeds != "":
		return errors.New("got --bootstrap and --seeds, want one of them: with both, each server would found a cluster")
	case f.Rack != "" && !rackName.MatchString(f.Rack):
		return fmt.Errorf(`--rack is %.60q, want a letter or digit, and then letters, digits, ".", "_" and "-"`, f.Rack)
	case f.ReplicationFactor > engine.MaxReplicas:
		return fmt.Errorf("--replication-factor is %d, want 0 to %d", f.ReplicationFactor, engine.MaxReplicas)
	}
	if err := engine.CheckMemberName(f.Name); err != nil {
		return fmt.Errorf("--name: %w", err)
	}
	p := &peerSettings{
		advertise:      f.PeerAdvertise,
		allowAnonymous: f.PeerAllowAnonymous,
		auth:           auth.PeerConfig{Name: f.Name, CertFile: f.PeerCert, KeyFile: f.PeerKey, CAFile: f.PeerCA, Logger: s.engine.Logger},
	}
	if p.address, err = net.ResolveTCPAddr("tcp", f.PeerListen); err != nil {
		return fmt.Errorf("--peer-listen: %w; want an address such as 127.0.0.1:7070", err)
	}
	if f.Seeds != "" {
		if p.seeds, err = parseSeeds(f.Seeds); err != nil {
			return fmt.Errorf("--seeds: %w", err)
		}
		p.advertise = cmp.Or(p.advertise, p.seeds.Address(f.Name))
	}
	if p.advertise != "" {
		if p.host, err = reachableHost(p.advertise); err != nil {
			return fmt.Errorf("--peer-advertise: %w", err)
		}
	} else if p.host, _, _ = net.SplitHostPort(f.PeerListen); isWildcard(p.host) {
		return fmt.Errorf("--peer-listen %s does not say where the other members reach this one: set --peer-advertise HOST:PORT", f.PeerListen)
	}
	s.peers = p
	s.engine.Cluster = &engine.Cluster{
		Version: version(), Bootstrap: f.Bootstrap, Manual: f.Elect == "manual",
		Rack: f.Rack, ReplicationFactor: int(f.ReplicationFactor),
	}
	if f.ScrubRate != nil {
		s.engine.Cluster.ScrubRate = cmp.Or(int64(*f.ScrubRate), -1) // for the engine, 0 is the default
	}
	return f.addClientAddresses(s)
}

func parseSeeds(text string) (list seeds.List, err error) {
	for seed := range strings.SplitSeq(text, ",") {
		name, address, _ := strings.Cut(strings.TrimSpace(seed), "=")
		if _, err := reachableHost(address); err != nil || !memberName.MatchString(name) {
			return nil, fmt.Errorf("got %q, want a name and a peer address, such as a=a.example:7070", seed)
		} else if list.Address(name) != "" {
			return nil, fmt.Errorf("got the name %s twice", name)
		}
		list = append(list, seeds.Seed{Name: name, Address: address})
	}
	if len(list) < seeds.Min {
		return nil, fmt.Errorf("got %s, want %d or more", count(uint64(len(list)), "server"), seeds.Min)
	}
	return list, nil
}

// addClientAddresses refuses addresses to which the other members could not send a client.
func (f *serveFlags) addClientAddresses(s *settings) (err error) {
	p := s.peers
	if f.Advertise != "" {
		if p.clientAdvertise, err = advertisedURL(f.Advertise, s.scheme()); err != nil {
			return fmt.Errorf("--advertise: %w", err)
		}
	}
	if f.KafkaAdvertise != "" {
		if _, err := reachableHost(f.KafkaAdvertise); err != nil {
			return fmt.Errorf("--kafka-advertise: %w", err)
		}
	}
	const unreachable = "%s is on loopback, but the other members would send their clients there: listen beyond loopback, or set %s"
	switch {
	case p.address.IP.IsLoopback() || p.host == "localhost" || net.ParseIP(p.host).IsLoopback():
	case s.address.IP.IsLoopback() && f.Advertise == "":
		return fmt.Errorf(unreachable, "--listen", "--advertise")
	case s.kafka == nil || !s.kafka.IP.IsLoopback() || f.KafkaAdvertise != "":
	case f.KafkaListen == "":
		s.kafka = nil // the default would send Kafka clients to their own machine
	default:
		return fmt.Errorf(unreachable, "--kafka-listen", "--kafka-advertise")
	}
	return nil
}

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// reachableHost returns the host of an address that another machine can dial.
func reachableHost(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || n == 0 || isWildcard(host) {
		return "", fmt.Errorf("got %q, want a HOST:PORT that others can connect to", address)
	}
	return host, nil
}

// advertisedURL takes a URL or a HOST:PORT.
func advertisedURL(text, scheme string) (string, error) {
	full := strings.TrimSuffix(text, "/")
	if !strings.Contains(text, "://") {
		full = scheme + full
	}
	u, err := url.Parse(full)
	if err != nil || full != "http://"+u.Host && full != "https://"+u.Host || isWildcard(u.Hostname()) {
		return "", fmt.Errorf("got %q, want a URL that clients can connect to, such as %sa.example:8080", text, scheme)
	}
	return full, nil
}

// advertise sets the addresses that a member tells the others. A listener on all interfaces gets
// the host of the peer address. Call it again once the ports are known.
func (s *settings) advertise() {
	p, c := s.peers, s.engine.Cluster
	outside := func(address *net.TCPAddr) string {
		if address.IP == nil || address.IP.IsUnspecified() {
			return s.certified(p.host, address.Port)
		}
		return s.reach(address)
	}
	c.PeerAddress = cmp.Or(p.advertise, net.JoinHostPort(p.host, strconv.Itoa(p.address.Port)))
	c.ClientAddress = cmp.Or(p.clientAdvertise, s.scheme()+outside(s.address))
	if s.kafka != nil {
		c.KafkaAddress = cmp.Or(s.server.KafkaAdvertise, outside(s.kafka))
	}
}

// memberRows are the banner's rows about the cluster.
func (s *settings) memberRows() []string {
	c, tls := s.engine.Cluster, "without TLS"
	if s.peers.tls != nil {
		tls = "with a certificate from " + s.peers.auth.CAFile
	}
	leaders, clients := "elected by the members", c.ClientAddress
	if c.Manual {
		leaders = "chosen by you, with \"tidemark promote\""
	}
	if c.KafkaAddress != "" {
		clients += ", and Kafka clients to " + c.KafkaAddress
	}
	return []string{
		fmt.Sprintf("  Member\t%s; the others connect to %s %s", s.engine.Name, c.PeerAddress, tls),
		"  Redirects\tthe others send clients to " + clients,
		"  Leaders\t" + leaders,
	}
}

// memberAdvice says what to do next with a member. It returns "" if there is nothing to do.
func (s *settings) memberAdvice(program string) string {
	switch {
	case s.peers == nil:
	case s.server.Engine.ClusterID() == "":
		name, address := quote(s.engine.Name), quote(s.engine.Cluster.PeerAddress)
		return fmt.Sprintf("This server waits to be added to a cluster. Run one of these, with the address of a member:\n\n"+
			"  %s members add --server ADDRESS %s %s\n  %[1]s members replace --server ADDRESS %[2]s %[3]s    if %[2]s has lost its data\n\n"+
			"To found a new cluster instead, start it with --bootstrap.", program, name, address)
	case engine.CheckFounded(s.server.Engine) != nil:
		return fmt.Sprintf("This server has founded a cluster, which takes clients once it has a second member. Start that one, and run:\n\n"+
			"  %s members add --server %s NAME PEER-ADDRESS\n\n"+
			"If this server was in a cluster before, stop it, and check --data. In either case, leave --bootstrap out from now on.", program, s.url())
	case s.engine.Cluster.Bootstrap:
		return "Leave --bootstrap out from now on. Once the cluster has other members, a start with it fails."
	}
	return ""
}

package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
)

const defaultURL = "http://127.0.0.1:8080"

// summary says what a server promises.
type summary struct {
	URL        string           `json:"url"`
	Listen     string           `json:"listen"`
	Kafka      string           `json:"kafka,omitempty"`
	Peer       string           `json:"peer,omitempty"` // the advertised address
	Data       string           `json:"data,omitempty"`
	Keys       string           `json:"keys,omitempty"` // the file
	Memory     int64            `json:"memory_limit,omitempty"`
	AutoCreate bool             `json:"auto_create"`
	Access     auth.Description `json:"access"`
}

func (s *settings) summary() summary {
	peer := cmp.Or(s.engine.Cluster, new(engine.Cluster)).PeerAddress
	access := s.server.Guard.Describe()
	access.Anonymous = access.Anonymous || s.server.AllowAnonymous || s.server.KafkaAllowAnonymous
	return summary{s.url(), s.address.String(), s.broker(), peer, s.engine.Dir, s.keys, s.engine.Memory, s.server.AutoCreate, access}
}

func (s *settings) url() string { return s.scheme() + s.reach(s.address) }

func (s *settings) scheme() string {
	if s.auth.CertFile != "" {
		return "https://"
	}
	return "http://"
}

// broker returns the address for Kafka clients, or "".
func (s *settings) broker() string {
	if s.kafka == nil {
		return ""
	}
	return s.reach(s.kafka)
}

// reach returns the host:port at which a client on this machine reaches a listener, and accepts the
// server's certificate.
func (s *settings) reach(address *net.TCPAddr) string {
	host := "127.0.0.1"
	if address.IP != nil && !address.IP.IsUnspecified() {
		host = address.IP.String()
	}
	return s.certified(host, address.Port)
}

// certified returns host:port. If the server's certificate lacks that host, it takes one from
// there.
func (s *settings) certified(host string, port int) string {
	if c := s.server.Guard.Describe().Certificate; c != nil {
		i := slices.IndexFunc(c.Names, func(name string) bool { return !strings.ContainsAny(name, "*/=:") })
		if i >= 0 && !slices.Contains(c.Names, host) {
			host = c.Names[i]
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// banner is the text with which a server starts. Under systemd, it has nothing that is meant for a terminal.
func (s *settings) banner(t *tool) string {
	bound := func(address *net.TCPAddr) string {
		if s.reach(address) == address.String() {
			return ""
		}
		return " (bound to " + address.String() + ")"
	}
	where := s.url() + bound(s.address) + " for gRPC and HTTP"
	if s.kafka != nil {
		where += ", and on " + s.broker() + bound(s.kafka) + " for Kafka clients"
	}
	paragraphs := []string{"Tidemark listens on " + where + ".", s.promises()}
	if !t.systemd.started && s.server.Engine.ClusterID() != "" && engine.CheckFounded(s.server.Engine) == nil {
		paragraphs = append(paragraphs, s.suggestions(t.program))
	}
	if advice := s.memberAdvice(t.program); advice != "" {
		paragraphs = append(paragraphs, advice)
	}
	last := "Watch the logs at " + s.url() + "/ in a browser."
	if !t.systemd.started {
		last += " Ctrl-C stops the server."
	}
	return strings.Join(append(paragraphs, last), "\n\n")
}

func (s *settings) promises() string {
	rows := []string{"  Data\t" + s.engine.Dir, "  Appends\tsynced to disk before they are acknowledged, unless a client asks not to wait"}
	if s.engine.Memory > 0 {
		rows = []string{"  Data\tin memory only, up to " + size(s.engine.Memory).String(), "  Appends\tLOST when the server stops"}
	} else if s.peers != nil {
		rows[1] = strings.Replace(rows[1], "to disk", "on a majority of the voters", 1)
		rows = append(s.memberRows(), rows...)
	}
	if s.keys != "" {
		rows = append(rows, "  Encryption\tnew data is encrypted with key "+keyInUse(s.engine.Codec)+" of "+s.keys)
	}
	if s.server.Engine != nil {
		rows = append(rows, "  Retention\t"+s.retention())
	}
	if s.server.AutoCreate {
		rows = append(rows, "  New logs\tthe first append creates a log")
	} else {
		rows = append(rows, "  New logs\tonly by \"tidemark logs create\"")
	}
	if s.kafka != nil && s.server.KafkaAdvertise != "" && s.peers == nil {
		rows = append(rows, "  Kafka\tafter their first request, clients connect to "+s.server.KafkaAdvertise)
	}
	return columns(append(rows, s.accessRows()...)...)
}

func (s *settings) retention() string {
	var bounded uint64
	for _, log := range s.server.Engine.Logs() {
		if c := log.Config; c.Compact || c.RetentionMs > 0 || c.RetentionBytes > 0 {
			bounded++
		}
	}
	if bounded == 0 {
		return "records stay until you trim them"
	}
	return fmt.Sprintf("old records are dropped in %s: see \"tidemark logs\"", count(bounded, "log"))
}

// suggestions returns commands to try. They have the files of "certs dev" if those are there.
func (s *settings) suggestions(program string) string {
	title, flags, curl, kcat := "Try it in another terminal:", "", s.curl(), "kcat -b "+quote(s.broker())
	if s.url() != defaultURL {
		flags = " --server " + quote(s.url())
	}
	file := func(flag, curlFlag, property, name string) {
		path := filepath.Join(filepath.Dir(s.auth.CertFile), name)
		if _, err := os.Stat(path); err != nil {
			path, title = "YOUR-"+name, "Try it in another terminal, with your own files:"
		}
		flags, curl = flags+" "+flag+" "+quote(path), curl+" "+curlFlag+" "+quote(path)
		kcat += " -X " + quote(property+"="+path)
	}
	if s.auth.CertFile != "" {
		kcat += " -X security.protocol=ssl"
		file("--ca", "--cacert", "ssl.ca.location", caFile)
	}
	if s.auth.ClientCAFile != "" {
		file("--cert", "--cert", "ssl.certificate.location", clientFile)
		file("--cert-key", "--key", "ssl.key.location", clientKeyFile)
	} else if s.auth.TokensFile != "" {
		title = strings.TrimSuffix(title, ":") + ", with a token in TIDEMARK_TOKEN:"
		curl += ` -H "Authorization: Bearer $TIDEMARK_TOKEN"`
		if s.auth.CertFile == "" {
			kcat += " -X security.protocol=sasl_plaintext"
			if !s.address.IP.IsLoopback() {
				flags += " --plain-token"
			}
		}
		kcat = strings.Replace(kcat, "protocol=ssl", "protocol=sasl_ssl", 1) + ` -X sasl.mechanism=PLAIN -X sasl.username=NAME-OF-THE-TOKEN -X sasl.password="$TIDEMARK_TOKEN"`
	}
	if s.auth.ACLFile != "" {
		title = strings.TrimSuffix(title, ":") + ", if the ACL allows it:"
	}
	lines := []string{title + "\n"}
	if _, err := s.server.Engine.Log(server.DefaultLog); err != nil && !s.server.AutoCreate {
		lines = append(lines, program+" logs create"+flags+" "+server.DefaultLog)
	}
	lines = append(lines, program+" append"+flags+" hello", curl+" -d world "+quote(s.url()+"/v1/logs/"+server.DefaultLog+"/records"))
	if s.kafka != nil {
		lines = append(lines, kcat+" -C -e -t "+server.DefaultLog)
	}
	return strings.Join(append(lines, program+" tail"+flags), "\n  ")
}

// curl returns the words that start curl. In a cluster, it must follow a redirect to the leader.
func (s *settings) curl() string {
	if s.peers == nil {
		return "curl"
	}
	words := "curl -L"
	if s.auth.TokensFile != "" {
		words = "curl --location-trusted"
	}
	if s.auth.CertFile != "" {
		words += " -A follow" // over HTTP/2, the server does not redirect curl otherwise
	}
	return words
}

func quote(text string) string { return shellquote.Word(text) }

// builtByGoRun matches the temporary directory and the cache of the go command.
var builtByGoRun = regexp.MustCompile(`/go-build\d+/|/[0-9a-f]{64}-d/`)

// programName returns the words that start this program in a shell in the same directory.
func programName() string {
	self := cmp.Or(os.Args...)
	if found, err := exec.LookPath("tidemark"); err == nil && found == self {
		return "tidemark"
	}
	if _, err := os.Stat("cmd/tidemark/main.go"); err == nil && builtByGoRun.MatchString(filepath.ToSlash(self)) {
		return "go run ./cmd/tidemark"
	}
	return quote(self)
}

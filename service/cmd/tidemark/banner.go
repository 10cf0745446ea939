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

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/server"
)

const defaultURL = "http://127.0.0.1:8080"

// summary says what a server promises.
type summary struct {
	URL        string           `json:"url"`
	Listen     string           `json:"listen"`
	Data       string           `json:"data,omitempty"`
	Memory     int64            `json:"memory_limit,omitempty"`
	AutoCreate bool             `json:"auto_create"`
	Access     auth.Description `json:"access"`
}

func (s *settings) summary() summary {
	return summary{s.url(), s.address.String(), s.engine.Dir, s.engine.Memory, s.server.AutoCreate, s.server.Guard.Describe()}
}

// url returns a URL at which a client on this machine reaches the server, and accepts its certificate.
func (s *settings) url() string {
	scheme, host := "http", "127.0.0.1"
	if s.address.IP != nil && !s.address.IP.IsUnspecified() {
		host = s.address.IP.String()
	}
	if c := s.server.Guard.Describe().Certificate; c != nil {
		scheme = "https"
		i := slices.IndexFunc(c.Names, func(name string) bool { return !strings.ContainsAny(name, "*/=:") })
		if i >= 0 && !slices.Contains(c.Names, host) {
			host = c.Names[i]
		}
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(s.address.Port))
}

// banner is the text with which a server starts.
func (s *settings) banner(program string) string {
	where := s.url()
	if !strings.HasSuffix(where, "//"+s.address.String()) {
		where += " (bound to " + s.address.String() + ")"
	}
	return fmt.Sprintf("Tidemark listens on %s for gRPC and HTTP.\n\n%s\n\n%s\n\nWatch the logs at %s/ in a browser. Ctrl-C stops the server.",
		where, s.promises(), s.suggestions(program), s.url())
}

func (s *settings) promises() string {
	rows := []string{"  Data\t" + s.engine.Dir, "  Appends\tsynced to disk before they are acknowledged, unless a client asks not to wait"}
	if s.engine.Memory > 0 {
		rows = []string{"  Data\tin memory only, up to " + size(s.engine.Memory).String(), "  Appends\tLOST when the server stops"}
	}
	if s.server.Engine != nil {
		rows = append(rows, "  Retention\t"+s.retention())
	}
	if s.server.AutoCreate {
		rows = append(rows, "  New logs\tthe first append creates a log")
	} else {
		rows = append(rows, "  New logs\tonly by \"tidemark logs create\"")
	}

	access := s.server.Guard.Describe()
	var proofs []string
	if len(access.ClientCAs) > 0 {
		proofs = append(proofs, "a certificate from "+s.auth.ClientCAFile)
	}
	if s.auth.TokensFile != "" {
		proofs = append(proofs, "a token from "+s.auth.TokensFile)
	}
	who, what, tls := "ANYONE who reaches the port", "may read, change and delete all logs", "off"
	if len(proofs) > 0 {
		who = "callers with " + strings.Join(proofs, " or ")
	} else if s.address.IP.IsLoopback() {
		who = "anyone on this machine"
	}
	if s.auth.ACLFile != "" {
		what = fmt.Sprintf("may do what %s allows (%s)", s.auth.ACLFile, count(uint64(access.Rules), "rule"))
	}
	if access.Certificate != nil {
		tls = access.Certificate.String()
	}
	return columns(append(rows, "  Access\t"+who+" "+what, "  TLS\t"+tls)...)
}

func (s *settings) retention() string {
	var bounded uint64
	for _, log := range s.server.Engine.Logs() {
		if log.Config.GetRetentionMs() > 0 || log.Config.GetRetentionBytes() > 0 {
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
	title, flags, curl := "Try it in another terminal:", "", "curl"
	if s.url() != defaultURL {
		flags = " --server " + quote(s.url())
	}
	file := func(flag, curlFlag, name string) {
		path := filepath.Join(filepath.Dir(s.auth.CertFile), name)
		if _, err := os.Stat(path); err != nil {
			path, title = "YOUR-"+name, "Try it in another terminal, with your own files:"
		}
		flags, curl = flags+" "+flag+" "+quote(path), curl+" "+curlFlag+" "+quote(path)
	}
	if s.auth.CertFile != "" {
		file("--ca", "--cacert", caFile)
	}
	if s.auth.ClientCAFile != "" {
		file("--cert", "--cert", clientFile)
		file("--cert-key", "--key", clientKeyFile)
	} else if s.auth.TokensFile != "" {
		title = strings.TrimSuffix(title, ":") + ", with a token in TIDEMARK_TOKEN:"
		curl += ` -H "Authorization: Bearer $TIDEMARK_TOKEN"`
	}
	if s.auth.ACLFile != "" {
		title = strings.TrimSuffix(title, ":") + ", if the ACL allows it:"
	}
	lines := []string{title + "\n"}
	if _, err := s.server.Engine.Log(server.DefaultLog); err != nil && !s.server.AutoCreate {
		lines = append(lines, program+" logs create"+flags+" "+server.DefaultLog)
	}
	return strings.Join(append(lines,
		program+" append"+flags+" hello",
		curl+" -d world "+quote(s.url()+"/v1/logs/"+server.DefaultLog+"/records"),
		program+" tail"+flags,
	), "\n  ")
}

var shellWord = regexp.MustCompile(`^[\w./:@=+,-]+$`)

// quote makes text one word for a shell.
func quote(text string) string {
	if shellWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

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

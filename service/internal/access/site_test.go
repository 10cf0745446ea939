package access

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

const (
	patience = time.Minute // only a test that fails waits this long
	tick     = 5 * time.Millisecond

	allowAll = `{"rules": [{"principals": ["*"], "actions": ["*"], "logs": ["*"], "effect": "allow"}]}`
)

func TestMain(m *testing.M) {
	servertest.Tune()
	m.Run()
}

// site is a server with TLS, a client CA, tokens and an ACL. It checks its files each 100 ms.
type site struct {
	*servertest.Server
	t       *testing.T
	files   auth.Config
	ca      *devcert.CA       // of the server and of the clients
	tokens  map[string]string // by name
	lines   map[string]string // of the tokens file, by name
	journal *journal
}

func start(t *testing.T, acl string, changes ...func(*servertest.Options)) *site {
	s := &site{t: t, ca: newCA(t), tokens: map[string]string{}, lines: map[string]string{}, journal: new(journal)}
	logger := slog.New(slog.NewJSONHandler(s.journal, &slog.HandlerOptions{Level: slog.LevelDebug}))
	dir := t.TempDir()
	s.files = auth.Config{
		CertFile: filepath.Join(dir, "server.pem"), KeyFile: filepath.Join(dir, "server.pem"),
		ClientCAFile: filepath.Join(dir, "ca.pem"), TokensFile: filepath.Join(dir, "tokens"), ACLFile: filepath.Join(dir, "acl.json"),
		Logger: logger,
	}
	for _, name := range []string{"ann", "bob", "ops"} {
		s.tokens[name], s.lines[name] = servertest.Token(t, name)
	}
	s.certify(s.ca)
	s.write(s.files.ClientCAFile, string(s.ca.CertPEM))
	s.write(s.files.TokensFile, s.lines["ann"], s.lines["bob"], s.lines["ops"])
	s.write(s.files.ACLFile, acl)

	options := servertest.Options{
		Engine: engine.Options{Memory: 1 << 30},
		Auth:   s.files,
		Server: server.Config{Logger: logger, AutoCreate: true, Limits: server.Limits{Stall: 3 * time.Second}},
	}
	for _, change := range changes {
		change(&options)
	}
	s.Server = servertest.Start(t, options)
	return s
}

func withoutTLS(o *servertest.Options)     { o.Auth = auth.Config{} }
func withReflection(o *servertest.Options) { o.Server.Reflection = true }

func newCA(t *testing.T) *devcert.CA {
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	return ca
}

// write replaces a file in one step.
func (s *site) write(path string, lines ...string) {
	require.NoError(s.t, os.WriteFile(path+".new", []byte(strings.Join(lines, "\n")), 0o600))
	// Windows refuses while the server reads the file.
	require.Eventually(s.t, func() bool { return os.Rename(path+".new", path) == nil }, patience, tick)
}

// certify gives the server a new certificate.
func (s *site) certify(ca *devcert.CA) *devcert.Certificate {
	c, err := ca.Issue(devcert.Localhost())
	require.NoError(s.t, err)
	s.write(s.files.CertFile, string(c.CertPEM), string(c.KeyPEM))
	return c
}

// issue returns a client certificate. A name is a URI or a DNS name.
func (s *site) issue(ca *devcert.CA, name string, spec devcert.Spec) *devcert.Certificate {
	if strings.Contains(name, ":") {
		spec.URIs = []string{name}
	} else if name != "" {
		spec.DNS = []string{name}
	}
	spec.Usage = cmp.Or(spec.Usage, devcert.Client)
	c, err := ca.Issue(spec)
	require.NoError(s.t, err)
	return c
}

func (s *site) withCertificate(name string) *caller {
	return s.dial(s.issue(s.ca, name, devcert.Spec{}), "")
}

func (s *site) withToken(name string) *caller { return s.dial(nil, s.tokens[name]) }

// put appends a record without asking anybody.
func (s *site) put(name, value string) {
	log, err := s.Engine.Log(name)
	require.NoError(s.t, err)
	partition, err := log.Partition(0)
	require.NoError(s.t, err)
	batch, err := log.Pack([]*pb.Record{{Value: []byte(value)}})
	require.NoError(s.t, err)
	ticket, err := partition.Append(batch, engine.Conditions{})
	require.NoError(s.t, err)
	require.NoError(s.t, ticket.Wait(s.t.Context()))
}

// state describes the logs, their configurations and their offsets.
func (s *site) state() (text string) {
	for _, log := range s.Engine.Logs() {
		text += fmt.Sprintln(log.Name, log.Config, log.Stats()[0].Bounds)
	}
	return text
}

// journal is the server's own log.
type journal struct {
	mu    sync.Mutex
	lines []string
}

func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, string(line))
	return len(line), nil
}

// find returns the lines that have all parts.
func (j *journal) find(parts ...string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.lines), func(line string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) })
	})
}

func (s *site) awaitLine(parts ...string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return len(s.journal.find(parts...)) > 0 }, patience, tick, "no line has %q", parts)
}

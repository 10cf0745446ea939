package compat

import (
	"archive/zip"
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// hangLimit only ends a step that hangs. No step should come near it.
const hangLimit = 5 * time.Minute

// The words with which a program says that it does not know a command, a flag, a route or a parameter.
var (
	unknownCommand = regexp.MustCompile(`flag provided but not defined|no command "|unknown flag|unexpected argument`)
	unknownCall    = regexp.MustCompile(`^(404 page not found|Method Not Allowed)|unknown parameter`)
)

// stage is the directory and the servers of one scene.
type stage struct {
	t         *testing.T
	source    tree
	dir       tree
	variables map[string]string
	url       string      // of the first server
	servers   []*exec.Cmd // that were not stopped yet
}

func newStage(t *testing.T, source tree) *stage {
	return &stage{t: t, source: source, dir: tree{dir: t.TempDir()}, variables: map[string]string{"NOWHERE": hangUp(t)}}
}

func (g *stage) run(s *step) (a *answer) {
	switch {
	case s.isCall():
		a = g.call(s)
	case s.want == "ready":
		a = g.start(s)
	case s.words[0] == "interrupt":
		a = g.interrupt()
	default:
		a = g.execute(s)
	}
	for name, path := range s.keep {
		g.variables[name] = strings.Join(texts(a.fields[path]), ",")
	}
	return a
}

func (g *stage) hasProgramOf(s *step) bool {
	return s.isCall() || s.words[0] == "interrupt" || g.source.programs(g.t)[s.words[0]] != ""
}

func (g *stage) command(s *step) *exec.Cmd {
	var args []string
	for _, w := range s.words[1:] {
		args = append(args, os.Expand(w, func(name string) string {
			require.Contains(g.t, g.variables, name, "the variables before the step %s", s.name)
			return g.variables[name]
		}))
	}
	ctx, cancel := context.WithTimeout(context.Background(), hangLimit)
	g.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, g.source.program(g.t, s.words[0]), args...)
	cmd.Dir = g.dir.dir
	cmd.WaitDelay = time.Minute // a child of a killed server may keep its pipes open

	// A command must never reach a server of the user at the default address.
	cmd.Env = append(os.Environ(), "TIDEMARK_SERVER="+cmp.Or(g.url, g.variables["NOWHERE"]))
	return cmd
}

func (g *stage) execute(s *step) *answer {
	var stdout, stderr strings.Builder
	cmd := g.command(s)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	require.NoError(g.t, cmd.Start())
	return ended(cmd, &stdout, &stderr)
}

// ended waits for a command, and returns its answer.
func ended(cmd *exec.Cmd, stdout, stderr *strings.Builder) *answer {
	cmd.Wait() // the exit code says it
	exit := cmd.ProcessState.ExitCode()
	a := newAnswer("exit code", strconv.Itoa(exit), stdout.String()+stderr.String())
	a.unknown = exit != 0 && unknownCommand.MatchString(stderr.String())
	a.addOutput(stdout.String())
	for line := range strings.Lines(stderr.String()) {
		a.fields.addJSON("stderr", line)
	}
	return a
}

// start runs a server, and returns its first line.
func (g *stage) start(s *step) *answer {
	var stderr strings.Builder
	cmd := g.command(s)
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	require.NoError(g.t, err)
	require.NoError(g.t, cmd.Start())
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		return ended(cmd, new(strings.Builder), &stderr)
	}
	g.servers = append(g.servers, cmd)
	a := newAnswer("exit code", "ready", line)
	a.addOutput(line)
	if g.url == "" {
		addresses := texts(a.fields["url"])
		for _, hostPort := range texts(a.fields["server"]) { // of tidemark dev
			addresses = append(addresses, "http://"+hostPort)
		}
		require.NotEmpty(g.t, addresses, "the address in the first line of %s in %s: %s", s.name, g.source.name, line)
		g.url = strings.TrimSuffix(addresses[0], "/")
		g.awaitReady()
	}
	return a
}

// awaitReady waits for the first server. It prints its first line a moment before it is ready.
func (g *stage) awaitReady() {
	probe, deadline := newStep("200", "GET /readyz"), time.Now().Add(hangLimit)
	for a := g.call(probe); a.result != probe.want; a = g.call(probe) {
		require.True(g.t, time.Now().Before(deadline), "the server of %s is not ready: %s", g.source.name, a.output)
		time.Sleep(10 * time.Millisecond)
	}
}

func (g *stage) interrupt() *answer {
	require.NotEmpty(g.t, g.servers, "no server of %s runs", g.source.name)
	cmd := g.servers[len(g.servers)-1]
	g.servers = g.servers[:len(g.servers)-1]
	if cmd.Process.Signal(os.Interrupt) != nil {
		cmd.Process.Kill()
	}
	cmd.Wait() // the exit code says it
	if len(g.servers) == 0 {
		g.url = ""
	}
	return newAnswer("exit code", strconv.Itoa(cmd.ProcessState.ExitCode()), "")
}

func (g *stage) stopServers() {
	for len(g.servers) > 0 {
		g.interrupt()
	}
}

func (g *stage) call(s *step) *answer {
	require.NotEmpty(g.t, g.url, "no server of %s runs for %s", g.source.name, s.name)
	sent := s.body
	if file, ok := strings.CutPrefix(sent, "@"); ok {
		sent = read(g.t, g.dir.path(file))
	}
	ctx, cancel := context.WithTimeout(g.t.Context(), hangLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, s.words[0], g.url+s.words[1], strings.NewReader(sent))
	require.NoError(g.t, err)
	request.Header = s.header
	response, err := g.transport().RoundTrip(request)
	require.NoError(g.t, err, "%s in %s", s.name, g.source.name)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(g.t, err, "%s in %s", s.name, g.source.name)

	a := newAnswer("status", strconv.Itoa(response.StatusCode), string(body))
	a.unknown = response.StatusCode >= 400 && unknownCall.Match(body)
	response.Header.Del("Content-Length") // net/http sets it for short answers only
	for name := range response.Header {
		a.fields.addText("header."+name, response.Header.Get(name))
	}
	if response.Header.Get("Content-Type") == "text/event-stream" {
		a.addEvents(string(body))
	} else {
		a.addOutput(string(body))
	}
	return a
}

func (g *stage) transport() *http.Transport {
	roots := x509.NewCertPool()
	if g.dir.has("ca.pem") {
		roots.AppendCertsFromPEM([]byte(read(g.t, g.dir.path("ca.pem"))))
	}
	return &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true, DisableCompression: true}
}

// prepare carries out the words after "do".
func (g *stage) prepare(words []string) {
	t, path := g.t, g.dir.path(words[1])
	switch words[0] {
	case "write": // FILE TEXT
		write(t, path, escapes.Replace(words[2]))
	case "fill": // FILE BYTES
		size, err := strconv.Atoi(words[2])
		require.NoError(t, err)
		write(t, path, strings.Repeat("x", size))
	case "copy": // DIR NEW
		require.NoError(t, os.CopyFS(g.dir.path(words[2]), os.DirFS(path)))
	case "unpack": // ZIP-OF-THE-CHECKOUT NEW
		archive, err := zip.OpenReader(work.path(words[1]))
		require.NoError(t, err)
		defer archive.Close()
		require.NoError(t, os.CopyFS(g.dir.path(words[2]), archive))
	case "begin": // TRANSACTIONAL-ID; a step before must keep KAFKA
		g.begin(g.variables["KAFKA"], words[1])
	case "damage": // DIR TEXT
		g.damage(tree{dir: path}, words[2])
	case "damage-start": // FILE
		write(t, path, "damage"+read(t, path)[len("damage"):])
	default:
		t.Fatalf("script.txt has the unknown action %q", words[0])
	}
}

// damage overwrites the first occurrence of a text in the files of a directory.
func (g *stage) damage(dir tree, text string) {
	for _, name := range dir.files(g.t, "") {
		if content := read(g.t, dir.path(name)); strings.Contains(content, text) {
			write(g.t, dir.path(name), strings.Replace(content, text, strings.ToUpper(text), 1))
			return
		}
	}
	g.t.Fatalf("no file in %s has the text %q", dir.dir, text)
}

package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// The paths in the operator's working directory, and in a data directory.
const (
	dataDir    = "data"
	journalDir = "journal"
)

// Programs are the operator's tools.
type Programs struct {
	// Tidemark runs a command line in this process, and returns its exit code. The end of ctx is SIGTERM.
	Tidemark func(ctx context.Context, args []string, stdout, stderr io.Writer) int

	Walctl string // the path of the program
}

// An output is the result of a command.
type output struct {
	text string // of stdout and stderr
	exit int
}

// A shell runs commands in the working directory, and keeps a transcript.
type shell struct {
	t        *testing.T
	programs Programs
	site     *site

	data   string  // the directory of the server
	server *daemon // nil while it is stopped
	others []*daemon

	transcript buffer
}

// newShell empties the working directory. The caller closes the shell.
func newShell(t *testing.T, programs Programs, s *site) *shell {
	entries, err := os.ReadDir(".")
	require.NoError(t, err)
	for _, e := range entries {
		require.NoError(t, os.RemoveAll(e.Name()))
	}
	return &shell{t: t, programs: programs, site: s, data: dataDir}
}

// close stops all servers.
func (sh *shell) close() {
	for _, d := range sh.others {
		d.stop()
	}
	sh.stop()
}

func (sh *shell) String() string { return sh.transcript.String() }

// note adds an act that is no command to the transcript.
func (sh *shell) note(format string, args ...any) {
	fmt.Fprintf(&sh.transcript, "# "+format+"\n", args...)
}

// run runs a line that may have quotes, ">" and "&&".
func (sh *shell) run(line string) output {
	out := sh.quietly(line)
	sh.record(line, out)
	return out
}

func (sh *shell) record(line string, out output) {
	fmt.Fprintf(&sh.transcript, "$ %s\n%s[exit code %d]\n", line, out.text, out.exit)
}

var shellWord = regexp.MustCompile(`'([^']*)'|"([^"]*)"|(\S+)`)

func (sh *shell) quietly(line string) (out output) {
	for command := range strings.SplitSeq(line, " && ") {
		var words []string
		for _, m := range shellWord.FindAllStringSubmatch(command, -1) {
			words = append(words, cmp.Or(m[1:]...))
		}
		var text, redirected buffer
		if i := slices.Index(words, ">"); i < 0 {
			out.exit = sh.execute(words, &text, &text)
		} else {
			out.exit = sh.execute(words[:i], &redirected, &text)
			if err := os.WriteFile(words[i+1], []byte(redirected.String()), 0o640); err != nil {
				return output{err.Error() + "\n", 1}
			}
		}
		out.text += text.String()
		if out.exit != 0 {
			break
		}
	}
	return out
}

func (sh *shell) execute(words []string, stdout, stderr io.Writer) (exit int) {
	switch words[0] {
	case "tidemark":
		return sh.programs.Tidemark(sh.t.Context(), words[1:], stdout, stderr)
	case "walctl":
		cmd := exec.Command(sh.programs.Walctl, words[1:]...)
		cmd.Stdout = stdout
		cmd.Stderr = stderr
		err := cmd.Run()
		require.NotNil(sh.t, cmd.ProcessState, "%v", err)
		return cmd.ProcessState.ExitCode()
	case "mv":
		if err := os.Rename(words[1], words[2]); err != nil {
			fmt.Fprintln(stderr, err)
			return 1
		}
		return 0
	case "echo":
		fmt.Fprintln(stdout, strings.Join(words[1:], " "))
		return 0
	}
	fmt.Fprintln(stderr, words[0]+": command not found")
	return 127
}

func (sh *shell) must(line string) {
	require.Zero(sh.t, sh.run(line).exit, sh)
}

// keysFlag returns the flag with a space before it, or nothing.
func (sh *shell) keysFlag() string {
	if sh.site.hasKeys {
		return " --keys " + sh.site.keys
	}
	return ""
}

// A daemon is one run of "tidemark serve".
type daemon struct {
	signal func()
	ended  chan struct{}
	result output // once it has ended: the error, without the lines of the logger
}

func (d *daemon) stop() {
	d.signal()
	<-d.ended
}

func (d *daemon) isUp() bool {
	select {
	case <-d.ended:
		return false
	default:
		return true
	}
}

// start starts the server unless it runs. It returns once the server listens, or has ended.
func (sh *shell) start() *daemon {
	if sh.server != nil && sh.server.isUp() {
		return sh.server
	}
	line := "tidemark serve --kafka-listen off --data " + sh.data + sh.keysFlag()
	if sh.site.isMember {
		line += memberFlags(members[len(members)-1])
	}
	fmt.Fprintf(&sh.transcript, "$ %s &\n", line)
	sh.server = sh.launch(line, &sh.transcript)
	return sh.server
}

// startOthers starts the other members on their stored files.
func (sh *shell) startOthers() {
	for i, files := range sh.site.others {
		files.write(sh.t, members[i], ".")
		line := "tidemark serve --kafka-listen off --shutdown-timeout 1ns --data " + members[i] + memberFlags(members[i])
		sh.others = append(sh.others, sh.launch(line, io.Discard))
	}
}

func memberFlags(name string) string {
	return fmt.Sprintf(" --name %s --listen %v --peer-listen %v", name, clientAddress(name), peerAddress(name))
}

func (sh *shell) launch(line string, log io.Writer) *daemon {
	ctx, signal := context.WithCancel(context.Background())
	d := &daemon{signal: signal, ended: make(chan struct{})}
	banner := make(doorbell, 1)
	go func() {
		defer close(d.ended)
		var stderr buffer
		exit := sh.programs.Tidemark(ctx, strings.Fields(line + " --log-level warn")[1:], banner, io.MultiWriter(&stderr, log))
		d.result = output{logLine.ReplaceAllString(stderr.String(), ""), exit}
	}()
	select {
	case <-banner:
	case <-d.ended:
	}
	return d
}

func (sh *shell) stop() {
	if sh.server == nil {
		return
	}
	if sh.server.isUp() {
		sh.note("stops the server")
	}
	sh.server.stop()
	sh.server = nil
}

// A doorbell tells that something was written.
type doorbell chan struct{}

func (d doorbell) Write(p []byte) (int, error) {
	select {
	case d <- struct{}{}:
	default:
	}
	return len(p), nil
}

// buffer is safe for concurrent use.
type buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

package collector

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	program = flag.String("collector", "", "the collector's `program`")
	config  = flag.String("config", "", "a `file` with the manual's configuration")
)

// A rig has a backend, and one collector at a time.
type rig struct {
	backend
	t         *testing.T
	dir, url  string
	logFile   string
	lastLabel atomic.Int64

	process *exec.Cmd
	senders sync.WaitGroup
}

func newRig(t *testing.T) *rig {
	if *program == "" {
		t.Skip("run.sh runs this test")
	}
	r := &rig{t: t, dir: t.TempDir(), backend: backend{acknowledged: map[string]bool{}, arrived: map[string]bool{}}}
	r.logFile = filepath.Join(t.TempDir(), "output")
	server := httptest.NewServer(&r.backend)
	r.url = server.URL
	t.Cleanup(server.Close)
	t.Cleanup(func() {
		t.Logf("%+v", r.count())
		if t.Failed() && r.process != nil {
			r.process.Wait() // the end of the test's context has killed it
			t.Logf("the last collector began with:\n%.8000s", r.output())
		}
	})
	return r
}

// start starts a collector with these files of testdata, and does not wait for it.
func (r *rig) start(amendments ...string) {
	args := []string{"--config", *config, "--config", "testdata/local.yaml"}
	for _, name := range amendments {
		args = append(args, "--config", "testdata/"+name+".yaml")
	}
	output, err := os.Create(r.logFile)
	require.NoError(r.t, err)
	defer output.Close()
	r.process = exec.CommandContext(r.t.Context(), *program, args...)
	r.process.Env = []string{"DIR=" + r.dir, "BACKEND=" + r.url}
	r.process.Stderr = output
	require.NoError(r.t, r.process.Start())
}

func (r *rig) kill() {
	require.NoError(r.t, r.process.Process.Kill())
	require.EqualError(r.t, r.process.Wait(), "signal: killed")
	r.senders.Wait()
}

// stop fails with the collector's stacks if the shutdown hangs.
func (r *rig) stop() {
	r.awaitOutput("Everything is ready")
	process := r.process.Process
	require.NoError(r.t, process.Signal(os.Interrupt))
	hang := time.AfterFunc(time.Minute, func() { _ = process.Signal(syscall.SIGQUIT) }) // it may have just ended
	defer hang.Stop()
	if err := r.process.Wait(); err != nil {
		_, stacks, _ := strings.Cut(r.output(), "SIGQUIT")
		r.t.Fatalf("the shutdown has failed: %v\n%s", err, stacks)
	}
	r.senders.Wait()
}

func (r *rig) output() string {
	text, err := os.ReadFile(r.logFile)
	require.NoError(r.t, err)
	return string(text)
}

// await fails if the condition stays false while the counts stand still for 30 s.
func (r *rig) await(what string, condition func() bool) {
	r.t.Helper()
	last := r.count()
	for changed := time.Now(); !condition(); time.Sleep(500 * time.Microsecond) {
		if r.count() != last {
			last = r.count()
			changed = time.Now()
		}
		require.Less(r.t, time.Since(changed), 30*time.Second, "waiting for %s", what)
	}
}

// awaitOutput returns the submatches of the pattern, once the collector has printed it.
func (r *rig) awaitOutput(pattern string) []string {
	re := regexp.MustCompile(pattern)
	r.await(pattern, func() bool { return re.MatchString(r.output()) })
	return re.FindStringSubmatch(r.output())
}

func (r *rig) drain() {
	r.up.Store(true)
	r.await("all that was acknowledged", func() bool { return r.count().missing == 0 })
}

// sendUntil returns once total spans are acknowledged. The last requests are then still under way.
// No span is sent twice, so each repeat is the collector's.
func (r *rig) sendUntil(total int) {
	address := r.address()
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	for range 8 {
		r.senders.Go(func() {
			for ctx.Err() == nil {
				if r.send(client, address) == 0 {
					return
				}
			}
		})
	}
	r.await("acknowledgements", func() bool { return r.count().acknowledged >= total })
}

func (r *rig) address() string { return r.awaitOutput(`Starting HTTP server.*"(127\.0\.0\.1:\d+)"`)[1] }

// send makes one request, and returns the status of the answer, or 0 if there is none.
func (r *rig) send(client *http.Client, address string) int {
	request := r.newRequest()
	answer, err := client.Post("http://"+address+"/v1/traces", "application/json", strings.NewReader(request))
	if err != nil {
		return 0
	}
	answer.Body.Close()
	if answer.StatusCode == http.StatusOK {
		r.expect(request)
	}
	return answer.StatusCode
}

const spansPerItem = 10

// newRequest returns a request of about 10 KiB, so that 100,000 spans fill several segments.
func (r *rig) newRequest() string {
	var spans []string
	for range spansPerItem {
		spans = append(spans, fmt.Sprintf(`{"name":"%-1000s"}`, r.newLabel()))
	}
	return `{"resourceSpans":[{"scopeSpans":[{"spans":[` + strings.Join(spans, ",") + `]}]}]}`
}

// writeLines appends n lines to the file that filelog reads.
func (r *rig) writeLines(n int) {
	file, err := os.OpenFile(filepath.Join(r.dir, "input.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(r.t, err)
	defer file.Close()
	for range n {
		label := r.newLabel()
		_, err := fmt.Fprintln(file, label)
		require.NoError(r.t, err)
		r.expect(label)
	}
}

func (r *rig) newLabel() string { return fmt.Sprintf(labelFormat, r.lastLabel.Add(1)) }

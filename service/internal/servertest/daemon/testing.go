package daemon

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"
)

// testBin is the directory of [Program].
var testBin string

var buildOnce = sync.OnceValue(func() error { return Build(context.Background(), ".", testBin, Tidemark) })

// Main is the body of TestMain, for tests that call [Program].
func Main(m *testing.M) {
	dir, err := os.MkdirTemp("", "tidemark-bin")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	testBin = dir
	m.Run()
}

// Program returns the path of the command tidemark. The first call builds it.
func Program(t testing.TB) string {
	t.Helper()
	if testBin == "" {
		t.Fatal("TestMain must call daemon.Main")
	}
	if err := buildOnce(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(testBin, "tidemark")
}

// StartFor is [Start] for a test, and kills the process at the end of the test. A failed test shows
// the end of the output under the name.
func StartFor(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd, filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatalf("start %s: %v", name, err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", name, p.LastOutput(64<<10))
		}
	})
	return p
}

// Await calls check until it returns nil. The test fails if the process ends first, or after three minutes.
func (p *Process) Await(t testing.TB, check func() error) {
	t.Helper()
	if err := p.poll(100*time.Millisecond, check); err != nil {
		t.Fatal(err)
	}
}

// AwaitOutput is Await for a text in the output.
func (p *Process) AwaitOutput(t testing.TB, text string) {
	t.Helper()
	if _, err := p.AwaitMatch(regexp.MustCompile(regexp.QuoteMeta(text))); err != nil {
		t.Fatal(err)
	}
}

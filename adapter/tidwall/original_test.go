package wal

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// aboutItsFiles has the tests of tidwall/wal that cannot pass here, with the reason.
var aboutItsFiles = map[string]string{
	"TestOutliers/load-with-junk-files":     "creates a log among other files, which Open takes for those of another store",
	"TestOutliers/fail-corrupted-tail-json": "writes a segment of tidwall/wal, and Open asks for an import",
	"TestOutliers/start-marker-file":        "copies a segment that it finds through private fields",
	"TestEmptyOpenFromExisting1":            "writes a segment of tidwall/wal, and Open asks for an import",
	"TestEmptyOpenFromExisting1001":         "writes a segment of tidwall/wal, and Open asks for an import",
}

// run runs a command in dir and returns its standard output.
func run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%v\n%s%s", args, out, &stderr)
	return strings.TrimSpace(string(out))
}

// The test compiles this package with the test file of tidwall/wal, from the module cache.
func TestTheTestsOfTheOriginalPass(t *testing.T) {
	dir, theirs := t.TempDir(), run(t, ".", "go", "list", "-m", "-f", "{{.Dir}}", "github.com/tidwall/wal")
	text := string(must(os.ReadFile(filepath.Join(theirs, "wal_test.go"))))
	private := regexp.MustCompile(`l\.segments\[.*\]`) // start-marker-file does not run, but must compile
	put(t, filepath.Join(dir, "theirs.go"), []byte(private.ReplaceAllString(text, "struct{ path string; index uint64 }{}")))

	overlay := map[string]string{"theirs_test.go": filepath.Join(dir, "theirs.go")}
	for _, ours := range must(filepath.Glob("*_test.go")) {
		overlay[ours] = ""
	}
	config, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "theirs.exe")
	put(t, config, must(json.Marshal(map[string]any{"Replace": overlay})))
	run(t, ".", "go", "test", "-c", "-vet=off", "-ldflags=-s", "-overlay", config, "-o", binary)
	out := run(t, dir, binary, "-test.v", "-test.skip", strings.Join(slices.Sorted(maps.Keys(aboutItsFiles)), "$|")+"$")

	for _, test := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(text, -1) {
		if aboutItsFiles[test[1]] == "" {
			require.Contains(t, out, "--- PASS: "+test[1]+" ")
		}
	}
	t.Logf("%d tests and subtests pass", strings.Count(out, "--- PASS"))
	for name, reason := range aboutItsFiles {
		t.Logf("not run: %s %s", name, reason)
	}
}

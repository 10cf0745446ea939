package arch

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// unused lists functions that a program must not link if it only opens a log, appends and reads. Each stands for much code.
// To see why the linker keeps one, run: go build -ldflags=-dumpdep ./testdata/guest
var unused = []string{
	"regexp.compile",
	"fmt.(*ss).doScanf",
	module + "/internal/vfs/memfs.(*Mem).",
	module + "/internal/format/codec.(*ring).encrypt",
	module + "/wal/internal/backup.Write", // also if reflection finds methods by name, and the linker must keep them all
	module + "/recovery.FindRepairs",
}

func TestProgramLinksOnlyWhatItUses(t *testing.T) {
	need.Programs(t, "go")
	small, large := buildGuest(t, ""), buildGuest(t, "everything")
	for _, name := range unused { // a binary has the name of each function, for tracebacks
		assert.False(t, bytes.Contains(small, []byte(name)), "the guest links %s", name)
		assert.True(t, bytes.Contains(large, []byte(name)), "no function has the name %s any more", name)
	}
}

func buildGuest(t *testing.T, tags string) []byte {
	path := filepath.Join(t.TempDir(), "guest")
	output, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-tags", tags, "-o", path, "./testdata/guest").CombinedOutput()
	require.NoError(t, err, "%s", output)
	binary, err := os.ReadFile(path)
	require.NoError(t, err)
	return binary
}

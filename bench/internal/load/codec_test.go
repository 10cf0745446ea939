package load

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestARunOfEncryptionPrintsItsGoals(t *testing.T) {
	t.Parallel()
	all, err := Encryption()
	require.NoError(t, err)
	w := all[2]
	w.Options.SegmentSize = 16 << 10
	rep, err := Run(Plan{Dir: t.TempDir(), Workloads: []Workload{w}, Rounds: 1, For: time.Millisecond})
	require.NoError(t, err)
	var text strings.Builder
	require.NoError(t, rep.Text(&text))
	require.Regexp(t, `encryption, 64 at once: to plain +0.80 +\d+\.\d\d +(met|missed)\n.*: to plain, truncated +0.80 +\d`, text.String())
}

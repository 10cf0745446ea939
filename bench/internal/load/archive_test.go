package load

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestARunOfTheArchivePrintsItsGoals(t *testing.T) {
	t.Parallel()
	rep, err := Run(Plan{Dir: t.TempDir(), Workloads: archiveOf("", 320)[2:], Rounds: 1, For: time.Millisecond})
	require.NoError(t, err)
	var text strings.Builder
	require.NoError(t, rep.Text(&text))
	require.Regexp(t, `archive, 64 at once: to plain +0.90 +\d+\.\d\d +(met|missed)\n.*highest lag +2 s +\d`, text.String())
	require.Regexp(t, `speed, to a copy +0.70 +\d.*\n.*time for 10 times the data +12 +\d.*\n.*heap for 10 times`, text.String())
}

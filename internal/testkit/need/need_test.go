package need

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// ending takes the place of a test, and notes how it ends.
type ending struct {
	testing.TB
	how string
}

func (e *ending) Skip(args ...any)  { e.how = "skips: " + fmt.Sprint(args...); runtime.Goexit() }
func (e *ending) Fatal(args ...any) { e.how = "fails: " + fmt.Sprint(args...); runtime.Goexit() }

func outcome(t *testing.T, test func(testing.TB)) string {
	e := &ending{TB: t, how: "runs"}
	var ended sync.WaitGroup
	ended.Go(func() { test(e) })
	ended.Wait()
	return e.how
}

func TestAMissingNeedSkipsAndInCIFails(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	t.Setenv("PATH", t.TempDir())
	for ci, ends := range map[string]string{"": "^skips", "false": "^skips", "true": "^fails"} {
		t.Setenv("CI", ci)
		require.Equal(t, "runs", outcome(t, func(t testing.TB) { Programs(t, self) }))
		require.Regexp(t, ends+".* the program kcat", outcome(t, func(t testing.TB) { Programs(t, self, "kcat") }))
		require.Equal(t, "runs", outcome(t, func(t testing.TB) { Command(t, self, "-test.list=^$") }))
		require.Regexp(t, ends+".* exit status 2: flag provided but not defined", outcome(t, func(t testing.TB) { Command(t, self, "-unknown") }))
		switch root := outcome(t, Root); {
		case os.Geteuid() == 0:
			require.Equal(t, "runs", root)
		case runtime.GOOS == "linux":
			require.Regexp(t, ends+".* root", root)
		default:
			require.Regexp(t, "^skips.* root", root)
		}
	}
}

func TestATestOfTheNightRunsOnlyOnRequest(t *testing.T) {
	t.Setenv("CI", "true")
	for night, ends := range map[string]string{"": "^skips: NIGHT: it is slow", "false": "^skips", "true": "^runs"} {
		t.Setenv("TEST_NIGHT", night)
		require.Regexp(t, ends, outcome(t, func(t testing.TB) { Night(t, "it is slow") }))
	}
}

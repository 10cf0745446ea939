// Package need ends a test if the machine lacks a program or a privilege. The test skips, and gives
// the reason. With CI=true in the environment it fails, so that a green CI has run every test.
//
// A test that cannot apply to the operating system or to the file system calls t.Skip instead.
//
// # Tests on a busy machine
//
// A test that does not call [Night] must pass on a busy machine. These are the usual traps:
//
//   - A log writes a queued append after 1 ms, and a mark after 100 ms without appends. It may also
//     write FRONT 100 ms after it begins a segment. If that would change the result, run the test in
//     a bubble of testing/synctest.
//   - The clusters in the tests of service/internal/engine run in fake time, but have no seed. If a test needs
//     a certain leader, or a member that has heard some news, it must wait for that.
//   - Clusters on real sockets have real timers. If the machine stalls a leader for 500 ms, the test
//     may meet an election.
//
// To find a rare failure in the core, run bash .ci/repeat -run TEST PACKAGE on a busy machine. In another module, run
// the test alone with -count 1000, in more processes than there are processors.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// Programs ends the test unless all programs are in PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			missing(t, fmt.Sprintf("the program %s: %v", name, err))
		}
	}
}

// Root ends the test unless it runs as root. CI has root only on Linux, so on other systems the
// test never fails for that.
func Root(t testing.TB) {
	t.Helper()
	switch {
	case os.Geteuid() == 0:
	case runtime.GOOS == "linux":
		missing(t, "root")
	default:
		t.Skip("NOT TESTED: the test needs root")
	}
}

// Command runs a command, and ends the test if that fails. It is for a privilege that only an
// attempt can show: in a container, even root may be unable to mount or to trace.
func Command(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		missing(t, fmt.Sprintf("to run %s %s: %v: %s", name, strings.Join(args, " "), err, out))
	}
}

// Night skips the test unless TEST_NIGHT=true, which .ci/nightly sets. It is for a test that must not
// decide about a commit: its verdict depends on real time or on the scheduler, or it needs a large
// program. The gate lists these tests, each with its reason.
func Night(t testing.TB, reason string) {
	t.Helper()
	if night, _ := strconv.ParseBool(os.Getenv("TEST_NIGHT")); !night {
		t.Skip("NIGHT: " + reason + "; set TEST_NIGHT=true")
	}
}

// Wine reports whether the test runs under Wine, which gives this variable to every process.
func Wine() bool { return runtime.GOOS == "windows" && os.Getenv("WINECONFIGDIR") != "" }

func missing(t testing.TB, what string) {
	t.Helper()
	if ci, _ := strconv.ParseBool(os.Getenv("CI")); ci {
		t.Fatal("CI is set, and the test needs " + what)
	}
	t.Skip("NOT TESTED: the test needs " + what)
}

package main

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestEveryNumberOfEveryCommandIsDecimal(t *testing.T) {
	numbers := 0
	for _, c := range all() {
		flags := c.flags()
		flags.VisitAll(func(f *flag.Flag) {
			value, ok := f.Value.(flag.Getter)
			if !ok {
				return
			}
			forms := map[string]string{"010": "10", "09": "9", "0x10": "16", "1_000": "1000"}
			switch value.Get().(type) {
			case bool, string, float64:
				return
			case time.Duration:
				forms = map[string]string{"010s": "10s", "1.5d": "36h0m0s"}
			}
			if name, _ := flag.UnquoteUsage(f); name == "BYTES" {
				forms["1MiB"] = "1048576"
			}
			for text, want := range forms {
				require.NoError(t, value.Set(text), "%s -%s", c.name, f.Name)
				require.Equal(t, want, value.String(), "%s -%s", c.name, f.Name)
			}
			require.ErrorContains(t, value.Set("1,5"), "comma")
			numbers++
		})
	}
	require.GreaterOrEqual(t, numbers, 14)
}

func TestTruncateKeepsTenRecordsFor010(t *testing.T) {
	fsys := memfs.NewMem()
	require.Zero(t, walctl(fsys, strings.Repeat("x\n", 20), "append", "-segment-size", "8KiB", dir).exit)
	require.Equal(t, walctl(fsys, "", "truncate", "-n", "-after", "10", dir), walctl(fsys, "", "truncate", "-n", "-after", "010", dir))
}

func TestABadFlagPrintsItsCauseWithoutTheWholeHelp(t *testing.T) {
	r := walctl(memfs.NewMem(), "", "dump", "-from", "1,000", dir)
	require.Regexp(t, `^invalid value .*comma.*\nwant: walctl dump .*\nsee: walctl help dump\n$`, r.errors)
}

func TestBehindTwoDashesThereAreNoFlags(t *testing.T) {
	require.Contains(t, walctl(threeSegments(t), "", "ls", "--", "-x").errors, "list -x")
	require.Contains(t, walctl(threeSegments(t), "", "dump", "--", dir, "-x").errors, "got 2 arguments")
}

func TestNoCommandTakesAURLForAPath(t *testing.T) {
	fsys := threeSegments(t)
	for _, line := range []string{"backup log s3://b/p", "export log nas:/f", "import - gs://b", "append me@nas:log", "archive log nas:/a", "repair -from s3://b log",
		"backup log backup.example.com:backups/wal", "archive log nas:wal", "recover log 10.0.0.1:wal", "restore me@nas:wal new", "backup log ~/wal"} {
		require.Contains(t, session(fsys, line), "write ./ before it\nexit 1")
	}
	require.Equal(t, []string{dir}, must(fsys.List(".")))
}

func TestADoubtfulPathGetsAWarningUnlessItBeginsWithADot(t *testing.T) {
	fsys := threeSegments(t)
	require.Contains(t, session(fsys, "backup log orders:0"), "warning: OUT: using a path below the working directory")
	require.NotContains(t, session(fsys, "backup log ./nas:wal"), "warning")
	require.ElementsMatch(t, []string{dir, "orders:0", "nas:wal"}, must(fsys.List(".")))
}

func TestNoCommandTakesAnEmptyValue(t *testing.T) {
	fsys := memfs.NewMem()
	for _, c := range all() {
		line := append([]string{c.name}, slices.Repeat([]string{"name"}, c.min)...)
		c.flags().VisitAll(func(f *flag.Flag) {
			r := walctl(fsys, typed, append(slices.Clone(line), "-"+f.Name+"=")...)
			require.Equal(t, exitError, r.exit)
			require.Regexp(t, `-`+f.Name+` is empty|value "" for (flag )?-`+f.Name, r.errors, c.name)
		})
		for at := range min(c.max, 3) {
			args := slices.Repeat([]string{"name"}, max(c.min, at+1))
			args[at] = ""
			r := walctl(fsys, typed, append([]string{c.name}, args...)...)
			require.Equal(t, exitError, r.exit)
			require.Contains(t, r.errors, " is empty, want: walctl "+c.name)
		}
	}
	require.Empty(t, must(fsys.List(".")))
}

package main

import (
	"fmt"
	"io/fs"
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
		for _, f := range flagsOf(c) {
			forms := map[string]string{"010": "10", "09": "9"}
			switch f.Get().(type) {
			case bool, string, time.Time, fs.FileMode:
				continue
			case time.Duration:
				forms = map[string]string{"010s": "10s", "1.5d": "36h0m0s", "7d": "168h0m0s"}
			case int64:
				forms["1MiB"] = "1048576"
				forms["1.5GB"] = "1500000000"
			}
			for text, want := range forms {
				require.NoError(t, f.Set("", text), "%s %s", c.name, f)
				require.Equal(t, want, fmt.Sprint(f.Get()), "%s %s", c.name, f)
			}
			for _, text := range []string{"1,5", "1,5GB", "1,5d", "0x10", "9EiB", "0.5"} {
				require.Error(t, f.Set("", text), "%s %s: %s", c.name, f, text)
			}
			numbers++
		}
	}
	require.GreaterOrEqual(t, numbers, 14)
}

func TestTruncateKeepsTenRecordsFor010(t *testing.T) {
	fsys := memfs.NewMem()
	require.Zero(t, walctl(fsys, strings.Repeat("x\n", 20), "append", "-segment-size", "8KiB", dir).exit)
	require.Equal(t, walctl(fsys, "", "truncate", "-n", "-after", "10", dir), walctl(fsys, "", "truncate", "-n", "-after", "010", dir))
}

func TestABadFlagPrintsItsCauseWithoutTheWholeHelp(t *testing.T) {
	r := walctl(memfs.NewMem(), "", "append", "-segment-size", "1,5GB", dir)
	require.Regexp(t, `^walctl: invalid value .*comma.*\nsee: walctl append -h\n$`, r.errors)
}

func TestBehindTwoDashesThereAreNoFlags(t *testing.T) {
	require.Contains(t, walctl(threeSegments(t), "", "ls", "--", "-x").errors, "list -x")
	require.Contains(t, walctl(threeSegments(t), "", "dump", "--", dir, "-x").errors, "got 2 arguments")
}

func TestNoCommandTakesAURLForAPath(t *testing.T) {
	fsys := threeSegments(t)
	for _, line := range []string{
		"backup log s3://b/p", "export log ssh://me:secret@nas/f", "import - gs://b", "append nfs://nas/log",
		"archive log gs://b", "archive log s3:/b", "repair -from s3://b log", "ls -keys https://me:secret@host/keys log",
	} {
		r := walctl(fsys, typed, strings.Fields(line)...)
		require.Equal(t, exitError, r.exit, line)
		require.Contains(t, r.errors, "URL, want a", line)
		require.NotContains(t, r.errors, "secret", line)
	}
	require.Equal(t, []string{dir}, must(fsys.List(".")))
}

func TestALogMayHaveTheNameOfTheHelp(t *testing.T) {
	for _, name := range []string{"help", "h"} {
		answers(t, memfs.NewMem(), "append "+name, exitSound, "durable: records 1 to 2")
	}
}

func TestNoCommandTakesAnEmptyValue(t *testing.T) {
	fsys := memfs.NewMem()
	for _, c := range all() {
		line := append([]string{c.name}, slices.Repeat([]string{"name"}, c.min)...)
		for _, f := range flagsOf(c) {
			name := f.Names()[0]
			r := walctl(fsys, typed, append(slices.Clone(line), "-"+name+"=")...)
			require.Equal(t, exitError, r.exit)
			require.Regexp(t, `-`+name+` is empty|value "" for flag -`+name, r.errors, c.name)
		}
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

func TestNoCopyForAnotherMachineLandsOnThisOne(t *testing.T) {
	fsys := threeSegments(t)
	for _, command := range []string{"backup", "export", "archive"} {
		for place, cause := range map[string]string{"nas:/copy": "HOST:PATH", "~/copy": "expands ~"} {
			r := walctl(fsys, "", command, dir, place)
			require.Equal(t, exitError, r.exit, "%s %s", command, place)
			require.Contains(t, r.errors, cause)
		}
	}
}

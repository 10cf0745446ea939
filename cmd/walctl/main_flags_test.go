package main

import (
	"flag"
	"os"
	"path/filepath"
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

func TestAppendReadsWindowsTextAndSaysSo(t *testing.T) {
	for _, c := range []struct{ flag, text, want, says string }{
		{"-raw=false", "\uFEFFa\r\nb\r\n", "ab", "(?s)^walctl: standard input: .*mark.*CRLF.*-raw"},
		{"-raw=false", "\xff\xfea\x00\n\x00b\x00", "ab", "UTF-16"},
		{"-raw=false", "a\x00\n\x00b\x00", "", "line 1: .*UTF-16.*-raw"},
		{"-raw", "\uFEFFa\r\nb\r\n", "\uFEFFa\rb\r", "^$"},
	} {
		fsys := memfs.NewMem()
		require.Regexp(t, c.says, walctl(fsys, c.text, "append", "-segment-size=8KiB", c.flag, dir).errors)
		require.Equal(t, c.want, walctl(fsys, "", "cat", dir, "1", "2").out)
	}
}

func TestAppendSearchesAFileToItsEnd(t *testing.T) {
	name, line := filepath.Join(t.TempDir(), "lines"), strings.Repeat("x", 70_000)+"\r\n"
	require.NoError(t, os.WriteFile(name, []byte("a\r\n"+line+"b\n"), 0o600))
	for _, args := range [][]string{{dir, name}, {dir}} {
		stdin, fsys := must(os.Open(name)), memfs.NewMem()
		var out strings.Builder
		exit := runOn(t.Context(), fsys, append([]string{"append", "-segment-size=128KiB"}, args...), stdin, &out, &out)
		require.NoError(t, stdin.Close())
		require.Zero(t, exit, out.String())
		require.Equal(t, "a\r", walctl(fsys, "", "cat", dir, "1").out)
	}
}

func TestABadFlagPrintsItsCauseWithoutTheWholeHelp(t *testing.T) {
	r := walctl(memfs.NewMem(), "", "dump", "-from", "1,000", dir)
	require.Regexp(t, `^invalid value .*comma.*\nwant: walctl dump .*\nsee: walctl help dump\n$`, r.errors)
}

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// TestCoreReleasesRefuseALogWithACodec lets the walctl of each release without codecs work on an
// encrypted log, and import its exports. It must name a newer version, and change nothing. A release
// with codecs must read the log with its keys.
func TestCoreReleasesRefuseALogWithACodec(t *testing.T) {
	need.Night(t, "it builds the walctl of each release")
	t.Chdir(os.TempDir()) // as in runLane
	data, now := tree{dir: t.TempDir()}, work.part(".").program(t, "walctl")
	write(t, data.path("keys"), strings.Repeat("1", 64))
	write(t, data.path("lines"), "a record\n")
	write(t, data.path("nothing"), "")
	run(t, data.dir, now, "append", "-keys", "keys", "log", "lines")
	run(t, data.dir, now, "append", "-keys", "keys", "empty", "nothing") // only FRONT has the codec
	run(t, data.dir, now, "export", "log", "binary")
	run(t, data.dir, now, "export", "-json", "log", "json")
	contents := func() map[string]string {
		all := map[string]string{}
		for _, name := range data.files(t, "") {
			if filepath.Base(name) != "LOCK" {
				all[name] = read(t, data.path(name))
			}
		}
		return all
	}
	before := contents()

	for _, release := range releases(t) {
		old := release.part(".").program(t, "walctl")
		if strings.Contains(help(t, old, "append"), "-keys") {
			require.Equal(t, "a record", run(t, data.dir, old, "cat", "-keys", "keys", "log", "1"), release.name)
			continue
		}
		lines := []string{"append log lines", "append empty lines", "verify log"}
		if strings.Contains(help(t, old), " import ") {
			lines = append(lines, "repair log", "rotate log", "recover log saved", "backup log copy", "import binary new", "import json new")
		}
		for _, line := range lines {
			stdout, stderr, exit := try(t, data.dir, old, strings.Fields(line)...)
			require.Equal(t, 1, exit, "%s of %s: %s%s", line, release.name, stdout, stderr)
			require.Regexp(t, `not known to this version|this version does not know|an object without`, stdout+stderr, "%s of %s", line, release.name)
		}
		require.Equal(t, before, contents(), release.name)
	}
}

func help(t *testing.T, program string, command ...string) string {
	stdout, stderr, exit := try(t, scratch, program, append(command, "--help")...)
	require.Zero(t, exit, "%s %s --help: %s", program, command, stderr)
	return stdout + stderr
}

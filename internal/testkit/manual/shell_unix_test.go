//go:build unix

package manual

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

func play(shell *Shell, block string) error {
	steps, err := Transcript("```console\n" + block + "\n```\n")
	if err != nil {
		return err
	}
	for _, step := range steps {
		if err := shell.Run(step); err != nil {
			return err
		}
	}
	return nil
}

func TestTrueTranscriptsPass(t *testing.T) {
	need.Programs(t, "bash")
	shell := Start(t, t.TempDir())
	for _, block := range []string{
		"$ x='a  b'\n$ echo \"$x\" \\\n  c >&2\na b c",
		"$ seq 5\n1\n...\n5",
		"$ cat <<'EOF'\n$ a\nEOF\n... a",
		"$ (exit 3) # exits with 3",
		"$ echo $((++n)) # repeat until it is 3\n3",
		"$ (echo ready; exec sleep 1000) &\nready\n$ kill -9 $!; wait; echo done\ndone",
		"$ echo before ready. after &\nready.",
		"$ sleep 1000 &", // the end of the test kills it
	} {
		require.NoError(t, play(shell, block), block)
	}
}

func TestFalseTranscriptsFail(t *testing.T) {
	need.Programs(t, "bash")
	shell := Start(t, t.TempDir())
	shell.Patience = 0
	for _, c := range []struct{ block, want string }{
		{"$ seq 2\n1", "the page shows"},
		{"$ seq 2\n2", "the page shows"},
		{"$ seq 2\n2\n...\n1", "the page shows"},
		{"$ echo a &\nb", "the page shows"},
		{"$ false", "exit code 1, want 0"},
		{"$ false # repeat until it works", "exit code 1, want 0"},
		{"$ true # exits with 3", "exit code 0, want 3"},
		{"true", "does not begin"},
		{"$ cat <<EOF\na", "ends within a command"},
		{"$ echo 'a", "want 0"},
	} {
		require.ErrorContains(t, play(shell, c.block), c.want, c.block)
	}
}

package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/servertest"
)

// BenchmarkBackup compares a full backup and its restore with a read of the same records.
func BenchmarkBackup(b *testing.B) {
	lines := strings.Repeat(strings.Repeat("x", 1023)+"\n", 128<<10)
	url, stored := servertest.Start(b, servertest.Options{}).URL, b.TempDir()
	run := func(b *testing.B, stdin string, args ...string) {
		quiet := &tool{ctx: b.Context(), stdin: strings.NewReader(stdin), stdout: io.Discard, stderr: b.Output()}
		require.Zero(b, quiet.run(args))
	}
	run(b, lines, "append", "-f", "-", "-s", url)
	run(b, "", "backup", stored, "-s", url)
	for _, command := range []string{"read", "backup", "restore"} {
		b.Run(command, func(b *testing.B) {
			b.SetBytes(int64(len(lines)))
			for b.Loop() {
				run(b, "", map[string][]string{
					"read": {"read", "--values", "-s", url}, "backup": {"backup", b.TempDir(), "-s", url}, "restore": {"restore", stored, "--data", b.TempDir()},
				}[command]...)
			}
		})
	}
}

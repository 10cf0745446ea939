package compress_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

func TestWalctlShowsCompressedRecordsWithItsProgram(t *testing.T) {
	dir, long := t.TempDir(), strings.Repeat("tide ", 100)
	build := func(pkg string) {
		out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", dir, pkg).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	walctl := func(stdin string, args ...string) (output string, exit int) {
		cmd := exec.Command(filepath.Join(dir, "walctl"), args...)
		cmd.Dir, cmd.Env, cmd.Stdin = dir, []string{"PATH="}, strings.NewReader(stdin)
		out, _ := cmd.CombinedOutput()
		return string(out), cmd.ProcessState.ExitCode()
	}
	expect := func(exit int, says, line string) string {
		t.Helper()
		out, got := walctl("", strings.Fields(line)...)
		require.Equal(t, exit, got, "%s: %s", line, out)
		require.Contains(t, out, says, line)
		return out
	}

	keys := filepath.Join(dir, "keys")
	require.NoError(t, os.WriteFile(keys, []byte(strings.Repeat("1", 64)), 0o600))
	zstd := wal.Options{Codec: must(wal.NewCodec(wal.CodecOptions{Compressor: compress.Zstd()}))}
	both := wal.Options{Codec: must(wal.NewCodec(wal.CodecOptions{Compressor: compress.S2(), Keys: wal.KeyFile(keys)}))}
	for name, o := range map[string]*wal.Options{"zstd": &zstd, "both": &both} {
		l := must(wal.Open(filepath.Join(dir, name), o))
		set := must(streams.Open(filepath.Join(dir, name+"-set"), &streams.Options{Log: *o}))
		st := must(set.Create("orders", 1))
		for _, record := range []string{long, long + "2"} {
			must(l.Append([]byte(record)))
			must(st.Append([]byte(record)))
		}
		require.NoError(t, errors.Join(l.Close(), set.Close()))
	}

	build("github.com/tidemark/tidemark/cmd/walctl")
	expect(1, "go install github.com/tidemark/tidemark/adapter/compress/cmd/walctl-decompress@latest", "cat zstd 1")
	expect(0, "sound", "verify zstd")
	expect(0, "but not the streams in it", "verify zstd-set")
	expect(0, "records", "export zstd-set saved")
	expect(0, "new-set", "import saved new-set")
	expect(0, "zstd", "dump new-set/FRONT")

	for _, export := range []string{"export", "export.json"} {
		_, exit := walctl("", "import", filepath.Join(released(t), export), export)
		require.Zero(t, exit)
		checkReleased(t, filepath.Join(dir, export))
	}

	crashes := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(crashes, []byte(`package main; func main() { panic("no memory") }`), 0o600))
	build(crashes)
	programs := must(filepath.Glob(filepath.Join(dir, "main*")))
	program := filepath.Join(dir, "walctl-decompress"+filepath.Ext(programs[0]))
	require.NoError(t, os.Rename(programs[0], program))
	expect(1, "walctl-decompress has failed", "dump zstd") // and not that the log is damaged
	require.NoError(t, os.Remove(program))

	build("./cmd/walctl-decompress")
	require.Equal(t, long+long+"2", expect(0, "", "cat zstd 1 2"))
	require.Equal(t, long+"\n"+long+"2\n", expect(0, "", "dump -keys keys -raw both"))
	require.Equal(t, long+"2", expect(0, "", "cat -keys keys -stream orders both-set 2"))
	expect(0, `append "orders", LSN 1, 500 bytes: "tide tide`, "dump new-set")
	expect(0, "all can be read", "verify zstd-set")
	expect(0, "equal", "diff -keys keys zstd both")

	invalid := regexp.MustCompile(`("lsn":1,"stored":".{4}).{4}`).ReplaceAllString(expect(0, "", "export -json zstd -"), "${1}AAAA")
	_, exit := walctl(invalid[:strings.LastIndex(invalid, "}")+1], "import", "-", "invalid")
	require.Zero(t, exit)
	require.Contains(t, expect(2, "the data is not valid zstd", "dump invalid"), "record 2, 501 bytes")
}

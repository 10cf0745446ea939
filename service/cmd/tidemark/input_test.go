package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
)

func TestEveryNumberOfEveryCommandIsDecimal(t *testing.T) {
	numbers := 0
	require.NoError(t, kong.Visit(newParser(new(commands)).Model, func(node kong.Visitable, next kong.Next) error {
		v, ok := node.(*kong.Value)
		if !ok {
			return next(nil)
		}
		parse := func(text string) (reflect.Value, error) {
			target := reflect.New(v.Target.Type()).Elem()
			err := v.Parse(kong.ScanFromTokens(kong.Token{Type: kong.FlagValueToken, Value: text}), target)
			return reflect.Indirect(target), err
		}
		for _, unit := range []string{"", "d"} {
			want, err := parse("10" + unit)
			if err != nil || !want.CanInt() && !want.CanUint() {
				require.False(t, unit == "d" && v.Target.Type() == reflect.TypeFor[time.Duration](), v.Name)
				continue
			}
			numbers++
			got, err := parse("010" + unit)
			require.NoError(t, err, v.Name)
			require.Equal(t, want.Interface(), got.Interface(), v.Name)
			_, err = parse("1,5" + unit)
			require.ErrorContains(t, err, "comma", v.Name)
		}
		return next(nil)
	}))
	require.Greater(t, numbers, 40)
}

func TestTheEnvironmentAndTheFileHaveTheFormsOfFlags(t *testing.T) {
	t.Setenv("TIDEMARK_MAX_CALLS", "0100")
	s := settingsOf(t, "--config", write(t, filepath.Join(t.TempDir(), "c.json"), `{"max-connections": "010", "stall-timeout": "1.5d", "reserve": "2.5 %"}`))
	require.Equal(t, "100 10 36h0m0s 2.5", fmt.Sprint(s.server.Limits.Calls, s.server.Limits.Connections, s.server.Limits.Stall, s.engine.ReservePercent))
	tidemark("config", "check", "--max-calls=4294967296").fails(t, exitError, "at most 4294967295")
}

func TestTimesFindTheSameRecord(t *testing.T) {
	connect(t)
	tidemark("append", "--records", `{"value":"a","timestamp_ms":1769860799999}`, `{"value":"b","timestamp_ms":1769860800000}`).ok(t)
	for _, at := range []string{"2026-01-31 12:00Z", "2026-01-31T13:00+0100", "1769860800000"} {
		require.Equal(t, "b\n", tidemark("read", "--values", "--since", at).ok(t))
		require.Regexp(t, `default +0 +- +1\n`, tidemark("groups", "reset", "g", "-l", "default", "--dry-run", "--to", at).ok(t))
	}
	tidemark("read", "--from", "010").fails(t, exitError, "offset 10")
	tidemark("groups", "reset", "g", "-l", "default", "--to", "010").fails(t, exitError, "offset 10")
	for at, cause := range map[string]string{"1769860800": "like seconds", "1M": "months", "01/02/2026": "day and month", "1,5d": "comma"} {
		tidemark("read", "--since", at).fails(t, exitError, cause)
	}
}

func windows(text string) string { return "\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n") }

func inUTF16(order binary.ByteOrder) func(string) string {
	return func(text string) string {
		data, _ := binary.Append(nil, order, utf16.Encode([]rune(windows(text))))
		return string(data)
	}
}

var savers = map[string]func(string) string{
	"notepad": windows, "little-endian": inUTF16(binary.LittleEndian), "big-endian": inUTF16(binary.BigEndian),
}

func TestAppendReadsWindowsTextAndSaysSo(t *testing.T) {
	connect(t)
	for name, save := range savers {
		tidemark("logs", "create", name).ok(t)
		r := piped(save("a\nä\n"), "append", "-l", name, "-f", "-")
		require.Regexp(t, "(?s)^tidemark: read as UTF.*CRLF.*--raw", r.stderr)
		r = piped(save(`{"value":"b"}`+"\n"), "append", "-l", name, "-f", "-", "--records", "--json")
		require.Regexp(t, `^\{"warning":"read as UTF`, r.stderr)
		require.Equal(t, "a\nä\nb\n", tidemark("read", "-l", name, "--values").ok(t))
	}
	mixed := strings.Repeat(strings.Repeat("x", 1000)+"\r\n", 100) + "y\n"
	tidemark("append", "-f", write(t, filepath.Join(t.TempDir(), "f"), mixed)).ok(t)
	require.Empty(t, piped(windows("a\n"), "append", "--raw", "-f", "-").stderr)
	require.Equal(t, mixed+windows("a\n"), tidemark("read", "--values").ok(t))
	piped(mixed, "append", "-f", "-").fails(t, exitError, "line 101: the line ends in LF", "--raw", "In the log: lines 1 to 100.")
}

func TestEveryFileMayBeSavedOnWindows(t *testing.T) {
	for name, save := range savers {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			tidemark("certs", "dev", ".").ok(t)
			tidemark("certs", "dev", "other").ok(t)
			saved := func(path string) string {
				data, err := os.ReadFile(path)
				require.NoError(t, err)
				return save(string(data))
			}
			write(t, "cas.pem", saved(filepath.Join("other", caFile))+saved(caFile))
			for _, file := range []string{serverFile, serverKeyFile, clientFile, clientKeyFile} {
				write(t, file, saved(file))
			}
			write(t, "tokens", save("# no newline"))
			write(t, "token", save(tidemark("token", "bob", "--tokens=tokens").ok(t)))
			write(t, "acl", save(`{"rules": [{"principals": ["user:bob", "spiffe://*"], "actions": ["*"], "logs": ["*"], "effect": "allow"},`+"\n"+
				`{"principals": ["user:ann", "user:b*"], "actions": ["trim"], "logs": ["*"], "effect": "deny"}]}`))
			write(t, "config", save(fmt.Sprintf(`{"memory": true, "tls-cert": %q, "tls-key": %q, "client-ca": "cas.pem", "tokens": "tokens", "acl": "acl"}`+"\n",
				serverFile, serverKeyFile)))

			check := tidemark("config", "check", "--config=config")
			check.ok(t)
			require.Regexp(t, `^.*WARN.*no token.* principal=user:ann .*\n$`, check.stderr)
			_, url, _ := serve(t, "--config=config")
			tidemark("append", "x", "-s", url, "--ca=cas.pem", "--token-file=token").ok(t)
			tidemark("append", "x", "-s", url, "--ca=cas.pem", "--cert", clientFile, "--cert-key", clientKeyFile).ok(t)

			write(t, "tokens", "# none\n"+inUTF16(binary.LittleEndian)("more\n"))
			tidemark("config", "check", "--config=config").fails(t, exitError, "UTF-16")
			tidemark("token", "ann", "--tokens=tokens").fails(t, exitError, "line 2", "UTF-16")
		})
	}
}

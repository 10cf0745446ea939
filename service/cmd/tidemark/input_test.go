package main

import (
	"bytes"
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

	"github.com/tidemark/tidemark/wal"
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
			require.ErrorContains(t, err, `got "1,5`, v.Name)
		}
		return next(nil)
	}))
	require.Greater(t, numbers, 40)
}

func TestTheEnvironmentAndTheFileHaveTheFormsOfFlags(t *testing.T) {
	t.Setenv("TIDEMARK_MAX_CALLS", "0100")
	s := settingsOf(t, "--config", write(t, filepath.Join(t.TempDir(), "c.json"), `{"max-connections": "010", "stall-timeout": "1.5d", "reserve": "2.5 %"}`))
	require.Equal(t, "100 10 36h0m0s 2.5", fmt.Sprint(s.server.Limits.Calls, s.server.Limits.Connections, s.server.Limits.Stall, s.engine.ReservePercent))
	tidemark("config", "check", "--max-calls=4294967296").fails(t, exitError, "from 0 to 4294967295")
}

func TestTimesFindTheSameRecord(t *testing.T) {
	connect(t)
	tidemark("append", "--records", `{"value":"a","timestamp_ms":1769860799999}`, `{"value":"b","timestamp_ms":1769860800000}`).ok(t)
	for _, at := range []string{"2026-01-31T12:00:00Z", "2026-01-31T13:00:00+01:00", "2026-01-31T12:00:00.000000000Z"} {
		require.Equal(t, "b\n", tidemark("read", "--values", "--since", at).ok(t))
		require.Regexp(t, `default +0 +- +1\n`, tidemark("groups", "reset", "g", "-l", "default", "--dry-run", "--to", at).ok(t))
	}
	tidemark("read", "--from", "010").fails(t, exitError, "offset 10")
	tidemark("groups", "reset", "g", "-l", "default", "--to", "010").fails(t, exitError, "offset 10")
	for _, at := range []string{"2026-01-31T12:00:00", "2026-01-31", "1769860800000", "1M", "1,5d", "01/02/2026"} {
		tidemark("read", "--since", at).fails(t, exitError, "with seconds and a zone")
	}
}

func TestASizeHasOneMeaningOrIsRefused(t *testing.T) {
	for text, want := range map[string]rate{
		"0": 0, "010": 10, "512 B": 512, "50GB": 50e9, "20 GB": 20e9, "1.5GiB": 3 << 29, "10Gi": 10 << 30, "1.0 KiB": 1024, "32 MiB/s": 32 << 20,
	} {
		var got rate
		require.NoError(t, got.UnmarshalText([]byte(text)))
		require.Equal(t, want, got, text)
	}
	for text, cause := range map[string]string{
		"1,5GB": "comma", "1,000": "comma", "500.000": "below 1kB", "0.5": "below 1kB", "50Mb/s": "want a size", "-1": "want a size", "2EiB": "below 1EiB",
	} {
		require.ErrorContains(t, new(rate).UnmarshalText([]byte(text)), cause)
	}
	for _, text := range []string{"2,5%", "101%", "-1%", "NaN%"} {
		require.ErrorContains(t, new(space).UnmarshalText([]byte(text)), "want a percentage")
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
	"mark":            func(text string) string { return "\uFEFF" + text },
	"crlf":            func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") },
	"no-last-newline": func(text string) string { return strings.TrimSuffix(text, "\n") },
	"little-endian":   inUTF16(binary.LittleEndian),
	"big-endian":      inUTF16(binary.BigEndian),
}

func TestAppendReadsTextHoweverItWasSaved(t *testing.T) {
	connect(t)
	for name, save := range savers {
		tidemark("logs", "create", name).ok(t)
		piped(save("a\nä\n"), "append", "-l", name, "-f", "-").ok(t)
		piped(save(`{"value":"b"}`+"\n"), "append", "-l", name, "-f", "-", "--records").ok(t)
		require.Equal(t, "a\nä\nb\n", tidemark("read", "-l", name, "--values").ok(t))
	}
	const otherEncodings = "a\x00b\x00\ngr\xfc\xdf\n"
	piped(otherEncodings, "append", "-f", "-").ok(t)
	piped(windows("a\n"), "append", "--raw", "-f", "-").ok(t)
	require.Equal(t, otherEncodings+windows("a\n"), tidemark("read", "--values").ok(t))
}

func TestAKeyFileIsReadAndExtendedHoweverItWasSaved(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, save := range savers {
		write(t, name, save("# ours\n"+strings.Repeat("ab", 32)+"\n"))
		tidemark("keys", "add", name).ok(t)
		c, err := loadKeys(name)
		require.NoError(t, err)
		require.Len(t, c.KeyIDs(), 2, name)
		require.Equal(t, wal.Key(bytes.Repeat([]byte{0xab}, 32)).ID(), c.KeyIDs()[0], name)
	}
}

func TestEachFileOfSettingsInAnotherEncodingIsRefusedWithItsCause(t *testing.T) {
	t.Chdir(t.TempDir())
	for data, cause := range map[string]string{"{\x00}\x00": "UTF-16 without a byte-order mark", "# gr\xfc\xdf\n": "another encoding"} {
		write(t, "other", data)
		for _, line := range []string{
			"config check --config=other", "config check --memory --tokens=other", "config check --memory --acl=other",
			"config check --data=new --keys=other", "config check --memory --tls-cert=other --tls-key=other",
			"status -s 127.0.0.1:0 --ca=other", "status -s 127.0.0.1:0 --cert=other", "status -s 127.0.0.1:0 --token-file=other",
			"token ann --tokens=other", "token ann --line-for=other", "keys add other",
		} {
			tidemark(strings.Fields(line)...).fails(t, exitError, "other: line 1 ", cause)
		}
	}
}

func TestEveryFileIsReadHoweverItWasSaved(t *testing.T) {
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
			between := ""
			if name == "no-last-newline" {
				between = "\n"
			}
			write(t, "cas.pem", saved(filepath.Join("other", caFile))+between+saved(caFile))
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
		})
	}
}

package main

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServeKeepsRecordsAndCreatesTheDefaultLogOnlyOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	banner, url, stop := serve(t)
	require.Contains(t, banner, "records stay until you trim them")
	tidemark("append", "-s", url, "--log", "made", "kept").ok(t)
	tidemark("logs", "update", "-s", url, "made", "--retention", "7d").ok(t)
	tidemark("logs", "delete", "-s", url, "default").ok(t)
	require.Equal(t, exitDone, stop())

	banner, url, _ = serve(t, "--no-auto-create")
	require.Contains(t, banner, "old records are dropped in 1 log")
	require.Contains(t, banner, "tidemark logs create --server "+url+" default\n")
	require.Equal(t, "kept\n", tidemark("read", "-s", url, "--log", "made", "--values").ok(t))
	tidemark("append", "-s", url, "x").fails(t, exitError, "NO_SUCH_LOG")
}

func TestServeInMemorySaysSoAndMakesNoFile(t *testing.T) {
	t.Chdir(t.TempDir())
	before := snapshot(t, ".")
	banner, url, _ := serve(t, "--memory")
	tidemark("append", "-s", url, "x").ok(t)
	require.Contains(t, banner, "LOST when the server stops")
	require.NotContains(t, banner, "synced")
	require.Equal(t, before, snapshot(t, "."))
}

func TestServeWithJSONPrintsItsURL(t *testing.T) {
	stdout, _ := background(t, nil, "serve", "--json", "--memory", "--listen=127.0.0.1:0")
	var s summary
	require.NoError(t, json.Unmarshal([]byte(until(t, stdout, "}")), &s))
	tidemark("status", "-s", s.URL).ok(t)
}

func TestAServerThatCannotStartMakesNoFile(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("certs", "dev", "a").ok(t)
	tidemark("certs", "dev", "b").ok(t)
	write(t, "junk.pem", "junk")
	write(t, "acl", `{"rules": [{"principals": ["*"], "actions": ["read", "group"], "logs": ["a"], "effect": "allow"}]}`)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer busy.Close()
	before := snapshot(t, ".")

	tidemark("serve", "--listen", busy.Addr().String()).fails(t, exitError, busy.Addr().String(), "--listen")
	for _, command := range [][]string{{"serve"}, {"config", "check"}} {
		try := func(args ...string) result { return tidemark(append(command, args...)...) }
		try("--listen=:0").fails(t, exitError, "beyond loopback", "--tls-cert", "--insecure")
		try("--tls-cert=junk.pem", "--tls-key=a/server-key.pem").fails(t, exitError, "junk.pem")
		try("--tls-cert=a/server.pem", "--tls-key=b/server-key.pem").fails(t, exitError, "does not match")
		try("--acl=junk.pem").fails(t, exitError)
		try("--acl=acl").fails(t, exitError, `rule 1: got no field "groups"`)
	}
	require.Contains(t, tidemark("config", "check", "--listen=:0", "--insecure", "--allow-anonymous").ok(t), "ANYONE who reaches the port")
	require.Equal(t, before, snapshot(t, "."))
}

func TestASecondServerOnTheSameDirectoryIsRefused(t *testing.T) {
	dir := t.TempDir()
	_, url, _ := serve(t, "--data", dir)
	tidemark("serve", "--listen=127.0.0.1:0", "--data", dir).fails(t, exitError, "another server is using "+dir)
	tidemark("config", "check", "--data", dir).ok(t)
	tidemark("append", "-s", url, "the first one goes on").ok(t)
}

func TestANewerOrForeignDirectoryIsRefusedAndUnchanged(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(dir string)
		code  int
		want  string
	}{
		"newer":          {func(dir string) { write(t, dir+"/server.json", `{"format": 7}`) }, exitError, "use a newer tidemark"},
		"another name":   {func(string) { t.Setenv("TIDEMARK_NAME", "b") }, exitError, `belongs to the server "a"`},
		"another server": {func(dir string) { write(t, dir+"/server.json", `{"format": 1, "server_id": "x"}`) }, exitDamaged, "belongs to"},
		"other files": {func(dir string) {
			require.NoError(t, os.Rename(dir+"/server.json", dir+"/diary"))
		}, exitError, "is not a data directory"},
	} {
		t.Log(name)
		dir := filepath.Join(t.TempDir(), "data")
		_, _, stop := serve(t, "--data", dir, "--name=a")
		stop()
		c.spoil(dir)
		all, logs := snapshot(t, dir), snapshot(t, dir+"/logs")
		tidemark("config", "check", "--data", dir).fails(t, c.code, c.want)
		require.Equal(t, all, snapshot(t, dir))
		tidemark("serve", "--listen=127.0.0.1:0", "--data", dir).fails(t, c.code, c.want)
		require.Equal(t, logs, snapshot(t, dir+"/logs"))
		os.Unsetenv("TIDEMARK_NAME")
	}
}

func TestTokensWorkWithoutTLSWherePlainConnectionsDo(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "ann", tidemark("token", "ann", "--tokens=tokens").ok(t))
	for _, beyond := range []string{"--listen=0.0.0.0:0", "--kafka-listen=0.0.0.0:0"} {
		tidemark("config", "check", "--memory", "--tokens=tokens", beyond).fails(t, exitError, "without TLS", "--insecure")
		tidemark("config", "check", "--memory", "--tokens=tokens", beyond, "--insecure").ok(t)
	}
	banner, url, _ := serve(t, "--memory", "--tokens=tokens")
	require.Contains(t, banner, "security.protocol=sasl_plaintext")
	tidemark("append", "-s", url, "x").fails(t, exitError, "UNAUTHENTICATED")
	tidemark("append", "-s", url, "x", "--token-file=ann").ok(t)
}

func TestTheLineOfATokenCanBeMadeAgain(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "ann", tidemark("token", "ann", "--tokens=tokens").ok(t))
	line, err := os.ReadFile("tokens")
	require.NoError(t, err)
	require.Equal(t, string(line), tidemark("token", "ann", "--line-for=ann").ok(t))
	tidemark("token", "ann", "--line-for=tokens").fails(t, exitError, "want only the token")
	tidemark("token", "ann").fails(t, exitError, "--tokens=FILE")
}

func TestCertificatesAndTokensIdentifyCallers(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("certs", "dev", ".").ok(t)
	tidemark("certs", "dev", ".").fails(t, exitError, "ca.pem exists")
	write(t, "tokens", "# no newline")
	write(t, "ann", tidemark("token", "ann", "--tokens=tokens").ok(t))
	write(t, "acl", `{"rules": [{"principals": ["user:ann"], "actions": ["append"], "logs": ["*"], "effect": "allow"},
		{"principals": ["spiffe://dev/client"], "actions": ["read"], "logs": ["*"], "effect": "allow"}]}`)
	banner, url, _ := serve(t, "--tls-cert=server.pem", "--tls-key=server-key.pem", "--client-ca=ca.pem", "--tokens=tokens", "--acl=acl")
	require.Contains(t, banner, "callers with a certificate from ca.pem or a token from tokens may do what acl allows (2 rules)")

	t.Setenv("TIDEMARK_SERVER", url)
	tidemark("read", "--retry-for=0").fails(t, exitUnavailable, "Name the CA")
	t.Setenv("TIDEMARK_CA", "ca.pem")
	tidemark("read").fails(t, exitError, "UNAUTHENTICATED", "--token-file")
	tidemark("append", "--token-file=ann", "hello").ok(t)
	tidemark("read", "--token-file=ann").fails(t, exitError, "DENIED")
	require.Equal(t, "hello\n", tidemark("read", "--values", "--cert=client.pem", "--cert-key=client-key.pem").ok(t))
}

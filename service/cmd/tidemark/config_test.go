package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// refused checks that both commands with the server's flags name the cause.
func refused(t *testing.T, want string, flags ...string) {
	t.Helper()
	tidemark(append([]string{"config", "check"}, flags...)...).fails(t, exitError, want)
	// A server that starts by mistake ends at once.
	runWith(ended(), nil, append([]string{"serve"}, flags...)...).fails(t, exitError, want)
}

func TestAnEmptySettingStopsTheStart(t *testing.T) {
	for _, key := range []string{"acl", "tokens", "keys", "client-ca", "tls-cert", "tls-key", "peer-cert", "peer-ca", "peer-listen", "kafka-listen", "seeds", "name", "data", "listen"} {
		t.Run(key, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "set.json", fmt.Sprintf(`{%q: "file"}`, key))
			write(t, "empty.json", fmt.Sprintf(`{%q: ""}`, key))
			refused(t, fmt.Sprintf("the key %q in empty.json is empty", key), "--config=empty.json")
			refused(t, "the flag --"+key+" is empty", "--"+key+"=")
			refused(t, "the flag --"+key+" is empty", "--"+key+"= ")
			refused(t, "the flag --"+key+" is empty", "--config=set.json", "--"+key+"=")
			t.Setenv(variableOf(key), "")
			refused(t, "the variable "+variableOf(key)+" is empty")
			refused(t, "the variable "+variableOf(key)+" is empty", "--config=set.json")
		})
	}
	refused(t, "the flag --config is empty", "--memory", "--config=")
	t.Setenv("TIDEMARK_CONFIG", "")
	refused(t, "the variable TIDEMARK_CONFIG is empty", "--memory")
}

func TestARestoreRefusesEmptyKeys(t *testing.T) {
	tidemark("restore", "backups", "--data=d", "--keys=").fails(t, exitError, "--keys is empty")
	t.Setenv("TIDEMARK_KEYS", "")
	tidemark("restore", "backups", "--data=d").fails(t, exitError, "TIDEMARK_KEYS is empty")
}

func TestAnEmptyValueThatGuardsNothingIsRefusedOnlyIfItOverridesTheFile(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("TIDEMARK_KAFKA_ADVERTISE", "")
	tidemark("config", "check", "--memory").ok(t)
	write(t, "c.json", `{"kafka-advertise": "localhost:1"}`)
	refused(t, "the variable TIDEMARK_KAFKA_ADVERTISE is empty", "--memory", "--config=c.json")
}

func TestAFlagThatReplacesAnEmptyVariableIsNoMistake(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("token", "ann", "--tokens=tokens").ok(t)
	write(t, "c.json", `{"tokens": "other"}`)
	t.Setenv("TIDEMARK_TOKENS", "")
	require.Contains(t, tidemark("config", "check", "--memory", "--config=c.json", "--tokens=tokens").ok(t), "The configuration is good")
}

func TestARepeatedSettingStopsTheStart(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "c.json", "{\"name\": \"a\",\r\n\"memory\": true,\r\n\"\\u006eame\": \"b\"}")
	refused(t, `c.json: line 3: the key "name" is repeated`, "--config=c.json")

	write(t, "c.json", "{}")
	tidemark("token", "ann", "--tokens=tokens").ok(t)
	refused(t, "the flag --tokens is repeated", "--memory", "--tokens=other", "--tokens=tokens")
	refused(t, "the flag --config is repeated", "--memory", "--config=other.json", "--config=c.json")
}

func TestAMisspeltVariableStopsTheStart(t *testing.T) {
	for _, name := range []string{"TIDEMARK_ACL_FILE", "TIDEMARK_REPLICATON_FACTOR", "TIDMARK_TOKENS", "TIDEMARK-KEYS", "tidemark_acl_"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "file")
			refused(t, "has no effect", "--memory")
		})
	}
}

func TestTheTokensFileInAVariableOfClientsStopsTheStart(t *testing.T) {
	t.Chdir(t.TempDir())
	token := tidemark("token", "ann", "--tokens=tokens").ok(t)
	for name, forClients := range map[string]string{"TIDEMARK_TOKEN": token, "TIDEMARK_TOKEN_FILE": write(t, "ann", token)} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "tokens")
			refused(t, "use TIDEMARK_TOKENS", "--memory")
			t.Setenv(name, forClients)
			tidemark("config", "check", "--memory").ok(t)
		})
	}
}

func TestDevRefusesARepeatedKey(t *testing.T) {
	dir := t.TempDir()
	_, err := readDevConfig(write(t, dir+"/a.json", `{"keys": "old", "keys": "new"}`))
	require.ErrorContains(t, err, `the key "keys" is repeated`)
}

func TestConfigCheckRefusesTheNameThatAStartRefuses(t *testing.T) {
	t.Chdir(t.TempDir())
	refused(t, "is not the name of a member", "--name=a b", "--peer-listen=127.0.0.1:0")
}

func TestConfigCheckNamesAllStepsAtOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("TIDEMARK_ACL", "")
	t.Setenv("TIDEMARK_KEY_FILE", "keys")
	write(t, "diary", "")
	tidemark("config", "check", "--data=.", "--name=a", "--insecure", "--listen=:1", "--kafka-listen=:2", "--peer-listen=:3", "--peer-advertise=a.example:3").
		fails(t, exitError, "TIDEMARK_ACL", "TIDEMARK_KEY_FILE", " --allow-anonymous", "--kafka-allow-anonymous", "--peer-allow-anonymous", "is not a data directory")
}

package main

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEmptyValueThatOverridesTheConfigurationIsNamed(t *testing.T) {
	for _, key := range []string{"acl", "tokens", "keys", "client-ca", "tls-cert"} {
		t.Run(key, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "c.json", fmt.Sprintf(`{%q: "file"}`, key))
			check := []string{"config", "check", "--memory", "--config=c.json"}
			require.Contains(t, tidemark(append(check, "--"+key+"=")...).ok(t), fmt.Sprintf("the flag --%s is empty, and turns off %[1]q of c.json", key))

			t.Setenv(variableOf(key), "")
			want := "the variable " + variableOf(key) + " is empty"
			r := tidemark(check...)
			require.Contains(t, r.ok(t), want)
			require.Contains(t, r.stderr, want)
			require.NotContains(t, r.stdout, "is good")
			require.Contains(t, tidemark(append(check, "--json")...).ok(t), `"warnings":["`+want)

			write(t, "c.json", `{}`)
			require.Contains(t, tidemark(check...).ok(t), "The configuration is good", "the variable overrides nothing")
		})
	}
}

func TestAFlagThatReplacesAnEmptyVariableIsNoMistake(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("token", "ann", "--tokens=tokens").ok(t)
	write(t, "c.json", `{"tokens": "other"}`)
	t.Setenv("TIDEMARK_TOKENS", "")
	require.Contains(t, tidemark("config", "check", "--memory", "--config=c.json", "--tokens=tokens").ok(t), "The configuration is good")
}

func TestTheStatusNamesLostValuesAndStaysGood(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "c.json", "{\"acl\": \"acl.json\",\r\n\"keys\": \"keys\",\r\n\"\\u0061cl\": \"\", \"acl\": \"\"}")
	t.Setenv("TIDEMARK_KEYS", "")
	banner, url, _ := serve(t, "--memory", "--config=c.json")
	for _, text := range []string{banner, tidemark("status", "-s", url).ok(t)} {
		require.Contains(t, text, `c.json, line 3: the key "acl" is repeated`)
		require.Contains(t, text, "the variable TIDEMARK_KEYS is empty")
	}
}

package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
)

func settingsOf(t *testing.T, args ...string) *settings {
	t.Helper()
	var grammar commands
	args = append([]string{"serve"}, args...)
	_, err := newParser(&grammar, onlyCommandOf(args)...).Parse(args)
	require.NoError(t, err)
	s, err := grammar.Serve.settings(io.Discard)
	require.NoError(t, err)
	return s
}

func variableOf(flag string) string {
	return "TIDEMARK_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// An earlier commit log had the flag acl-model-file, and read the setting acl-mode-file.
func TestP14EveryServeFlagReachesTheConfiguration(t *testing.T) {
	cases := map[string]struct {
		json, want string
		got        func(*settings) any
	}{
		"listen":                {`"127.0.0.2:9"`, "127.0.0.2:9", func(s *settings) any { return s.address }},
		"kafka-listen":          {`"127.0.0.2:7"`, "127.0.0.2:7", func(s *settings) any { return s.kafka }},
		"kafka-advertise":       {`"k:7"`, "k:7", func(s *settings) any { return s.server.KafkaAdvertise }},
		"consumer-session":      {`"9s"`, "9s", func(s *settings) any { return s.server.ConsumerSession }},
		"num-partitions":        {`4`, "4", func(s *settings) any { return s.server.NumPartitions }},
		"auto-create":           {`false`, "false", func(s *settings) any { return s.server.AutoCreate }},
		"reflection":            {`true`, "true", func(s *settings) any { return s.server.Reflection }},
		"log-level":             {`"debug"`, "true", func(s *settings) any { return s.server.Logger.Enabled(context.Background(), slog.LevelDebug) }},
		"log-format":            {`"json"`, "*slog.JSONHandler", func(s *settings) any { return fmt.Sprintf("%T", s.engine.Logger.Handler()) }},
		"data":                  {`"d"`, "d", func(s *settings) any { return s.engine.Dir }},
		"name":                  {`"n"`, "n", func(s *settings) any { return s.engine.Name }},
		"reserve":               {`0`, "-1", func(s *settings) any { return s.engine.Reserve }},
		"lost-keys":             {`"0000000a,6e4ef3ee"`, "[0000000a 6e4ef3ee]", func(s *settings) any { return s.engine.LostKeys }},
		"keys":                  {`"k"`, "k", func(s *settings) any { return s.keys }},
		"memory":                {`true`, "1073741824", func(s *settings) any { return s.engine.Memory }},
		"memory-limit":          {`"2MB"`, "2000000", func(s *settings) any { return s.engine.Memory }},
		"tls-cert":              {`"c"`, "c", func(s *settings) any { return s.auth.CertFile }},
		"tls-key":               {`"k"`, "k", func(s *settings) any { return s.auth.KeyFile }},
		"client-ca":             {`"ca"`, "ca", func(s *settings) any { return s.auth.ClientCAFile }},
		"common-name":           {`true`, "true", func(s *settings) any { return s.auth.CommonName }},
		"tokens":                {`"t"`, "t", func(s *settings) any { return s.auth.TokensFile }},
		"acl":                   {`"a"`, "a", func(s *settings) any { return s.auth.ACLFile }},
		"insecure":              {`true`, "true", func(s *settings) any { return s.server.Insecure }},
		"allow-anonymous":       {`true`, "true", func(s *settings) any { return s.server.AllowAnonymous }},
		"kafka-allow-anonymous": {`true`, "true", func(s *settings) any { return s.server.KafkaAllowAnonymous }},
		"peer-allow-anonymous":  {`true`, "true", func(s *settings) any { return s.peers.allowAnonymous }},
		"peer-listen":           {`"127.0.0.2:6"`, "127.0.0.2:6", func(s *settings) any { return s.peers.address }},
		"peer-advertise":        {`"p:6"`, "p:6", func(s *settings) any { return s.peers.advertise }},
		"advertise":             {`"https://c:5"`, "https://c:5", func(s *settings) any { return s.peers.clientAdvertise }},
		"bootstrap":             {`true`, "true", func(s *settings) any { return s.engine.Cluster.Bootstrap }},
		"seeds":                 {`"a=h:1,n=h:2,c=h:3"`, "[{a h:1} {n h:2} {c h:3}]", func(s *settings) any { return s.peers.seeds }},
		"elect":                 {`"manual"`, "true", func(s *settings) any { return s.engine.Cluster.Manual }},
		"rack":                  {`"r1"`, "r1", func(s *settings) any { return s.engine.Cluster.Rack }},
		"replication-factor":    {`3`, "3", func(s *settings) any { return s.engine.Cluster.ReplicationFactor }},
		"scrub-rate":            {`"off"`, "-1", func(s *settings) any { return s.engine.Cluster.ScrubRate }},
		"peer-cert":             {`"c"`, "c", func(s *settings) any { return s.peers.auth.CertFile }},
		"peer-key":              {`"k"`, "k", func(s *settings) any { return s.peers.auth.KeyFile }},
		"peer-ca":               {`"ca"`, "ca", func(s *settings) any { return s.peers.auth.CAFile }},
		"max-connections":       {`7`, "7", func(s *settings) any { return s.server.Limits.Connections }},
		"metrics-per":           {`"server"`, "true", func(s *settings) any { return s.server.Metrics == server.PerServer }},
		"max-partitions":        {`65536`, "65536", func(s *settings) any { return s.engine.PartitionLimit }},
		"max-calls":             {`12000000`, "12000000", func(s *settings) any { return s.server.Limits.Calls }},
		"request-budget":        {`"1KiB"`, "1024", func(s *settings) any { return s.server.Limits.RequestBytes }},
		"answer-budget":         {`4096`, "4096", func(s *settings) any { return s.server.Limits.AnswerBytes }},
		"append-rate":           {`"1MiB"`, "1048576", func(s *settings) any { return s.server.Limits.AppendRate }},
		"read-rate":             {`"2MB"`, "2000000", func(s *settings) any { return s.server.Limits.ReadRate }},
		"expire-groups":         {`"30d"`, "720h0m0s", func(s *settings) any { return s.engine.ExpireGroups }},
		"stall-timeout":         {`"3s"`, "3s", func(s *settings) any { return s.server.Limits.Stall }},
		"shutdown-timeout":      {`"4s"`, "4s", func(s *settings) any { return s.server.Limits.Shutdown }},
	}
	for _, flag := range flagsOfServe() {
		if flag.Name == "config" { // all others go through it
			continue
		}
		t.Run(flag.Name, func(t *testing.T) {
			c, ok := cases[flag.Name]
			require.True(t, ok, "add a case for the flag")
			if flag.Name == "memory-limit" {
				t.Setenv("TIDEMARK_MEMORY", "true")
			}
			got := func(args ...string) string { return fmt.Sprint(c.got(settingsOf(t, args...))) }
			standard := []string(nil)
			if flag.Group != nil && flag.Group.Key == "Cluster" { // these need each other
				for name, value := range map[string]string{"name": "n", "peer-listen": "127.0.0.1:1", "peer-cert": "x", "peer-key": "x", "peer-ca": "x"} {
					if standard = append(standard, "--"+name+"="+value); name != flag.Name {
						t.Setenv(variableOf(name), value)
					}
				}
			}
			value := strings.Trim(c.json, `"`)
			file := write(t, filepath.Join(t.TempDir(), "c.json"), fmt.Sprintf(`{%q: %s}`, flag.Name, c.json))
			require.NotEqual(t, c.want, got(standard...), "the default")
			require.Equal(t, c.want, got("--"+flag.Name+"="+value), "the flag")
			require.Equal(t, c.want, got("--config", file), "the file")
			t.Setenv(variableOf(flag.Name), value)
			require.Equal(t, c.want, got(), "the environment")
		})
	}
}

func TestAFlagOverridesTheEnvironmentAndThatTheFile(t *testing.T) {
	t.Setenv("TIDEMARK_CONFIG", write(t, filepath.Join(t.TempDir(), "c.json"), `{"name": "file"}`))
	require.Equal(t, "file", settingsOf(t).engine.Name)
	t.Setenv("TIDEMARK_NAME", "environment")
	require.Equal(t, "environment", settingsOf(t).engine.Name)
	require.Equal(t, "flag", settingsOf(t, "--name=flag").engine.Name)
}

func TestAutoCreateIsOnByDefaultOnlyForLoopback(t *testing.T) {
	require.True(t, settingsOf(t, "--listen=[::1]:1").server.AutoCreate)
	require.False(t, settingsOf(t, "--listen=:1").server.AutoCreate)
	require.True(t, settingsOf(t, "--listen=:1", "--auto-create").server.AutoCreate)
	require.False(t, settingsOf(t, "--no-auto-create").server.AutoCreate)
}

func TestABadConfigurationIsAnError(t *testing.T) {
	for content, want := range map[string]string{
		`{"acl-file": "a"}`:             `unknown key "acl-file"`,
		`{"config": "other.json"}`:      `unknown key "config"`,
		`{"acl": null}`:                 `key "acl": want a string`,
		`{"acl": ["a"]}`:                `key "acl": want a string`,
		`{"max-calls": -1}`:             "--max-calls",
		`{"stall-timeout": 30}`:         "--stall-timeout",
		`{"stall-timeout": "1ns"}`:      "want 1s or more",
		`{"log-level": "loud"}`:         "--log-level",
		`{"memory": true, "data": "d"}`: "want one of them",
		`{"listen": "8080"}`:            "want an address",
		`{"data": "C:\new\tide"}`:       `control character: in a path, write \\`,
		`{"data": "C:\data"}`:           `in a path, write \\`,
		`{} {}`:                         "after top-level value",
		"{\n\"name\": \"n\",\n}":        "line 2: ",
		``:                              "the JSON is empty",
		`null`:                          "want one JSON object",
	} {
		file := write(t, filepath.Join(t.TempDir(), "c.json"), content)
		tidemark("config", "check", "--config", file).fails(t, exitError, want)
	}
}

func TestAConfigurationMayHaveAPathOfWindows(t *testing.T) {
	values, err := parseConfig([]byte(`{"data": "C:\\new\\tide"}`), flagsOfServe())
	require.NoError(t, err)
	require.Equal(t, `C:\new\tide`, values["data"])
}

func FuzzConfig(f *testing.F) {
	f.Add([]byte(`{"listen": ":1", "memory": true, "max-calls": 5, "acl": {}}`))
	flags := flagsOfServe()
	f.Fuzz(func(t *testing.T, data []byte) {
		if values, err := parseConfig(data, flags); err == nil {
			require.Less(t, len(values), len(flags))
		}
	})
}

func TestConfigCheckShowsTheAddressesForKafkaClients(t *testing.T) {
	out := tidemark("config", "check", "--memory", "--kafka-listen=127.0.0.2:7", "--kafka-advertise=k:8", "--kafka-allow-anonymous").ok(t)
	require.Contains(t, out, "on 127.0.0.2:7 for Kafka clients")
	require.Contains(t, out, "clients connect to k:8\n")
}

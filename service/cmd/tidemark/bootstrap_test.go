package main

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/server"
)

// beginSingle gives a directory the default log of a single server. A cluster of one can then begin on it.
func beginSingle(t *testing.T, dir string) {
	logs, err := engine.Open(engine.Options{Dir: dir})
	require.NoError(t, err)
	_, err = logs.CreateLog(server.DefaultLog, nil)
	require.NoError(t, err)
	require.NoError(t, logs.Close())
}

func TestAFounderWithOtherMembersRefusesBootstrap(t *testing.T) {
	dir := t.TempDir() + "/"
	flags := []string{"--name=a", "--data", dir + "a", "--kafka-listen=off", "--peer-listen", ports.Reserve(t)}
	with := func(command string, more ...string) []string {
		return append(append(strings.Fields(command), flags...), more...)
	}
	_, url, stop := serve(t, with("", "--bootstrap")...)
	tidemark(with("config check", "--bootstrap")...).ok(t)
	peer := ports.Reserve(t)
	serve(t, "--name=b", "--data", dir+"b", "--peer-listen", peer)
	tidemark("members", "add", "-s", url, "b", peer).ok(t)

	const advice = "Remove --bootstrap"
	write(t, dir+"config.json", `{"bootstrap": true}`)
	tidemark(with("config check", "--bootstrap")...).fails(t, exitError, advice)
	tidemark(with("config check", "--config", dir+"config.json")...).fails(t, exitError, advice)
	tidemark("config", "check", "--name=b", "--data", dir+"b", "--peer-listen", peer, "--bootstrap").fails(t, exitError, advice)
	stop()
	t.Run("as a variable", func(t *testing.T) {
		t.Setenv("TIDEMARK_BOOTSTRAP", "true")
		tidemark(with("serve", "--listen=127.0.0.1:0")...).fails(t, exitError, advice)
	})

	_, url, _ = serve(t, flags...)
	tidemark("append", "-s", url, "tea").ok(t)
}

// A founder that has lost its disk before its first restart is in this state too.
func TestAFounderOnAnEmptyDirectoryTakesNoClientsUntilItHasAMember(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/"
	tidemark("certs", "dev", dir, "--members=a,b").ok(t)
	_, stop := serveMember(t, dir, "a", "--bootstrap")
	stop()
	a, _ := serveMember(t, dir, "a") // a restart without the flag changes nothing

	const advice = "tidemark members add"
	tidemark("status", "-s", a.URL).fails(t, exitError, advice)
	status, body := get(t, a.URL+"/readyz")
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Contains(t, body, advice)
	for _, call := range []string{"POST /default/records", "POST /other/records", "GET /default/records", "PUT /other"} {
		method, path, _ := strings.Cut(call, " ")
		request, err := http.NewRequest(method, a.URL+"/v1/logs"+path, strings.NewReader("{}"))
		require.NoError(t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		response.Body.Close()
		require.Equal(t, http.StatusServiceUnavailable, response.StatusCode, call)
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "other", NumPartitions: 1, ReplicationFactor: -1}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := kafkaClient(t, []string{a.Kafka}).SeedBrokers()[0].Request(ctx, create)
	require.Error(t, err)

	b, _ := serveMember(t, dir, "b")
	tidemark("members", "add", "-s", a.URL, "b", b.Peer).ok(t)
	require.Equal(t, "", tidemark("read", "-s", a.URL).ok(t))
	tidemark("append", "-s", a.URL, "--expect=0", "tea").ok(t)
}

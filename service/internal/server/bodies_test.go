package server_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/server"
)

const postRecords = "POST /v1/logs/default/records"

// shapes has what release 1a442383 stored for each body, as key=value for each record. "-" is a refusal.
// A "!" marks a body that the server now refuses.
var shapes = []struct{ body, json, ndjson, jsonl string }{
	{`{"records":[{"key":"k","value":"v"},{"value":2}]}`, "k=v =2", "-", `={"records":[{"key":"k","value":"v"},{"value":2}]}`},
	{`{"Records":[{"value":"v"}]}`, "!=v", "-", `={"Records":[{"value":"v"}]}`},
	{`{"records":[{"value":"a","Value":"b"}]}`, "!=b", "-", `={"records":[{"value":"a","Value":"b"}]}`},
	{`{"sensor":"a","temp":21.5}`, `!={"sensor":"a","temp":21.5}`, "-", `={"sensor":"a","temp":21.5}`},
	{`{"sensor":"a","value":21.5}`, "-", "-", `={"sensor":"a","value":21.5}`},
	{`{"items":[1]}`, "-", "-", `={"items":[1]}`},
	{`[{"value":"a"}]`, "-", "-", `=[{"value":"a"}]`},
	{`{"key":"a","value":1}`, "-", "a=1", "!a=1"},
	{`{"value":{"key":"a","value":1}}`, "-", `={"key":"a","value":1}`, `!={"key":"a","value":1}`},
	{`{"offset":120,"value":3}`, "-", "!=3", "!=3"},
	{`{"offset":120,"timestamp_ms":5,"value":3}`, "-", "=3", "!=3"},
	{`{"Key":"a"}`, "-", "!a=", "!a="},
	{`{"\u212aey":"a"}`, "-", "!a=", "!a="},
	{"{}\n{ }", "-", "= =", "!= ="},
	{"{}\n{\"value\":1}", "-", "= =1", "!= =1"},
	{"{}\n{\"id\":1}", "-", "-", `={} ={"id":1}`},
	{"{}\nnull", "-", "-", `={} =null`},
	{"{\"id\":1}\n{\"value\":1}", "-", "-", "-"},
	{"{\"value\":1}\n{\"id\":1}", "-", "-", "-"},
}

func TestABodyIsStoredAsBeforeOrRefused(t *testing.T) {
	r := start(t, server.Config{})
	for _, s := range shapes {
		for kind, want := range map[string]string{asJSON: s.json, asNDJSON: s.ndjson, asJSONL: s.jsonl, "Content-Type: application/octet-stream": "=" + s.body} {
			next := r.stats().Next
			status := r.request(postRecords, s.body, kind).StatusCode
			var stored []string
			for _, record := range r.recordsFrom(next) {
				stored = append(stored, fmt.Sprintf("%s=%s", record.Key, record.Value))
			}
			if want == "-" || want[0] == '!' {
				assert.Equal(t, http.StatusBadRequest, status, "%s, %s", s.body, kind)
				want = ""
			}
			assert.Equal(t, want, strings.Join(stored, " "), "%s, %s", s.body, kind)
		}
	}
}

func TestAContentTypeMustNameOneType(t *testing.T) {
	r := start(t, server.Config{})
	const two = `{"records":[{"value":"a"},{"value":"b"}]}`
	for _, kind := range []string{"application/json, application/json", "json", "application/", "text/plain; charset=utf-8, application/json"} {
		require.Regexp(t, "^400 .*want one type", r.curl(postRecords, two, "Content-Type: "+kind), kind)
	}
	for _, kind := range []string{"application/json;", "application/json; charset", `application/json; note="a,b"`} {
		require.Contains(t, r.curl(postRecords, two, "Content-Type: "+kind), `"count":2`, kind)
	}
}

// warnings collects the lines of a logger.
type warnings chan string

func (w warnings) Write(line []byte) (int, error) {
	w <- string(line)
	return len(line), nil
}

func TestATimestampInSecondsOverRPCGetsOneWarning(t *testing.T) {
	lines := make(warnings, 10)
	r := start(t, server.Config{Logger: slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	for _, ms := range []int64{0, 1790000000_000, 1790000000, 1790000001} {
		_, err := r.logs.Append(ctx, &pb.AppendRequest{Records: []*pb.Record{{TimestampMs: ms}}})
		require.NoError(t, err)
	}
	require.Len(t, lines, 1)
	require.Contains(t, <-lines, "1790000000, which looks like seconds")
}

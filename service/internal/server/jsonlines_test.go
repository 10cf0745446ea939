package server_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/server"
)

const (
	asJSONL       = "Content-Type: application/jsonl"
	warningHeader = "Tidemark-Warning"
)

// recordsFrom returns the records of the default log from an offset on.
func (r *rig) recordsFrom(offset uint64) []*pb.Record {
	answer, err := r.logs.Read(ctx, &pb.ReadRequest{Offset: offset})
	require.NoError(r.t, err)
	return answer.Records
}

func TestEachLineIsAValue(t *testing.T) {
	r := start(t, server.Config{})
	longList := "[" + strings.Repeat("0,", 100_000) + "0]" // its elements are no records
	for body, want := range map[string][]string{
		"{\"id\":1}\n{\"id\": 2.50}":                          {`{"id":1}`, `{"id": 2.50}`},
		"\uFEFF{\"id\":1}\r\n\r\n \t\n\uFEFF {\"id\":2} \r\n": {`{"id":1}`, `{"id":2}`},
		"[1]\n\"text\"\n12345678901234567890\nnull\n":         {`[1]`, `"text"`, `12345678901234567890`, `null`},
		"{}\n{\"id\":1}\n{}\n":                                {`{}`, `{"id":1}`, `{}`},
		`{"id":1,"timestamp_ms":1790000000000000}`:            {`{"id":1,"timestamp_ms":1790000000000000}`},
		`{"order":{"value":3}}`:                               {`{"order":{"value":3}}`},
		longList + "\n1":                                      {longList, `1`},
	} {
		for _, kind := range []string{asJSONL, "Content-Type: application/x-jsonlines; charset=utf-8", "Content-Type: application/ndjson"} {
			next := r.stats().Next
			answer := r.request(postRecords, body, kind)
			require.Equal(t, http.StatusCreated, answer.StatusCode, "%.60q", body)
			require.Empty(t, answer.Header.Get(warningHeader))
			require.Equal(t, want, values(r.recordsFrom(next)))
		}
	}
}

func TestTheParameterKeyGoesToEachLine(t *testing.T) {
	r := start(t, server.Config{})
	require.Regexp(t, `^201 .*"count":2`, r.curl(postRecords+"?key=k", "1\n2", asJSONL))
	for _, record := range r.recordsFrom(0) {
		require.Equal(t, "k", string(record.Key))
	}
}

func TestDoubtfulLinesAreRefused(t *testing.T) {
	r := start(t, server.Config{})
	for body, want := range map[string]string{
		"{\"id\":1}\n\n{\"value\":3}":  "400 .*line 3 has only fields of an envelope.*application/x-ndjson",
		"{\"id\":1}\n{\"id\":":         "400 .*line 2: .*one whole JSON value",
		"{\n\"id\": 1\n}":              "400 .*line 1: ",
		`{"id":1}{"id":2}`:             "400 .*line 1: .*one whole JSON value",
		"{\"id\":1}\r{\"id\":2}":       "400 .*line 1: .*one whole JSON value",
		"id,name\n1,tea":               "400 .*line 1: .*one whole JSON value",
		"{\"id\":\"\xff\"}":            "400 .*line 1: .*not valid UTF-8",
		"\xff\xfe1\x00\n\x00":          "400 .*line 1: .*UTF-16",
		"\r\n":                         "400 .*no records",
		strings.Repeat("1\n", 100_003): "413 .*records and headers",
	} {
		require.Regexp(t, "^"+want, r.curl(postRecords, body, asJSONL), "%.60q", body)
	}
	require.Regexp(t, "^400 .*unknown field.*application/jsonl", r.curl(postRecords, `{"id":1}`, asNDJSON))
	require.Zero(t, r.stats().Next)
}

func TestEachClientHearsOfATimestampInSecondsAndTheLogHearsOnce(t *testing.T) {
	logged := make(warnings, 10)
	r := start(t, server.Config{Logger: slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	const seconds = `{"timestamp_ms":1700000000}`
	for _, request := range [][]string{
		{postRecords, `{"records":[` + seconds + `,{"value":"now"}]}`, asJSON},
		{postRecords, seconds, asNDJSON},
		{"POST /commitlog.v1.LogService/Append", `{"records":[` + seconds + `]}`, asJSON},
		{"GET /v1/logs/default/offsets?timestamp_ms=1700000000", ""},
		{"GET /v1/logs/default/tail?timestamp_ms=1700000000&stop_at=1", ""},
	} {
		answer := r.request(request[0], request[1], request[2:]...)
		require.Less(t, answer.StatusCode, 300, request)
		require.Len(t, answer.Header.Values(warningHeader), 1, request)
		require.Contains(t, answer.Header.Get(warningHeader), "1700000000, which looks like seconds", request)
	}
	require.EqualValues(t, 1700000000, r.recordsFrom(0)[0].TimestampMs)
	require.Len(t, logged, 1)
	require.Empty(t, r.request(postRecords, `{"timestamp_ms":1700000000000}`, asNDJSON).Header.Get(warningHeader))
}

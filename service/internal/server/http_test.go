package server_test

import (
	"bufio"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
)

const (
	asJSON   = "Content-Type: application/json; charset=utf-8"
	asForm   = "Content-Type: application/x-www-form-urlencoded"
	asNDJSON = "Content-Type: application/x-ndjson"
)

func TestRoutes(t *testing.T) {
	r := start(t, server.Config{AutoCreate: true})
	is := func(want, line, body string, headers ...string) {
		t.Helper()
		require.Equal(t, want, r.curl(line, body, headers...))
	}
	is(`201 {"base_offset":0,"count":1,"duplicate":false,"append_time_ms":T}`, "POST /v1/logs/a/records?key=k", "\xff")
	is(`201 {"base_offset":1,"count":2,"duplicate":false,"append_time_ms":T}`, "POST /v1/logs/a/records",
		`{"records":[{"value":"","timestamp_ms":5},{"key":"gone"}]}`, asJSON, "If-Next-Offset: 1")
	for _, duplicate := range []string{"false", "true"} {
		is(`201 {"base_offset":3,"count":2,"duplicate":`+duplicate+`,"append_time_ms":T}`, "POST /v1/logs/a/records",
			"{\"value\":\"x\"}\r\n\n{\"value_base64\":\"eQ==\"}", asNDJSON, "Producer-Id: 9", "Producer-Sequence: 0")
	}

	is(`200 {"records":[{"offset":0,"timestamp_ms":T,"key":"k","value_base64":"/w=="},{"offset":1,"timestamp_ms":5,"value":""}],`+
		`"next_offset":2,"start_offset":0,"high_watermark":5,"epoch":1,"log_id":T}`, "GET /v1/logs/a/records?limit=2", "")
	is("200 \xff", "GET /v1/logs/a/records/0", "")
	is("200 ", "GET /v1/logs/a/records/1", "")
	is("204 ", "GET /v1/logs/a/records/2", "")
	require.Contains(t, r.curl("GET /v1/logs/a/records/5", ""), `416 {"error":{"reason":"BEYOND_END"`)

	is(`200 {"start_offset":3}`, "POST /v1/logs/a/trim?before=3", "")
	is(`200 {"start_offset":3,"high_watermark":5,"next_offset":5,"epoch":1,"offset_at_timestamp":3}`, "GET /v1/logs/a/offsets?timestamp_ms=1", "")
	require.Contains(t, r.curl("GET /v1/logs/a/records?max_bytes=1", ""), `[{"offset":3,"timestamp_ms":T,"value":"x"}]`)

	require.Regexp(t, `^201 {"log":"b","config":{"partitions":2,`, r.curl("PUT /v1/logs/b", `{"partitions":2}`))
	require.Regexp(t, `^200 .*"partitions":2,.*"compression":"zstd"`, r.curl("PUT /v1/logs/b", `{"compression":"zstd"}`))
	require.Equal(t, "/v1/logs/b/records/0?partition=1", r.request("POST /v1/logs/b/records?partition=1", "x").Header.Get("Location"))
	require.Regexp(t, `"partition":1,"start_offset":0,"high_watermark":1`, r.curl("GET /v1/logs/b", ""))
	is("204 ", "DELETE /v1/logs/b", "")
	is(`200 {"logs":[]}`, "GET /v1/logs?prefix=b", "")
	is("200 ok", "GET /livez", "")
	is("200 ok", "GET /readyz", "")

	require.EqualValues(t, 6, r.metric("tidemark_appended_records_total"))
	require.EqualValues(t, 1, r.metric("tidemark_duplicate_appends_total"))
	require.EqualValues(t, 5, r.metric(`tidemark_partition_high_watermark{log="a",partition="0"}`))
	require.Positive(t, r.metric(`tidemark_wal_sync_duration_seconds_count{log="a/0"}`))
}

func TestBadHTTPRequestsAreRefused(t *testing.T) {
	r := start(t, server.Config{})
	const post = "POST /v1/logs/default/records"
	for want, request := range map[string][]string{
		`400 .*unknown parameter \\"form\\"`: {"GET /v1/logs/default/records?form=1", ""},
		`400 .*from is there 2 times`:        {"GET /v1/logs/default/records?from=1&from=2", ""},
		`400 .*from is \\"-1\\"`:             {"GET /v1/logs/default/records?from=-1", ""},
		`400 .*limit is`:                     {"GET /v1/logs/default/records?limit=4294967296", ""},
		`400 .*wait is`:                      {"GET /v1/logs/default/records?wait=2m", ""},
		`400 .*only one of`:                  {"GET /v1/logs/default/tail?from=0&last=1", ""},
		`400 .*Last-Event-ID is`:             {"GET /v1/logs/default/tail", "", "Last-Event-ID: x"},
		`400 .*before is \\"\\"`:             {"POST /v1/logs/default/trim", ""},
		`400 .*not the name of a log`:        {"PUT /v1/logs/a%2Fb", ""},
		`400 .*unknown field \\"retention`:   {"PUT /v1/logs/a", `{"retention":1}`},
		`400 .*ack is`:                       {post + "?ack=all", "x"},
		`400 .*If-Next-Offset is \\"\\"`:     {post, "x", "If-Next-Offset: "},
		`400 .*Producer-Sequence is`:         {post, "x", "Producer-Id: 1"},
		`400 .*the producer is 0`:            {post, "x", "Producer-Id: 0", "Producer-Sequence: 0"},
		`400 .*Producer-Epoch is \\"\\"`:     {post, "x", "Producer-Id: 1", "Producer-Sequence: 0", "Producer-Epoch: "},
		`400 .*parameter key is empty`:       {post + "?key=", "x"},
		`400 .*parameter log_id is empty`:    {"GET /v1/logs/default/records?log_id=", ""},
		`400 .*parameter prefix is empty`:    {"GET /v1/logs?prefix", ""},
		`400 .*logs//records.* is empty`:     {"POST /v1/logs//records", "x"},
		`400 .*groups//offsets.* is empty`:   {"DELETE /v1/groups//offsets", ""},
		`400 .*as it is`:                     {post, `{"value":3}`, asJSON},
		`400 .*unknown field \\"val`:         {post, `{"records":[{},{"val":""}]}`, asJSON},
		`400 .*line 2: unexpected EOF`:       {post, "{}\n{\"value\":", asNDJSON},
		`400 .*has no records`:               {post, "\n", asNDJSON},
		`400 .*key belongs in each record`:   {post + "?key=k", "{}", asNDJSON},
		`400 .*multipart form`:               {post, "--b--", "Content-Type: multipart/form-data; boundary=b"},
		`400 .*like records.*urlencoded`:     {post, `{"records": [{"value":"a"}]}`, asForm},
		`400 .*like records.*for lines`:      {post, `{"value":"a"}{"value":"b"}`},
		`400 .*like microseconds`:            {"GET /v1/logs/default/offsets?timestamp_ms=1790000000000000", ""},
		`400 .*configuration.*UTF-16`:        {"PUT /v1/logs/a", "\xff\xfe{\x00}\x00"},
		`404 .*no log other`:                 {"POST /v1/logs/other/records", "x"},
		`404 .*no partition 1`:               {post + "?partition=1", "x"},
		`413 .*records and headers`:          {post, `{"records":[` + strings.Repeat("0,", 100_000) + "0]}", asJSON},
		`415 .*Content-Encoding`:             {post, "x", "Content-Encoding: gzip"},
	} {
		require.Regexp(t, "^"+want, r.curl(request[0], request[1], request[2:]...))
	}
	require.Zero(t, r.stats().Next)
	require.Len(t, r.Engine.Logs(), 1)
}

func TestTheTypeOfABodySaysHowManyRecordsItHas(t *testing.T) {
	r := start(t, server.Config{})
	const post, two = "POST /v1/logs/default/records", "\uFEFF{\"id\":{}}\r\n\uFEFF{\"id\":2}\r\n"
	for _, kind := range []string{"application/ndjson", "application/jsonl", "application/x-jsonlines", "Application/JSONLines; charset=utf-8"} {
		require.Contains(t, r.curl(post, two, "Content-Type: "+kind), `"count":2`, kind)
	}
	for _, kind := range []string{"application/octet-stream", "text/plain", "multipart/mixed"} {
		require.Contains(t, r.curl(post, two, "Content-Type: "+kind), `"count":1`, kind)
	}
	for _, document := range []string{`{"value":"}{\"value\":"}`, `{"key":{"key":1},"value":[{},{"value":2}]}`, `{"records":[{"id":1}]}`} {
		require.Contains(t, r.curl(post, document, asForm), `"count":1`, document)
	}
	require.Regexp(t, `^201 .*"partitions":2`, r.curl("PUT /v1/logs/b", "\uFEFF{\"partitions\":2}"))
}

func TestAPutWithoutABodyLeavesALogAsItIs(t *testing.T) {
	r := start(t, server.Config{})
	require.Regexp(t, "^201 ", r.curl("PUT /v1/logs/a", `{"compact":true,"retention_ms":60000}`))
	before := r.curl("GET /v1/logs/a", "")
	require.Equal(t, before, r.curl("PUT /v1/logs/a", ""))
	require.Equal(t, before, r.curl("PUT /v1/logs/a", "\n", asJSON))
	require.Regexp(t, "^412 ", r.curl("PUT /v1/logs/a", "", "If-None-Match: *"))
	require.Regexp(t, `^200 .*"compact":false`, r.curl("PUT /v1/logs/a", "{}"))
}

func TestARequestNamesOneOfSeveralPartitions(t *testing.T) {
	r := start(t, server.Config{AutoCreate: true})
	require.Regexp(t, "^201 ", r.curl("POST /v1/logs/a/records?key=k", "x"))
	tail := r.request("GET /v1/logs/a/tail", "")
	require.Regexp(t, "^200 ", r.curl("PUT /v1/logs/a", `{"partitions":2}`))

	location := r.request("POST /v1/logs/a/records", "no key").Header.Get("Location")
	require.Equal(t, "200 no key", r.curl("GET "+location, ""))
	events, err := io.ReadAll(tail.Body)
	require.NoError(t, err)
	require.Regexp(t, "event: failure\n.*has 2 partitions", string(events))

	for _, request := range [][]string{
		{"GET /v1/logs/a/records?", ""},
		{"GET /v1/logs/a/records/0?", ""},
		{"GET /v1/logs/a/tail?from=0&stop_at=1&", ""},
		{"GET /v1/logs/a/offsets?", ""},
		{"POST /v1/logs/a/trim?before=1&", ""},
		{"POST /v1/logs/a/records?key=k&", "x"},
		{"POST /v1/logs/a/records?key=k&", "1", asJSONL},
		{"POST /v1/logs/a/records?", `{"records":[{"value":"v"},{"key":""}]}`, asJSON},
		{"POST /v1/logs/a/records?", `{"key_base64":"/w=="}`, asNDJSON},
	} {
		require.Regexp(t, "^400 .*has 2 partitions.*parameter partition", r.curl(request[0], request[1], request[2:]...), request)
		require.Regexp(t, "^20[01] ", r.curl(request[0]+"partition=0", request[1], request[2:]...), request)
	}
	const commit = "POST /v1/groups/g/offsets"
	require.Regexp(t, "^400 .*has 2 partitions", r.curl(commit, `{"offsets":[{"log":"a","offset":1}]}`))
	require.Equal(t, "204 ", r.curl(commit, `{"offsets":[{"log":"a","partition":0,"offset":1}]}`))
}

func TestTailOverHTTP(t *testing.T) {
	r := start(t, server.Config{})
	live := bufio.NewReader(r.request("GET /v1/logs/default/tail", "").Body)
	first, err := live.ReadString('\n')
	require.NoError(t, err)
	require.Regexp(t, `^id: -1\.\d+\n`, first)
	r.put("a\nb", "c")

	const a, c = `{"offset":0,"timestamp_ms":T,"value":"a\nb"}`, `{"offset":1,"timestamp_ms":T,"value":"c"}`
	const tail, end = "GET /v1/logs/default/tail?stop_at=2&", "event: end\ndata: {}\n"
	require.Equal(t, "200 id: 1\ndata: "+c+"\n\n"+end, r.curl(tail+"last=1", ""))
	require.Equal(t, "200 id: 1\ndata: "+c+"\n\n"+end, r.curl(tail+"from=earliest", "", "Last-Event-ID: 0"))
	require.Equal(t, "200 "+a+"\n"+c, r.curl(tail, "", "Last-Event-ID: -1", "Accept: application/x-ndjson"))
	require.Equal(t, "200 "+a+"\n"+c, r.curl(tail+"timestamp_ms=1", "", "Accept: application/x-ndjson"))

	for line := ""; !strings.Contains(line, `"c"`); {
		line, err = live.ReadString('\n')
		require.NoError(t, err)
	}
	require.NoError(t, r.Engine.DeleteLog("default"))
	rest, err := io.ReadAll(live)
	require.NoError(t, err)
	require.Contains(t, string(rest), "event: failure\ndata: {\"error\":{\"reason\":\"NO_SUCH_LOG\"")
}

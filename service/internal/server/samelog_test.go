package server_test

import (
	"io"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
)

var eventID = regexp.MustCompile(`(?m)^id: (.*)$`)

// eventIDs returns the ids that a tail with that query sends.
func (r *rig) eventIDs(query string) (ids []string) {
	body, err := io.ReadAll(r.request("GET /v1/logs/default/tail?"+query, "").Body)
	require.NoError(r.t, err)
	for _, match := range eventID.FindAllSubmatch(body, -1) {
		ids = append(ids, string(match[1]))
	}
	return ids
}

func TestReadersOverHTTPNeverGoOnInAnotherLog(t *testing.T) {
	r := start(t, server.Config{AutoCreate: true})
	ids := r.eventIDs("stop_at=0") // a heartbeat
	r.put("old0", "old1", "old2")
	ids = append(ids, r.eventIDs("from=0&stop_at=3")...)
	require.Len(t, ids, 4)
	const tail = "GET /v1/logs/default/tail?from=0&stop_at=3"
	require.Regexp(t, `^200 id: 2\n.*"old2"`, r.curl(tail, "", "Last-Event-ID: "+ids[2]))
	sameLog := "log_id=" + r.request(tail, "").Header.Get("Log-Id")
	reads := []string{tail + "&" + sameLog, "GET /v1/logs/default/records?from=2&" + sameLog, "GET /v1/logs/default/records/2?" + sameLog}
	for _, line := range reads {
		require.Regexp(t, "(?s)^200 .*old2", r.curl(line, ""))
	}

	refused := func(line string, headers ...string) {
		// A tail that has begun would wait for more records, so look at the status first.
		require.Equal(t, 404, r.request(line, "", headers...).StatusCode, "the log was replaced: %s %v", line, headers)
		require.Regexp(t, "NO_SUCH_LOG.*replaced", r.curl(line, "", headers...))
	}
	require.NoError(t, r.Engine.DeleteLog("default"))
	for _, value := range []string{"new0", "new1", "new2"} { // the new log is shorter at first
		r.put(value)
		for _, id := range ids {
			refused(tail, "Last-Event-ID: "+id)
		}
		for _, line := range reads {
			refused(line)
		}
	}
	require.Regexp(t, `^200 id: 2\n.*"new2"`, r.curl(tail, "", "Last-Event-ID: 1"), "a bare offset names no log")
}

func TestTheIDOfAnEventWorksAsItsOffset(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a", "b", "c")
	for offset, id := range r.eventIDs("from=0&stop_at=3") {
		number, err := strconv.ParseFloat(id, 64)
		require.NoError(t, err)
		require.Equal(t, float64(offset+1), number+1)
		require.Equal(t, "200 "+"abc"[offset:offset+1], r.curl("GET /v1/logs/default/records/"+id, ""))
	}
}

func TestEventSourceIsToldNotToReconnectAfterStopAt(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a", "b", "c")
	const tail = "GET /v1/logs/default/tail?from=0&stop_at=2"
	ids := r.eventIDs("from=0&stop_at=3")
	require.Regexp(t, `(?s)^200 .*"b".*event: end`, r.curl(tail, "", "Last-Event-ID: "+ids[0]))
	for _, id := range []string{ids[1], ids[2], "1"} {
		require.Equal(t, "204 ", r.curl(tail, "", "Last-Event-ID: "+id), id)
	}
	require.Regexp(t, "^404 ", r.curl("GET /v1/logs/other/tail?stop_at=1", "", "Last-Event-ID: 0"))
}

package server_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// provocation is a real way to get one reason. The default log has offsets 1 and 2, and producer 7
// has epoch 1.
type provocation struct {
	reason reason.Reason
	code   codes.Code
	status int

	prepare       func(*rig)
	limits        server.Limits
	acl           string
	authorization string

	method  string
	message proto.Message
	line    string // the same request over plain HTTP
	body    string
	headers []string
}

func appending(p provocation, req *pb.AppendRequest, headers ...string) provocation {
	p.body = cmp.Or(p.body, "x")
	req.Records = records(p.body)
	p.method, p.message, p.line, p.headers = rpc.LogServiceAppendProcedure, req, "POST /v1/logs/default/records", headers
	return p
}

func reading(p provocation, log string, offset uint64) provocation {
	p.method, p.message = rpc.LogServiceReadProcedure, &pb.ReadRequest{Log: log, Offset: offset, MaxWaitMs: 60_000}
	p.line = fmt.Sprintf("GET /v1/logs/%s/records?from=%d&wait=60s", log, offset)
	return p
}

func creating(p provocation) provocation {
	p.method, p.message = rpc.AdminServiceCreateLogProcedure, &pb.CreateLogRequest{Log: "default"}
	p.line, p.headers = "PUT /v1/logs/default", []string{"If-None-Match: *"}
	return p
}

func deletingGroup(p provocation) provocation {
	p.method, p.message = rpc.AdminServiceDeleteGroupProcedure, &pb.DeleteGroupRequest{Group: "g"}
	return p
}

func failSyncs(r *rig) {
	r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool {
		return c.Op == waltest.Sync && strings.HasSuffix(c.Name, ".seg") && strings.Contains(c.Name, "logs")
	}})
}

var provocations = []provocation{
	reading(provocation{reason: reason.Trimmed, code: codes.OutOfRange, status: 410}, "default", 0),
	reading(provocation{reason: reason.BeyondEnd, code: codes.OutOfRange, status: 416}, "default", 4),
	reading(provocation{reason: reason.NoSuchLog, code: codes.NotFound, status: 404}, "nowhere", 0),
	reading(provocation{reason: reason.Invalid, code: codes.InvalidArgument, status: 400}, "a+b", 0),
	reading(provocation{reason: reason.Unauthenticated, code: codes.Unauthenticated, status: 401, authorization: "Basic YW5uOg=="}, "default", 1),
	reading(provocation{reason: reason.Denied, code: codes.PermissionDenied, status: 403,
		acl: `{"rules":[{"principals":["*"],"actions":["append","trim"],"logs":["*"],"effect":"allow"},{"principals":["*"],"actions":["monitor"],"effect":"allow"}]}`}, "default", 1),
	reading(provocation{reason: reason.Corrupt, code: codes.DataLoss, status: 500, prepare: func(r *rig) {
		path := r.stats().WAL.Segments()[0].Path
		data, err := r.disk.ReadFile(path)
		require.NoError(r.t, err)
		f, err := r.disk.OpenFile(path, os.O_RDWR, 0)
		require.NoError(r.t, err)
		defer f.Close()
		f.WriteAt([]byte("T"), int64(bytes.Index(data, []byte("third"))))
	}}, "default", 1),
	reading(provocation{reason: reason.Overloaded, code: codes.ResourceExhausted, status: 429, limits: server.Limits{Calls: 3}, prepare: func(r *rig) {
		for tails := 0; tails < 3; { // an earlier call may still count
			if r.request("GET /v1/logs/default/tail", "").StatusCode == http.StatusOK {
				tails++
			}
		}
	}}, "default", 1),
	reading(provocation{reason: reason.Stopping, code: codes.Unavailable, status: 503, prepare: func(r *rig) {
		r.Engine.Close()
	}}, "default", 3),

	appending(provocation{reason: reason.NotLeader, code: codes.Unavailable, status: 307}, &pb.AppendRequest{}),
	appending(provocation{reason: reason.Conflict, code: codes.FailedPrecondition, status: 412},
		&pb.AppendRequest{ExpectNextOffset: new(uint64(0))}, "If-Next-Offset: 0"),
	appending(provocation{reason: reason.SequenceGap, code: codes.FailedPrecondition, status: 412},
		&pb.AppendRequest{Producer: &pb.ProducerRef{Id: 7, Epoch: 1, Sequence: 9}}, "Producer-Id: 7", "Producer-Epoch: 1", "Producer-Sequence: 9"),
	appending(provocation{reason: reason.Fenced, code: codes.Aborted, status: 409},
		&pb.AppendRequest{Producer: &pb.ProducerRef{Id: 7}}, "Producer-Id: 7", "Producer-Sequence: 0"),
	appending(provocation{reason: reason.TooLarge, code: codes.InvalidArgument, status: 413, body: strings.Repeat("x", 1<<20+1)}, &pb.AppendRequest{}),
	appending(provocation{reason: reason.NoSpace, code: codes.ResourceExhausted, status: 507, body: strings.Repeat("x", 1<<20), prepare: func(r *rig) {
		r.disk.SetLimit(1)
		r.Restart()
	}}, &pb.AppendRequest{}),
	appending(provocation{reason: reason.UnknownOutcome, code: codes.Unavailable, status: 503, prepare: func(r *rig) {
		// The log syncs once more when it is idle. That sync must not be the one that fails.
		require.NoError(r.t, r.stats().WAL.Sync())
		failSyncs(r)
	}}, &pb.AppendRequest{}),
	appending(provocation{reason: reason.Failed, code: codes.Internal, status: 500, prepare: func(r *rig) {
		failSyncs(r)
		r.logs.Append(ctx, &pb.AppendRequest{Records: records("x")})
		require.Contains(r.t, r.curl("GET /readyz", ""), "503 a call to the disk has failed")
	}}, &pb.AppendRequest{}),

	deletingGroup(provocation{reason: reason.NoSuchGroup, code: codes.NotFound, status: 404}),
	deletingGroup(provocation{reason: reason.GroupInUse, code: codes.FailedPrecondition, status: 409, prepare: func(r *rig) { r.addMember("g") }}),

	creating(provocation{reason: reason.LogExists, code: codes.AlreadyExists, status: 412}),
	{
		reason: reason.Unsupported, code: codes.Unimplemented, status: 415, method: rpc.AdminServiceAddMemberProcedure, message: &pb.AddMemberRequest{},
		line: "POST /v1/logs/default/records", body: "x", headers: []string{"Content-Encoding: br"},
	},
}

func (p provocation) start(t *testing.T) *rig {
	if p.reason == reason.NotLeader {
		members := servertest.StartCluster(t, 2, servertest.Options{})
		return rigOf(t, members.Others(members.Leader("default", 0))[0])
	}
	options := servertest.Options{Server: server.Config{Limits: p.limits}}
	if p.acl != "" {
		options.Auth = auth.Config{ACLFile: filepath.Join(t.TempDir(), "acl.json")}
		require.NoError(t, os.WriteFile(options.Auth.ACLFile, []byte(p.acl), 0o600))
	}
	r := startWith(t, waltest.New(512), options)
	_, err := r.logs.Append(ctx, &pb.AppendRequest{Records: records("first", "second", "third"), Producer: &pb.ProducerRef{Id: 7, Epoch: 1}})
	require.NoError(t, err)
	_, err = r.logs.Trim(ctx, &pb.TrimRequest{Log: "default", Before: 1})
	require.NoError(t, err)
	if p.prepare != nil {
		p.prepare(r)
	}
	return r
}

func (p provocation) overConnect(options ...connecthttp.Option) func(*rig) {
	return func(r *rig) {
		ctx, info := connect.NewClientContext(ctx)
		if p.authorization != "" {
			info.RequestHeader().Set("Authorization", p.authorization)
		}
		err := r.connect(options...).CallUnary(ctx, connect.Spec{Procedure: p.method, StreamType: connect.StreamTypeUnary}, p.message, new(pb.ReadResponse))
		requireReason(r.t, p.reason, err)
		require.EqualValues(r.t, p.code, connect.CodeOf(err))
	}
}

func (p provocation) overGRPC(r *rig) {
	ctx := ctx
	if p.authorization != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", p.authorization)
	}
	s := status.Convert(r.grpcGo().Invoke(ctx, p.method, p.message, new(pb.ReadResponse)))
	require.Equal(r.t, p.code, s.Code(), s.Message())
	require.Len(r.t, s.Details(), 1)
	require.Equal(r.t, p.reason, s.Details()[0].(*pb.ErrorInfo).Reason)
}

func (p provocation) overHTTP(r *rig) {
	if p.line == "" { // no route has this reason
		require.Equal(r.t, p.status, reason.CodesOf(p.reason).HTTP)
		return
	}
	if p.authorization != "" {
		p.headers = []string{"Authorization: " + p.authorization}
	}
	response := r.request(p.line, p.body, p.headers...)
	body, _ := io.ReadAll(response.Body)
	got, err := httpReason(body)
	require.NoError(r.t, err)
	require.Equal(r.t, p.reason.String(), got)
	require.Equal(r.t, p.status, response.StatusCode)
	require.Equal(r.t, p.reason == reason.Overloaded, response.Header.Get("Retry-After") != "")
}

// TestErrorTable provokes each reason on each protocol. The codes are written down here a second
// time, so that a change of the table in package reason does not go unnoticed.
func TestErrorTable(t *testing.T) {
	covered := map[reason.Reason]bool{reason.None: true}
	covered[reason.Stalled] = true   // see TestHalfARequestIsStalled
	covered[reason.Compacted] = true // only over HTTP: see TestGetOfACompactedOffsetIsNotFound
	for _, p := range provocations {
		covered[p.reason] = true
		for protocol, run := range map[string]func(*rig){
			"gRPC":         p.overGRPC,
			"gRPC-Web":     p.overConnect(connecthttp.WithGRPCWeb()),
			"Connect-JSON": p.overConnect(connecthttp.WithProtoJSON()),
			"HTTP":         p.overHTTP,
		} {
			t.Run(p.reason.String()+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				run(p.start(t))
			})
		}
	}
	require.Len(t, covered, len(pb.ErrorInfo_Reason_name))
}

func TestP12EachReasonHasARealGRPCCode(t *testing.T) {
	for number := range pb.ErrorInfo_Reason_name {
		code := codes.Code(reason.CodesOf(reason.Reason(number)).RPC)
		require.True(t, code > codes.Unknown && code <= codes.Unauthenticated, code)
	}
	r := start(t, server.Config{})
	err := r.grpcGo().Invoke(ctx, rpc.LogServiceReadProcedure, &pb.ReadRequest{Offset: 9}, new(pb.ReadResponse))
	require.Equal(t, codes.OutOfRange, status.Code(err))
}

// rawProtocols are the ways to post bytes to Append.
var rawProtocols = []struct{ path, contentType string }{
	{rpc.LogServiceAppendProcedure, "application/grpc"},
	{rpc.LogServiceAppendStreamProcedure, "application/grpc"},
	{rpc.LogServiceAppendProcedure, "application/grpc-web"},
	{rpc.LogServiceAppendProcedure, "application/json"},
	{"/v1/logs/default/records", "application/json"},
}

// post returns the status and all text of the answer. It has the reason, or the gRPC status.
func (r *rig) post(path, contentType string, body io.Reader, headers ...string) string {
	req, err := http.NewRequest("POST", r.URL+path, body)
	require.NoError(r.t, err)
	req.Header.Set("Content-Type", contentType)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	response, err := r.h2c().Do(req)
	require.NoError(r.t, err)
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s grpc-status: %s%s %s%s", response.StatusCode, data,
		response.Header.Get("Grpc-Status"), response.Trailer.Get("Grpc-Status"), response.Header.Get("Grpc-Message"), response.Trailer.Get("Grpc-Message"))
}

func TestHalfARequestIsStalled(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{Limits: server.Limits{Stall: time.Second}})
	idle, err := r.logs.AppendStream(ctx)
	require.NoError(t, err)
	defer idle.Close()
	require.NoError(t, idle.SendHeaders())

	answers := make(chan string)
	for _, p := range rawProtocols {
		rest, end := io.Pipe()
		defer end.Close()
		body := struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(envelope(make([]byte, 100))[:50]), rest), rest}
		go func() { answers <- r.post(p.path, p.contentType, body) }()
	}
	for range rawProtocols {
		require.Regexp(t, `^408 .*STALLED|^504 .*STALLED|grpc-status: 4 the rest of the request`, <-answers)
	}
	until(func() bool { return r.metric("tidemark_request_memory_bytes") == 0 })
	require.EqualValues(t, len(rawProtocols), r.metric(`tidemark_rejected_total{reason="STALLED"}`))

	require.NoError(t, idle.Send(&pb.AppendRequest{Records: records("an idle stream has not stalled")}))
	answer, err := idle.Receive()
	require.NoError(t, err)
	require.Zero(t, answer.Answers[0].GetAppended().BaseOffset)
}

func TestBadMessagesAreRefused(t *testing.T) {
	r := start(t, server.Config{})
	var bomb bytes.Buffer
	zip := gzip.NewWriter(&bomb)
	zip.Write(make([]byte, 64<<20))
	zip.Close()
	compressed := envelope(bomb.Bytes())
	compressed[0] = 1

	for want, body := range map[string][]byte{
		"zero messages":               {},
		"promised 100 bytes":          envelope(make([]byte, 100))[:50],
		"incomplete envelope":         {0, 0},
		"decode AppendRequest":        envelope([]byte{0x1a, 0x7f}),
		"no field 9 of AppendRequest": envelope([]byte{0x1a, 0, 9 << 3, 1}),
		"no field 9 of Record":        envelope([]byte{0x1a, 2, 9 << 3, 1}),
		"no field 9 of Header":        envelope([]byte{0x1a, 4, 0x1a, 2, 9 << 3, 1}),
		"no field 9 of ProducerRef":   envelope([]byte{0x1a, 0, 0x22, 2, 9 << 3, 1}),
		"unknown ack 9":               envelope([]byte{0x1a, 0, 6 << 3, 9}),
		"has no records":              envelope(nil),
		"1000000 records and headers": envelope(bytes.Repeat([]byte{0x1a, 0}, 1_000_000)),
		"has more than 8388608 bytes": envelope(make([]byte, 9<<20)),
		"a batch may have 4194304":    compressed,
	} {
		got := r.post(rpc.LogServiceAppendProcedure, "application/grpc", bytes.NewReader(body), "Grpc-Encoding", "gzip")
		require.Regexp(t, "grpc-status: 3 .*"+want, got)
	}
	require.Contains(t, r.post(rpc.AdminServiceCreateLogProcedure, "application/proto", strings.NewReader("\x0a\x01a\x12\x03\x98\x06\x01")), "no field 99 of LogConfig")
	require.Contains(t, r.post(rpc.LogServiceReadProcedure, "application/json", strings.NewReader(`{"ofset":1}`)), `unknown field \"ofset\"`)
	require.Contains(t, r.post("/commitlog.v1.LogService/Rewind", "application/json", strings.NewReader(`{}`)), "UNSUPPORTED")
	require.Zero(t, r.stats().Next)
	until(func() bool { return r.metric("tidemark_request_memory_bytes") == 0 })
}

// FuzzRequest sends any bytes to each method and route that takes some. The server must answer, and
// must not blame itself.
func FuzzRequest(f *testing.F) {
	targets := append(rawProtocols[:len(rawProtocols):len(rawProtocols)], []struct{ path, contentType string }{
		{"/v1/logs/default/records", "application/x-ndjson"},
		{rpc.LogServiceGetOffsetsProcedure, "application/proto"},
		{rpc.LogServiceTrimProcedure, "application/proto"},
		{rpc.LogServiceInitProducerProcedure, "application/proto"},
		{rpc.AdminServiceListLogsProcedure, "application/json"},
		{"/grpc.health.v1.Health/Check", "application/proto"},
	}...)
	message, _ := proto.Marshal(&pb.AppendRequest{Records: records("a"), Producer: &pb.ProducerRef{Id: 1}, ExpectNextOffset: new(uint64(0))})
	for i := range targets {
		f.Add(uint8(i), envelope(message))
		f.Add(uint8(i), []byte(`{"records":[{"key":"aw==","headers":[{"key":"{\"["}]}]}`))
	}
	s := servertest.Start(f, servertest.Options{Engine: engine.Options{Memory: 64 << 20}})
	f.Fuzz(func(t *testing.T, target uint8, body []byte) {
		p := targets[int(target)%len(targets)]
		got := (&rig{Server: s, t: t}).post(p.path, p.contentType, bytes.NewReader(body))
		require.NotRegexp(t, `^500|grpc-status: (2|13) `, got)
	})
}

// FuzzQuery does the same for the parameters and headers of plain HTTP.
func FuzzQuery(f *testing.F) {
	routes := []string{"GET /records?", "GET /records/0?", "GET /offsets?", "GET /tail?stop_at=0&", "POST /trim?", "POST /records?"}
	for i := range routes {
		f.Add(uint8(i), "partition=0&from=earliest", "0")
	}
	s := servertest.Start(f, servertest.Options{Engine: engine.Options{Memory: 64 << 20}})
	f.Fuzz(func(t *testing.T, route uint8, query, header string) {
		if strings.ContainsFunc(query+header, func(c rune) bool { return c <= ' ' || c == '#' || c >= 0x7f }) {
			return // Go's client refuses these
		}
		method, path, _ := strings.Cut(routes[int(route)%len(routes)], " ")
		if values, _ := url.ParseQuery(query); values.Has("wait") {
			query += "&from=999999999" // ends the read at once
		}
		response := (&rig{Server: s, t: t}).request(method+" /v1/logs/default"+path+query, "",
			"Last-Event-ID: "+header, "If-Next-Offset: "+header, "Producer-Id: "+header, "Producer-Sequence: "+header, "X-Request-Id: "+header)
		require.NotEqual(t, http.StatusInternalServerError, response.StatusCode)
	})
}

func TestATrimWithoutANameDropsNothing(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	r.put("kept")
	_, err := r.logs.Trim(ctx, &pb.TrimRequest{Before: 1})
	require.ErrorContains(t, err, "not the name of a log")
	require.Zero(t, r.stats().Start)
}

func TestAnUpdateWithoutAConfigurationResetsNothing(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	require.Regexp(t, "^200", r.curl("PUT /v1/logs/default", `{"compact": true}`))
	_, err := r.admin().UpdateLog(ctx, &pb.UpdateLogRequest{Log: "default"})
	requireReason(t, reason.Invalid, reason.FromRPC(err))
	require.Contains(t, r.curl("GET /v1/logs/default", ""), `"compact":true`)
}

package server

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

// mountHTTP serves api over plain HTTP. Each route lists its query parameters.
func (s *Server) mountHTTP() {
	s.route("POST /v1/logs/{log}/records", (*exchange).append, "partition", "key", "ack")
	s.route("GET /v1/logs/{log}/records", (*exchange).read, "partition", "from", "limit", "max_bytes", "min_bytes", "wait", "consistency", "log_id", "isolation")
	s.route("GET /v1/logs/{log}/records/{offset}", (*exchange).readOne, "partition", "consistency", "log_id", "isolation")
	s.route("GET /v1/logs/{log}/tail", (*exchange).tail, "partition", "consistency", "from", "last", "timestamp_ms", "stop_at", "log_id", "isolation")
	s.route("GET /v1/logs/{log}/offsets", (*exchange).offsets, "partition", "timestamp_ms", "consistency", "isolation")
	s.route("POST /v1/logs/{log}/trim", (*exchange).trim, "partition", "before")
	s.route("GET /v1/logs", (*exchange).listLogs, "prefix")
	s.route("GET /v1/logs/{log}", (*exchange).getLog)
	s.route("PUT /v1/logs/{log}", (*exchange).putLog)
	s.route("DELETE /v1/logs/{log}", (*exchange).deleteLog)
	s.mountGroups()
	s.route("GET /v1/transactions", (*exchange).listTransactions, "prefix", "all", "stale")
	s.route("GET /v1/status", (*exchange).status)
	s.route("GET /metrics", (*exchange).metrics)
	s.mux.HandleFunc("GET /livez", s.livez)
	s.mux.HandleFunc("GET /readyz", s.readyz)
	s.mux.HandleFunc("GET /{$}", s.servePage)
}

// exchange is a call over plain HTTP.
type exchange struct {
	api   api
	call  *call
	w     http.ResponseWriter
	r     *http.Request
	log   string
	query url.Values // nil if there is none
	tag   string     // of the log that Last-Event-ID comes from, or empty
	err   error      // the first bad parameter; check it before a call of api

	refusal int // the status of an error, if HTTP has a more exact one than its reason
}

func (s *Server) route(pattern string, serve func(*exchange) error, parameters ...string) {
	s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{api: api{s}, call: callOf(r.Context()), w: w, r: r, log: r.PathValue("log")}
		w.Header().Set("Cache-Control", "no-store")
		err := x.call.admit()
		if err == nil {
			err = x.parseQuery(parameters)
		}
		if err == nil {
			err = serve(x)
		}
		if err != nil {
			x.refuse(err)
		}
	})
}

// dispatch passes a request to its route. It refuses a path of the API with an empty name, because the
// mux would redirect /v1/logs//records to the log "records".
func (s *Server) dispatch(w http.ResponseWriter, r *http.Request) {
	escaped := r.URL.EscapedPath()
	if !strings.Contains(escaped, "/v1/") || escaped == path.Clean(escaped) {
		s.mux.ServeHTTP(w, r)
		return
	}
	x := &exchange{api: api{s}, call: callOf(r.Context()), w: w, r: r}
	x.refuse(reason.New(reason.Invalid, `the path %.300q has a name that is empty, "." or ".."`, escaped))
}

func (x *exchange) parseQuery(known []string) (err error) {
	if x.r.URL.RawQuery == "" {
		return nil
	} else if x.query, err = url.ParseQuery(x.r.URL.RawQuery); err != nil {
		return reason.New(reason.Invalid, "the query: %.200v", err)
	}
	for name, values := range x.query {
		if !slices.Contains(known, name) {
			return reason.New(reason.Invalid, "unknown parameter %.40q; this route has: %s", name, cmp.Or(strings.Join(known, ", "), "none"))
		} else if len(values) > 1 {
			return reason.New(reason.Invalid, "the parameter %s is there %d times", name, len(values))
		} else if values[0] == "" { // a script's variable may be unset
			return reason.New(reason.Invalid, "the parameter %s is empty: give it a value, or leave it out", name)
		}
	}
	return nil
}

func (x *exchange) refuse(err error) {
	e := x.call.fail(err)
	if e == nil {
		// The client may only have closed its half of the connection. It must not see a success.
		panic(http.ErrAbortHandler)
	}
	if ms := e.Info.RetryAfterMs; ms > 0 {
		x.w.Header().Set("Retry-After", fmt.Sprint((ms+999)/1000))
	}
	if e.Info.Reason == reason.Unauthenticated {
		x.w.Header().Set("WWW-Authenticate", "Bearer")
	}
	if e.Info.Reason == reason.NotLeader {
		x.sendOn(e)
		return
	}
	x.write(cmp.Or(x.refusal, reason.CodesOf(e.Info.Reason).HTTP), errorJSON(e))
}

func errorJSON(e *reason.Error) []byte { return append(plain.Append([]byte(`{"error":`), e.Info), '}') }

func (x *exchange) write(status int, json []byte) {
	json = append(json, '\n')
	x.w.Header()["Content-Type"] = []string{"application/json"}
	x.w.Header()["Content-Length"] = []string{strconv.Itoa(len(json))}
	x.w.WriteHeader(status)
	x.call.out.Add(int64(cap(json)))
	x.w.Write(json) // after an error there is nobody to tell
}

// reply sends the answer of a method of api, or returns its error.
func (x *exchange) reply(answer proto.Message, err error) error {
	if err == nil {
		x.write(http.StatusOK, plain.Marshal(answer))
	}
	return err
}

func (x *exchange) invalid(format string, args ...any) {
	x.err = cmp.Or[error](x.err, reason.New(reason.Invalid, format, args...))
}

// number parses a parameter or a header. The id of an event counts as its offset.
func (x *exchange) number(name, text string, limit uint64) uint64 {
	digits, _, _ := strings.Cut(text, idMark)
	n, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || n > limit {
		x.invalid("%s is %.40q, want a number from 0 to %d", name, text, limit)
	}
	return n
}

// uint64 returns a parameter, or 0 if the query lacks it.
func (x *exchange) uint64(name string) uint64 {
	if !x.query.Has(name) {
		return 0
	}
	return x.number(name, x.query.Get(name), math.MaxUint64)
}

func (x *exchange) uint32(name string) uint32 {
	if !x.query.Has(name) {
		return 0
	}
	return uint32(x.number(name, x.query.Get(name), math.MaxUint32))
}

func (x *exchange) timestamp() *int64 {
	if !x.query.Has("timestamp_ms") {
		return nil
	}
	ms, err := strconv.ParseInt(x.query.Get("timestamp_ms"), 10, 64)
	if err != nil {
		x.invalid("timestamp_ms is %.40q, want milliseconds since 1970", x.query.Get("timestamp_ms"))
	} else if err := plain.CheckTimestamp(ms); err != nil {
		x.invalid("%v", err)
	}
	x.call.warn(plain.TimestampWarning(ms))
	return &ms
}

func (x *exchange) consistency() pb.Consistency {
	switch text := x.query.Get("consistency"); text {
	case "linearizable":
		return pb.Consistency_CONSISTENCY_LINEARIZABLE
	case "stale", "committed":
		return pb.Consistency_CONSISTENCY_STALE
	case "", "fresh":
	default:
		x.invalid("consistency is %.40q, want fresh, stale or linearizable", text)
	}
	return pb.Consistency_CONSISTENCY_FRESH
}

// flag returns a parameter that is true or false. It is false if it is absent.
func (x *exchange) flag(name string) bool {
	text := x.query.Get(name)
	if x.query.Has(name) && text != "true" && text != "false" {
		x.invalid("%s is %.40q, want true or false", name, text)
	}
	return text == "true"
}

func (x *exchange) readUncommitted() bool {
	text := x.query.Get("isolation")
	if text != "" && text != "read_committed" && text != "read_uncommitted" {
		x.invalid("isolation is %.40q, want read_committed or read_uncommitted", text)
	}
	return text == "read_uncommitted"
}

// hasPartitions reports whether the log has more than one partition, as far as this member knows.
func (x *exchange) hasPartitions() bool {
	log, err := x.api.config.Engine.Log(x.log)
	return err == nil && log.Config.Partitions > 1
}

// checkPartition refuses a request that names no partition of a log with several. Partition 0 would
// pass for the whole log.
func (x *exchange) checkPartition(action auth.Action) error {
	if x.query.Has("partition") {
		return nil
	}
	log, _, err := x.api.partition(x.call, action, x.log, 0)
	if err == nil && log.Config.Partitions > 1 {
		return reason.New(reason.Invalid, "log %s has %d partitions: name one with the parameter partition, from 0 to %d",
			x.log, log.Config.Partitions, log.Config.Partitions-1)
	}
	return err
}

func (x *exchange) body() ([]byte, error) {
	if encoding := x.r.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		x.refusal = http.StatusUnsupportedMediaType
		x.w.Header().Set("Accept-Encoding", "identity")
		return nil, reason.New(reason.Unsupported, "Content-Encoding is %.40q; this route takes only uncompressed bodies", encoding)
	} else if x.r.ContentLength > maxRequest {
		return nil, errRequestTooLarge()
	}
	data, err := readAll(x.r.Body)
	if err != nil {
		return nil, x.call.explain(reason.New(reason.Invalid, "read the request: %v", err))
	}
	return data, nil
}

func (x *exchange) read() error {
	req := &pb.ReadRequest{
		Log: x.log, Partition: x.uint32("partition"), Consistency: x.consistency(), ReadUncommitted: x.readUncommitted(),
		MaxRecords: x.uint32("limit"), MaxBytes: x.uint32("max_bytes"), MinBytes: x.uint32("min_bytes"),
	}
	if x.query.Has("wait") {
		wait, err := time.ParseDuration(x.query.Get("wait"))
		if req.MaxWaitMs = uint32(wait.Milliseconds()); err != nil || wait < 0 || wait > maxWait {
			x.invalid("wait is %.40q, want a time up to 60s, such as 500ms", x.query.Get("wait"))
		}
	}
	earliest := !x.query.Has("from") || x.query.Get("from") == "earliest"
	if !earliest {
		req.Offset = x.uint64("from")
	}
	answer, err := x.page(req, math.MaxUint64)
	for earliest && reason.Of(err) == reason.Trimmed {
		req.Offset = reason.InfoOf(err).StartOffset
		answer, err = x.page(req, math.MaxUint64)
	}
	return x.reply(answer, err)
}

// page reads the offsets before stopAt, from the log that the request means.
func (x *exchange) page(req *pb.ReadRequest, stopAt uint64) (*pb.ReadResponse, error) {
	if err := x.findSameLog(req.Partition); err != nil {
		return nil, err
	}
	answer, err := x.api.read(x.r.Context(), req, stopAt)
	if err != nil {
		return nil, err
	}
	return answer, x.checkSameLog(answer.LogId)
}

func (x *exchange) readOne() error {
	offset := x.number("the offset", x.r.PathValue("offset"), math.MaxUint64)
	req := &pb.ReadRequest{Log: x.log, Partition: x.uint32("partition"), Offset: offset, MaxRecords: 1, Consistency: x.consistency(), ReadUncommitted: x.readUncommitted()}
	answer, err := x.page(req, offset+1)
	switch {
	case err != nil:
		return err
	case len(answer.Records) == 0 && answer.NextOffset > offset:
		return reason.New(reason.Compacted,
			"log %s: compaction has removed the record at offset %d, or that offset is aborted or ends a transaction", x.log, offset)
	case len(answer.Records) == 0 && offset < answer.GetDurableEnd():
		e := reason.New(reason.BeyondEnd, "log %s: offset %d waits for the transaction that is open since offset %d",
			x.log, offset, answer.HighWatermark)
		e.Info.StartOffset, e.Info.HighWatermark = answer.StartOffset, answer.HighWatermark
		return e
	case len(answer.Records) == 0:
		e := reason.New(reason.BeyondEnd, "log %s: offset %d is the end, and has no record yet", x.log, offset)
		e.Info.StartOffset, e.Info.HighWatermark = answer.StartOffset, offset
		return e
	}
	record, header := answer.Records[0], x.w.Header()
	header.Set("Record-Timestamp-Ms", fmt.Sprint(record.TimestampMs))
	if record.Key != nil && len(record.Key) <= 1024 { // clients limit the size of headers
		header.Set("Record-Key-Base64", base64.StdEncoding.EncodeToString(record.Key))
	}
	if record.Value == nil {
		x.w.WriteHeader(http.StatusNoContent)
		return nil
	}
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Length", fmt.Sprint(len(record.Value)))
	x.w.Write(record.Value)
	return nil
}

func (x *exchange) offsets() error {
	req := &pb.GetOffsetsRequest{Log: x.log, Partition: x.uint32("partition"), TimestampMs: x.timestamp(), Consistency: x.consistency(), ReadUncommitted: x.readUncommitted()}
	if x.err != nil {
		return x.err
	} else if err := x.checkPartition(auth.Read); err != nil {
		return err
	}
	return x.reply(x.api.GetOffsets(x.r.Context(), req))
}

func (x *exchange) trim() error {
	before := x.number("the parameter before", x.query.Get("before"), math.MaxUint64)
	req := &pb.TrimRequest{Log: x.log, Partition: x.uint32("partition"), Before: before}
	if x.err != nil {
		return x.err
	} else if err := x.checkPartition(auth.Trim); err != nil {
		return err
	}
	return x.reply(x.api.Trim(x.r.Context(), req))
}

func (x *exchange) listLogs() error {
	return x.reply(x.api.ListLogs(x.r.Context(), &pb.ListLogsRequest{Prefix: x.query.Get("prefix")}))
}

func (x *exchange) getLog() error {
	if _, err := x.api.authorize(x.call, auth.Read, x.log); err != nil && (reason.Of(err) != reason.Denied || !x.api.config.Guard.Sees(x.call.principal, x.log)) {
		return err
	}
	return x.describeLog()
}

func (x *exchange) describeLog() error {
	if err := x.api.refresh(x.r.Context()); err != nil {
		return err
	}
	log, _, err := x.api.find(x.call, x.log, 0)
	if err != nil {
		return err
	}
	return x.reply(x.api.describe(log), nil)
}

// putLog creates a log, or replaces its configuration. Without a body, or with "If-None-Match: *", it only creates.
func (x *exchange) putLog() error {
	if err := x.api.administer(x.call, x.log); err != nil {
		return err
	}
	body, err := x.body()
	if err != nil {
		return err
	}
	config := new(pb.LogConfig)
	body, err = plain.UTF8(body)
	hasConfig := len(bytes.TrimSpace(body)) > 0
	if hasConfig {
		err = protojson.Unmarshal(body, config)
	}
	if err != nil {
		return reason.New(reason.Invalid, "the configuration: %.300v", err)
	}
	info, err := x.api.CreateLog(x.r.Context(), &pb.CreateLogRequest{Log: x.log, Config: config})
	if exists := reason.Of(err) == reason.LogExists; exists && x.r.Header.Get("If-None-Match") == "*" {
		x.refusal = http.StatusPreconditionFailed
	} else if exists && !hasConfig {
		return x.describeLog()
	} else if exists {
		return x.reply(x.api.UpdateLog(x.r.Context(), &pb.UpdateLogRequest{Log: x.log, Config: config}))
	} else if err == nil {
		x.write(http.StatusCreated, plain.Marshal(info))
	}
	return err
}

func (x *exchange) deleteLog() error {
	_, err := x.api.DeleteLog(x.r.Context(), &pb.DeleteLogRequest{Log: x.log})
	if err == nil {
		x.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (x *exchange) status() error { return x.reply(x.api.GetStatus(x.r.Context(), nil)) }

func (x *exchange) metrics() error {
	err := x.call.allow(auth.Monitor, "")
	if err == nil {
		x.api.metrics.handler.ServeHTTP(x.w, x.r)
	}
	return err
}

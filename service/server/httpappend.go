package server

import (
	"cmp"
	"math"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

const ndjson = "application/x-ndjson"

const recordStart = `\{\s*"(?:(?:key|value)(?:_base64)?|headers|offset|timestamp_ms)"\s*:`

var (
	// jsonLines finds the media types in use for JSON lines. None of them is the standard.
	jsonLines = regexp.MustCompile(`(?:application|text)/(?:x-)?(?:ndjson|ldjson|jsonl|json-?lines)\b`)

	// likeRecords matches the start of a list of records, or of several in a row. curl -d removes the
	// newlines between them.
	likeRecords = regexp.MustCompile(`(?s)^\x{FEFF}?\s*(?:\{\s*"records"\s*:\s*\[|` + recordStart + `.*\})\s*` + recordStart)
)

var acks = map[string]pb.Ack{
	"": pb.Ack_ACK_QUORUM, "quorum": pb.Ack_ACK_QUORUM, "leader": pb.Ack_ACK_LEADER, "none": pb.Ack_ACK_NONE,
}

func (x *exchange) append() error {
	if _, err := x.api.authorize(x.call, auth.Append, x.log); err != nil { // before the body
		return err
	}
	req := &pb.AppendRequest{Log: x.log, Partition: x.uint32("partition"), Ack: acks[x.query.Get("ack")], Producer: x.producer()}
	if req.Ack == pb.Ack_ACK_UNSPECIFIED {
		x.invalid("ack is %.40q, want quorum, leader or none", x.query.Get("ack"))
	}
	if x.r.Header["If-Next-Offset"] != nil {
		req.ExpectNextOffset = new(x.header("If-Next-Offset", math.MaxUint64))
	}
	if x.err != nil {
		return x.err
	}
	var err error
	if req.Records, err = x.records(); err != nil {
		return err
	}
	answer, err := x.api.Append(x.r.Context(), req)
	if err != nil {
		return err
	}
	location := "/v1/logs/" + x.log + "/records/" + strconv.FormatUint(answer.BaseOffset, 10)
	if req.Partition > 0 {
		location += "?partition=" + strconv.Itoa(int(req.Partition))
	}
	x.w.Header().Set("Location", location)
	x.write(http.StatusCreated, plain.Marshal(answer))
	return nil
}

func (x *exchange) header(name string, limit uint64) uint64 {
	return x.number(name, x.r.Header.Get(name), limit)
}

func (x *exchange) producer() *pb.ProducerRef {
	h := x.r.Header
	if h["Producer-Id"] == nil && h["Producer-Epoch"] == nil && h["Producer-Sequence"] == nil {
		return nil
	}
	return &pb.ProducerRef{
		Id:       x.header("Producer-Id", math.MaxUint64),
		Epoch:    uint32(x.number("Producer-Epoch", cmp.Or(h.Get("Producer-Epoch"), "0"), math.MaxUint32)),
		Sequence: uint32(x.header("Producer-Sequence", entry.MaxSequence)),
	}
}

// records reads the body. It is a list of records in JSON or NDJSON, lines of values, or else one value.
func (x *exchange) records() ([]*pb.Record, error) {
	body, err := x.body()
	if err != nil {
		return nil, err
	}
	kind, err := mediaType(x.r.Header)
	if err != nil {
		return nil, err
	}
	list, lines := kind == "application/json", strings.Contains(kind, "json") && jsonLines.MatchString(kind)
	if list {
		if document, ok := plain.Document(body); ok {
			body, list = document, false
		}
	}
	if lines && kind != ndjson && plain.StartsWithValue(body) {
		return x.valueLines(body)
	}
	if !list && !lines {
		if err := checkValue(kind, body); err != nil {
			return nil, err
		}
		return []*pb.Record{{Key: x.key(), Value: body}}, nil
	} else if x.query.Has("key") {
		return nil, reason.New(reason.Invalid, "with %s the key belongs in each record, not in the query", kind)
	}
	if err := x.call.bookDecoded(len(body), countJSON(body)); err != nil {
		return nil, err
	}
	if lines {
		return parseLines(kind, body)
	}
	return parseList(body)
}

// key returns the parameter key, or nil if the query lacks it.
func (x *exchange) key() []byte {
	if !x.query.Has("key") {
		return nil
	}
	return append([]byte{}, x.query.Get("key")...)
}

// valueLines returns one record for each line of a body whose lines have no envelopes.
func (x *exchange) valueLines(body []byte) ([]*pb.Record, error) {
	count, key := 0, x.key()
	for range plain.Lines(body) {
		count++
	}
	if err := x.call.bookDecoded(len(body), count); err != nil {
		return nil, err
	}
	records, warning, err := plain.ParseValues(body)
	if err != nil {
		return nil, reason.New(reason.Invalid, "%.300v", err)
	}
	for _, r := range records {
		r.Key = key
	}
	x.call.warn(warning)
	return records, nil
}

// mediaType returns the Content-Type without its parameters, or "" if there is none. A malformed
// parameter does no harm, unless it may hide a second type.
func mediaType(header http.Header) (string, error) {
	text := strings.Join(slices.Compact(slices.Clone(header["Content-Type"])), ", ")
	if text == "" || text == "application/json" || text == "application/octet-stream" {
		return text, nil
	}
	kind, _, err := mime.ParseMediaType(text)
	if !strings.Contains(kind, "/") || err != nil && strings.Contains(text, ",") {
		return "", reason.New(reason.Invalid, "Content-Type is %.100q, want one type, such as application/json or application/octet-stream", text)
	}
	return kind, nil
}

// checkValue refuses a body that the sender does not mean as one value.
func checkValue(kind string, body []byte) error {
	const asItIs = "application/octet-stream stores the body as it is"
	switch kind {
	case "multipart/form-data":
		return reason.New(reason.Invalid, "the body is a multipart form: send the file itself, as curl --data-binary @FILE does; %s", asItIs)
	case "", "application/x-www-form-urlencoded", "text/json": // the form is curl's default
		if likeRecords.Match(body[:min(len(body), 16<<10)]) {
			return reason.New(reason.Invalid, "the body looks like records in JSON, but its Content-Type is %q: want application/json, or %s for lines; %s",
				kind, ndjson, asItIs)
		}
	}
	return nil
}

// parseLines reads lines that must all be envelopes.
func parseLines(kind string, body []byte) (records []*pb.Record, err error) {
	for number, line := range plain.Lines(body) {
		record, err := plain.ParseRecord(line)
		if err != nil {
			return nil, reason.New(reason.Invalid, "line %d: %.200v%s", number, err, adviseOnLine(kind, line))
		}
		records = append(records, record)
	}
	return records, nil
}

// adviseOnLine returns the end of the error for a line that is no valid envelope.
func adviseOnLine(kind string, line []byte) string {
	switch {
	case !plain.IsValue(line):
		return ""
	case kind == ndjson:
		return "; with application/jsonl, lines without an envelope are stored as they are"
	}
	return "; an earlier line has only the fields of a record, so " + plain.WrapAdvice
}

func parseList(body []byte) ([]*pb.Record, error) {
	records, err := plain.ParseRecords(body)
	if err != nil {
		return nil, reason.New(reason.Invalid,
			`%.200v; want {"records":[{"value":"…"}]}, or another Content-Type to store the body as it is`, err)
	}
	return records, nil
}

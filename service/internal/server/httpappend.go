package server

import (
	"math"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

const ndjson = "application/x-ndjson"

const asItIs = "application/octet-stream stores the body as it is"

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
	if slices.ContainsFunc(req.Records, func(r *pb.Record) bool { return r.Key != nil }) {
		// Clients hash keys differently, so the server cannot tell where the other records of a key are.
		if err := x.checkPartition(auth.Append); err != nil && reason.Of(err) != reason.NoSuchLog {
			return err
		}
	}
	answer, err := x.api.Append(x.r.Context(), req)
	if err != nil {
		return err
	}
	location := "/v1/logs/" + x.log + "/records/" + strconv.FormatUint(answer.BaseOffset, 10)
	if x.hasPartitions() {
		location += "?partition=" + strconv.Itoa(int(req.Partition))
	}
	x.w.Header().Set("Location", location)
	x.write(http.StatusCreated, plain.Marshal(answer))
	return nil
}

func (x *exchange) header(name string, limit uint64) uint64 {
	return x.number(name, strings.Join(x.r.Header[name], ", "), limit)
}

func (x *exchange) producer() *pb.ProducerRef {
	h := x.r.Header
	if h["Producer-Id"] == nil && h["Producer-Epoch"] == nil && h["Producer-Sequence"] == nil {
		return nil
	}
	ref := &pb.ProducerRef{Id: x.header("Producer-Id", math.MaxUint64), Sequence: uint32(x.header("Producer-Sequence", entry.MaxSequence))}
	if h["Producer-Epoch"] != nil {
		ref.Epoch = uint32(x.header("Producer-Epoch", math.MaxUint32))
	}
	return ref
}

// records reads the body. Its media type alone says which shape it has.
func (x *exchange) records() ([]*pb.Record, error) {
	body, err := x.body()
	if err != nil {
		return nil, err
	}
	switch kind, err := mediaType(x.r.Header); {
	case err != nil:
		return nil, err
	case kind == "application/json":
		return x.envelopes(body, parseList)
	case kind == ndjson:
		return x.envelopes(body, parseLines)
	case strings.Contains(kind, "json") && jsonLines.MatchString(kind):
		return x.valueLines(body)
	default:
		return []*pb.Record{{Key: x.key(), Value: body}}, checkValue(kind, body)
	}
}

// envelopes returns the records of a body that describes each one in JSON.
func (x *exchange) envelopes(body []byte, parse func([]byte) ([]*pb.Record, error)) ([]*pb.Record, error) {
	if err := x.call.bookDecoded(len(body), countJSON(body)); err != nil {
		return nil, err
	}
	records, err := parse(body)
	if err == nil && x.query.Has("key") {
		return nil, reason.New(reason.Invalid, "with envelopes, the key belongs in each record, not in the query")
	}
	return records, err
}

// key returns the parameter key, or nil if the query lacks it.
func (x *exchange) key() []byte {
	if !x.query.Has("key") {
		return nil
	}
	return []byte(x.query.Get("key"))
}

// valueLines returns one record for each line of a body.
func (x *exchange) valueLines(body []byte) ([]*pb.Record, error) {
	count, key := 0, x.key()
	for range plain.Lines(body) {
		count++
	}
	if err := x.call.bookDecoded(len(body), count); err != nil {
		return nil, err
	}
	records, err := plain.ParseValues(body)
	if err != nil {
		return nil, reason.New(reason.Invalid, "%.300v", err)
	}
	for _, r := range records {
		r.Key = key
	}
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
func parseLines(body []byte) (records []*pb.Record, err error) {
	for number, line := range plain.Lines(body) {
		record, err := plain.ParseRecord(line)
		if err != nil {
			return nil, reason.New(reason.Invalid, "line %d: %.200v; %s takes envelopes, and application/jsonl takes JSON of your own", number, err, ndjson)
		}
		records = append(records, record)
	}
	return records, nil
}

func parseList(body []byte) ([]*pb.Record, error) {
	records, err := plain.ParseRecords(body)
	if err != nil {
		return nil, reason.New(reason.Invalid, `%.200v; application/json takes {"records":[{"value":"…"}]}, and %s`, err, asItIs)
	}
	return records, nil
}

package server

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"mime"
	"net/http"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

const ndjson = "application/x-ndjson"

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
	location := fmt.Sprintf("/v1/logs/%s/records/%d", x.log, answer.BaseOffset)
	if req.Partition > 0 {
		location += fmt.Sprint("?partition=", req.Partition)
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

// records reads the body. It is a list of records in JSON or NDJSON, or else one value.
func (x *exchange) records() ([]*pb.Record, error) {
	body, err := x.body()
	if err != nil {
		return nil, err
	}
	kind, _, _ := mime.ParseMediaType(x.r.Header.Get("Content-Type"))
	if kind != "application/json" && kind != ndjson {
		record := &pb.Record{Value: body}
		if x.query.Has("key") {
			record.Key = append([]byte{}, x.query.Get("key")...)
		}
		return []*pb.Record{record}, nil
	} else if x.query.Has("key") {
		return nil, reason.New(reason.Invalid, "with %s the key belongs in each record, not in the query", kind)
	}
	if err := x.call.bookDecoded(len(body), countJSON(body)); err != nil {
		return nil, err
	}
	if kind == ndjson {
		return parseLines(body)
	}
	return parseList(body)
}

func parseLines(body []byte) (records []*pb.Record, err error) {
	number := 0
	for line := range bytes.Lines(body) {
		if number++; len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		record, err := plain.ParseRecord(line)
		if err != nil {
			return nil, reason.New(reason.Invalid, "line %d: %.200v", number, err)
		}
		records = append(records, record)
	}
	return records, nil
}

func parseList(body []byte) ([]*pb.Record, error) {
	records, err := plain.ParseRecords(body)
	if err != nil {
		return nil, reason.New(reason.Invalid,
			`%.200v; want {"records":[{"value":"…"}]}, or another Content-Type to store the body as it is`, err)
	}
	return records, nil
}

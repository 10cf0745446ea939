package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/plain"
)

// feed is a format for a tail over plain HTTP. Each function appends to dst.
type feed struct {
	contentType string
	record      func(dst []byte, r *pb.Record, tag string) []byte
	heartbeat   func(dst []byte, next uint64, tag string) []byte
	failure     string // a format for the JSON of an error
	end         string // after stop_at
}

// events are server-sent events. The id is the last offset that the tail has passed, so a browser
// resumes at the right place even before its first record. -1 comes before offset 0. The tag of the
// log follows the offset.
var events = feed{
	contentType: "text/event-stream",
	record: func(dst []byte, r *pb.Record, tag string) []byte {
		return append(plain.Append(fmt.Appendf(dst, "id: %d%s\ndata: ", r.Offset, tag), r), "\n\n"...)
	},
	heartbeat: func(dst []byte, next uint64, tag string) []byte {
		return fmt.Appendf(dst, "id: %d%s\n\n", int64(next)-1, tag)
	},
	failure: "event: failure\ndata: %s\n\n",
	end:     "event: end\ndata: {}\n\n",
}

var lines = feed{
	contentType: ndjson,
	record:      func(dst []byte, r *pb.Record, _ string) []byte { return append(plain.Append(dst, r), '\n') },
	heartbeat:   func(dst []byte, _ uint64, _ string) []byte { return append(dst, '\n') },
	failure:     "%s\n",
}

func (x *exchange) tail() error {
	req := x.tailRequest()
	if err := x.findSameLog(req.Partition); err != nil {
		return err
	}
	format := events
	if jsonLines.MatchString(x.r.Header.Get("Accept")) {
		format = lines
	} else if x.r.Header.Get("Last-Event-ID") != "" && req.StopAt != nil && req.GetOffset() >= *req.StopAt {
		x.w.WriteHeader(http.StatusNoContent) // after 200, an EventSource would connect again
		return nil
	}
	begun := false
	err := x.api.tail(x.r.Context(), req, func(answer *pb.ReadResponse) error {
		if err := x.checkPartition(auth.Read); err != nil { // the log may have got more
			return err
		}
		if !begun {
			if err := x.checkSameLog(answer.LogId); err != nil {
				return err
			}
			x.w.Header().Set("Log-Id", answer.LogId)
			x.w.Header().Set("Content-Type", format.contentType)
			x.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the records back
			begun = true
		}
		return x.send(format, answer)
	})
	if !begun {
		return err
	}
	if err == nil {
		fmt.Fprint(x.w, format.end)
	} else if e := x.call.fail(err); e != nil {
		fmt.Fprintf(x.w, format.failure, errorJSON(e))
	}
	return nil
}

func (x *exchange) send(format feed, answer *pb.ReadResponse) (err error) {
	var buffer []byte
	tag := tagOf(answer.LogId)
	for _, r := range answer.Records {
		if buffer = format.record(buffer, r, tag); len(buffer) >= progressBytes {
			x.call.out.Add(int64(cap(buffer)))
			x.w.Write(buffer) // the last write fails too
			x.call.out.Add(-int64(cap(buffer)))
			buffer = buffer[:0]
		}
	}
	// The id must also move past compacted offsets. Otherwise the client could not resume after a
	// trim of those offsets.
	if n := len(answer.Records); n == 0 || answer.Records[n-1].Offset+1 < answer.NextOffset {
		buffer = format.heartbeat(buffer, answer.NextOffset, tag)
	}
	_, err = x.w.Write(buffer)
	if err = errors.Join(err, http.NewResponseController(x.w).Flush()); err != nil || x.r.Method == http.MethodHead {
		return errors.Join(context.Canceled, err)
	}
	return nil
}

func (x *exchange) tailRequest() *pb.TailRequest {
	req := &pb.TailRequest{Log: x.log, Partition: x.uint32("partition"), ReadUncommitted: x.readUncommitted(), Consistency: x.consistency()}
	if x.query.Has("stop_at") {
		req.StopAt = new(x.uint64("stop_at"))
	}
	starts := 0
	if x.query.Has("from") {
		if starts++; x.query.Get("from") == "earliest" {
			req.Start = &pb.TailRequest_Earliest{Earliest: true}
		} else {
			req.Start = &pb.TailRequest_Offset{Offset: x.uint64("from")}
		}
	}
	if x.query.Has("last") {
		starts, req.Start = starts+1, &pb.TailRequest_Last{Last: x.uint64("last")}
	}
	if ms := x.timestamp(); ms != nil {
		starts, req.Start = starts+1, &pb.TailRequest_TimestampMs{TimestampMs: *ms}
	}
	if starts > 1 {
		x.invalid("give only one of from, last and timestamp_ms")
	}

	// A browser repeats the URL when it connects again, so the header counts more.
	id := x.r.Header.Get("Last-Event-ID")
	if id != "" { // the start is fixed, and an EventSource would give up after a refusal
		req.Consistency = pb.Consistency_CONSISTENCY_STALE
	}
	offset, _, _ := strings.Cut(id, idMark)
	if x.tag = id[len(offset):]; offset == "-1" {
		req.Start = &pb.TailRequest_Offset{Offset: 0}
	} else if id != "" {
		req.Start = &pb.TailRequest_Offset{Offset: x.number("Last-Event-ID", id, math.MaxInt64) + 1}
	}
	return req
}

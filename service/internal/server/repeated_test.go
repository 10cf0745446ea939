package server_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/reason"
)

func TestASequenceWithOtherRecordsIsRefused(t *testing.T) {
	r := start(t, server.Config{})
	send := func(sequence, envelope string) string {
		body := `{"value":"` + strings.Repeat("x", 500) + "\"}\n" + envelope
		return r.curl(postRecords, body, asNDJSON, "Producer-Id: 9", "Producer-Sequence: "+sequence)
	}
	const original, repeated = `{"value":""}`, `^201 {"base_offset":1,"count":2,"duplicate":true`
	r.put("earlier")
	require.Regexp(t, "^201 ", send("0", original))
	r.Restart()
	require.Regexp(t, "^200 ", r.curl("PUT /v1/logs/default", `{"compression":"zstd"}`))

	for _, other := range []string{`{"value":"b"}`, `{}`, `{"value":"","key":""}`, `{"value":"","timestamp_ms":5}`, `{"value":"","headers":[{"key":"h"}]}`} {
		require.Regexp(t, "^400 .*sequence 0 for other records, at offset 1: .*next sequence", send("0", other), other)
	}
	require.Regexp(t, repeated, send("0", original))
	require.Regexp(t, `^201 {"base_offset":3,.*"duplicate":false`, send("2", `{"value":"b"}`))

	require.Regexp(t, "^200 ", r.curl("POST /v1/logs/default/trim?before=2", ""))
	require.Regexp(t, repeated, send("0", original))
}

func TestAStreamComparesARepetitionWithItsOriginalInFlight(t *testing.T) {
	r := start(t, server.Config{})
	stream, err := r.logs.AppendStream(ctx)
	require.NoError(t, err)
	defer stream.Close()
	for _, value := range []string{"a", "b", "a"} {
		require.NoError(t, stream.Send(&pb.AppendRequest{Records: records(value), Producer: &pb.ProducerRef{Id: 9}, Ack: pb.Ack_ACK_NONE}))
	}
	var answers []*pb.AppendStreamResponse_Answer
	for len(answers) < 3 {
		message, err := stream.Receive()
		require.NoError(t, err)
		answers = append(answers, message.Answers...)
	}
	require.Equal(t, reason.Invalid, answers[1].GetError().GetReason())
	require.True(t, answers[2].GetAppended().GetDuplicate())
}

package plain

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestMarshal(t *testing.T) {
	for want, m := range map[string]proto.Message{
		`{"records":[{"offset":0,"timestamp_ms":0,"key":"","value_base64":"/w==","headers":[{"key":"<"}]},{"offset":1,"timestamp_ms":0}],` +
			`"next_offset":18446744073709551615,"start_offset":0,"high_watermark":0,"epoch":0,"log_id":""}`: &pb.ReadResponse{
			Records:    []*pb.Record{{Key: []byte{}, Value: []byte{0xff}, Headers: []*pb.Header{{Key: "<"}}}, {Offset: 1}},
			NextOffset: 1<<64 - 1,
		},
		`{"logs":[]}`: &pb.ListLogsResponse{},
		`{"reason":"CONFLICT","expected":0,"actual":2,"message":"m"}`: &pb.ErrorInfo{Reason: pb.ErrorInfo_CONFLICT, Actual: 2, Message: "m"},
	} {
		require.Equal(t, want, string(Marshal(m)))
	}
}

func TestParseRecordRefuses(t *testing.T) {
	for text, want := range map[string]string{
		``:                                     "the JSON is empty",
		`null`:                                 "got null",
		`[]`:                                   "want an object",
		`{"valeu":"a"}`:                        `unknown field "valeu"`,
		`{"Key":"a"}`:                          `unknown field "Key"`,
		`{"value":"a","VALUE":"b"}`:            `unknown field "VALUE"`,
		`{"headers":[{"\u212aey":"a"}]}`:       "unknown field",
		`{"offset":120,"value":3}`:             `"offset" would be lost`,
		`{"headers":{}}`:                       `field "headers" cannot be a JSON object`,
		`{"timestamp_ms":1790000000000000}`:    "looks like microseconds",
		`{"timestamp_ms":1790000000000000000}`: "looks like nanoseconds",
		`{`:                                    "takes several lines",
		"\xff\xfe{\x00}\x00":                   "UTF-16",
		"{\n\"key\":\"k\",\n}":                 "line 2: ",
		`{"value":"a","value_base64":""}`:      "want one of them",
		`{"value":"a","value":"b"}`:            `"value" is repeated`,
		`{"value":"\ud800 alone"}`:             "surrogate",
		`{} {}`:                                "after top-level value",
		"{\"value\":\"\xff\"}":                 "UTF-8",
	} {
		_, err := ParseRecord([]byte(text))
		require.ErrorContains(t, err, want)
	}
}

func TestParseRecordAccepts(t *testing.T) {
	for text, want := range map[string]*pb.Record{
		`{"key":17,"value":{"n": 1.50}}`:              {Key: []byte("17"), Value: []byte(`{"n": 1.50}`)},
		`{"key_base64":"","value_base64":"YW\nJj\n"}`: {Key: []byte{}, Value: []byte("abc")},
		`{"value":[{"Key":1}]}`:                       {Value: []byte(`[{"Key":1}]`)},
		`{"value":null,"headers":[{"value":true}]}`:   {Headers: []*pb.Header{{Value: []byte("true")}}},
		"\uFEFF{\"value\":\"\\u00e4\"}\r":             {Value: []byte("ä")},
		`{"offset":0,"timestamp_ms":1790000000}`:      {TimestampMs: 1790000000},
	} {
		got, err := ParseRecord([]byte(text))
		require.NoError(t, err)
		require.True(t, proto.Equal(want, got), "%s: %v", text, got)
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add([]byte(`{"key":"","value_base64":"/w==","headers":[{"key":"a","value":"\u0000"}],"timestamp_ms":-1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := ParseRecord(data)
		if err != nil {
			return
		}
		again, err := ParseRecord(Marshal(r))
		require.NoError(t, err)
		require.True(t, proto.Equal(r, again))
	})
}

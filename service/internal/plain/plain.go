// Package plain is the JSON of the HTTP routes and of the command's --json.
//
// It differs from the JSON of protobuf, which suits programs better than curl and jq. Names are
// those of the proto files. Integers are numbers, also 64-bit ones. Fields with a zero value are
// written too. A key or value of a record is a string if it is text: UTF-8 without control
// characters, except for tabs and line ends. Otherwise it is in base64, under a name that ends with
// "_base64". On input, a key or value may be any JSON, and is stored as it is written.
package plain

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/strictjson"
)

// Marshal returns m as one line of JSON, without a newline.
func Marshal(m proto.Message) []byte { return Append(make([]byte, 0, 128), m) }

// Append appends the result of Marshal to dst.
func Append(dst []byte, m proto.Message) []byte { return appendMessage(dst, m.ProtoReflect()) }

func appendMessage(dst []byte, m protoreflect.Message) []byte {
	switch m := m.Interface().(type) {
	case *pb.Record:
		return appendJSON(dst, fromRecord(m))
	case *pb.ErrorInfo: // most of its fields belong to other reasons
		return appendFields(dst, m.ProtoReflect(), func(f protoreflect.FieldDescriptor) bool { return errorHas(m, f) })
	}
	return appendFields(dst, m, func(f protoreflect.FieldDescriptor) bool { return !f.HasPresence() && !f.IsMap() || m.Has(f) })
}

// errorHas reports whether a field of the error means something. Both numbers of a pair do if one
// of them is not 0.
func errorHas(info *pb.ErrorInfo, f protoreflect.FieldDescriptor) bool {
	switch f.Name() {
	case "expected", "actual":
		return info.GetExpected() != 0 || info.GetActual() != 0
	case "start_offset", "high_watermark":
		return info.GetReason() == pb.ErrorInfo_TRIMMED || info.GetReason() == pb.ErrorInfo_BEYOND_END
	}
	return info.ProtoReflect().Has(f)
}

func appendFields(dst []byte, m protoreflect.Message, wanted func(protoreflect.FieldDescriptor) bool) []byte {
	dst = append(dst, '{')
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !wanted(f) {
			continue
		}
		dst = append(append(append(separate(dst), '"'), f.Name()...), `":`...) // a name needs no escapes
		if f.IsMap() {                                                         // all maps have strings
			pairs := map[string]string{}
			for key, value := range m.Get(f).Map().Range {
				pairs[key.String()] = value.String()
			}
			dst = appendJSON(dst, pairs)
			continue
		} else if !f.IsList() {
			dst = appendValue(dst, f, m.Get(f))
			continue
		}
		dst = append(dst, '[')
		for list, j := m.Get(f).List(), 0; j < list.Len(); j++ {
			dst = appendValue(separate(dst), f, list.Get(j))
		}
		dst = append(dst, ']')
	}
	return append(dst, '}')
}

// separate appends a comma, except at the start of an object or an array.
func separate(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '{' || last == '[' {
		return dst
	}
	return append(dst, ',')
}

func appendValue(dst []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return appendMessage(dst, v.Message())
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return strconv.AppendUint(dst, v.Uint(), 10)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind:
		return strconv.AppendInt(dst, v.Int(), 10)
	case protoreflect.BoolKind:
		return strconv.AppendBool(dst, v.Bool())
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			return strconv.AppendQuote(dst, string(known.Name()))
		}
	}
	return appendJSON(dst, v.Interface())
}

func appendJSON(dst []byte, v any) []byte {
	buffer := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	encoder.Encode(v) // fails only for types that no message has
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
}

type record struct {
	Offset      *uint64  `json:"offset"`
	TimestampMs *int64   `json:"timestamp_ms"`
	Key         *text    `json:"key,omitempty"`
	KeyBase64   []byte   `json:"key_base64,omitempty"`
	Value       *text    `json:"value,omitempty"`
	ValueBase64 []byte   `json:"value_base64,omitempty"`
	Headers     []header `json:"headers,omitempty"`
}

type header struct {
	Key         string `json:"key"`
	Value       *text  `json:"value,omitempty"`
	ValueBase64 []byte `json:"value_base64,omitempty"`
}

// text is a key or a value: the content of a JSON string, or the source of any other JSON.
type text string

func (t *text) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, (*string)(t))
	}
	*t = text(data)
	return nil
}

func fromRecord(r *pb.Record) record {
	out := record{Offset: new(r.GetOffset()), TimestampMs: new(r.GetTimestampMs())}
	out.Key, out.KeyBase64 = split(r.GetKey())
	out.Value, out.ValueBase64 = split(r.GetValue())
	for _, h := range r.GetHeaders() {
		text, binary := split(h.GetValue())
		out.Headers = append(out.Headers, header{h.GetKey(), text, binary})
	}
	return out
}

func split(data []byte) (_ *text, binary []byte) {
	isControl := func(c byte) bool { return c < ' ' && c != '\t' && c != '\n' && c != '\r' }
	if data == nil || !utf8.Valid(data) || slices.ContainsFunc(data, isControl) {
		return nil, data
	}
	return new(text(data)), nil
}

// ParseRecord decodes one record, as Marshal writes it. It refuses unknown fields. A record without
// a value is a tombstone. The offset is not stored. It only marks a record that was read from a log. Such a
// record has a timestamp, which needs no check.
func ParseRecord(data []byte) (*pb.Record, error) {
	var in *record
	if err := parse(data, &in); err != nil {
		return nil, err
	}
	return in.toRecord()
}

// ParseRecords decodes an object with a list "records".
func ParseRecords(data []byte) (records []*pb.Record, err error) {
	var in struct {
		Records []*record `json:"records"`
	}
	if err := parse(data, &in); err != nil {
		return nil, err
	}
	records = make([]*pb.Record, len(in.Records))
	for i, r := range in.Records {
		if records[i], err = r.toRecord(); err != nil {
			return nil, fmt.Errorf("record %d: %w", i, err)
		}
	}
	return records, nil
}

func (in *record) toRecord() (*pb.Record, error) {
	if in == nil {
		return nil, errors.New("got null, want an object")
	}
	r := new(pb.Record)
	if in.TimestampMs != nil {
		r.TimestampMs = *in.TimestampMs
	} else if in.Offset != nil {
		return nil, errors.New(`the field "offset" would be lost: leave it out, or put your own fields into "value"`)
	}
	if err := CheckTimestamp(r.TimestampMs); err != nil && in.Offset == nil {
		return nil, err
	}
	var err error
	if r.Key, err = join("key", in.Key, in.KeyBase64); err != nil {
		return nil, err
	}
	if r.Value, err = join("value", in.Value, in.ValueBase64); err != nil {
		return nil, err
	}
	for _, h := range in.Headers {
		value, err := join("value", h.Value, h.ValueBase64)
		if err != nil {
			return nil, fmt.Errorf("header %.40q: %w", h.Key, err)
		}
		r.Headers = append(r.Headers, &pb.Header{Key: h.Key, Value: value})
	}
	return r, nil
}

// SecondsWarning returns the TimestampWarning of the first record that has one, or "".
func SecondsWarning(records ...*pb.Record) string {
	for _, r := range records {
		if warning := TimestampWarning(r.GetTimestampMs()); warning != "" {
			return warning
		}
	}
	return ""
}

// TimestampWarning returns a text if ms is more likely a time from 2001 to 2096 in seconds, and
// otherwise "". Such a number is no error, since it is also a time early in 1970.
func TimestampWarning(ms int64) string {
	if ms < 1e9 || ms >= 4e9 {
		return ""
	}
	return fmt.Sprintf("timestamp_ms is %d, which looks like seconds since 1970: add 000 for milliseconds", ms)
}

// CheckTimestamp refuses milliseconds that are more likely a time from 2001 to 2096 in a smaller unit.
func CheckTimestamp(ms int64) error {
	var unit string
	switch {
	case ms >= 1e15 && ms < 4e15:
		unit = "microseconds since 1970: remove 3 digits"
	case ms >= 1e18 && ms < 4e18:
		unit = "nanoseconds since 1970: remove 6 digits"
	default:
		return nil
	}
	return fmt.Errorf("timestamp_ms is %d, which looks like %s for milliseconds", ms, unit)
}

// UTF8 returns JSON without its byte-order mark. It refuses other encodings.
func UTF8(data []byte) ([]byte, error) {
	if bytes.IndexByte(data[:min(len(data), 4)], 0) >= 0 { // JSON starts with ASCII
		return nil, errors.New("the JSON is in UTF-16 or UTF-32, want UTF-8")
	} else if !utf8.Valid(data) {
		return nil, errors.New("the JSON is not valid UTF-8")
	}
	return bytes.TrimPrefix(data, []byte("\uFEFF")), nil
}

func join(name string, t *text, binary []byte) ([]byte, error) {
	switch {
	case t == nil:
		return binary, nil
	case binary == nil:
		return append([]byte{}, *t...), nil
	}
	return nil, fmt.Errorf("got %s and %[1]s_base64, want one of them", name)
}

func parse(data []byte, v any) error {
	data, err := UTF8(data)
	if err != nil {
		return err
	}
	err = strictjson.Unmarshal(data, v)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w, or one record takes several lines", err)
	}
	return err
}

package entry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// kafkaFields reads the fields of Kafka records. After a bad field, ok stays false and the results
// mean nothing.
type kafkaFields struct {
	data []byte
	at   int
	ok   bool
}

func (f *kafkaFields) varlong() int64 {
	v, size := binary.Uvarint(f.data[f.at:])
	if size <= 0 {
		f.ok = false
		return 0
	}
	f.at += size
	return protowire.DecodeZigZag(v)
}

// varint refuses more than 32 bits or 5 bytes, as consumers do.
func (f *kafkaFields) varint() int {
	rest := f.data[f.at:]
	if len(rest) > 0 && rest[0] < 0x80 { // nearly all have one byte or two
		f.at++
		return int(protowire.DecodeZigZag(uint64(rest[0])))
	}
	if len(rest) > 1 && rest[1] < 0x80 {
		f.at += 2
		return int(protowire.DecodeZigZag(uint64(rest[0]&0x7f) | uint64(rest[1])<<7))
	}
	start := f.at
	v := f.varlong()
	if f.at-start > binary.MaxVarintLen32 || v < math.MinInt32 || v > math.MaxInt32 {
		f.ok = false
	}
	return int(v)
}

// bytes reads a length and that many bytes. It returns nil only for a null or a bad field.
func (f *kafkaFields) bytes() []byte {
	size := f.varint()
	if size < 0 || size > len(f.data)-f.at {
		f.ok = f.ok && size == absent
		return nil
	}
	f.at += size
	return f.data[f.at-size : f.at : f.at]
}

var errKafkaRecord = errors.New("its fields do not fill its length exactly")

// parseKafka sets r to the first record in data, by rule 7 of section 4.
func (r *record) parseKafka(data []byte, baseTime int64) error {
	f := kafkaFields{data: data, ok: true}
	body := f.bytes()
	if !f.ok || len(body) == 0 {
		return errors.New("it is missing, or its length is not within the batch")
	}
	r.raw = data[:f.at]

	f = kafkaFields{data: body, at: 1, ok: true} // after the attributes, which have no meaning
	timeDelta := f.varlong()
	r.delta = int64(f.varint())
	r.key = f.bytes()
	r.value = f.bytes()
	r.headerCount = f.varint()
	if !f.ok || r.headerCount < 0 {
		return errKafkaRecord
	}
	if r.headerCount > MaxItems {
		return reason.New(reason.TooLarge, "a record has %d headers, and the limit is %d",
			r.headerCount, MaxItems).WithExpected(MaxItems, uint64(r.headerCount))
	}
	r.headers, r.size = body[f.at:], len(r.key)+len(r.value)
	for range r.headerCount {
		key, value := f.bytes(), f.bytes()
		if !f.ok || key == nil {
			return errors.New("a header has no key, or is longer than the record")
		}
		r.size += len(key) + len(value)
	}
	if f.at != len(body) {
		return errKafkaRecord
	}
	r.time = baseTime + timeDelta
	if (r.time < baseTime) != (timeDelta < 0) {
		return fmt.Errorf("the timestamp %d%+d overflows", baseTime, timeDelta)
	}
	r.untimed = r.time == absent
	return nil
}

// decodeKafka copies the key, the value and the headers of a record that parseKafka has accepted.
func (r *record) decodeKafka() *pb.Record {
	out := &pb.Record{Key: bytes.Clone(r.key), Value: bytes.Clone(r.value)}
	if r.headerCount > 0 {
		out.Headers = make([]*pb.Header, r.headerCount)
		f := kafkaFields{data: bytes.Clone(r.headers), ok: true}
		for i := range out.Headers {
			// U+FFFD has 3 bytes, and could take the record beyond its limit.
			out.Headers[i] = &pb.Header{Key: strings.ToValidUTF8(string(f.bytes()), "?"), Value: f.bytes()}
		}
	}
	return out
}

// appendKafkaRecord appends a record that parseProtobuf has accepted. If two timestamps are 2^63
// apart, the delta wraps around, and so does the consumer's addition.
func appendKafkaRecord(dst []byte, r *record, baseTime int64) []byte {
	timeDelta := r.time - baseTime
	size := 1 + varintSize(timeDelta) + varintSize(r.delta) + lengthSize(r.key) + lengthSize(r.value) +
		varintSize(int64(r.headerCount)) + r.size
	for key, value := range r.protobufHeaders {
		size += lengthSize(key) + lengthSize(value)
	}
	dst = append(binary.AppendVarint(dst, int64(size)), 0)
	dst = binary.AppendVarint(dst, timeDelta)
	dst = binary.AppendVarint(dst, r.delta)
	dst = appendNullable(appendNullable(dst, r.key), r.value)
	dst = binary.AppendVarint(dst, int64(r.headerCount))
	for key, value := range r.protobufHeaders {
		dst = appendNullable(appendNullable(dst, key), value)
	}
	return dst
}

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, absent)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}

func varintSize(v int64) int { return protowire.SizeVarint(protowire.EncodeZigZag(v)) }

// lengthSize is also right for a null: -1 takes one byte, as 0 does.
func lengthSize(b []byte) int { return varintSize(int64(len(b))) }

package entry

import (
	"errors"
	"fmt"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers in record.proto.
const (
	recordsField = 1 // of RecordBatch
	deltasField  = 2

	keyField     = 1 // of Record and of Header
	valueField   = 2
	headersField = 3 // of Record
	timeField    = 4
)

// maxCompacted is the limit for a compacted RecordBatch, in bytes. An offset delta is below
// MaxItems and takes 3 bytes at most.
const maxCompacted = MaxPayload + 4*MaxItems

// field is one field of a protobuf message.
type field struct {
	tag    uint64
	bytes  []byte // if it has a length; then never nil
	varint uint64
}

func (f field) isBytes(n protowire.Number) bool {
	return f.tag == protowire.EncodeTag(n, protowire.BytesType)
}

// cut sets f to the first field of message, and returns the rest. ok is false if there is no whole
// field.
func (f *field) cut(message []byte) (rest []byte, ok bool) {
	number, kind, tagSize := protowire.ConsumeTag(message)
	if tagSize < 0 {
		return nil, false
	}
	f.tag, message = protowire.EncodeTag(number, kind), message[tagSize:]
	var size int
	switch kind {
	case protowire.BytesType:
		f.bytes, size = protowire.ConsumeBytes(message)
	case protowire.VarintType:
		f.varint, size = protowire.ConsumeVarint(message)
	default:
		size = protowire.ConsumeFieldValue(number, kind, message)
	}
	return message[max(size, 0):], size >= 0
}

// fields returns an iterator over the values of a repeated field in an encoded protobuf message. It
// ends early where the message is malformed, as a decoder does.
func fields(message []byte, number protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var f field
		for rest, ok := f.cut(message); ok; rest, ok = f.cut(rest) {
			if f.isBytes(number) && !yield(f.bytes) {
				return
			}
		}
	}
}

// CountItems counts the records in a field of an encoded protobuf message, and their headers. It
// allocates nothing. A decoded record takes over 100 bytes, and an encoded one as few as 2. So call
// it before you decode a message from outside.
func CountItems(message []byte, field protowire.Number) (records, headers int) {
	for record := range fields(message, field) {
		records++
		for range fields(record, headersField) {
			headers++
		}
	}
	return records, headers
}

var errField = errors.New("a protobuf field is malformed")

// openProtobuf prepares s for the records of a RecordBatch.
func (s *scanner) openProtobuf(payload []byte) (err error) {
	limit := MaxPayload
	if s.header.Compacted {
		limit = maxCompacted
	}
	if s.rest, err = s.expand(payload, limit); err != nil {
		return err
	}
	var f field
	for rest, ok := s.rest, true; len(rest) > 0; {
		switch rest, ok = f.cut(rest); {
		case !ok:
			return errField
		case f.isBytes(recordsField):
			s.left++
		case f.isBytes(deltasField) && s.header.Compacted:
			s.deltas = f.bytes
		case f.isBytes(deltasField):
			s.stray = true
		}
	}
	if s.items = int(s.left); s.items > MaxItems {
		return fmt.Errorf("the batch has %d records, more than %d", s.items, MaxItems)
	}
	return nil
}

// nextProtobuf parses the next record. openProtobuf has seen that there is one.
func (s *scanner) nextProtobuf() error {
	var f field
	for !f.isBytes(recordsField) {
		s.rest, _ = f.cut(s.rest)
	}
	if err := s.parseProtobuf(f.bytes); err != nil {
		return err
	}
	if s.items += s.headerCount; s.items > MaxItems {
		return fmt.Errorf("the batch has more than %d records and headers", MaxItems)
	}
	s.delta = s.index
	if s.deltas != nil {
		delta, size := protowire.ConsumeVarint(s.deltas)
		if size < 0 {
			return errors.New("it has no offset delta")
		}
		s.delta, s.deltas = int64(delta), s.deltas[size:]
	}
	return nil
}

// parseProtobuf sets r to a Record, except for its offset delta.
func (r *record) parseProtobuf(message []byte) error {
	*r = record{raw: message}
	var f field
	for rest, ok := message, true; len(rest) > 0; {
		switch rest, ok = f.cut(rest); {
		case !ok:
			return errField
		case f.isBytes(keyField):
			r.key = f.bytes
		case f.isBytes(valueField):
			r.value = f.bytes
		case f.isBytes(headersField):
			key, value := parseHeader(f.bytes)
			r.headers, r.headerCount, r.size = message, r.headerCount+1, r.size+len(key)+len(value)
		case f.tag == protowire.EncodeTag(timeField, protowire.VarintType):
			r.time = protowire.DecodeZigZag(f.varint)
		}
	}
	r.size += len(r.key) + len(r.value)
	r.untimed = r.time == 0
	return nil
}

// protobufHeaders is an iterator over the keys and values of the headers.
func (r *record) protobufHeaders(yield func(key, value []byte) bool) {
	for header := range fields(r.headers, headersField) {
		if !yield(parseHeader(header)) {
			return
		}
	}
}

// parseHeader returns the fields of a Header. The key is never nil.
func parseHeader(message []byte) (key, value []byte) {
	key = message[:0]
	var f field
	for rest, ok := f.cut(message); ok; rest, ok = f.cut(rest) {
		if f.isBytes(keyField) {
			key = f.bytes
		} else if f.isBytes(valueField) {
			value = f.bytes
		}
	}
	return key, value
}

func appendField(dst []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), value)
}

// repackProtobuf returns the payload for the fields of some records and their offset deltas. It
// does not keep its arguments.
func repackProtobuf(c Compression, records, deltas []byte) (Compression, []byte) {
	batch := make([]byte, 0, len(records)+1+protowire.SizeBytes(len(deltas)))
	batch = appendField(append(batch, records...), deltasField, deltas)
	if packed := c.compress(batch); packed != nil {
		return c, packed
	}
	return None, batch
}

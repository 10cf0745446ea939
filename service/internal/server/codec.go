package server

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectgzip"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	recordsField = 3        // of AppendRequest
	offsetsField = 2        // of CommitOffsetsRequest
	maxOther     = 64 << 10 // bytes of any other request
)

// strictCodec is a codec of connect with two more checks of requests. It counts their records and
// offsets before it decodes them, since a decoded one may be 60 times as large. And it refuses
// unknown fields: one may be a condition that a newer client relies on.
type strictCodec struct {
	connect.Codec
	count  func(data []byte, list protowire.Number) int
	decode func(data []byte, m proto.Message) error
}

func newBinaryCodec() connect.Codec {
	return strictCodec{connectproto.NewBinaryCodec(), countBinary, decodeBinary}
}

func newJSONCodec() connect.Codec {
	count := func(data []byte, _ protowire.Number) int { return countJSON(data) }
	return strictCodec{connectproto.NewJSONCodec(), count, protojson.Unmarshal}
}

func (s strictCodec) UnmarshalRead(ctx context.Context, src io.Reader, message any) error {
	var data []byte
	if buffer, ok := src.(*bytes.Buffer); ok {
		data = buffer.Next(buffer.Len())
	} else {
		var err error
		if data, err = io.ReadAll(src); err != nil {
			return err
		}
	}
	items := 0
	switch message.(type) {
	case *pb.AppendRequest:
		items = s.count(data, recordsField)
	case *pb.CommitOffsetsRequest:
		if items = s.count(data, offsetsField); items > engine.MaxPartitionLimit+1 { // JSON counts the request too
			return reason.New(reason.TooLarge, "the request has more than %d offsets, which is the highest limit for partitions", engine.MaxPartitionLimit)
		}
	case *pb.ReadBackupRequest: // its cursor has a position for each partition
		items = min(len(data)/4, engine.MaxPartitionLimit)
	default:
		if len(data) > maxOther {
			return reason.New(reason.TooLarge, "the request has %d bytes, and the limit is %d", len(data), maxOther)
		}
	}
	c := callOf(ctx) // it has booked the received bytes twice
	if err := c.bookDecoded(len(data)-int(c.received), items); err != nil {
		return err
	}
	m := message.(proto.Message)
	if err := s.decode(data, m); err != nil {
		return reason.New(reason.Invalid, "decode %s: %.300v", m.ProtoReflect().Descriptor().Name(), err)
	}
	return nil
}

// MarshalWrite makes a read hold only its encoded answer while it waits for the client.
func (s strictCodec) MarshalWrite(ctx context.Context, dst io.Writer, message any) error {
	err := s.Codec.MarshalWrite(ctx, dst, message)
	answer, isRead := message.(*pb.ReadResponse)
	if buffer, ok := dst.(*bytes.Buffer); ok && isRead && len(answer.Records) > 0 {
		if buffer.Available() > largestAnswer { // connect's pool also has the buffers of large requests
			*buffer = *bytes.NewBuffer(bytes.Clone(buffer.Bytes()))
		}
		c := callOf(ctx)
		answer.Records = nil
		c.encoding.Store(0)
		c.out.Add(int64(buffer.Cap()) - c.out.Size())
	}
	return err
}

// bookDecoded books the memory that a request of size bytes and that many items will take.
func (c *call) bookDecoded(size, items int) error {
	if items > entry.MaxItems+2 { // JSON counts the request and its producer too
		return entry.TooManyItems(items)
	}
	return c.book(size + itemCost*items)
}

func countBinary(data []byte, list protowire.Number) int {
	records, headers := entry.CountItems(data, list)
	return records + headers
}

// countJSON counts the values in JSON that may become records or headers: objects, and any other
// elements of arrays.
func countJSON(data []byte) (items int) {
	var nesting []byte
	for i := 0; i < len(data); i++ {
		inArray := len(nesting) > 0 && nesting[len(nesting)-1] == '['
		switch data[i] {
		case '"':
			for i++; i < len(data) && data[i] != '"'; i++ {
				if data[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			if nesting = append(nesting, data[i]); data[i] == '{' && !inArray || data[i] == '[' && !emptyArray(data[i+1:]) {
				items++
			}
		case '}', ']':
			nesting = nesting[:max(len(nesting)-1, 0)]
		case ',':
			if inArray {
				items++
			}
		}
	}
	return items
}

func emptyArray(rest []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(rest, " \t\r\n"), []byte("]"))
}

func decodeBinary(data []byte, m proto.Message) error {
	if err := proto.Unmarshal(data, m); err != nil {
		return err
	}
	req, ok := m.(*pb.AppendRequest)
	if !ok {
		return checkKnown(m.ProtoReflect())
	}
	// The same as checkKnown, without its cost for each record.
	err := checkOwnFields(req)
	if err == nil && req.Producer != nil {
		err = checkOwnFields(req.Producer)
	}
	for _, r := range req.Records {
		if err == nil {
			err = checkOwnFields(r)
		}
		for _, h := range r.Headers {
			if err == nil {
				err = checkOwnFields(h)
			}
		}
	}
	return err
}

func checkOwnFields(m proto.Message) error {
	if unknown := m.ProtoReflect().GetUnknown(); len(unknown) > 0 {
		number, _, _ := protowire.ConsumeTag(unknown)
		return fmt.Errorf("this version knows no field %d of %s", number, m.ProtoReflect().Descriptor().Name())
	}
	return nil
}

func checkKnown(m protoreflect.Message) error {
	err := checkOwnFields(m.Interface())
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case err != nil || f.Message() == nil || f.IsMap(): // all maps have strings
		case f.IsList():
			for i := 0; i < v.List().Len() && err == nil; i++ {
				err = checkKnown(v.List().Get(i).Message())
			}
		default:
			err = checkKnown(v.Message())
		}
		return err == nil
	})
	return err
}

// boundedGzip decompresses only a few requests at a time. The server can book a request's real size
// only afterwards.
type boundedGzip struct {
	connect.Compressor
	turns chan struct{}
}

func newGzip(requestBytes int64) connect.Compressor {
	const perTurn = 16 * maxRequest // bytes of the budget; a buffer that doubles takes up to a quarter of that
	return boundedGzip{connectgzip.New(), make(chan struct{}, max(1, requestBytes/perTurn))}
}

func (g boundedGzip) Decompress(src io.Reader) (io.ReadCloser, error) {
	g.turns <- struct{}{}
	r, err := g.Compressor.Decompress(src)
	if err != nil {
		<-g.turns
		return nil, err
	}
	// connect would read a bomb to its end, to report its size.
	return turn{io.LimitReader(r, maxRequest+1), r, g.turns}, nil
}

type turn struct {
	io.Reader
	closer io.Closer
	turns  chan struct{}
}

func (t turn) Close() error {
	<-t.turns
	return t.closer.Close()
}

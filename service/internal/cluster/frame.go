package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// The kinds of frames.
const (
	kindRequest byte = 1 + iota
	kindResponse
	kindHello
	kindPacket
	kindMark
	kindPiece
	kindLastPiece
)

// The bytes that an acceptor sends.
const (
	pulseByte byte = iota
	receiptByte
)

const (
	headerSize = 9
	maxSmall   = 4 << 20  // of a request or a hello, in bytes. Each has up to 65,537 forks of at most 46 bytes
	maxLarge   = 96 << 20 // of a response or a packet. A snapshot has up to 90 MiB
	writeSize  = 1 << 20  // at which a sender stops collecting messages, and writes

	maxUnfinished = maxQueuedBytes + quietReserve + maxLarge // a backlog never holds more
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errMalformed = errors.New("malformed frame")
)

func maxBody(kind byte) int {
	if kind == kindResponse || kind == kindPacket || kind == kindPiece || kind == kindLastPiece {
		return maxLarge
	}
	return maxSmall
}

// beginFrame appends a header. The caller appends the body, and then calls sealFrame.
func beginFrame(b []byte, kind byte) []byte { return append(b, 0, 0, 0, 0, 0, 0, 0, 0, kind) }

func sealFrame(frame []byte) error {
	size, kind := len(frame)-headerSize, frame[8]
	if size > maxBody(kind) {
		return fmt.Errorf("a frame of kind %d has %d bytes, want at most %d", kind, size, maxBody(kind))
	}
	binary.LittleEndian.PutUint32(frame, uint32(size))
	binary.LittleEndian.PutUint32(frame[4:], crc32.Checksum(frame[8:], castagnoli))
	return nil
}

func appendFrame(b []byte, kind byte, m proto.Message) ([]byte, error) {
	start := len(b)
	b, err := proto.MarshalOptions{}.MarshalAppend(beginFrame(b, kind), m)
	if err != nil {
		return nil, err
	}
	return b, sealFrame(b[start:])
}

// frameReader reads the frames of one connection.
type frameReader struct {
	from   io.Reader
	header [headerSize]byte
}

// next returns a frame of one of these kinds. The caller owns the body.
func (r *frameReader) next(kinds ...byte) (kind byte, body []byte, err error) {
	if _, err := io.ReadFull(r.from, r.header[:]); err != nil {
		return 0, nil, err
	}
	size, want := binary.LittleEndian.Uint32(r.header[:]), binary.LittleEndian.Uint32(r.header[4:])
	if kind = r.header[8]; !slices.Contains(kinds, kind) {
		return 0, nil, fmt.Errorf("%w: unexpected kind %d", errMalformed, kind)
	} else if size > uint32(maxBody(kind)) {
		return 0, nil, fmt.Errorf("%w: %d bytes, want at most %d", errMalformed, size, maxBody(kind))
	}
	body = make([]byte, size)
	if _, err := io.ReadFull(r.from, body); err != nil {
		return 0, nil, err
	}
	if got := crc32.Update(crc32.Checksum(r.header[8:], castagnoli), castagnoli, body); got != want {
		return 0, nil, fmt.Errorf("%w: checksum %08x, want %08x", errMalformed, got, want)
	}
	return kind, body, nil
}

// packetWriter writes the packets of one connection. It is useless after an error.
type packetWriter struct {
	to   io.Writer
	lane lane // it skips the messages of the other one

	hello  *peerpb.Hello // the last one written
	buffer []byte
	sealed int // the bytes of buffer from here on are a packet frame that still grows
}

// write joins packets with the same hello in one frame, and all frames in one write, up to about
// writeSize.
func (w *packetWriter) write(packets []engine.Packet) error {
	if err := w.addPackets(packets); err != nil {
		return err
	}
	return w.flush()
}

func (w *packetWriter) addPackets(packets []engine.Packet) error {
	for _, p := range packets {
		if err := w.addHello(p.Hello); err != nil {
			return err
		}
		w.begin()
		for _, m := range p.Messages {
			if err := w.add(m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *packetWriter) addHello(hello *peerpb.Hello) error {
	if hello == w.hello {
		return nil
	}
	body, err := proto.Marshal(hello)
	if err != nil {
		return err
	}
	w.hello = hello
	return w.addFrame(kindHello, body)
}

func (w *packetWriter) addPart(p part) error {
	switch {
	case p.piece == nil:
		return w.add(p.message)
	case p.last:
		return w.addFrame(kindLastPiece, p.piece, p.number)
	}
	return w.addFrame(kindPiece, p.piece, p.number)
}

// addFrame adds a whole frame. Its body has the numbers, and then the data.
func (w *packetWriter) addFrame(kind byte, data []byte, numbers ...uint64) error {
	if err := w.seal(); err != nil {
		return err
	}
	w.buffer = append(appendNumbers(beginFrame(w.buffer, kind), numbers...), data...)
	return w.seal()
}

func (w *packetWriter) begin() {
	if w.sealed == len(w.buffer) {
		w.buffer = beginFrame(w.buffer, kindPacket)
	}
}

func (w *packetWriter) add(m engine.Message) (err error) {
	if laneOf(m) != w.lane {
		return nil
	}
	w.begin()
	if w.buffer, err = appendMessage(w.buffer, m); err != nil || len(w.buffer) < writeSize {
		return err
	}
	return w.flush()
}

func (w *packetWriter) seal() error {
	frame := w.buffer[w.sealed:]
	if w.sealed = len(w.buffer); len(frame) == 0 {
		return nil
	}
	return sealFrame(frame)
}

func (w *packetWriter) flush() error {
	if err := w.seal(); err != nil || len(w.buffer) == 0 {
		return err
	}
	_, err := w.to.Write(w.buffer)
	if w.buffer, w.sealed = w.buffer[:0], 0; cap(w.buffer) > 8*writeSize {
		w.buffer = nil
	}
	return err
}

// Messages are not in protobuf, because its decoder would copy the data of each entry, and allocate
// each number by itself.

func appendMessage(b []byte, m engine.Message) ([]byte, error) {
	var reject uint64
	if m.GetReject() {
		reject = 1
	}
	var snapshot []byte
	if m.Snapshot != nil {
		var err error
		if snapshot, err = proto.Marshal(m.Snapshot); err != nil {
			return nil, err
		}
	}
	b = appendNumbers(b, m.Group, uint64(m.GetType()), m.GetTo(), m.GetFrom(), m.GetTerm(), m.GetLogTerm(),
		m.GetIndex(), m.GetCommit(), m.GetVote(), reject, m.GetRejectHint())
	b = appendNumbers(appendBytes(appendBytes(b, m.Context), snapshot), uint64(len(m.Entries)))
	for _, e := range m.Entries {
		b = appendBytes(appendNumbers(b, e.GetTerm(), e.GetIndex(), uint64(e.GetType())), e.GetData())
	}
	return b, nil
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendBytes(b, data []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(data))), data...)
}

// parsePacket returns messages that point into body.
func parsePacket(body []byte) ([]engine.Message, error) {
	var messages []engine.Message
	p := parser{rest: body}
	for len(p.rest) > 0 {
		messages = append(messages, engine.Message{Group: p.number(), Message: p.message()})
	}
	if p.bad {
		return nil, fmt.Errorf("%w: message %d is cut short or invalid", errMalformed, len(messages))
	}
	return messages, nil
}

// unfinished has the pieces of the messages that are arriving on one connection.
type unfinished struct {
	pieces map[uint64][][]byte // by the number of the message
	size   int                 // bytes
}

// add takes the frame of a piece. After a last piece, it returns the message.
func (u *unfinished) add(kind byte, body []byte) ([]engine.Message, error) {
	p := parser{rest: body}
	number := p.number()
	if len(p.rest) == 0 || u.size+len(p.rest) > maxUnfinished {
		return nil, fmt.Errorf("%w: a piece of %d bytes after %d, want at least 1, and at most %d in all", errMalformed, len(p.rest), u.size, maxUnfinished)
	}
	u.pieces[number] = append(u.pieces[number], p.rest)
	u.size += len(p.rest)
	if kind != kindLastPiece {
		return nil, nil
	}
	whole := bytes.Join(u.pieces[number], nil)
	delete(u.pieces, number)
	u.size -= len(whole)
	return parsePacket(whole)
}

// parser returns zeros after its first error.
type parser struct {
	rest []byte
	bad  bool
}

func (p *parser) fail() { p.rest, p.bad = nil, true }

func (p *parser) number() uint64 {
	n, size := binary.Uvarint(p.rest)
	if size <= 0 {
		p.fail()
		return 0
	}
	p.rest = p.rest[size:]
	return n
}

// count returns a number of items. Each has at least itemSize bytes, and all must fit in the rest.
func (p *parser) count(itemSize int) int {
	n := p.number()
	if n > uint64(len(p.rest)/itemSize) {
		p.fail()
		return 0
	}
	return int(n)
}

func (p *parser) bytes() (data []byte) {
	if size := p.count(1); size > 0 {
		data, p.rest = p.rest[:size:size], p.rest[size:]
	}
	return data
}

func (p *parser) message() *raftpb.Message {
	m := new(struct { // one allocation for the message and its numbers
		raftpb.Message
		kind    raftpb.MessageType
		reject  bool
		numbers [8]uint64
	})
	m.kind = raftpb.MessageType(p.number())
	for i, field := range []**uint64{&m.To, &m.From, &m.Term, &m.LogTerm, &m.Index, &m.Commit, &m.Vote} {
		m.numbers[i], *field = p.number(), &m.numbers[i]
	}
	m.reject, m.numbers[7] = p.number() != 0, p.number()
	m.Type, m.Reject, m.RejectHint = &m.kind, &m.reject, &m.numbers[7]
	m.Context = p.bytes()
	if snapshot := p.bytes(); snapshot != nil {
		if m.Snapshot = new(raftpb.Snapshot); proto.Unmarshal(snapshot, m.Snapshot) != nil {
			p.fail()
		}
	}
	m.Entries = p.entries()
	return &m.Message
}

func (p *parser) entries() []*raftpb.Entry {
	n := p.count(4)
	if n == 0 {
		return nil
	}
	entries := make([]*raftpb.Entry, n)
	storage := make([]struct {
		raftpb.Entry
		term, index uint64
		kind        raftpb.EntryType
	}, n)
	for i := range storage {
		e := &storage[i]
		e.term, e.index, e.kind, e.Data = p.number(), p.number(), raftpb.EntryType(p.number()), p.bytes()
		e.Term, e.Index, e.Type = &e.term, &e.index, &e.kind
		entries[i] = &e.Entry
	}
	return entries
}

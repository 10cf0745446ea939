package entry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// The limits of a batch.
const (
	MaxPayload  = 4 << 20   // bytes of a protobuf RecordBatch, before compression
	MaxItems    = 1 << 16   // records and their headers together; for Kafka, the headers of one record
	MaxCount    = 1<<31 - 1 // offsets that one entry takes
	MaxSequence = 1<<31 - 1 // the sequence number after it is 0

	MaxKafkaBatch    = 16 << 20 // bytes of a Kafka batch, as its producer sends it
	MaxKafkaExpanded = 32 << 20 // bytes of that batch without its compression
)

// The errors of [Decode] and [Records]. Test them with errors.Is.
var (
	// ErrMalformed: no version of Tidemark writes these bytes.
	ErrMalformed = errors.New("entry: malformed")

	// ErrVersion: a newer version of Tidemark may have written the entry.
	ErrVersion = errors.New("entry: unknown format")
)

// Kind says what an entry holds.
type Kind uint8

// The kinds.
const (
	KindRecords Kind = 1
	KindNoop    Kind = 2
	KindConf    Kind = 3
	KindTrim    Kind = 4
	KindCommand Kind = 5
	KindMarker  Kind = 6
)

// String returns "records", "noop", "conf", "trim", "command" or "marker".
func (k Kind) String() string {
	switch k {
	case KindRecords:
		return "records"
	case KindNoop:
		return "noop"
	case KindConf:
		return "conf"
	case KindTrim:
		return "trim"
	case KindCommand:
		return "command"
	case KindMarker:
		return "marker"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Codec says how the records in a payload are encoded.
type Codec uint8

// The codecs.
const (
	NoCodec  Codec = 0
	Protobuf Codec = 1
	Kafka    Codec = 2
)

// String returns "none", "protobuf" or "kafka".
func (c Codec) String() string {
	if c > Kafka {
		return fmt.Sprintf("codec %d", uint8(c))
	}
	return [...]string{"none", "protobuf", "kafka"}[c]
}

// Producer names the writer of a batch, so that a log can recognize a repeated one. The zero value
// means that there is none.
type Producer struct {
	ID       uint64
	Epoch    uint32
	Sequence uint32 // of the first record
}

// Header has the fields of section 1 of the format.
type Header struct {
	Kind        Kind
	Codec       Codec
	Compression Compression // None for Kafka: see KafkaCompression
	Compacted   bool        // some of its offsets may have no record
	Count       uint32      // of offsets
	Term        uint64
	Base        uint64
	Time        int64
	MaxTime     int64
	Producer    Producer
	Owner       uint64 // of the producer; 0: it has none
	Transaction uint64 // the number of the producer's transaction; 0: the entry is in none
}

// IsGap reports whether this is the empty entry, which stands for offsets that compaction has dropped.
func (h Header) IsGap() bool { return h.Kind == KindRecords && h.Codec == NoCodec }

// Next returns the offset after the last one that the entry takes.
func (h Header) Next() uint64 { return h.Base + uint64(h.Count) }

// Entry is one record of the write-ahead log.
type Entry struct {
	Header
	Payload []byte
}

const (
	format       = 1
	headerSize   = 40
	producerSize = 16
	ownerSize    = 8
	numberSize   = 8 // of a transaction
	trimSize     = 8

	flagCompacted    = 1 << 0
	flagProducer     = 1 << 1
	compressionShift = 2
	flagsCompression = 7 << compressionShift
	flagOwner        = 1 << 5
	flagTransaction  = 1 << 6
)

var le = binary.LittleEndian

// Trim returns an entry that makes start the start offset of its log. The caller sets the term, the
// base and the times.
func Trim(start uint64) Entry {
	return Entry{Header{Kind: KindTrim}, le.AppendUint64(nil, start)}
}

// Start returns the start offset that a trim sets, and 0 for any other entry.
func (e Entry) Start() uint64 {
	if e.Kind != KindTrim {
		return 0
	}
	return le.Uint64(e.Payload)
}

// Size returns the number of bytes that Append adds.
func (e Entry) Size() int {
	size := headerSize + len(e.Payload)
	if e.Producer.ID != 0 {
		size += producerSize
	}
	if e.hasOwner() {
		size += ownerSize
	}
	if e.hasTransaction() {
		size += numberSize
	}
	return size
}

func (h Header) hasOwner() bool       { return h.Producer.ID != 0 && h.Owner != 0 }
func (h Header) hasTransaction() bool { return h.Producer.ID != 0 && h.Transaction != 0 }

// Append appends the encoded entry to dst and returns the result.
func (e Entry) Append(dst []byte) []byte {
	flags := byte(e.Compression) << compressionShift
	if e.Producer.ID != 0 {
		flags |= flagProducer
	}
	if e.hasOwner() {
		flags |= flagOwner
	}
	if e.hasTransaction() {
		flags |= flagTransaction
	}
	if e.Compacted {
		flags |= flagCompacted
	}
	dst = append(dst, format, byte(e.Kind), byte(e.Codec), flags)
	dst = le.AppendUint32(dst, e.Count)
	dst = le.AppendUint64(dst, e.Term)
	dst = le.AppendUint64(dst, e.Base)
	dst = le.AppendUint64(dst, uint64(e.Time))
	dst = le.AppendUint64(dst, uint64(e.MaxTime))
	if e.Producer.ID != 0 {
		dst = le.AppendUint64(dst, e.Producer.ID)
		dst = le.AppendUint32(dst, e.Producer.Epoch)
		dst = le.AppendUint32(dst, e.Producer.Sequence)
	}
	if e.hasOwner() {
		dst = le.AppendUint64(dst, e.Owner)
	}
	if e.hasTransaction() {
		dst = le.AppendUint64(dst, e.Transaction)
	}
	return append(dst, e.Payload...)
}

// Decode decodes an entry by the rules of section 7. The payload of the result shares the memory of
// data. The errors are [ErrMalformed] and [ErrVersion].
func Decode(data []byte) (Entry, error) {
	if len(data) < headerSize { // rule 1
		return Entry{}, malformed("%d bytes, want at least %d", len(data), headerSize)
	}
	flags := data[3]
	e := Entry{Payload: data[headerSize:], Header: Header{
		Kind:        Kind(data[1]),
		Codec:       Codec(data[2]),
		Compression: Compression(flags & flagsCompression >> compressionShift),
		Compacted:   flags&flagCompacted != 0,
		Count:       le.Uint32(data[4:]),
		Term:        le.Uint64(data[8:]),
		Base:        le.Uint64(data[16:]),
		Time:        int64(le.Uint64(data[24:])),
		MaxTime:     int64(le.Uint64(data[32:])),
	}}
	knownKind := KindRecords <= e.Kind && e.Kind <= KindMarker
	knownFlags := flags&^(flagCompacted|flagProducer|flagsCompression|flagOwner|flagTransaction) == 0 &&
		e.Compression <= Zstd && (flags&flagProducer != 0 || flags&(flagOwner|flagTransaction) == 0)
	if data[0] != format || !knownKind || e.Codec > Kafka || !knownFlags { // rule 2
		return Entry{}, fmt.Errorf("%w: it starts with % x", ErrVersion, data[:4])
	}
	if e.Base > math.MaxInt64-uint64(e.Count) { // rule 3
		return Entry{}, malformed("base %d plus count %d is not below 2^63", e.Base, e.Count)
	}
	if flags&flagProducer != 0 {
		p := e.Payload
		if len(p) < producerSize { // rule 1
			return Entry{}, malformed("%d bytes, want at least %d", len(data), headerSize+producerSize)
		}
		e.Producer, e.Payload = Producer{le.Uint64(p), le.Uint32(p[8:]), le.Uint32(p[12:])}, p[producerSize:]
		if e.Producer.ID == 0 || e.Producer.Sequence > MaxSequence { // rule 4
			return Entry{}, malformed("producer %d with sequence %d", e.Producer.ID, e.Producer.Sequence)
		}
	}
	if flags&flagOwner != 0 {
		if len(e.Payload) < ownerSize || le.Uint64(e.Payload) == 0 { // rules 1 and 4
			return Entry{}, malformed("producer %d lacks its owner", e.Producer.ID)
		}
		e.Owner, e.Payload = le.Uint64(e.Payload), e.Payload[ownerSize:]
	}
	if flags&flagTransaction != 0 {
		if len(e.Payload) < numberSize || le.Uint64(e.Payload) == 0 { // rules 1 and 4
			return Entry{}, malformed("producer %d lacks the number of its transaction", e.Producer.ID)
		}
		e.Transaction, e.Payload = le.Uint64(e.Payload), e.Payload[numberSize:]
	}
	if !e.fitsKind() { // rule 5
		return Entry{}, malformed("%s with codec %d, flags %#x, count %d, base %d and a payload of %d bytes",
			e.Kind, e.Codec, flags, e.Count, e.Base, len(e.Payload))
	}
	return e, nil
}

func (e Entry) fitsKind() bool {
	if e.Kind == KindRecords {
		empty := e.Compacted && len(e.Payload) == 0
		return e.Count > 0 && e.Count <= MaxCount && (e.Codec == NoCodec) == empty &&
			(e.Codec == Protobuf || e.Compression == None)
	}
	if e.Kind == KindMarker {
		return e.fitsMarker()
	}
	if e.Codec != NoCodec || e.Compacted || e.Compression != None || e.Producer.ID != 0 || e.Count != 0 {
		return false
	}
	switch e.Kind {
	case KindNoop:
		return len(e.Payload) == 0
	case KindConf:
		return len(e.Payload) > 0
	case KindTrim:
		return len(e.Payload) == trimSize && e.Start() <= e.Base
	}
	return true
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

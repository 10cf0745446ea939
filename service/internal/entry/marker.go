package entry

// Marker is the payload of the entry that ends a transaction in one partition: see section 8 of the format.
type Marker struct {
	Commit   bool
	First    uint64 // the offset of the transaction's first record here; that of the marker if it has none
	Decision uint64 // the number that the meta log has given the outcome
	Children []Link // only an abort of records has these
}

// A Link describes an earlier marker that has aborted records.
type Link struct {
	LSN      uint64 // of that marker
	Offset   uint64 // of that marker
	Producer uint64
	First    uint64 // as in that marker
	Lowest   uint64 // the lowest First of that marker and its descendants
	Level    uint8  // 0 if it has no children, and otherwise one more than theirs
}

// Sizes in bytes.
const (
	markerSize = 17 // without the children
	linkSize   = 41
)

// Mark returns the entry for m. The caller sets the term, the base and the times.
func Mark(p Producer, transaction uint64, m Marker) Entry {
	payload := make([]byte, 1, markerSize+linkSize*len(m.Children))
	if m.Commit {
		payload[0] = 1
	}
	payload = le.AppendUint64(payload, m.First)
	payload = le.AppendUint64(payload, m.Decision)
	for _, child := range m.Children {
		payload = le.AppendUint64(payload, child.LSN)
		payload = le.AppendUint64(payload, child.Offset)
		payload = le.AppendUint64(payload, child.Producer)
		payload = le.AppendUint64(payload, child.First)
		payload = le.AppendUint64(payload, child.Lowest)
		payload = append(payload, child.Level)
	}
	return Entry{Header{Kind: KindMarker, Count: 1, Producer: Producer{ID: p.ID, Epoch: p.Epoch}, Transaction: transaction}, payload}
}

// Marker decodes the payload of a marker from [Mark] or [Decode]. For any other entry it returns the zero value.
func (e Entry) Marker() Marker {
	if e.Kind != KindMarker {
		return Marker{}
	}
	m := Marker{Commit: e.Payload[0] == 1, First: le.Uint64(e.Payload[1:]), Decision: le.Uint64(e.Payload[9:])}
	for rest := e.Payload[markerSize:]; len(rest) > 0; rest = rest[linkSize:] {
		m.Children = append(m.Children, Link{
			LSN:      le.Uint64(rest),
			Offset:   le.Uint64(rest[8:]),
			Producer: le.Uint64(rest[16:]),
			First:    le.Uint64(rest[24:]),
			Lowest:   le.Uint64(rest[32:]),
			Level:    rest[40],
		})
	}
	return m
}

func (e Entry) fitsMarker() bool {
	if e.Codec != NoCodec || e.Compression != None || e.Count != 1 || e.Transaction == 0 {
		return false
	}
	if len(e.Payload) < markerSize || (len(e.Payload)-markerSize)%linkSize != 0 || e.Payload[0] > 1 {
		return false
	}
	for rest := e.Payload[markerSize:]; len(rest) > 0; rest = rest[linkSize:] {
		if le.Uint64(rest[8:]) >= e.Base { // so a walk along the links ends
			return false
		}
	}
	return le.Uint64(e.Payload[1:]) <= e.Base
}

// appendControlBatch appends a marker as Kafka has it. The caller sets the offsets, and seals the batch.
func appendControlBatch(dst []byte, e Entry) []byte {
	start := len(dst)
	dst = append(dst, blankKafka[:]...)
	header := dst[start:]
	be.PutUint16(header[atAttributes:], attributeTransaction|attributeControl)
	be.PutUint64(header[atBaseTime:], uint64(e.Time))
	be.PutUint64(header[atMaxTime:], uint64(e.Time))
	be.PutUint64(header[atProducer:], e.Producer.ID)
	be.PutUint16(header[atEpoch:], uint16(e.Producer.Epoch))
	be.PutUint32(header[atRecordCount:], 1)

	key := []byte{0, 0, 0, e.Payload[0]} // the version, and the outcome
	value := make([]byte, 6)             // the version, and the epoch of the coordinator
	return appendKafkaRecord(dst, &record{key: key, value: value, size: len(key) + len(value)}, 0)
}

package streams

import (
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file compresses records. The set does that itself, and leaves only the encryption to its log.
// So it knows how many bytes of a segment each record takes, which reclaiming needs. Callers also
// compress before they take the lock of the set, and a move does not compress again.

// body is a record as an op has it.
type body struct {
	data   []byte
	method segment.Codec // 0: data is the record
}

// compress returns the body for a record. That is the record itself, or is appended to buf.
func (s *Set) compress(buf *codec.Buffer, record []byte) body {
	at := len(buf.B)
	var method segment.Codec
	if buf.B, method = s.codec.Compress(buf.B, record); method == 0 {
		return body{data: record}
	}
	return body{buf.B[at:], method}
}

// compress sets p.bodies. It appends their data to buf.
func (p *Part) compress(s *Set, buf *codec.Buffer) {
	start := 0
	p.bodies = p.bodies[:0]
	for _, end := range p.ends {
		p.bodies, start = append(p.bodies, s.compress(buf, p.data[start:end])), end
	}
}

// expand returns the record in o, which is record lsn of st. That is o.Body, or is in buf.
func (st *Stream) expand(buf *codec.Buffer, lsn LSN, o *op) (_ []byte, err error) {
	if o.Method == 0 {
		return o.Body, nil
	}
	if buf.B, err = st.set.codec.Decompress(buf.B[:0], o.Method, o.Body); err != nil {
		if bad, ok := err.(*wal.CorruptError); ok {
			err = st.set.corrupt(0, bad.Reason)
		}
		return nil, st.failAt(lsn, err)
	}
	return buf.B, nil
}

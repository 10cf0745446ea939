package hashiraft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/wal"
)

// This file has the stored form. A number is a uvarint. A slice is a number and its bytes: 0 for
// nil, or else its length plus 1.
//
// Each entry is a record, and its index is the LSN:
//
//	type        number
//	term        number
//	commit      number: 0 without a commit index, or else the index minus the commit index, plus 1
//	AppendedAt  two numbers: seconds since the year 1, and nanoseconds
//	Extensions  slice
//	Data        slice
//
// The meta is the line metaHead, and then a slice for each key and one for its value. During an
// import it is metaImporting.
const (
	metaName      = "hashiraft/"
	metaHead      = metaName + "1\n"
	metaImporting = metaName + "importing\n"
)

// year1 is the zero time.Time in Unix seconds.
var year1 = time.Time{}.Unix()

// appendHead appends the record of e, except for the bytes of e.Data. A record stores no commit
// index above its own index. This guarantees that the commit index is in the log after any
// truncation.
func appendHead(b []byte, e *raft.Log, commit uint64) []byte {
	if commit != 0 {
		commit = e.Index - min(commit, e.Index) + 1
	}
	b = binary.AppendUvarint(b, uint64(e.Type))
	b = binary.AppendUvarint(b, e.Term)
	b = binary.AppendUvarint(b, commit)
	b = binary.AppendUvarint(b, uint64(e.AppendedAt.Unix()-year1))
	b = binary.AppendUvarint(b, uint64(e.AppendedAt.Nanosecond()))
	return appendLength(appendSlice(b, e.Extensions), e.Data)
}

// decodeEntry returns an entry that shares the memory of record.
func decodeEntry(index uint64, record []byte) (e raft.Log, commit uint64, err error) {
	d := decoder{rest: record}
	kind, term, commit, seconds, nanos := d.number(), d.number(), d.number(), d.number(), d.number()
	e = raft.Log{Index: index, Term: term, Type: raft.LogType(kind), Extensions: d.slice(), Data: d.slice()}
	if d.bad || len(d.rest) > 0 || kind > 255 || commit > index || nanos >= 1e9 {
		return raft.Log{}, 0, fmt.Errorf("%w: the record is no raft entry, and begins with %.24q", ErrForeign, record)
	}
	if seconds != 0 || nanos != 0 {
		e.AppendedAt = time.Unix(int64(seconds)+year1, int64(nanos))
	}
	if commit != 0 {
		commit = index - commit + 1
	}
	return e, commit, nil
}

// checkMeta returns nil if meta is that of a store.
func checkMeta(meta []byte) error {
	pairs, ours := bytes.CutPrefix(meta, []byte(metaHead))
	d := decoder{rest: pairs}
	for ours && len(d.rest) > 0 {
		_, _ = d.slice(), d.slice()
	}
	line, _, _ := bytes.Cut(meta, []byte("\n"))
	switch {
	case ours && !d.bad:
		return nil
	case meta == nil:
		return fmt.Errorf("%w: it has records and no meta", ErrForeign)
	case string(meta) == metaImporting:
		return ErrIncomplete
	case !ours && bytes.HasPrefix(meta, []byte(metaName)):
		return fmt.Errorf("%w: the format is %.24q, and this version reads format 1", wal.ErrVersion, line)
	}
	return fmt.Errorf("%w: its meta begins with %.24q", ErrForeign, line)
}

// cutKey returns the value of key, and the meta before and after that pair. If key is absent,
// before is the whole meta.
func cutKey(meta, key []byte) (before, value, after []byte) {
	for d := (decoder{rest: bytes.TrimPrefix(meta, []byte(metaHead))}); len(d.rest) > 0; {
		before = meta[:len(meta)-len(d.rest)]
		if k, v := d.slice(), d.slice(); bytes.Equal(k, key) {
			return before, v, d.rest
		}
	}
	return meta, nil, nil
}

// withKey returns a copy of meta in which key has the value. A nil value removes the key.
func withKey(meta, key, value []byte) []byte {
	before, _, after := cutKey(meta, key)
	b := append(make([]byte, 0, len(meta)), before...)
	if value != nil {
		b = appendSlice(appendSlice(b, key), value)
	}
	return append(b, after...)
}

func appendSlice(b, s []byte) []byte { return append(appendLength(b, s), s...) }

func appendLength(b, s []byte) []byte {
	if s == nil {
		return append(b, 0)
	}
	return binary.AppendUvarint(b, uint64(len(s))+1)
}

// A decoder reads numbers and slices. After bad input it has no rest.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		*d = decoder{bad: true}
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) slice() []byte {
	n := d.number()
	if n == 0 {
		return nil
	}
	if n--; n > uint64(len(d.rest)) {
		*d = decoder{bad: true}
		return nil
	}
	s := d.rest[:n:n]
	d.rest = d.rest[n:]
	return s
}

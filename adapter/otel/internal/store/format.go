package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/tidemark/tidemark/wal"
)

const (
	magic   = "otel/"
	version = "1\x00"
)

// ErrForeign means that the directory has another kind of log.
var ErrForeign = errors.New("the log was not written by this storage extension")

type recordKind uint64

const (
	itemRecord recordKind = iota + 1
	valueRecord
	deleteRecord
	snapshotRecord
)

// record is a decoded record of the log.
type record struct {
	kind     recordKind
	after    mark // the stamp, and the LSN of the next record
	replaced run
	key      string
	value    []byte
}

func (r record) size() uint64 { return uint64(len(r.key) + len(r.value)) }

func (r record) before() mark {
	if r.kind == itemRecord {
		return mark{r.after.key - 1, r.after.total - r.size(), r.after.lsn - 1}
	}
	return mark{r.after.key, r.after.total, r.after.lsn - 1}
}

// Number returns the number of a numbered key.
func Number(key string) (n uint64, ok bool) {
	if key == "" || key[0] > '9' || key[0] == '0' && key != "0" {
		return 0, false
	}
	n, err := strconv.ParseUint(key, 10, 63)
	if err != nil {
		return 0, false
	}
	return n, true
}

func isNumbered(key string) bool {
	_, ok := Number(key)
	return ok
}

func encodeMeta(snapshot wal.LSN) []byte {
	return appendNumbers([]byte(magic+version), uint64(snapshot))
}

// decodeMeta returns 0 for a log without a meta.
func decodeMeta(meta []byte) (snapshot wal.LSN, err error) {
	if meta == nil {
		return 0, nil
	}
	rest, ok := bytes.CutPrefix(meta, []byte(magic))
	if !ok {
		return 0, ErrForeign
	}
	rest, ok = bytes.CutPrefix(rest, []byte(version))
	if !ok {
		return 0, fmt.Errorf("%w: the meta begins with %.7q, want %q", wal.ErrVersion, meta, magic+version)
	}
	d := decoder{rest: rest}
	snapshot = wal.LSN(d.number())
	return snapshot, d.err
}

// appendHead appends all of r but its value.
func (r record) appendHead(b []byte) []byte {
	b = appendNumbers(b, uint64(r.kind), r.after.key, r.after.total)
	return appendString(appendRun(b, r.replaced), r.key)
}

// decodeRecord returns a record whose value is a part of data.
func decodeRecord(lsn wal.LSN, data []byte) (record, error) {
	d := decoder{rest: data}
	r := record{kind: recordKind(d.number()), after: mark{d.number(), d.number(), lsn + 1}, replaced: d.run(), key: d.string()}
	r.value = d.rest
	valid := d.err == nil && r.kind >= itemRecord && r.kind <= snapshotRecord
	if valid && r.kind == itemRecord {
		n, ok := Number(r.key)
		valid = ok && n+1 == r.after.key && r.size() <= r.after.total
	}
	if !valid {
		return record{}, fmt.Errorf("record %d: %w", lsn, ErrForeign)
	}
	return r, nil
}

func encodeIndex(x *index) []byte {
	b := appendNumbers(nil, uint64(len(x.runs)))
	for _, r := range x.runs {
		b = appendRun(b, r)
	}
	for key, e := range x.entries {
		b = appendNumbers(appendString(b, key), uint64(e.lsn), e.size)
	}
	return b
}

func decodeIndex(snapshot record) (*index, error) {
	x := newIndex(snapshot.after)
	d := decoder{rest: snapshot.value}
	for n := d.number(); n > 0 && d.err == nil; n-- {
		x.addRun(d.run())
	}
	for len(d.rest) > 0 && d.err == nil {
		x.addEntry(d.string(), entry{wal.LSN(d.number()), d.number()})
	}
	return x, d.err
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendString(b []byte, s string) []byte { return append(appendNumbers(b, uint64(len(s))), s...) }

func appendRun(b []byte, r run) []byte {
	return appendNumbers(b, r.from.key, r.from.total, uint64(r.from.lsn), r.to.key, r.to.total, uint64(r.to.lsn))
}

// decoder reads fields from the front of rest. Its error is sticky.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.err = ErrForeign
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) string() string {
	size := d.number()
	if size > uint64(len(d.rest)) {
		d.err = ErrForeign
		return ""
	}
	s := string(d.rest[:size])
	d.rest = d.rest[size:]
	return s
}

func (d *decoder) mark() mark { return mark{d.number(), d.number(), wal.LSN(d.number())} }

func (d *decoder) run() run {
	r := run{d.mark(), d.mark()}
	if r.from.key > r.to.key || r.from.total > r.to.total || r.from.lsn > r.to.lsn {
		d.err = ErrForeign
	}
	return r
}

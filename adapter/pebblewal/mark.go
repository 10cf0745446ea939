package pebblewal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/wal"
)

const (
	family = "pebblewal/"
	magic  = family + "1\n"
)

// ID is the random identity of a database. Its checkpoints and replicas have the same one, until they are
// opened for writes of their own.
type ID [16]byte

// meta returns the meta of the log of that database.
func (id ID) meta() []byte { return append([]byte(magic), id[:]...) }

// idOf returns the ID in the meta of the log. It is zero if the log has neither meta nor records.
func idOf(log *wal.Log) (ID, error) {
	meta := log.Meta()
	first, last := log.Bounds()
	id, ours := bytes.CutPrefix(meta, []byte(magic))
	switch {
	case len(meta) == 0 && first > last:
		return ID{}, nil
	case ours && len(id) == len(ID{}):
		return ID(id), nil
	case !ours && bytes.HasPrefix(meta, []byte(family)):
		return ID{}, fmt.Errorf("%w: the meta of the log begins with %.16q, want %q", wal.ErrVersion, meta, magic)
	}
	return ID{}, fmt.Errorf("%w: the log has %d records, and its meta begins with %.32q, want %q",
		ErrForeign, last+1-first, meta, magic)
}

// A mark is the value of the applied key. It is the last entry of each batch that Pebble gets. This
// guarantees that every flush has the mark of exactly its data, even after a DeleteRange.
type mark struct {
	id      ID
	applied wal.LSN // Pebble has the batches up to this one, and no later one
	durable wal.LSN // the log was durable up to here; at most applied

	// loose says that no log has a later batch. Only then may Pebble get another log without a loss.
	loose bool
}

const markSize = len(magic) + len(ID{}) + 8 + 8 + 1

func (m mark) append(b []byte) []byte {
	b = append(append(b, magic...), m.id[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.applied))
	b = binary.LittleEndian.AppendUint64(b, uint64(m.durable))
	if m.loose {
		return append(b, 1)
	}
	return append(b, 0)
}

func parseMark(value []byte) (mark, error) {
	b, ok := bytes.CutPrefix(value, []byte(magic))
	if !ok || len(value) != markSize {
		return mark{}, fmt.Errorf("%w: Options.AppliedKey has other data, %.32q", ErrMismatch, value)
	}
	return mark{
		id:      ID(b),
		applied: wal.LSN(binary.LittleEndian.Uint64(b[16:])),
		durable: wal.LSN(binary.LittleEndian.Uint64(b[24:])),
		loose:   b[32] == 1,
	}, nil
}

// flushedMark returns the mark in Pebble's tables, or the zero mark if they have none.
func (db *DB) flushedMark() (m mark, err error) {
	key := db.opts.AppliedKey
	it, err := db.pebble.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err != nil {
		return mark{}, err
	}
	if it.SeekGE(key) && db.opts.Pebble.Comparer.Equal(it.Key(), key) {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			m, err = parseMark(value)
		}
	}
	return m, errors.Join(err, it.Close())
}

// splitAtMark returns the caller's policy, which may be nil, and also ends each table before the
// applied key. Otherwise the last table of each flush overlaps all later, higher keys.
func (db *DB) splitAtMark(callers pebble.SpanPolicyFunc) pebble.SpanPolicyFunc {
	key, compare := db.opts.AppliedKey, db.opts.Pebble.Comparer.Compare
	return func(start []byte) (policy pebble.SpanPolicy, end []byte, err error) {
		if callers != nil {
			policy, end, err = callers(start)
		}
		if compare(start, key) < 0 && (len(end) == 0 || compare(key, end) < 0) {
			end = key
		}
		return policy, end, err
	}
}

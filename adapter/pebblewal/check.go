package pebblewal

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

var errMalformed = errors.New("malformed or cut short")

// check returns ErrInvalidBatch unless Pebble can apply and flush the batch. Pebble answers most
// bad batches with a panic or an exit. Once such a batch is in the log, every Open would too.
func (db *DB) check(repr []byte) error {
	header, ok := batchrepr.ReadHeader(repr)
	if !ok {
		return fmt.Errorf("%w: %d bytes, want at least %d", ErrInvalidBatch, len(repr), batchrepr.HeaderLen)
	}
	var n uint32
	for f := (fields{rest: repr[batchrepr.HeaderLen:]}); len(f.rest) > 0; {
		off, kind := len(repr)-len(f.rest), pebble.InternalKeyKind(f.rest[0])
		f.rest = f.rest[1:]
		if err := db.checkEntry(kind, &f); err != nil {
			return fmt.Errorf("%w: entry at byte %d: %w", ErrInvalidBatch, off, err)
		}
		if kind != pebble.InternalKeyKindLogData {
			n++
		}
	}
	if n != header.Count {
		return fmt.Errorf("%w: %d entries, and its header says %d", ErrInvalidBatch, n, header.Count)
	}
	return nil
}

// checkEntry reads one entry from f.
func (db *DB) checkEntry(kind pebble.InternalKeyKind, f *fields) error {
	key := f.next()
	var value []byte
	switch kind {
	case pebble.InternalKeyKindDelete, pebble.InternalKeyKindSingleDelete, pebble.InternalKeyKindLogData:
	default:
		value = f.next()
	}
	if f.bad {
		return errMalformed
	}
	switch kind {
	case pebble.InternalKeyKindLogData:
		return nil
	case pebble.InternalKeyKindSet, pebble.InternalKeyKindMerge,
		pebble.InternalKeyKindDelete, pebble.InternalKeyKindSingleDelete:
		return db.checkPoint(key)
	case pebble.InternalKeyKindDeleteSized:
		if got, want := db.pebble.FormatMajorVersion(), pebble.FormatDeleteSizedAndObsolete; got < want {
			return fmt.Errorf("DeleteSized needs FormatMajorVersion %d, and the database has %d", want, got)
		}
		if _, n := binary.Uvarint(value); n != len(value) {
			return errMalformed
		}
		return db.checkPoint(key)
	case pebble.InternalKeyKindRangeDelete:
		return db.checkRange(key, value)
	case pebble.InternalKeyKindRangeKeySet, pebble.InternalKeyKindRangeKeyUnset, pebble.InternalKeyKindRangeKeyDelete:
		return db.checkRangeKey(kind, key, value)
	}
	return fmt.Errorf("unsupported kind %d", uint8(kind))
}

func (db *DB) checkPoint(key []byte) error {
	c := db.opts.Pebble.Comparer
	if err := c.ValidateKey.Validate(key); err != nil {
		return err
	}
	if c.Equal(key, db.opts.AppliedKey) {
		return fmt.Errorf("the key %q is reserved: see Options.AppliedKey", key)
	}
	return nil
}

func (db *DB) checkRange(start, end []byte) error {
	c := db.opts.Pebble.Comparer
	if err := errors.Join(c.ValidateKey.Validate(start), c.ValidateKey.Validate(end)); err != nil {
		return err
	}
	if c.Compare(start, end) > 0 {
		return fmt.Errorf("the range starts at %q, after its end %q", start, end)
	}
	return nil
}

func (db *DB) checkRangeKey(kind pebble.InternalKeyKind, start, value []byte) error {
	end := value
	if kind != pebble.InternalKeyKindRangeKeyDelete {
		f := fields{rest: value}
		end = f.next()
		for more := true; more; more = len(f.rest) > 0 {
			f.next() // a suffix
			if kind == pebble.InternalKeyKindRangeKeySet {
				f.next() // its value
			}
		}
		if f.bad {
			return errMalformed
		}
	}
	if err := db.checkRange(start, end); err != nil {
		return err
	}
	if len(start) == 0 { // Pebble takes it, and breaks an invariant when it reads it from a table
		return errors.New("a range key must not start at the empty key")
	}
	if split := db.opts.Pebble.Comparer.Split; split(start) != len(start) || split(end) != len(end) {
		return fmt.Errorf("the bounds of a range key, %q and %q, must have no suffix", start, end)
	}
	return nil
}

// fields reads strings that each follow their length. It replaces batchrepr.Reader, which reads
// past the end of a batch that is cut short.
type fields struct {
	rest []byte
	bad  bool // a string was incomplete
}

func (f *fields) next() []byte {
	size, n := binary.Uvarint(f.rest)
	if n <= 0 || n > binary.MaxVarintLen32 || size > uint64(len(f.rest)-n) {
		*f = fields{bad: true}
		return nil
	}
	s := f.rest[n:][:size]
	f.rest = f.rest[n+len(s):]
	return s
}

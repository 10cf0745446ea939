package hashiraft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// termKey is the key under which raft stores its term.
const termKey = "CurrentTerm"

// Set gives key the value, and returns once that is durable. It copies both. A nil value removes
// the key.
//
// Each change writes all keys and values again. Together they have at most [wal.MaxMetaSize] bytes.
// Above that the error is [wal.ErrTooLarge]. Raft itself needs about 100 bytes. The other errors
// are those of [wal.Log.AppendBatch].
func (s *Store) Set(key, value []byte) (err error) {
	defer wrap(&err, fmt.Sprintf("set %.64q", key))
	s.write.Lock()
	defer s.write.Unlock()
	if err := s.log.Err(); errors.Is(err, wal.ErrFailed) || errors.Is(err, wal.ErrClosed) {
		return err
	}
	meta := withKey(s.log.Meta(), key, value)
	if bytes.Equal(meta, s.log.Meta()) && !s.write.uncertain {
		return nil // NewRaft sets the term that it has read, and would panic on a full disk
	}
	defer s.log.dropOldMetas()
	return s.setMeta(meta)
}

// setMeta requires write.
func (s *Store) setMeta(meta []byte) error {
	s.log.nextBatch().SetMeta(meta)
	err := s.log.appendBatch()
	if err == nil || errors.Is(err, wal.ErrUnknownOutcome) {
		s.write.uncertain = err != nil
	}
	return err
}

// Get returns a copy of the value of key. If the key is absent, it returns nil and no error.
func (s *Store) Get(key []byte) ([]byte, error) {
	meta := s.log.Meta()
	_, err := s.shown()
	if err == nil && meta == nil { // a deleted stream must not look like a node that has never voted
		err = s.log.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("hashiraft: get %.64q: %w", key, err)
	}
	_, value, _ := cutKey(meta, key)
	return bytes.Clone(value), nil
}

// SetUint64 is [Store.Set] with the 8 bytes of value in big-endian order.
func (s *Store) SetUint64(key []byte, value uint64) error { return s.Set(key, uint64Bytes(value)) }

func uint64Bytes(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// GetUint64 returns the number that SetUint64 has stored. If the key is absent, it returns 0 and no
// error.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	switch {
	case value == nil:
		return 0, err
	case len(value) != 8:
		return 0, fmt.Errorf("hashiraft: get %.64q as a uint64: the value has %d bytes, want 8", key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

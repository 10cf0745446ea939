package judge

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// Sequence checks the records that one reader gets, while a writer changes the log. It needs no
// report, so it works in any process.
type Sequence struct {
	Next wal.LSN // of the record that must come next

	previous ID // the operation of the last record; 0: none was read
}

// Check returns an error unless r is intact, has the next LSN, and belongs after the previous
// record. The first record of an operation shows the last point only with an [Op.After].
func (s *Sequence) Check(r wal.Record) error {
	if r.LSN != s.Next {
		return fmt.Errorf("the reader got LSN %d, want %d", r.LSN, s.Next)
	}
	rec, after, err := parse(r.LSN, r.Data)
	if err != nil {
		return err
	}
	if s.previous != 0 && after != 0 && after != s.previous {
		return fmt.Errorf("LSN %d: record %v follows operation %x, but was read after operation %x", r.LSN, rec, after, s.previous)
	}
	s.Next++
	s.previous = rec.ID
	return nil
}

// CheckRecord returns an error unless data is an intact record that may have this LSN.
func CheckRecord(lsn wal.LSN, data []byte) error {
	_, _, err := parse(lsn, data)
	return err
}

// Overtaken reports whether a reader of a healthy log may get err because of a truncation or a Close.
func Overtaken(err error) bool {
	return errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrRewound) ||
		errors.Is(err, wal.ErrNotFound) || errors.Is(err, wal.ErrClosed)
}

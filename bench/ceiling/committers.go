package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/tidemark/tidemark/bench/internal/minimal"
	"github.com/tidemark/tidemark/wal"
)

// committer makes records durable. See [minimal.Commit] for its methods.
type committer interface {
	Expect(goroutines int)
	Append(record []byte) error
	Leave() error
	io.Closer
}

// truncater is a committer that drops its old records.
type truncater interface{ truncate() error }

func openMinimal(dir string, size int64) (committer, error) { return minimal.OnOneFile(dir, size) }

// formatted is the ceiling: a minimal commit in the format of the log.
// A truncation syncs one page of a file, and holds up no append.
type formatted struct {
	*minimal.Commit
	front *os.File
}

func openFormatted(dir string, size int64) (committer, error) {
	front, err := os.Create(filepath.Join(dir, "front"))
	if err != nil {
		return nil, err
	}
	commit, err := minimal.OnSegments(dir, size, minimal.Recycled)
	if err != nil {
		return nil, errors.Join(err, front.Close())
	}
	return formatted{commit, front}, nil
}

func (f formatted) truncate() error {
	if _, err := f.front.WriteAt(make([]byte, 4<<10), 0); err != nil {
		return err
	}
	return minimal.SyncData(f.front)
}

func (f formatted) Close() error { return errors.Join(f.Commit.Close(), f.front.Close()) }

// truncated is a log that keeps about one segment of records.
type truncated struct {
	*wal.Log
	keep wal.LSN
}

func openTruncated(dir string, segmentSize int64) (committer, error) {
	log, err := wal.Open(dir, &wal.Options{SegmentSize: segmentSize})
	if err != nil {
		return nil, err
	}
	return &truncated{Log: log, keep: wal.LSN(segmentSize / recordSize)}, nil
}

func (t *truncated) Expect(int)   {}
func (t *truncated) Leave() error { return nil }

func (t *truncated) Append(record []byte) error {
	_, err := t.Log.Append(record)
	return err
}

func (t *truncated) truncate() error { return t.TruncateFront(max(t.LastLSN(), t.keep) - t.keep + 1) }

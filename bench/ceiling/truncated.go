package main

import (
	"errors"
	"time"

	"github.com/tidemark/tidemark/wal"
)

const truncateEvery = 20 * time.Millisecond

// truncated is a log that keeps about one segment of records.
type truncated struct {
	*wal.Log
	keep wal.LSN

	stop  chan struct{}
	ended chan error
}

// openTruncated returns a log that already recycles its files.
func openTruncated(dir string, segmentSize int64) (*truncated, error) {
	log, err := wal.Open(dir, &wal.Options{SegmentSize: segmentSize})
	if err != nil {
		return nil, err
	}
	t := &truncated{Log: log, keep: wal.LSN(segmentSize / recordSize)}
	for t.LastLSN() < 5*t.keep {
		if _, err := rate(t, 256, 5*truncateEvery); err != nil {
			return nil, errors.Join(err, log.Close())
		}
	}
	return t, nil
}

func (t *truncated) begin(int) {
	t.stop = make(chan struct{})
	t.ended = make(chan error)
	go func() { t.ended <- t.truncate() }()
}

func (t *truncated) truncate() error {
	for {
		select {
		case <-t.stop:
			return nil
		case <-time.After(truncateEvery):
		}
		first := max(t.LastLSN(), t.keep) - t.keep + 1
		if err := t.TruncateFront(first); err != nil {
			return err
		}
	}
}

func (t *truncated) append(record []byte) error {
	_, err := t.Append(record)
	return err
}

func (t *truncated) end() error {
	close(t.stop)
	return <-t.ended
}

package main

import (
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// logLoad appends one batch in each round. It also rotates, truncates, recycles files and reopens.
type logLoad struct {
	unsynced bool // acknowledges without a sync, so the checks must find a loss
}

const (
	batchSize     = 3
	kept          = 30 // records that no truncation drops
	truncateEvery = 7  // rounds
	reopenEvery   = 45
)

func (l logLoad) open(dir string) (*wal.Log, error) {
	options := &wal.Options{SegmentSize: 64 << 10}
	if l.unsynced {
		options.Sync = wal.SyncNone
	}
	return wal.Open(dir, options)
}

func (l logLoad) work(dir string, rounds int, acknowledge func(int) error) error {
	for first := 1; first <= rounds; first += reopenEvery {
		if err := l.session(dir, first, min(rounds, first+reopenEvery-1), acknowledge); err != nil {
			return err
		}
	}
	return nil
}

func (l logLoad) session(dir string, first, last int, acknowledge func(int) error) error {
	log, err := l.open(dir)
	if err != nil {
		return err
	}
	for round := first; round <= last; round++ {
		var batch wal.Batch
		for i := range batchSize {
			batch.Add([]byte(value(0, (round-1)*batchSize+i+1)))
		}
		if _, err := log.AppendBatch(&batch); err != nil {
			return err
		}
		if err := acknowledge(round); err != nil {
			return err
		}
		if front := round*batchSize - kept; round%truncateEvery == 0 && front > 0 {
			if err := log.TruncateFront(wal.LSN(front)); err != nil {
				return err
			}
		}
	}
	return log.Close()
}

func (l logLoad) check(dir string, acknowledged int) error {
	log, err := l.open(dir)
	if err != nil {
		return err
	}
	first := int(log.FirstLSN())
	last := 0
	for record, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return err
		}
		last = int(record.LSN)
		if string(record.Data) != value(0, last) {
			return fmt.Errorf("record %d is wrong", last)
		}
	}
	if last < acknowledged*batchSize || last%batchSize != 0 || first > max(1, last-kept) {
		return fmt.Errorf("lost records: the log has %d to %d, and %d were acknowledged", first, last, acknowledged*batchSize)
	}
	if _, err := log.Append([]byte("more")); err != nil {
		return err
	}
	return log.Close()
}

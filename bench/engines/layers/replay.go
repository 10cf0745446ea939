package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

const batchSize = 256 << 10 // bytes

// replay compares Open with wal.Open and a scan, from the page cache. The machine's own log can only be opened read-only,
// which saves the syncs of a recovery. So a plain log has the same records, and is opened for writing.
func (p plan) replay() error {
	for _, size := range []int{recordSize, 4096} {
		if err := p.inNewDir(func(p plan) error { return p.replayRecords(size) }); err != nil {
			return err
		}
	}
	return nil
}

func (p plan) replayRecords(size int) error {
	own, plain := filepath.Join(p.dir, "machine"), filepath.Join(p.dir, "plain")
	batches := max(p.size/4/batchSize, 1)
	if err := fillBoth(own, plain, batches, slices.Collect(slices.Chunk(noise[:batchSize], size))); err != nil {
		return err
	}
	turn := func(rates *series, read func() (io.Closer, int64, error)) func() error {
		return func() error {
			start := time.Now()
			log, bytes, err := read()
			if err != nil {
				return err
			}
			rates.add(float64(bytes) / (1 << 20) / time.Since(start).Seconds())
			if bytes != batches*batchSize {
				err = fmt.Errorf("read %d bytes, want %d", bytes, batches*batchSize)
			}
			return errors.Join(err, log.Close())
		}
	}
	var replayed, ofOwn, ofPlain series
	err := p.interleave(
		turn(&replayed, func() (io.Closer, int64, error) { return openAndReplay(own) }),
		turn(&ofOwn, func() (io.Closer, int64, error) { return openAndScan(own, &wal.Options{ReadOnly: true}) }),
		turn(&ofPlain, func() (io.Closer, int64, error) { return openAndScan(plain, nil) }),
	)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("MiB/s, records of %d bytes: Open, ", size)
	p.compare(name+"read-only scan of its log", replayed, ofOwn, atLeast(0.8))
	p.compare(name+"scan of a plain log", replayed, ofPlain, atLeast(0.8))
	return nil
}

// fillBoth gives a machine and a plain log the same batches.
func fillBoth(own, plain string, batches int64, records [][]byte) (err error) {
	m, err := openHollow(own, 0, &machine.Options{SaveAfter: never})
	if err != nil {
		return err
	}
	defer closeInto(&err, m)
	log, err := wal.Open(plain, nil)
	if err != nil {
		return err
	}
	defer closeInto(&err, log)
	for range batches {
		if _, err := m.DoBatch(context.Background(), records...); err != nil {
			return err
		}
		var b wal.Batch
		for _, r := range records {
			b.Add(r)
		}
		if _, err := log.AppendBatch(&b); err != nil {
			return err
		}
	}
	return nil
}

func openAndReplay(dir string) (_ io.Closer, bytes int64, err error) {
	m, err := openHollow(dir, 0, &machine.Options{SaveAfter: never})
	if err != nil {
		return nil, 0, err
	}
	err = m.View(func(s *hollow) { bytes = s.applied })
	return m, bytes, err
}

func openAndScan(dir string, o *wal.Options) (_ io.Closer, bytes int64, err error) {
	log, err := wal.Open(dir, o)
	if err != nil {
		return nil, 0, err
	}
	for r, err := range log.Records(log.FirstLSN()) {
		if err != nil {
			return nil, 0, errors.Join(err, log.Close())
		}
		bytes += int64(len(r.Data))
	}
	return log, bytes, nil
}

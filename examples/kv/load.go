package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// checkFiles returns an error unless all files can be opened.
func checkFiles(names []string) error {
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		info, err := f.Stat()
		_ = f.Close() // nothing was written
		if err != nil {
			return err
		}
		if info.IsDir() {
			return fmt.Errorf("%s is a directory, want a file of lines", name)
		}
	}
	return nil
}

// maxLine is the longest line that load accepts, in bytes.
const maxLine = wal.DefaultMaxRecordSize / 2

// batchSize is the number of bytes that load reads at once, and of records that it puts with one sync.
const batchSize = 1 << 20

// load puts each line of the files, in order.
func (c *command) load(ctx context.Context, s engine.Store) error {
	start, lines := time.Now(), 0
	for _, name := range c.args {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		n, err := loadLines(ctx, s, name, f)
		_ = f.Close() // nothing was written
		if err != nil {
			return err
		}
		lines += n
	}
	_, err := fmt.Fprintf(c.stdout, "%d lines of %d files in %.1f s\n", lines, len(c.args), time.Since(start).Seconds())
	return err
}

func loadLines(ctx context.Context, s engine.Store, name string, r io.Reader) (int, error) {
	var batch [][]byte
	loaded, size := 0, 0
	commit := func() error {
		results, err := s.DoBatch(ctx, batch...)
		loaded += len(results)
		batch, size = nil, 0
		return err
	}
	scanner := bufio.NewScanner(r)
	scanner.Buffer(make([]byte, batchSize), maxLine)
	buffered := false // the scanner has another line, and need not wait for a pipe
	scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, atEOF)
		buffered = bytes.IndexByte(data[n:], '\n') >= 0
		return n, line, err
	})
	var err error
	for err == nil && scanner.Scan() {
		key := fmt.Sprintf("%s:%07d", name, loaded+len(batch)+1) // the padding sorts the keys like the lines
		record := engine.Op{Kind: engine.Put, Key: key, Value: scanner.Text()}.Record()
		batch = append(batch, record)
		size += len(record)
		if size >= batchSize || !buffered {
			err = commit()
		}
	}
	if err := cmp.Or(err, scanner.Err()); err != nil {
		return loaded, fmt.Errorf("%s: line %d: %w", name, loaded+1, err)
	}
	return loaded, nil
}

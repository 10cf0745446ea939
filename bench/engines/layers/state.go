package main

import (
	"crypto/rand"
	"fmt"
	"io"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

const (
	recordSize = 256     // bytes
	never      = 1 << 50 // as Options.SaveAfter
)

// noise is the content of all records, snapshots and plain files.
var noise = func() []byte {
	b := make([]byte, 1<<20)
	rand.Read(b)
	return b
}()

func writeNoise(w io.Writer, size int64) error {
	for size > 0 {
		n, err := w.Write(noise[:min(size, int64(len(noise)))])
		if err != nil {
			return err
		}
		size -= int64(n)
	}
	return nil
}

// hollow is a state with a snapshot of any size. It keeps no data, so the measured time and memory are the machine's.
type hollow struct {
	size    int64 // bytes of the snapshot
	applied int64 // bytes of records since Open
}

func openHollow(dir string, size int64, o *machine.Options) (*machine.Machine[*hollow, int64], error) {
	return machine.Open(dir, func() *hollow { return &hollow{size: size} }, o)
}

func (s *hollow) Apply(_ wal.LSN, record []byte) int64 {
	s.applied += int64(len(record))
	return s.applied
}

func (s *hollow) Snapshot() func(io.Writer) error {
	return func(w io.Writer) error { return writeNoise(w, s.size) }
}

func (s *hollow) Restore(r io.Reader) error {
	size, err := io.Copy(io.Discard, r)
	if err == nil && size != s.size {
		return fmt.Errorf("the snapshot has %d bytes, want %d", size, s.size)
	}
	return err
}

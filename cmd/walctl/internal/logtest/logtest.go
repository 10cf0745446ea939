// Package logtest makes small logs in memory, and damages them, for the tests of walctl's packages.
package logtest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Dir is the directory of the log on a [Disk].
const Dir = "log"

// Disk is a file system in memory. A method that cannot do its work fails the test.
type Disk struct {
	*memfs.Mem
	t testing.TB
}

// ThreeSegments returns a disk with a closed log. Its segments 1 to 3 have two records each, "record 1" to "record 6".
func ThreeSegments(t testing.TB) Disk {
	d := Disk{memfs.NewMem(), t}
	l, err := wal.Open(Dir, &wal.Options{FS: d, SegmentSize: 8 << 10})
	d.check(err)
	for lsn := 1; lsn <= 6; lsn++ {
		_, err := l.Append(data(lsn))
		d.check(err)
		if lsn == 2 || lsn == 4 {
			d.check(l.Rotate())
		}
	}
	d.check(l.Close())
	return d
}

func data(lsn int) []byte { return fmt.Appendf(nil, "record %d", lsn) }

// FlipBit flips one bit in a record.
func (d Disk) FlipBit(lsn int) { d.overwrite(lsn, "s") }

// Spoil changes too many bits of a record to find them again.
func (d Disk) Spoil(lsn int) { d.overwrite(lsn, "XXXX") }

func (d Disk) overwrite(lsn int, start string) {
	path := segment.Path(Dir, uint64(lsn+1)/2)
	file, err := d.Open(path, vfs.ReadWrite)
	d.check(err)
	defer file.Close()
	_, err = file.WriteAt([]byte(start), int64(bytes.Index(d.Bytes(path), data(lsn))))
	d.check(err)
}

// RemoveSegment removes the file of a segment.
func (d Disk) RemoveSegment(id uint64) { d.check(d.Remove(segment.Path(Dir, id))) }

// Bytes returns the content of a file.
func (d Disk) Bytes(path string) []byte {
	file, err := d.Open(path, vfs.ReadOnly)
	d.check(err)
	defer file.Close()
	b, err := io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt64))
	d.check(err)
	return b
}

// CopyTo copies the files of the log to a new directory.
func (d Disk) CopyTo(dir string) {
	d.check(d.Mkdir(dir))
	names, err := d.List(Dir)
	d.check(err)
	for _, name := range names {
		file, err := d.Create(filepath.Join(dir, name))
		d.check(err)
		_, err = file.WriteAt(d.Bytes(filepath.Join(Dir, name)), 0)
		d.check(errors.Join(err, file.Close()))
	}
}

// Records returns the numbers in the records that a program reads in dir, such as "1 2 4".
func (d Disk) Records(dir string) string {
	l, err := wal.Open(dir, &wal.Options{FS: d, ReadOnly: true})
	d.check(err)
	defer l.Close()
	var numbers []string
	for r, err := range l.Records(l.FirstLSN()) {
		d.check(err)
		numbers = append(numbers, strings.TrimPrefix(string(r.Data), "record "))
	}
	return strings.Join(numbers, " ")
}

func (d Disk) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

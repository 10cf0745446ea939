package combined

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file has the engine that the machines run. Its state is a view, so the oracle judges it as it judges a log.

// dropPrefix begins the record of a TruncateFront. It is the magic of the machine's own records, so it must be escaped.
const dropPrefix = "\xffTMSTATE"

// recordsOf returns the batch for an Append or a TruncateFront.
func recordsOf(o oracle.Op) (records [][]byte) {
	if o.Kind == oracle.TruncateFront {
		return [][]byte{fmt.Appendf(nil, "%s%d", dropPrefix, o.LSN)}
	}
	for _, data := range o.Data {
		records = append(records, []byte(data))
	}
	return records
}

// applied returns v after the records. The meta is a chain of the hashes of all records so far. It reveals a lost,
// doubled or reordered record even after a TruncateFront.
func applied(v oracle.View, records ...[]byte) oracle.View {
	for _, record := range records {
		v = v.WithMeta(fmt.Sprintf("%x", segment.Hash(append([]byte(v.Meta), record...))))
		if number, drops := strings.CutPrefix(string(record), dropPrefix); drops {
			first, _ := strconv.ParseUint(number, 10, 64) // the meta reveals wrong bytes
			v = v.TruncateFront(wal.LSN(first))
		} else {
			v = v.Append(string(record))
		}
	}
	return v
}

// saves is shared by the engines of a program.
type saves struct {
	fail        atomic.Bool
	interleaved atomic.Bool // a record was applied between two chunks
}

var errSave = errors.New("the save fails on purpose")

// state is a machine.State. The result of a record is the state after it.
type state struct {
	view   oracle.View
	saves  *saves
	midway atomic.Bool // a snapshot has appended a chunk, and will append another one
}

func (s *state) now() oracle.View { return s.view }

func (s *state) Apply(_ wal.LSN, record []byte) oracle.View {
	if s.midway.Load() {
		s.saves.interleaved.Store(true)
	}
	s.view = applied(s.view, record)
	return s.view
}

func (s *state) Snapshot() func(io.Writer) error {
	v := s.view
	return func(w io.Writer) error {
		defer s.midway.Store(false)
		size, _ := fmt.Fprintf(w, "%d\n%s", v.First, v.Meta) // the machine must notice an error by itself
		for _, record := range v.Records {
			n, _ := io.WriteString(w, "\n"+record)
			size += n
			s.midway.Store(size > largestChunk)
			runtime.Gosched()
		}
		if s.saves.fail.Load() {
			return errSave
		}
		return nil
	}
}

func (s *state) Restore(r io.Reader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	lines := strings.Split(string(data), "\n")
	first, err := strconv.ParseUint(lines[0], 10, 64)
	s.view = oracle.View{First: wal.LSN(first), Meta: lines[1], HasMeta: lines[1] != "", Records: lines[2:]}
	return err
}

// version is a state that a store has saved.
type version struct {
	lsn  wal.LSN
	view oracle.View
}

// stored is a machine.Store. Its versions lie outside the disk, and survive every crash.
type stored struct {
	state
	at     Place
	loaded version
}

func (s *stored) Load() (wal.LSN, error) {
	s.view = s.loaded.view
	return s.loaded.lsn, nil
}

func (s *stored) Apply(lsn wal.LSN, record []byte) (oracle.View, error) {
	return s.state.Apply(lsn, record), nil
}

func (s *stored) Save(lsn wal.LSN) func() error {
	v := version{lsn, s.view}
	return func() error {
		runtime.Gosched()
		if s.saves.fail.Load() || s.at.Disk.Killed() || s.at.isCopy() {
			return errSave
		}
		*s.at.versions = append(*s.at.versions, v)
		return nil
	}
}

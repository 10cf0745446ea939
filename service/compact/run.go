package compact

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"sync"

	"github.com/tidemark/tidemark/wal"
)

// run is an open run. Its log is read-only, and so has no goroutine.
type run struct {
	Run
	dir string
	fs  wal.FS
	log *wal.Log

	rest Run // of a new run: the part that it leaves of the next one. Zero at the end of the runs

	// stops are the records at which the last loops have ended. The next loop most often begins there.
	stops struct {
		sync.Mutex
		at     [32]stop
		oldest int
	}
}

type stop struct {
	lsn         wal.LSN
	first, next uint64
}

// noLogger is for the logs of runs. Callers get their errors, and report them.
var noLogger = slog.New(slog.DiscardHandler)

func openRun(dir string, info Run, on wal.FS, codec *wal.Codec) (*run, error) {
	r := &run{Run: info, dir: filepath.Join(dir, info.Name), fs: on}
	var err error
	r.log, err = wal.Open(r.dir, &wal.Options{FS: on, Codec: codec, ReadOnly: true, Logger: noLogger})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damaged(r.dir, "the run with the positions from %d to %d is missing", r.First, r.End-1)
	} else if err != nil {
		return nil, err
	}
	first, last := r.log.Bounds()
	if err := info.Check(r.dir, r.log.Meta(), first, last); err != nil {
		r.log.Close()
		return nil, err
	}
	return r, nil
}

// Check returns [wal.ErrCorrupt] unless the log in dir, with that meta and those LSNs, is run r.
// [Open] calls it, and so may a tool that inspects a log.
func (r Run) Check(dir string, meta []byte, first, last wal.LSN) error {
	if string(meta) != r.Name || first > r.firstLSN() || last != r.Records {
		return damaged(dir, "it is run %.40q with the LSNs %d to %d, want its own name and %d to %d", meta, first, last, r.firstLSN(), r.Records)
	}
	return nil
}

func (r Run) firstLSN() wal.LSN { return r.Replaced + 1 }

func closeRuns(runs []*run) {
	for _, r := range runs {
		r.log.Close() // a read-only log has nothing to lose
	}
}

func appendRecord(dst []byte, r Record) []byte {
	for _, field := range [...]uint64{r.First, r.End - r.First, r.Next - r.End, uint64(r.cleaned)} {
		dst = binary.AppendUvarint(dst, field)
	}
	return append(dst, r.Data...)
}

// Decode decodes a record of the log of run r. The result shares the memory of the record. The error
// is [wal.ErrCorrupt]. Decode is for tools that inspect a log, which must skip the LSNs up to r.Replaced.
func (r Run) Decode(record wal.Record) (Record, error) {
	var fields [4]uint64
	data := record.Data
	for i := range fields {
		var size int
		if fields[i], size = binary.Uvarint(data); size <= 0 {
			return Record{}, damaged(r.Name, "LSN %d is not a record of a run", record.LSN)
		}
		data = data[size:]
	}
	first, count, gap, cleaned := fields[0], fields[1], fields[2], fields[3]
	if first < r.First || first > r.End || count == 0 || count > r.End-first || gap > r.End-first-count || cleaned > math.MaxInt64 {
		return Record{}, damaged(r.Name, "LSN %d has %d+%d positions from %d on, want %d to %d", record.LSN, count, gap, first, r.First, r.End-1)
	}
	return Record{First: first, End: first + count, Next: first + count + gap, Data: data, cleaned: cmp.Or(int64(cleaned), r.Cleaned)}, nil
}

// scan yields the records that end after from. It reports whether it has reached the end of the run.
func (r *run) scan(from uint64, yield func(Record) bool) (finished bool, err error) {
	lsn, err := r.seek(from)
	if err != nil {
		return false, err
	}
	for record, err := range r.log.Records(lsn) {
		if err != nil {
			return false, err
		}
		decoded, err := r.Decode(record)
		if err != nil {
			return false, err
		}
		if decoded.End > from && !yield(decoded) {
			r.stops.Lock()
			defer r.stops.Unlock()
			r.stops.at[r.stops.oldest] = stop{record.LSN, decoded.First, decoded.Next}
			r.stops.oldest = (r.stops.oldest + 1) % len(r.stops.at)
			return false, nil
		}
		lsn++
	}
	if lsn != r.Records+1 { // a read-only log follows its directory
		return false, cmp.Or(r.log.Err(), damaged(r.dir, "it ends at LSN %d, want %d", lsn-1, r.Records))
	}
	return true, nil
}

// seek returns an LSN at which to start a scan. All earlier records end at or before position.
func (r *run) seek(position uint64) (wal.LSN, error) {
	if position <= r.First {
		return r.firstLSN(), nil
	}
	r.stops.Lock()
	stops := r.stops.at
	r.stops.Unlock()
	for _, s := range stops {
		if s.first <= position && position <= s.next {
			return s.lsn, nil
		}
	}
	// Look for the record after the wanted one. Then damage right before the wanted one does no harm.
	lsn, _, err := bisect(r.firstLSN(), r.Records+1, r.reader(), func(record Record) (bool, error) { return record.First > position, nil })
	return max(lsn-1, r.firstLSN()), err
}

// reader returns a function that reads one record after another into the same buffer.
func (r *run) reader() func(wal.LSN) (Record, error) {
	var buffer []byte
	return func(lsn wal.LSN) (_ Record, err error) {
		if buffer, err = r.log.Read(lsn, buffer[:0]); err != nil {
			return Record{}, err
		}
		return r.Decode(wal.Record{LSN: lsn, Data: buffer})
	}
}

package compact

import (
	"errors"
	"iter"

	"github.com/tidemark/tidemark/wal"
)

// Records returns an iterator over the records, starting at position from. It reads the runs, and
// then the tail. The first record may begin before that position. The loop ends at the end of the
// tail. It skips positions that are trimmed, so from may be 0.
//
// The body of the loop may take any time, and call any method. If there is an error, the last step
// has it: [wal.ErrCorrupt], [wal.ErrClosed], an error of the Format, or one of the file system.
func (l *Log) Records(from uint64) iter.Seq2[Record, error] {
	return l.iterate(from, func(at *layout, from uint64, yield func(Record) bool) error {
		if finished, err := at.scan(from, yield); !finished {
			return err
		}
		return l.scanTail(at, from, yield)
	})
}

// Clean is like [Log.Records], but reads only the runs. The loop ends at the End that the manifest
// had when the loop began, or at a later End. It is for a caller that reads the tail by itself.
func (l *Log) Clean(from uint64) iter.Seq2[Record, error] {
	return l.iterate(from, func(at *layout, from uint64, yield func(Record) bool) error {
		_, err := at.scan(from, yield)
		return err
	})
}

// iterate calls scan. If a commit takes the files away, it goes on in the new layout.
func (l *Log) iterate(from uint64, scan func(at *layout, from uint64, yield func(Record) bool) error) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		next := from
		err := l.retry(func(at *layout) error {
			return scan(at, max(next, at.Start), func(r Record) bool {
				next = r.Next
				return yield(r, nil)
			})
		})
		if err != nil {
			yield(Record{}, err)
		}
	}
}

// retry calls read until it succeeds, or fails in a layout that is still the current one.
func (l *Log) retry(read func(*layout) error) error {
	for l.life.Err() == nil {
		at := l.now()
		if err := read(at); err == nil || l.now() == at {
			return err
		}
	}
	return wal.ErrClosed
}

// scan yields the records of the runs that end after from. It reports whether it has yielded all.
func (at *layout) scan(from uint64, yield func(Record) bool) (finished bool, err error) {
	for _, r := range at.open {
		if r.End > from {
			if finished, err := r.scan(from, yield); !finished {
				return false, err
			}
		}
	}
	return true, nil
}

func (l *Log) scanTail(at *layout, from uint64, yield func(Record) bool) (err error) {
	lsn := at.Tail
	if from > at.End {
		lsn, _, err = bisect(lsn, l.tail.LastLSN()+1, l.readTail, func(r Record) (bool, error) { return r.End > from, nil })
		if err != nil {
			return err
		}
	}
	for record, err := range l.tail.Records(lsn) {
		if err != nil {
			return err
		}
		r, err := l.span(record)
		if err != nil || r.End > max(from, r.First) && !yield(r) {
			return err
		}
	}
	return nil
}

func (l *Log) readTail(lsn wal.LSN) (Record, error) {
	data, err := l.tail.Read(lsn, nil)
	if err != nil {
		return Record{}, err
	}
	return l.span(wal.Record{LSN: lsn, Data: data})
}

func (l *Log) span(record wal.Record) (Record, error) {
	first, end, err := l.format.Span(record)
	return Record{First: first, End: end, Next: end, Data: record.Data}, err
}

// Search returns the End of the last record in the runs that does not match. If all records match,
// it returns the Start of the manifest. Once match is true, it must stay true along the log, as for
// a time. Search reads about log2(n) of n records. A damaged record counts as a match, unless a
// later one does not match.
func (l *Log) Search(match func(Record) (bool, error)) (position uint64, err error) {
	err = l.retry(func(at *layout) error {
		position = at.Start
		for _, r := range at.open {
			lsn, end, err := bisect(r.firstLSN(), r.Records+1, r.reader(), match)
			if err != nil {
				return err
			}
			if position = max(position, end); lsn <= r.Records {
				break
			}
		}
		return nil
	})
	return position, err
}

// bisect returns the LSN after the last record that does not match, and the End of that record. It
// looks from low up to high. It skips damaged records. Otherwise one damaged record would hide many
// intact ones.
func bisect(low, high wal.LSN, read func(wal.LSN) (Record, error), match func(Record) (bool, error)) (lsn wal.LSN, end uint64, err error) {
	for low < high {
		middle := low + (high-low)/2
		probe := middle
		r, err := read(probe)
		for step := wal.LSN(1); errors.Is(err, wal.ErrCorrupt) && probe < high-1; step *= 2 {
			probe = min(probe+step, high-1)
			r, err = read(probe)
		}
		matches := true
		if err == nil {
			matches, err = match(r)
		} else if errors.Is(err, wal.ErrCorrupt) {
			err = nil
		}
		switch {
		case err != nil:
			return 0, 0, err
		case matches:
			high = middle
		default:
			low, end = probe+1, r.End
		}
	}
	return low, end, nil
}

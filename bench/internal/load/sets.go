package load

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file has the targets with many logs. Each append goes to a random one.

// shape describes the streams of a set.
type shape struct {
	streams int
	idle    bool // every tenth stream keeps its first records, and gets no more
	keep    int  // a stream that reaches twice as many records drops the older half; 0: it drops none
	history int  // the set begins with so many times its live data written; 0: it begins empty
}

// target returns a set of that shape. Its options are the defaults, except for the segment size.
func (sh shape) target(name string) Target {
	reopen := func(dir string, o Options) (Log, error) {
		s, err := streams.Open(dir, &streams.Options{Log: wal.Options{SegmentSize: o.SegmentSize}})
		if err != nil {
			return nil, err
		}
		return &set{Set: s, shape: sh}, nil
	}
	return Target{Name: name, Reopen: reopen, Open: func(dir string, o Options) (Log, error) {
		l, err := reopen(dir, o)
		if err != nil {
			return nil, err
		}
		if err := l.(*set).create(); err != nil {
			return nil, errors.Join(err, l.Close())
		}
		return l, nil
	}}
}

type set struct {
	*streams.Set
	shape
	active []*streams.Stream
	batch  streams.Batch
}

// create creates the streams and writes their history. The streams differ in length, so they do not
// all drop records at the same time.
func (s *set) create() error {
	for i := 1; i <= s.streams; i++ {
		if s.batch.Create(fmt.Sprintf("shard-%08d", i), 1); i%batchLen == 0 || i == s.streams {
			if err := s.AppendBatch(&s.batch); err != nil {
				return err
			}
			s.batch.Reset()
		}
	}
	all := s.Streams()
	for i, st := range all {
		if !s.idle || i%10 != 0 {
			s.active = append(s.active, st)
		}
	}
	if s.history == 0 {
		return nil
	}
	var err error
	for n := 0; err == nil && n < 2*s.keep-1; n++ {
		err = s.appendToEach(all[max(0, n+1-s.keep)*len(all)/s.keep:], false)
	}
	for left := int64(s.history-1) * s.Stats().Records; err == nil && left > 0; left -= int64(len(s.active)) {
		err = s.appendToEach(s.active, true)
	}
	return err
}

// batchLen is how many streams one batch changes. Larger batches would leave larger buffers in the log.
const batchLen = 250

// appendToEach appends a record to each stream of list. With steady, each also drops its oldest one.
func (s *set) appendToEach(list []*streams.Stream, steady bool) error {
	data := poolOf(CommonSize)
	for some := range slices.Chunk(list, batchLen) {
		s.batch.Reset()
		for _, st := range some {
			part := s.batch.Stream(st)
			if part.Add(data); steady {
				part.TruncateFront(st.FirstLSN() + 1)
			}
		}
		if err := s.AppendBatch(&s.batch); err != nil {
			return err
		}
	}
	return nil
}

func (s *set) Append(data []byte) error {
	st := s.active[rand.IntN(len(s.active))]
	lsn, err := st.Append(data)
	if keep := wal.LSN(s.keep); err == nil && keep > 0 && lsn%keep == 0 {
		err = st.TruncateFront(lsn + 1 - keep)
	}
	return err
}

// errDescriptors leaves a target out.
var errDescriptors = errors.New("needs more descriptors")

// logEach returns n plain logs. Each has a record already, since the first append creates a file.
func logEach(name string, n int) Target {
	open := Tidemark("", wal.Options{}).Open
	return Target{Name: name, Open: func(dir string, o Options) (Log, error) {
		l := make(logs, n)
		err := l.each(func(i int) (err error) {
			if l[i], err = open(filepath.Join(dir, fmt.Sprint(i)), o); err != nil {
				return err
			}
			return l[i].Append(poolOf(CommonSize))
		})
		if errors.Is(err, syscall.EMFILE) {
			err = fmt.Errorf("%w: run ulimit -n %d", errDescriptors, 5*n)
		}
		if err != nil {
			_ = l.Close() // err is the one to report
			return nil, err
		}
		return l, nil
	}}
}

type logs []Log

// each calls do for the index of each log, on many goroutines.
func (l logs) each(do func(i int) error) error {
	_, err := clients(writers, func(c int, _ *samples) (err error) {
		for i := c; err == nil && i < len(l); i += writers {
			err = do(i)
		}
		return err
	})
	return err
}

func (l logs) Append(data []byte) error { return l[rand.IntN(len(l))].Append(data) }

func (l logs) Close() error {
	return l.each(func(i int) error {
		if l[i] == nil {
			return nil
		}
		return l[i].Close()
	})
}

package main

import (
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/wal"
)

// inLog appends the bytes of a step to a plain log, as one record. It checks nothing, and cannot find
// an entry again. So no store on this log can be faster.
type inLog struct {
	*wal.Log
	buffers sync.Pool
}

func openLog(dir string) (stepper, error) {
	l, err := wal.Open(dir, nil)
	return &inLog{l, sync.Pool{New: func() any { return new([]byte) }}}, err
}

func (l *inLog) step(saves []save) (err error) {
	buf := l.buffers.Get().(*[]byte)
	defer l.buffers.Put(buf)
	*buf = (*buf)[:0]
	for _, s := range saves {
		for _, m := range [...]proto.Message{s.entry, s.hard} {
			if *buf, err = (proto.MarshalOptions{}).MarshalAppend(*buf, m); err != nil {
				return err
			}
		}
	}
	_, err = l.Append(*buf)
	return err
}

func (*inLog) settle() error { return nil }

package judge

import (
	"bytes"
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// view is the contents of a log after Open.
type view struct {
	First   wal.LSN
	Records [][]byte // with the LSNs First, First+1, …
	Meta    []byte   // nil: never set
}

// Last returns the last LSN. It is First-1 if the log is empty.
func (v view) Last() wal.LSN { return v.First + wal.LSN(len(v.Records)) - 1 }

// read returns the contents of l.
func read(l *wal.Log) (view, error) {
	v := view{First: l.FirstLSN(), Meta: l.Meta()}
	last := l.LastLSN()
	for r, err := range l.Records(v.First) {
		if err != nil {
			return v, err
		}
		if want := v.Last() + 1; r.LSN != want {
			return v, fmt.Errorf("the record after LSN %d has LSN %d", want-1, r.LSN)
		}
		v.Records = append(v.Records, bytes.Clone(r.Data))
	}
	if v.Last() < last {
		return v, fmt.Errorf("the records end at LSN %d, but LastLSN is %d", v.Last(), last)
	}
	return v, nil
}

// state returns v as a State, without its meta.
func (v view) state() (State, error) {
	s := State{first: v.First, records: make([]Rec, len(v.Records))}
	for i, data := range v.Records {
		r, _, err := parse(v.First+wal.LSN(i), data)
		if err != nil {
			return s, err
		}
		s.records[i] = r
	}
	return s, nil
}

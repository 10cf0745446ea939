// Package compare compares the records, metas and batches of two logs.
package compare

import (
	"bytes"
	"fmt"
	"iter"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/segment"
)

// The kinds of difference.
const (
	OnlyA      = "only in A"
	OnlyB      = "only in B"
	OtherData  = "data"
	OtherMeta  = "meta"
	OtherBatch = "batches"
)

// Difference is the first record in which the logs differ.
type Difference struct {
	_    struct{}    `doc:"the first difference; this comes first, and only if there is one"`
	LSN  segment.LSN `json:"first_difference" doc:"number of the record"`
	Kind string      `json:"kind" doc:"see above"`
	A    []byte      `json:"a,omitzero" doc:"data of the record in A, or the meta, in base64; left out: there is none, or it is the same"`
	B    []byte      `json:"b,omitzero" doc:"the same in B"`
}

// Range is records in a row that differ in the same way.
type Range struct {
	_    struct{}       `doc:"a range of records that differ in the same way"`
	LSNs [2]segment.LSN `json:"differ" doc:"numbers of the first and the last one"`
	Kind string         `json:"kind" doc:"see above"`
}

// Result sums up a comparison.
type Result struct {
	Equal        bool
	Same, Differ int64 // records
	A, B         Log
}

// Log is what one of the two logs has.
type Log struct {
	Records [2]segment.LSN // the first and the last one; 0: there is none
	Damage  *logdir.Piece  // the first lost range; nil: there is none
}

// Report gets the differences while the logs are read. An error ends the comparison.
type Report struct {
	First func(Difference) error // its data is valid only during the call
	Range func(Range) error
}

// Logs compares two logs. Each has its pieces in the order of their LSNs, with plain data.
func Logs(a, b iter.Seq2[logdir.Piece, error], report Report) (Result, error) {
	nextA, stopA := iter.Pull2(a)
	defer stopA()
	nextB, stopB := iter.Pull2(b)
	defer stopB()
	c := comparer{report: report, a: side{name: "A", next: nextA}, b: side{name: "B", next: nextB}}
	err := c.run()
	return c.result, err
}

// side is one of the two logs.
type side struct {
	name string
	next func() (logdir.Piece, error, bool)

	logdir.Piece
	ended  bool
	meta   []byte // in force; nil: none was set
	unsure bool   // the log has lost something since meta, so another one may be in force
	seen   Log
}

// step moves to the next record. The pieces between two records only change the meta.
func (s *side) step() error {
	for !s.ended {
		p, err, ok := s.next()
		if err != nil {
			return fmt.Errorf("log %s: %w", s.name, err)
		}
		s.Piece = p
		s.ended = !ok
		switch {
		case !ok:
		case p.Kind == logdir.Meta:
			s.meta = append([]byte{}, p.Data...)
			s.unsure = false
		case p.Kind == logdir.Lost:
			s.unsure = true
			if s.seen.Damage == nil {
				lost := p
				s.seen.Damage = &lost
			}
		case p.Kind == logdir.Record:
			if s.seen.Records[0] == 0 {
				s.seen.Records[0] = p.LSN
			}
			s.seen.Records[1] = p.LSN
			return nil
		}
	}
	return nil
}

// comparer is the state of [Logs].
type comparer struct {
	report Report
	a, b   side
	result Result
	open   Range // is not reported yet; its kind is "" if there is none
}

func (c *comparer) run() error {
	a, b := &c.a, &c.b
	if err := a.step(); err != nil {
		return err
	}
	if err := b.step(); err != nil {
		return err
	}
	for !a.ended || !b.ended {
		lsn, kind := a.LSN, ""
		inA := !a.ended && (b.ended || a.LSN <= b.LSN)
		inB := !b.ended && (a.ended || b.LSN <= a.LSN)
		switch {
		case !inB:
			kind = OnlyA
		case !inA:
			lsn = b.LSN
			kind = OnlyB
		default:
			kind = c.both()
		}
		if err := c.note(lsn, kind); err != nil {
			return err
		}
		if inA {
			if err := a.step(); err != nil {
				return err
			}
		}
		if inB {
			if err := b.step(); err != nil {
				return err
			}
		}
	}
	return c.end()
}

// both compares the record that both logs have.
func (c *comparer) both() string {
	switch a, b := &c.a, &c.b; {
	case !bytes.Equal(a.Data, b.Data):
		return OtherData
	case c.metasDiffer():
		return OtherMeta
	case a.More != b.More:
		return OtherBatch
	}
	return ""
}

func (c *comparer) metasDiffer() bool {
	return !c.a.unsure && !c.b.unsure && !bytes.Equal(c.a.meta, c.b.meta)
}

// note counts the record lsn, and reports differences. kind is "" if it is equal.
func (c *comparer) note(lsn segment.LSN, kind string) error {
	if kind == "" {
		c.result.Same++
		return nil
	}
	if c.result.Differ == 0 {
		if err := c.first(lsn, kind); err != nil {
			return err
		}
	}
	c.result.Differ++
	if c.open.Kind == kind && c.open.LSNs[1]+1 == lsn {
		c.open.LSNs[1] = lsn
		return nil
	}
	err := c.close()
	c.open = Range{LSNs: [2]segment.LSN{lsn, lsn}, Kind: kind}
	return err
}

// first reports the first difference.
func (c *comparer) first(lsn segment.LSN, kind string) error {
	f := Difference{LSN: lsn, Kind: kind}
	switch kind {
	case OtherMeta:
		f.A = c.a.meta
		f.B = c.b.meta
	case OtherBatch:
	default:
		if kind != OnlyB {
			f.A = append([]byte{}, c.a.Data...) // empty data is not nil
		}
		if kind != OnlyA {
			f.B = append([]byte{}, c.b.Data...)
		}
	}
	return c.report.First(f)
}

// close reports the open range.
func (c *comparer) close() error {
	if c.open.Kind == "" {
		return nil
	}
	return c.report.Range(c.open)
}

// end compares the metas after the last record, and completes the result.
func (c *comparer) end() error {
	last := c.a.seen.Records[1]
	after := last == c.b.seen.Records[1] && c.metasDiffer() && (c.open.Kind != OtherMeta || c.open.LSNs[1] != last)
	if after {
		if err := c.note(last+1, OtherMeta); err != nil {
			return err
		}
		c.result.Differ-- // it is no record
	}
	if err := c.close(); err != nil {
		return err
	}
	c.result.Equal = c.result.Differ == 0 && !after
	c.result.A = c.a.seen
	c.result.B = c.b.seen
	return nil
}

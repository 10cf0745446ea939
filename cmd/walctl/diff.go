package main

import (
	"bytes"
	"flag"
	"fmt"
	"iter"

	"github.com/tidemark/tidemark/segment"
)

var diffCommand = command{
	name: "diff", args: "A B", min: 2, max: 2,
	short: "compare two logs: replicas, or a copy and its origin",
	long: `
Compares the records, metas and batches of the logs in the directories A and B. The
first line says whether they are equal, or where the first difference is. Then there
is a line for each range of records that differs:

  only in A  B does not have these records, or they are damaged there
  only in B  the same, the other way round
  data       both have the records, but their data differs
  meta       the records are equal, but another meta was in force when they were
             written, or is in force after the last one
  batches    the records and metas are equal, but not which of them form a batch

How the records lie in files does not matter. Records that are missing in both logs
are no difference. The exit code is 6 if the logs differ, and 2 if they are equal as
far as they can be read, but one is damaged. It takes no lock, so a log to which a
program writes may have more records at its end.`,
	examples: []example{
		{"walctl diff /data/log /backup/log", "says what the backup lacks"},
	},
	keys:   keysToRead,
	prints: []any{firstDifference{}, differentRange{}, comparison{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		return func(args []string) (int, error) {
			s, err := t.look(args[0])
			if err != nil {
				return exitError, fmt.Errorf("log A: %w", err)
			}
			a, b := &reader{tool: t, dir: args[0], s: s, rescue: true}, &reader{tool: t, dir: args[1], rescue: true}
			progress := t.progress("diff", s.size())
			defer progress.end()
			a.group = func(_ segment.Group, before int64) { progress.at(before) }
			return t.diff(t.allDecoded(a), t.allDecoded(b))
		}
	},
}

// The kinds of difference.
const (
	onlyA      = "only in A"
	onlyB      = "only in B"
	otherData  = "data"
	otherMeta  = "meta"
	otherBatch = "batches"
)

type firstDifference struct {
	_    struct{}    `doc:"the first difference; this comes first, and only if there is one"`
	LSN  segment.LSN `json:"first_difference" doc:"number of the record"`
	Kind string      `json:"kind" doc:"see above"`
	A    []byte      `json:"a,omitzero" doc:"data of the record in A, or the meta, in base64; left out: there is none, or it is the same"`
	B    []byte      `json:"b,omitzero" doc:"the same in B"`
}

func (f firstDifference) String() string {
	s := fmt.Sprintf("the logs differ, first at LSN %d: %s\n", f.LSN, f.Kind)
	if f.A != nil {
		s += "  A" + dataText(f.A, false)
	}
	if f.B != nil {
		s += "  B" + dataText(f.B, false)
	}
	return s
}

type differentRange struct {
	_    struct{}       `doc:"a range of records that differ in the same way"`
	LSNs [2]segment.LSN `json:"differ" doc:"numbers of the first and the last one"`
	Kind string         `json:"kind" doc:"see above"`
}

func (r differentRange) String() string { return fmt.Sprintf("%s: %s\n", r.Kind, lsnRange(r.LSNs)) }

type comparison struct {
	_      struct{}       `doc:"the result; this comes last"`
	Equal  bool           `json:"equal" doc:"true: there is no difference"`
	Same   int64          `json:"same" doc:"how many records are equal"`
	Differ int64          `json:"different" doc:"how many differ, or are only in one log"`
	A      [2]segment.LSN `json:"a" doc:"the first and the last record of A; 0: there is none"`
	B      [2]segment.LSN `json:"b" doc:"the same of B"`

	DamageA string `json:"a_damaged,omitempty" doc:"the first damage in A"`
	DamageB string `json:"b_damaged,omitempty" doc:"the first damage in B"`
}

func (c comparison) String() string {
	s := "equal: " + rangeOrNone(c.A) + "\n"
	if !c.Equal {
		s = fmt.Sprintf("%d records are equal, %d differ; A has %s, B has %s\n", c.Same, c.Differ, rangeOrNone(c.A), rangeOrNone(c.B))
	}
	if c.DamageA != "" {
		s += "A: " + c.DamageA + "\n"
	}
	if c.DamageB != "" {
		s += "B: " + c.DamageB + "\n"
	}
	return s
}

func rangeOrNone(r [2]segment.LSN) string {
	if r[1] == 0 {
		return "no records"
	}
	return lsnRange(r)
}

// side is one of the two logs.
type side struct {
	next func() (piece, error, bool)
	piece
	ended   bool
	meta    []byte // in force; nil: none was set
	unsure  bool   // the log has lost something since meta, so another one may be in force
	records [2]segment.LSN
	damage  string // the first one
}

// step moves to the next record. The pieces between two records only change the meta.
func (s *side) step() error {
	for !s.ended {
		p, err, ok := s.next()
		if err != nil {
			return err
		}
		s.piece, s.ended = p, !ok
		switch {
		case !ok:
		case p.kind == pieceMeta:
			s.meta, s.unsure = append([]byte{}, p.data...), false
		case p.kind == pieceLost:
			s.unsure = true
			if s.damage == "" {
				s.damage = p.lostText()
			}
		case p.kind == pieceRecord:
			if s.records[0] == 0 {
				s.records[0] = p.lsn
			}
			s.records[1] = p.lsn
			return nil
		}
	}
	return nil
}

// comparer is one run of diff.
type comparer struct {
	*tool
	a, b   side
	result comparison
	open   differentRange // is not printed yet; its kind is "" if there is none
}

// diff compares two logs. Each has its pieces in the order of their LSNs.
func (t *tool) diff(a, b iter.Seq2[piece, error]) (int, error) {
	nextA, stopA := iter.Pull2(a)
	defer stopA()
	nextB, stopB := iter.Pull2(b)
	defer stopB()
	c := comparer{tool: t, a: side{next: nextA}, b: side{next: nextB}}
	if err := c.run(); err != nil {
		return exitError, err
	}
	if !c.result.Equal {
		return exitDiffers, nil
	}
	if c.result.DamageA+c.result.DamageB != "" {
		return exitCorrupt, nil
	}
	return exitSound, nil
}

func (c *comparer) run() error {
	a, b := &c.a, &c.b
	if err := a.step(); err != nil {
		return fmt.Errorf("log A: %w", err)
	}
	if err := b.step(); err != nil {
		return fmt.Errorf("log B: %w", err)
	}
	for !a.ended || !b.ended {
		lsn, kind := a.lsn, ""
		inA, inB := !a.ended && (b.ended || a.lsn <= b.lsn), !b.ended && (a.ended || b.lsn <= a.lsn)
		switch {
		case !inB:
			kind = onlyA
		case !inA:
			lsn, kind = b.lsn, onlyB
		default:
			kind = c.both()
		}
		if err := c.note(lsn, kind); err != nil {
			return err
		}
		if inA {
			if err := a.step(); err != nil {
				return fmt.Errorf("log A: %w", err)
			}
		}
		if inB {
			if err := b.step(); err != nil {
				return fmt.Errorf("log B: %w", err)
			}
		}
	}
	return c.end()
}

// both compares the record that both logs have.
func (c *comparer) both() string {
	switch a, b := &c.a, &c.b; {
	case !bytes.Equal(a.data, b.data):
		return otherData
	case c.metasDiffer():
		return otherMeta
	case a.more != b.more:
		return otherBatch
	}
	return ""
}

func (c *comparer) metasDiffer() bool {
	return !c.a.unsure && !c.b.unsure && !bytes.Equal(c.a.meta, c.b.meta)
}

// note counts the record lsn, and prints differences. kind is "" if it is equal.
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
	c.open = differentRange{LSNs: [2]segment.LSN{lsn, lsn}, Kind: kind}
	return err
}

// first prints the first difference.
func (c *comparer) first(lsn segment.LSN, kind string) error {
	f := firstDifference{LSN: lsn, Kind: kind}
	switch kind {
	case otherMeta:
		f.A, f.B = c.a.meta, c.b.meta
	case otherBatch:
	default:
		if kind != onlyB {
			f.A = nonNil(c.a.data)
		}
		if kind != onlyA {
			f.B = nonNil(c.b.data)
		}
	}
	return c.put(f)
}

// close prints the open range.
func (c *comparer) close() error {
	if c.open.Kind == "" {
		return nil
	}
	return c.put(c.open)
}

// end compares the metas after the last record, and prints the result.
func (c *comparer) end() error {
	last := c.a.records[1]
	after := last == c.b.records[1] && c.metasDiffer() && (c.open.Kind != otherMeta || c.open.LSNs[1] != last)
	if after {
		if err := c.note(last+1, otherMeta); err != nil {
			return err
		}
		c.result.Differ-- // it is no record
	}
	if err := c.close(); err != nil {
		return err
	}
	c.result.Equal, c.result.A, c.result.B = c.result.Differ == 0 && !after, c.a.records, c.b.records
	c.result.DamageA, c.result.DamageB = c.a.damage, c.b.damage
	return c.put(c.result)
}

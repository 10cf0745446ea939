package oracle

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"

	"github.com/tidemark/tidemark/wal"
)

// This file has the checks of a log that need no history.

// Log is what a wal.Log and a stream have in common.
type Log interface {
	Bounds() (first, last wal.LSN)
	Meta() []byte
	Records(from wal.LSN) iter.Seq2[wal.Record, error]
}

// Read returns the contents of log. It returns an error if Records and Bounds disagree.
func Read(log Log) (View, error) {
	first, _ := log.Bounds()
	meta := log.Meta()
	v := View{First: first, Meta: string(meta), HasMeta: meta != nil}
	for r, err := range log.Records(first) {
		if err != nil {
			return v, fmt.Errorf("records: %w", err)
		}
		if r.LSN != v.Last()+1 {
			return v, fmt.Errorf("record %d after %d", r.LSN, v.Last())
		}
		v.Records = append(v.Records, string(r.Data))
	}
	if _, last := log.Bounds(); last != v.Last() {
		return v, fmt.Errorf("the records end at %d, and the bounds at %d", v.Last(), last)
	}
	return v, nil
}

// Look is [Read], and also compares FirstLSN, LastLSN and the Read of one record.
func Look(l *wal.Log) (View, error) {
	first := l.FirstLSN()
	v, err := Read(l)
	if err != nil {
		return v, err
	}
	if last := l.LastLSN(); first != v.First || last != v.Last() {
		return v, fmt.Errorf("FirstLSN is %d and LastLSN is %d, but the log is %v", first, last, v)
	}
	if len(v.Records) == 0 {
		return v, nil
	}
	lsn := v.First + wal.LSN(len(v.Records)*2/3)
	got, err := l.Read(lsn, nil)
	if err != nil {
		return v, fmt.Errorf("read: %w", err)
	}
	if want, _ := v.At(lsn); string(got) != want {
		return v, fmt.Errorf("record %d: Read returns %.20q, Records %.20q", lsn, got, want)
	}
	return v, nil
}

// CheckOpened returns the contents of a log that was just opened for writing. They must be allowed, the log must
// call them durable, and the report of the recovery must agree.
func CheckOpened(l *wal.Log, allowed Allowed) (View, error) {
	v, err := Look(l)
	if err != nil {
		return v, err
	}
	if report := l.Recovery(); report.First != v.First || report.Last != v.Last() {
		return v, fmt.Errorf("the report says %d to %d, but the log is %v", report.First, report.Last, v)
	}
	if synced := l.DurableLSN(); synced != v.Last() {
		return v, fmt.Errorf("after Open DurableLSN is %d, and the log ends at %d", synced, v.Last())
	}
	return v, allowed.Check(v)
}

// CheckSegments checks what l says about its segments.
func CheckSegments(l *wal.Log) error {
	list := l.Segments()
	var before wal.SegmentInfo
	for _, s := range list {
		switch {
		case s.Size == 0:
			return fmt.Errorf("segment %d cannot be read", s.ID)
		case s.ID <= before.ID || s.First < before.First:
			return fmt.Errorf("segment %d from %d after %d from %d", s.ID, s.First, before.ID, before.First)
		}
		before = s
	}
	first, last := l.Bounds()
	if len(list) > 0 && first <= last && (list[0].First > first || list[len(list)-1].First > last+1) {
		return fmt.Errorf("segments %v of a log from %d to %d", list, first, last)
	}
	return nil
}

// CheckRefuses tries every kind of operation on a log that has failed, is closed, or is read-only.
// Each must certainly fail, with an error that wraps all of want.
func CheckRefuses(l *wal.Log, want ...error) error {
	first, last := l.Bounds()
	ops := []Op{
		TruncateFront.To(0), TruncateFront.To(first), TruncateBack.To(last), // would drop nothing
		TruncateFront.To(last + 1), TruncateBack.To(first - 1), // would drop everything
		Append.Of(""), AppendAsync.Of(""),
	}
	random := rand.New(rand.NewPCG(1, 1))
	v := View{First: first, Records: make([]string, last+1-first)}
	for _, kind := range Kinds() {
		ops = append(ops, Draw(random, kind, v))
	}
	for _, o := range ops {
		_, err := o.Call(l)
		for _, target := range want {
			if !errors.Is(err, target) || errors.Is(err, wal.ErrUnknownOutcome) {
				return fmt.Errorf("%v: %v, want a refusal with %q", o, err, target)
			}
		}
	}
	if now := l.FirstLSN(); now != first {
		return fmt.Errorf("a refused truncation has moved FirstLSN from %d to %d", first, now)
	}
	return nil
}

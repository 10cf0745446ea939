package oracle

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/wal"
)

// View is the contents of a log.
type View = view.View

// Op is an operation of a log or a stream. In one step it truncates, sets the meta, and appends.
type Op struct {
	Kind  Kind
	Data  []string // the records
	First wal.LSN  // that the first record must get; 0: any
	LSN   wal.LSN  // the argument of a truncation

	// Only for a batch.
	Meta          string
	HasMeta       bool
	TruncatesBack bool    // to LSN
	ResetTo       wal.LSN // the argument of Batch.TruncateAll; 0: none
	InPlace       bool    // Batch.Extend adds every second record
}

// Of returns an operation of kind k with these records.
func (k Kind) Of(records ...string) Op { return Op{Kind: k, Data: records} }

// To returns a truncation of kind k.
func (k Kind) To(lsn wal.LSN) Op { return Op{Kind: k, LSN: lsn} }

// At returns o with the condition that its first record gets that LSN.
func (o Op) At(first wal.LSN) Op {
	o.First = first
	return o
}

// WithMeta returns the batch o with a meta.
func (o Op) WithMeta(meta string) Op {
	o.Meta = meta
	o.HasMeta = true
	return o
}

// WithTruncateBack returns the batch o, which first drops the records above last.
func (o Op) WithTruncateBack(last wal.LSN) Op {
	o.TruncatesBack = true
	o.LSN = last
	return o
}

func (o Op) String() string {
	s := string(o.Kind)
	if drops, lsn := o.truncation(); drops != nothing {
		s += fmt.Sprintf(" (%s %d)", drops, lsn)
	}
	if o.First != 0 {
		s += fmt.Sprintf(" at %d", o.First)
	}
	if o.HasMeta {
		s += fmt.Sprintf(" meta %.12q", o.Meta)
	}
	for _, record := range o.Data {
		s += fmt.Sprintf(" %.8q+%d", record, len(record))
	}
	return s
}

// side says which records a truncation drops.
type side string

const (
	nothing    side = ""
	front      side = "drops below"
	back       side = "drops above"
	everything side = "drops all, goes on at"
)

func (o Op) truncation() (side, wal.LSN) {
	switch {
	case o.ResetTo != 0:
		return everything, o.ResetTo
	case o.TruncatesBack:
		return back, o.LSN
	}
	return o.Kind.definition().drops, o.LSN
}

// TruncatesAtRecord reports whether the log may have to read a segment, to find the place where o truncates.
func (o Op) TruncatesAtRecord() bool {
	drops, _ := o.truncation()
	return drops == front || drops == back
}

// TruncatesFront reports whether o drops records at the front.
func (o Op) TruncatesFront() bool { return o.Kind.definition().drops == front }

func (o Op) isAppend() bool { return o.Kind.definition().returns != whenDurable }

func (o Op) writesGroup() bool {
	drops, _ := o.truncation()
	return o.isAppend() || drops == back || drops == everything
}

// Apply returns v after o.
func (o Op) Apply(v View) View {
	v = o.truncate(v)
	if o.HasMeta {
		v = v.WithMeta(o.Meta)
	}
	return v.Append(o.Data...)
}

// FirstIn returns the LSN that the first record of o gets in a log with the contents v.
func (o Op) FirstIn(v View) wal.LSN { return o.truncate(v).Last() + 1 }

func (o Op) truncate(v View) View {
	switch drops, lsn := o.truncation(); drops {
	case front:
		return v.TruncateFront(lsn)
	case back:
		return v.TruncateBack(lsn)
	case everything:
		return v.Reset(lsn)
	}
	return v
}

// Call performs o on l, and judges nothing. For an append, the result has the LSNs. The caller can
// wait for it only if the append is asynchronous.
func (o Op) Call(l *wal.Log) (wal.Pending, error) { return o.Kind.definition().call(l, o) }

func (o Op) placed(first wal.LSN, err error) (wal.Pending, error) {
	return wal.Pending{First: first, Last: first + wal.LSN(len(o.Data)) - 1}, err
}

func (o Op) batch() *wal.Batch {
	b := new(wal.Batch)
	b.SetFirst(o.First)
	if o.TruncatesBack {
		b.TruncateBack(o.LSN)
	}
	if o.ResetTo != 0 {
		b.TruncateAll(o.ResetTo)
	}
	if o.HasMeta {
		b.SetMeta([]byte(o.Meta))
	}
	for i, record := range o.Data {
		if o.InPlace && i%2 == 1 {
			copy(b.Extend(len(record)), record)
		} else {
			b.Add([]byte(record))
		}
	}
	return b
}

// errAny stands for a refusal that has no name in package wal.
var errAny = errors.New("any error")

// refusal returns the error with which a log must refuse o, if it has the contents v. It is nil if
// the log must accept o.
func (o Op) refusal(v View, opts *wal.Options) error {
	drops, lsn := o.truncation()
	switch {
	case o.isTooLarge(opts):
		return wal.ErrTooLarge
	case drops == front && lsn > v.Last()+1:
		return wal.ErrNotFound
	case drops == back && lsn < v.First-1:
		return wal.ErrTruncated
	case drops == everything && (lsn == 0 || lsn > wal.MaxFirstLSN):
		return errAny
	case o.First != 0 && o.First != o.FirstIn(v):
		return &wal.ConflictError{Want: o.First, Next: o.FirstIn(v)}
	}
	return nil
}

func (o Op) isTooLarge(opts *wal.Options) bool {
	if len(o.Meta) > wal.MaxMetaSize {
		return true
	}
	if opts.MaxRecordSize == 0 {
		return false // no rig reaches the default
	}
	size := int64(len(o.Meta))
	for _, record := range o.Data {
		if len(record) > opts.MaxRecordSize {
			return true
		}
		size += int64(len(record))
	}
	return size > max(opts.SegmentSize, int64(opts.MaxRecordSize))
}

// isRefusal reports whether err is want, a result of Op.refusal.
func isRefusal(err, want error) bool {
	var got, conflict *wal.ConflictError
	if errors.As(want, &conflict) {
		return errors.Is(err, wal.ErrConflict) && errors.As(err, &got) && *got == *conflict
	}
	return errors.Is(err, want) || want == errAny && err != nil
}

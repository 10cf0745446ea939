package oracle

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// This file judges reads. They must find the view of the newest promise. So a rig first waits for
// pending truncations, and then syncs or calls Driver.Observe.

// CheckRead reads record lsn, which need not exist.
func (d *Driver) CheckRead(lsn wal.LSN) error {
	const prefix = "before"
	v := d.history.Promised()
	got, err := d.log.Read(lsn, append(d.readBuf[:0], prefix...))
	want, exists := v.At(lsn)
	if !errors.Is(err, outside(lsn, v.First, v.Last())) || exists && string(got) != prefix+want {
		return fmt.Errorf("read %d of %v: %.20q, %v", lsn, v, got, err)
	}
	d.readBuf = got
	return nil
}

// outside returns the error for an LSN that is not from first to last.
func outside(lsn, first, last wal.LSN) error {
	switch {
	case lsn < first:
		return wal.ErrTruncated
	case lsn > last:
		return wal.ErrNotFound
	}
	return nil
}

// rewind is a truncation that gives LSNs to other records.
type rewind struct {
	next    wal.LSN // after the truncation; 0: there is none
	isReset bool
}

func rewindOf(o Op, before View) rewind {
	drops, _ := o.truncation()
	next := o.FirstIn(before)
	if drops == everything || next <= before.Last() {
		return rewind{next, drops == everything}
	}
	return rewind{}
}

// IsRewinding reports whether a pending batch drops records.
func (d *Driver) IsRewinding() bool {
	return slices.ContainsFunc(d.pending, func(p pending) bool { return p.rewind.next != 0 })
}

func (d *Driver) rewindReaders(r rewind) {
	if r.next == 0 {
		return
	}
	for _, p := range d.places {
		p.rewinds = append(p.rewinds, r)
	}
}

// Place is where a reader or a follower is in the log. It has passed the records [from, Next).
type Place struct {
	from    wal.LSN
	Next    wal.LSN
	rewinds []rewind // that the reader has not met yet
}

// NewPlace returns the place of a reader that begins at lsn. The driver tells it of each rewind.
func (d *Driver) NewPlace(lsn wal.LSN) *Place {
	p := &Place{from: lsn, Next: lsn}
	d.places = append(d.places, p)
	return p
}

// Ending returns the error that must end the reader, in a log that begins at first. It is nil if the
// reader goes on. A reset drops all records that the reader has passed, whatever the next LSN is.
func (p *Place) Ending(first wal.LSN) error {
	for _, r := range p.rewinds {
		if r.next < p.Next || r.isReset && p.from < p.Next {
			return wal.ErrRewound
		}
	}
	if p.Next < first {
		return wal.ErrTruncated
	}
	return nil
}

// WentOn notes that the reader has met all rewinds so far, and that none has ended it.
func (p *Place) WentOn() { p.rewinds = nil }

// Reader is a reader of the log, and the place where it must be.
type Reader struct {
	*wal.Reader
	Place   *Place
	history *History
}

// NewReader returns a reader at lsn. It is nil if the log has rightly refused that LSN.
func (d *Driver) NewReader(lsn wal.LSN) (*Reader, error) {
	r, err := d.log.NewReader(lsn)
	wrong := checkSeek(d.history.Promised(), lsn, err)
	if err != nil || wrong != nil {
		return nil, wrong
	}
	return &Reader{r, d.NewPlace(lsn), d.history}, nil
}

// MoveTo seeks to lsn, which need not exist.
func (r *Reader) MoveTo(lsn wal.LSN) error {
	err := r.Seek(lsn)
	if err == nil {
		*r.Place = Place{from: lsn, Next: lsn}
	}
	return checkSeek(r.history.Promised(), lsn, err)
}

func checkSeek(v View, lsn wal.LSN, err error) error {
	if want := outside(lsn, v.First, v.Last()+1); !errors.Is(err, want) {
		return fmt.Errorf("seek to %d of %v: %v, want %v", lsn, v, err, want)
	}
	return nil
}

// Stop says why [Reader.Advance] has returned.
type Stop uint8

// The reasons.
const (
	Enough    Stop = iota // the reader has read as many records as it should
	AtEnd                 // of the log
	Overtaken             // a truncation has ended the reader
)

// Advance reads up to n records.
func (r *Reader) Advance(n int) (Stop, error) {
	v := r.history.Promised()
	if want := r.Place.Ending(v.First); want != nil {
		return Overtaken, r.checkStops(want)
	}
	r.Place.WentOn()
	for range n {
		lsn := r.Place.Next
		want, exists := v.At(lsn)
		if !exists {
			return AtEnd, r.checkStops(nil)
		}
		if !r.Next() {
			return AtEnd, fmt.Errorf("a reader stops before %d of %v: %v", lsn, v, r.Err())
		}
		if got := r.Record(); got.LSN != lsn || string(got.Data) != want {
			return Enough, fmt.Errorf("a reader has %d %.20q, want %d %.20q", got.LSN, got.Data, lsn, want)
		}
		r.Place.Next++
	}
	return Enough, nil
}

func (r *Reader) checkStops(want error) error {
	if r.Next() {
		return fmt.Errorf("a reader at %d has record %d, want it to stop with %v", r.Place.Next, r.Record().LSN, want)
	}
	if !errors.Is(r.Err(), want) {
		return fmt.Errorf("a reader at %d stops with %v, want %v", r.Place.Next, r.Err(), want)
	}
	return nil
}

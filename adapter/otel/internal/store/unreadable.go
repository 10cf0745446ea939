package store

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/tidemark/tidemark/wal"
)

// Unreadable is the error for adjacent records that cannot be read, as at a bad sector or without their key.
// They are not damaged, so the store keeps them. That keeps all later segments too.
type Unreadable struct {
	File   string // has the first of the records
	Values uint64 // an upper bound of the values in them
	Remedy string
	cause  error

	place  run  // the records, and the keys that their items may have
	hidden bool // Open has met them, so the index lacks their changes
}

func (u *Unreadable) Error() string {
	return fmt.Sprintf("up to %d values in %s cannot be read. They stay stored, and keep all newer files on the disk. "+
		"To end that, %s. The cause: %v", u.Values, u.File, u.Remedy, u.cause)
}

func (u *Unreadable) Unwrap() error { return u.cause }

// Has reports whether the item with that key can only be in these records.
func (u *Unreadable) Has(key string) bool {
	n, numbered := Number(key)
	return numbered && u.place.has(n)
}

// Lasts reports whether only the next Open can read the values. The keys of a store do not change while it is open.
func (u *Unreadable) Lasts() bool { return u.hidden || lacksKey(u.cause) }

func (u *Unreadable) overlaps(from, to wal.LSN) bool {
	return u.place.from.lsn < to && from < u.place.to.lsn
}

func lacksKey(err error) bool    { return errors.Is(err, wal.ErrKey) || errors.Is(err, wal.ErrCodec) }
func isBadSector(err error) bool { return errors.Is(err, wal.ErrUnreadable) }

// mayBeLocal reports whether other records may be readable after that error of a read.
func mayBeLocal(err error) bool { return !errors.Is(err, wal.ErrClosed) }

func remedy(cause error, dir string) string {
	switch {
	case errors.Is(cause, wal.ErrKey):
		return "add the missing key to key_file, and restart the collector. " +
			"If the key is lost, let the queue drain, stop the collector, and remove " + dir
	case errors.Is(cause, wal.ErrCodec):
		return "set accept_plain, and restart the collector"
	case isBadSector(cause):
		return "restart the collector once the disk reads again. If it does not, stop the collector and run walctl repair " + dir
	}
	return "remove the cause, and restart the collector"
}

// Unreadable is [Counters.Unreadable].
func (s *Store) Unreadable() []*Unreadable { return s.opts.Counters.Unreadable() }

// noteUnreadable notes the records of place, at which a read has failed.
func (s *Store) noteUnreadable(place run, values uint64, f failure) *Unreadable {
	u := &Unreadable{File: s.fileOf(f), Values: values, Remedy: remedy(f.err, s.dir), cause: f.err, place: place}
	s.noteReadable(place.from.lsn, place.to.lsn) // u takes the place of older notes
	s.unreadable = append(s.unreadable, u)
	s.countUnreadable()
	return u
}

// hide notes records that Open could not read. Until an Open reads them, the store writes no snapshot, copies no
// value, and truncates nothing beyond them. This guarantees that each Open tries them again.
func (s *Store) hide(place run, f failure) {
	if place.size() == 0 {
		place.from.key = place.to.key
	}
	s.noteUnreadable(place, uint64(place.to.lsn-place.from.lsn), f).hidden = true
}

// firstHidden returns the oldest records that the index lacks, or nil.
func (s *Store) firstHidden() (first *Unreadable) {
	for _, u := range s.unreadable {
		if u.hidden && (first == nil || u.place.from.lsn < first.place.from.lsn) {
			first = u
		}
	}
	return first
}

// lastingError returns the error for item n, if another read cannot help.
func (s *Store) lastingError(n uint64) error {
	for _, u := range s.unreadable {
		if u.place.has(n) && u.Lasts() {
			return u
		}
	}
	return nil
}

// noteReadable drops the notes on the records [from, to).
func (s *Store) noteReadable(from, to wal.LSN) {
	s.dropNotes(func(u *Unreadable) bool { return u.overlaps(from, to) })
}

// dropDeadNotes drops the notes on values that have been deleted or replaced.
func (s *Store) dropDeadNotes() {
	s.dropNotes(func(u *Unreadable) bool { return !s.index.needs(u.place.from.lsn, u.place.to.lsn) })
}

func (s *Store) dropNotes(obsolete func(*Unreadable) bool) {
	before := len(s.unreadable)
	s.unreadable = slices.DeleteFunc(s.unreadable, func(u *Unreadable) bool { return !u.hidden && obsolete(u) })
	if len(s.unreadable) < before {
		s.countUnreadable()
	}
}

func (s *Store) countUnreadable() {
	byFile := map[string]*Unreadable{}
	for _, u := range s.unreadable {
		if byFile[u.File] == nil {
			byFile[u.File] = &Unreadable{File: u.File, Remedy: u.Remedy, cause: u.cause}
		}
		byFile[u.File].Values += u.Values
	}
	var sums []*Unreadable
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		sums = append(sums, byFile[file])
	}
	s.opts.Counters.unreadable.Store(&sums)
}

func (s *Store) fileOf(f failure) string {
	if bad, ok := errors.AsType[*wal.UnreadableError](f.err); ok {
		return bad.Path
	}
	if bad, ok := errors.AsType[*fs.PathError](f.err); ok {
		return bad.Path
	}
	for _, segment := range slices.Backward(s.log.Segments()) {
		if segment.First != 0 && segment.First <= f.lsn {
			return segment.Path
		}
	}
	return s.dir
}

package wal

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
)

// MissingKeys returns the ids of the keys that records of the log in dir need, and that
// [Codec.KeyIDs] lacks. It opens the log read-only. If fsys is nil, it uses the operating system.
// Call it before [Open], and within [Codec.ReloadIf].
//
// MissingKeys reads few records. Each NewCodec and each Reload draws a salt, and a binary search finds
// the places where the salt changes. An append that overlaps both a Reload and later appends can hide
// those from the search.
//
// The errors are those of [Open], such as [ErrKey] if c does not even open the log, and those of
// [Log.Read]. After a failed read the search goes on, so the error may come with ids.
func (c *Codec) MissingKeys(fsys FS, dir string) ([]segment.KeyID, error) {
	l, err := Open(dir, &Options{FS: fsys, ReadOnly: true, Codec: (*Codec)((*codec.Codec)(c).ForHeads())})
	if err != nil {
		return nil, err
	}
	defer l.Close() // it was only read
	s := keySearch{log: l, given: c.KeyIDs()}
	if first, last := l.Bounds(); first <= last {
		s.between(s.probe(first), s.probe(last))
	}
	return s.missing, s.err
}

// keySearch is one call of MissingKeys.
type keySearch struct {
	log            *Log // its reads return heads
	given, missing []segment.KeyID
	err            error // of the first read that has failed
	buf            []byte
}

// keyProbe is a record that the search has read.
type keyProbe struct {
	lsn  LSN
	head string // the id of its key and its salt; empty if it is plain
}

// between probes a record for each head between two records. A key may come back, but a salt never does.
func (s *keySearch) between(a, b keyProbe) {
	if a.head == b.head || b.lsn-a.lsn < 2 {
		return
	}
	middle := s.probe(a.lsn + (b.lsn-a.lsn)/2)
	s.between(a, middle)
	s.between(middle, b)
}

func (s *keySearch) probe(lsn LSN) keyProbe {
	head, err := s.log.read(lsn, s.buf[:0])
	if errors.Is(err, ErrTruncated) { // a writer has just dropped it
		return keyProbe{lsn, "truncated"}
	}
	if err != nil {
		s.err = cmp.Or(s.err, err)
		return keyProbe{lsn, "unreadable"}
	}
	s.buf = head
	id := segment.KeyOf(segment.CodecEncrypted, head)
	if id != 0 && !slices.Contains(s.given, id) && !slices.Contains(s.missing, id) {
		s.missing = append(s.missing, id)
	}
	return keyProbe{lsn, string(head)}
}

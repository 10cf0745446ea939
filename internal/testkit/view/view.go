// Package view represents the contents of a log as a value. Tests compare it with the real log.
package view

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/tidemark/tidemark/segment"
)

// LSN is the number of a record.
type LSN = segment.LSN

// View is the contents of a log. Its methods return changed copies and never change the receiver.
type View struct {
	First   LSN
	Records []string // with the LSNs First, First+1, …
	Meta    string
	HasMeta bool
}

// Last returns the last LSN. It is First-1 if there are no records.
func (v View) Last() LSN { return v.First + LSN(len(v.Records)) - 1 }

// At returns record lsn. ok is false if v does not have it.
func (v View) At(lsn LSN) (record string, ok bool) {
	if lsn < v.First || lsn > v.Last() {
		return "", false
	}
	return v.Records[lsn-v.First], true
}

// Append returns v with these records at the end.
func (v View) Append(records ...string) View {
	v.Records = append(slices.Clip(v.Records), records...)
	return v
}

// WithMeta returns v with another meta.
func (v View) WithMeta(meta string) View {
	v.Meta, v.HasMeta = meta, true
	return v
}

// TruncateFront returns v without the records before first. If none is left, the next one gets the
// LSN first.
func (v View) TruncateFront(first LSN) View {
	if first > v.First {
		v.Records = v.Records[min(LSN(len(v.Records)), first-v.First):]
		v.First = first
	}
	return v
}

// TruncateBack returns v without the records after last.
func (v View) TruncateBack(last LSN) View {
	if last < v.Last() {
		v.Records = v.Records[:max(v.First, last+1)-v.First]
	}
	return v
}

// Reset returns v without records. The next one gets the LSN next.
func (v View) Reset(next LSN) View {
	v.First, v.Records = next, nil
	return v
}

// Equal reports whether v and w have the same contents.
func (v View) Equal(w View) bool {
	return v.First == w.First && v.HasMeta == w.HasMeta && v.Meta == w.Meta && slices.Equal(v.Records, w.Records)
}

// Digest returns a hash of v.
func (v View) Digest() uint64 {
	var buf [64]byte
	var d xxhash.Digest
	d.Reset()
	add := func(n int, text string) {
		_, _ = d.Write(append(strconv.AppendInt(buf[:0], int64(n), 10), ':'))
		_, _ = d.WriteString(text)
	}
	add(int(v.First), "")
	if v.HasMeta {
		add(1+len(v.Meta), v.Meta)
	} else {
		add(0, "")
	}
	for _, r := range v.Records {
		add(len(r), r)
	}
	return d.Sum64()
}

// String returns the bounds, the meta, and the first bytes and the length of each record, on one
// line.
func (v View) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d to %d", v.First, v.Last())
	if v.HasMeta {
		fmt.Fprintf(&b, " meta %.24q", v.Meta)
	}
	for _, r := range v.Records {
		fmt.Fprintf(&b, " %.8s+%d", strings.ReplaceAll(r, "\x00", "."), len(r))
	}
	return b.String()
}

// Package queuefmt has the formats 1 and 2 of package wal/queue: the records and the meta of its log, and the file LEDGER.
//
// # Records
//
// Each record is an item, and its LSN is the item's ID, except after a skip. A record without a whole time stands for an item that was lost.
//
//	time  i64, little endian  of the Put, in nanoseconds since 1970
//	data
//
// # The ledger
//
// The meta is a ledger. It has no data of items, so an encrypted log leaves it visible. After the magic, all numbers are
// unsigned varints. It names each item by its LSN.
//
//	magic       "\xffTMQUEUE"
//	version     1, or 2 if it has skips
//	serial      rises with each save
//	time        of the save, in milliseconds since 1970
//	front       the queue needs no item below this LSN; at least 1
//	dropped     items that the limits have dropped
//	consumers   their number. Then for each, in the order of the names:
//	  name      its length and its bytes
//	  next      the first item that it never got, less front
//	  dropped   items that were dropped before it acknowledged them
//	  damaged   items that it could not read
//	  pending   the number of items below next that it still needs. Then for each, in the order of the IDs:
//	    gap     twice the number of IDs left out since front or the item before. Plus 1 if the next two fields follow
//	    tries   how often the consumer got it; 1 if missing; 0 if it could not read it
//	    delay   milliseconds from time until it comes again; 0 if missing
//	skips       only in version 2: their number. Then for each, in the order of the LSNs:
//	  lsn       of the first item after the skip
//	  id        of that item. Each later one has the next ID, up to the next skip
//
// The log may begin after front. No consumer needs the items before its first record, whatever the ledger says.
//
// # The file LEDGER
//
// The file may have a newer ledger than the meta. It has two slots of 68 KiB, and may be short or missing.
//
//	checksum  u64, little endian  64-bit xxHash of the ledger. Its seed is the xxHash of the meta
//	length    u32, little endian  of the ledger
//	ledger
//
// So a new meta makes both slots invalid. Of the meta and the valid slots, the ledger with the highest serial counts. If that
// names items after the end of the log, the log has lost them. The meta then counts until the log has a record for each.
package queuefmt

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tidemark/tidemark/segment"
)

const (
	magic   = "\xffTMQUEUE"
	version = 1

	versionWithSkips = 2

	// HeaderSize is the number of bytes before the data of an item.
	HeaderSize = 8
)

// Within these limits, a ledger has room for the IDs of all pending items: five bytes for each.
const (
	MaxSize      = 64 << 10 // bytes of a ledger
	MaxConsumers = 128
	MaxSkips     = 64
	MaxNameSize  = 64     // bytes
	MaxPending   = 10_000 // of all consumers together. Each consumer may have one more
)

// The largest values of a pending item.
const (
	MaxAttempts = math.MaxInt32
	MaxDelay    = 100 * 365 * 24 * time.Hour
)

// ItemHeader returns the bytes that an item's record has before the data.
func ItemHeader(put time.Time) (header [HeaderSize]byte) {
	binary.LittleEndian.PutUint64(header[:], uint64(put.UnixNano()))
	return header
}

// ParseItem decodes a record. data is a part of it. ok is false if the record is too short.
func ParseItem(record []byte) (put time.Time, data []byte, ok bool) {
	if len(record) < HeaderSize {
		return put, nil, false
	}
	return time.Unix(0, int64(binary.LittleEndian.Uint64(record))), record[HeaderSize:], true
}

// Ledger says which items each consumer still needs.
type Ledger struct {
	Serial    uint64
	Time      time.Time
	Front     segment.LSN
	Dropped   uint64
	Consumers []Consumer
	Skips     Skips
}

// Consumer needs its pending items, and all from Next on.
type Consumer struct {
	Name             string
	Next             segment.LSN
	Dropped, Damaged uint64
	Pending          []Pending
}

// Pending is an item that a consumer got and has not acknowledged.
type Pending struct {
	ID       segment.LSN
	Attempts int
	Delay    time.Duration
}

// IsLedger reports whether meta is that of a queue, of any version.
func IsLedger(meta []byte) bool { return bytes.HasPrefix(meta, []byte(magic)) }

// IsName reports whether a consumer may have that name.
func IsName(name string) bool {
	return name != "" && len(name) <= MaxNameSize && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// Reach returns the highest LSN that l takes for delivered or dropped.
func (l *Ledger) Reach() segment.LSN {
	next := l.Front
	for _, c := range l.Consumers {
		next = max(next, c.Next)
	}
	return next - 1
}

// Encode returns the meta. It leaves out the attempts and delays that do not fit into MaxSize.
func (l *Ledger) Encode() []byte {
	bare := l.encode(0)
	return l.encode(MaxSize - len(bare))
}

// encode spends at most room bytes on attempts and delays.
func (l *Ledger) encode(room int) []byte {
	format := uint64(version)
	if len(l.Skips) > 0 {
		format = versionWithSkips
	}
	b := appendNumbers([]byte(magic), format, l.Serial, uint64(max(0, l.Time.UnixMilli())))
	b = appendNumbers(b, uint64(l.Front), l.Dropped, uint64(len(l.Consumers)))
	var retry []byte
	for _, c := range l.Consumers {
		b = appendNumbers(b, uint64(len(c.Name)))
		b = append(b, c.Name...)
		b = appendNumbers(b, uint64(c.Next-l.Front), c.Dropped, c.Damaged, uint64(len(c.Pending)))
		from := l.Front
		for _, p := range c.Pending {
			gap := 2 * uint64(p.ID-from)
			from = p.ID + 1
			retry = appendNumbers(retry[:0], uint64(p.Attempts), uint64(p.Delay.Milliseconds()))
			if p.Attempts == 1 && p.Delay == 0 || len(retry) > room {
				b = appendNumbers(b, gap)
				continue
			}
			b = appendNumbers(b, gap+1)
			b = append(b, retry...)
			room -= len(retry)
		}
	}
	if format == versionWithSkips {
		b = appendNumbers(b, uint64(len(l.Skips)))
		for _, skip := range l.Skips {
			b = appendNumbers(b, uint64(skip.LSN), uint64(skip.ID))
		}
	}
	return b
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

package segment

import (
	"path/filepath"
	"strings"
)

// Names of the files of a log. Section 1.
const (
	FrontName       = "FRONT"
	LockName        = "LOCK"
	HoldsName       = "HOLDS"
	LedgerName      = "LEDGER"
	ReserveName     = "RESERVE"
	Ext             = ".seg"
	TempExt         = ".tmp"
	QuarantinedExt  = ".quarantined"
	DamagedMark     = ".damaged" // follows the name of a segment in that of a quarantined file with its damaged bytes
	nameDigits      = 16
	maxSegmentBytes = int64(1) << 35 // offsets in an index are u32 in units of 8
)

// MaxID is the highest id of a segment. The next id still fits a uint64.
const MaxID = 1<<63 - 1

// JournalMarkPrefix begins the name of an empty file in the directory of a log that is open with a
// journal. Package wal/journal describes the rest of the name.
const JournalMarkPrefix = ".journal-"

// IsHidden reports whether name begins with a dot. Such a name never belongs to the log. File
// systems and tools leave them in any directory: .snapshot, and ._0000000000000001.seg beside a
// copy of a segment.
func IsHidden(name string) bool { return strings.HasPrefix(name, ".") }

// Name returns the name of segment id, without a directory.
func Name(id uint64) string {
	name := []byte("0000000000000000" + Ext)
	for at := nameDigits - 1; id != 0; at-- {
		name[at] = hexDigits[id%16]
		id /= 16
	}
	return string(name)
}

const hexDigits = "0123456789abcdef"

// Path returns the path of segment id in dir.
func Path(dir string, id uint64) string { return filepath.Join(dir, Name(id)) }

// Paths returns the paths of the segments. They share one allocation.
func Paths(dir string, ids []uint64) []string {
	if len(ids) == 0 {
		return nil
	}
	dir = strings.TrimSuffix(Path(dir, ids[0]), Name(ids[0]))
	var all strings.Builder
	all.Grow(len(ids) * (len(dir) + nameDigits + len(Ext)))
	for _, id := range ids {
		all.WriteString(dir)
		all.WriteString(Name(id))
	}
	paths := make([]string, len(ids))
	for i := range paths {
		size := all.Len() / len(ids)
		paths[i] = all.String()[i*size:][:size]
	}
	return paths
}

// ParseName returns the id in the name of a segment. ok is false unless [Name] returns name for an
// id from 1 to [MaxID].
func ParseName(name string) (id uint64, ok bool) {
	digits, found := strings.CutSuffix(name, Ext)
	if !found || len(digits) != nameDigits {
		return 0, false
	}
	for _, c := range []byte(digits) {
		d := strings.IndexByte(hexDigits, c)
		if d < 0 {
			return 0, false
		}
		id = id<<4 | uint64(d)
	}
	return id, 0 < id && id <= MaxID
}

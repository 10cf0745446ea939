package wal

import (
	"cmp"
	"errors"
	"os"

	tidemark "github.com/tidemark/tidemark/wal"
)

// LogFormat is a format of the files of tidwall/wal. Only [Import] reads such files.
type LogFormat byte

// The formats.
const (
	Binary LogFormat = 0 // an entry is its size and its data
	JSON   LogFormat = 1 // an entry is a line of JSON
)

// maxSize is the most bytes of data that Tidemark takes in a record.
const maxSize = 1 << 30

// Options are the options of [Open]. A size or a permission of 0 means that of [DefaultOptions].
type Options struct {
	NoSync           bool      // a write returns before it is durable
	SegmentSize      int       // bytes of a file; Open brings it into the range from 8 KiB to 4 GiB
	LogFormat        LogFormat // ignored by Open: Tidemark has one format
	SegmentCacheSize int       // ignored: the log reads through the cache of the operating system
	NoCopy           bool      // ignored: the result of Read always belongs to the caller
	AllowEmpty       bool      // a truncation may drop all entries; also see Log.FirstIndex

	DirPerms  os.FileMode // of new directories, before the umask
	FilePerms os.FileMode // of new files, before the umask; the owner may always read and write

	// Log has the options of the Tidemark log. If SegmentSize or FilePerm is set there, it replaces
	// the field above. MaxRecordSize is 1 GiB by default. Sync may be set only with NoSync, for
	// example to SyncInterval. Open refuses ReadOnly, FirstLSN, CoveredLSN and PointInTime.
	Log tidemark.Options `json:"-" yaml:"-"`
}

// DefaultOptions are the options that Open uses for nil. Every write is durable when it returns.
var DefaultOptions = &Options{SegmentSize: 20 << 20, SegmentCacheSize: 2, DirPerms: 0o750, FilePerms: 0o640}

// withDefaults returns a copy of o in which DirPerms and Log are ready for use.
func (o *Options) withDefaults() (Options, error) {
	c := *cmp.Or(o, DefaultOptions)
	size := int64(cmp.Or(max(c.SegmentSize, 0), DefaultOptions.SegmentSize))
	c.DirPerms = cmp.Or(c.DirPerms, DefaultOptions.DirPerms)
	c.Log.FilePerm = cmp.Or(c.Log.FilePerm, c.FilePerms, DefaultOptions.FilePerms)
	c.Log.SegmentSize = cmp.Or(c.Log.SegmentSize, min(max(size, tidemark.MinSegmentSize), tidemark.MaxSegmentSize))
	c.Log.MaxRecordSize = cmp.Or(c.Log.MaxRecordSize, maxSize)
	if c.NoSync && c.Log.Sync == tidemark.SyncAlways {
		c.Log.Sync = tidemark.SyncNone
	}
	return c, c.check()
}

func (o *Options) check() error {
	switch {
	case o.Log.Sync != tidemark.SyncAlways && !o.NoSync:
		return errors.New("tidwall: Options.Log.Sync lets a write return before it is durable: set Options.NoSync too")
	case o.Log.ReadOnly:
		return errors.New("tidwall: Options.Log.ReadOnly is set: use Tidemark's package wal to read beside a writer")
	case o.Log.FirstLSN > 1:
		return errors.New("tidwall: Options.Log.FirstLSN is set, but a new log begins with index 1")
	case o.Log.CoveredLSN != 0:
		return errors.New("tidwall: Options.Log.CoveredLSN is set, but Open must drop no entries")
	case o.Log.PassDamage:
		return errors.New("tidwall: Options.Log.PassDamage is set, but Open must drop no entries: use walctl on a damaged log")
	case o.Log.Recovery == tidemark.PointInTime:
		return errors.New("tidwall: Options.Log.Recovery is PointInTime, but Open must drop no entries: use walctl on a damaged log")
	}
	return nil
}

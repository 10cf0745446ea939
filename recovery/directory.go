package recovery

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// directory is what the names in a log's directory say.
type directory struct {
	cfg         Config
	front       bool
	segments    []uint64 // ids, rising
	leftovers   []string // files that only an open log needs
	strays      []string
	quarantined []string

	journalMark string // see Plan.JournalMark
}

// list sorts the names in the directory.
func list(cfg Config) (*directory, error) {
	names, err := cfg.FS.List(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if err := unfinished.Check(cfg.FS, cfg.Dir, names); err != nil {
		return nil, err
	}
	d := &directory{cfg: cfg}
	for _, name := range names {
		ext := filepath.Ext(name)
		id, ok := segment.ParseName(name)
		switch {
		case strings.HasPrefix(name, segment.JournalMarkPrefix):
			d.journalMark = name
		case segment.IsHidden(name):
			d.strays = append(d.strays, name)
		case name == segment.FrontName:
			d.front = true
		case name == segment.LockName, name == segment.ReserveName, name == segment.LedgerName:
		case ext == segment.QuarantinedExt:
			d.quarantined = append(d.quarantined, name)
		case ok:
			d.segments = append(d.segments, id)
		case ext == segment.Ext:
			return nil, fmt.Errorf("recovery: %s: not a segment's name: want 16 lower-case hexadecimal digits, from 1 to 2^63-1, and %s: %w",
				filepath.Join(cfg.Dir, name), segment.Ext, fs.ErrInvalid)
		case isTemp(name), name == segment.HoldsName:
			d.leftovers = append(d.leftovers, name)
		default:
			d.strays = append(d.strays, name)
		}
	}
	for cfg.Live && d.highest() > 0 && d.has(d.highest()+1) { // a listing may miss them
		d.segments = append(d.segments, d.highest()+1)
	}
	return d, nil
}

// isTemp reports whether the log gives that name to a file that is not complete yet.
func isTemp(name string) bool {
	base, ok := strings.CutSuffix(name, segment.TempExt)
	_, isSegment := segment.ParseName(base + segment.Ext)
	return ok && (isSegment || base == segment.FrontName || base == segment.HoldsName)
}

// highest returns the highest id of a segment; 0: there is none.
func (d *directory) highest() uint64 {
	if len(d.segments) == 0 {
		return 0
	}
	return d.segments[len(d.segments)-1]
}

// has reports whether the file of segment id is there. A live writer may have made it after the
// names were listed.
func (d *directory) has(id uint64) bool {
	if _, listed := slices.BinarySearch(d.segments, id); listed || !d.cfg.Live {
		return listed
	}
	file, err := d.cfg.FS.Open(segment.Path(d.cfg.Dir, id), vfs.ReadOnly)
	if err != nil {
		return false
	}
	_ = file.Close() // it was not even read
	return true
}

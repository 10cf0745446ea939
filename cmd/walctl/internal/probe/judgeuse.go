package probe

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
)

// checkSync judges the syncs that were tried, or why there was none.
func (f *Facts) checkSync(l *findings) {
	err := f.CostErr
	switch {
	case errors.Is(err, syscall.EROFS):
		l.add(Note, "sync", "No sync was tried, since the file system is read-only.", "", "")
	case errors.Is(err, fs.ErrPermission):
		l.add(Warning, "permission", "This user may not create files in "+f.Dir+".", "The log's user must. No sync was tried.", "Run the doctor as the user of the log.")
	case vfs.IsFull(err):
		l.add(Bad, "space", "There is no space for a file of a few KiB.", "Appends return ErrNoSpace.", "Free some space, or raise the quota.")
	case err != nil:
		l.add(Bad, "sync", fmt.Sprintf("A sync failed: %v.", err), "The log takes no appends after a failed sync.", "Look at the kernel's log, and replace the disk if it reports errors.")
	case f.Cost.Synced == 0: // not tried
	case f.Cost.Free():
		l.add(Bad, "sync", "A sync costs nothing.", "So it does nothing, and a power loss takes records that were acknowledged.", useLocal)
	default:
		l.add(OK, "sync", fmt.Sprintf("A write with a sync takes %s, and %s without one.", Micro(f.Cost.Synced), Micro(f.Cost.Unsynced)), "", "")
	}
}

// Space that a log with default options needs, in bytes.
const (
	leastSpace = 1 << 20
	spaceAhead = 256 << 20 // for the segments that it keeps ready after a load
)

func (f *Facts) checkSpace(l *findings) {
	if !f.Space.Known {
		return
	}
	level, why, do := OK, "", ""
	switch {
	case f.Space.Bytes < leastSpace:
		level, why, do = Bad, "Appends return ErrNoSpace.", "Free some space."
	case f.Space.Bytes < spaceAhead:
		level, why, do = Warning, "After a load the log keeps up to 254 MiB of files ready.", "Free some space, or choose a smaller SegmentSize."
	}
	l.add(level, "space", fmt.Sprintf("%d MiB are free.", f.Space.Bytes>>20), why, do)
	switch {
	case !f.Space.Fixed:
	case f.Space.Inodes == 0:
		l.add(Bad, "inodes", "There is no free inode.", "The log cannot make its next segment.", "Remove some files.")
	case f.Space.Inodes < 1000:
		l.add(Warning, "inodes", fmt.Sprintf("Only %d inodes are free.", f.Space.Inodes), "Each segment takes one.", "Remove some files.")
	default:
		l.add(OK, "inodes", fmt.Sprintf("%d are free.", f.Space.Inodes), "", "")
	}
}

func (f *Facts) checkLimits(l *findings) {
	if f.OpenFiles > 0 {
		level, why, do := OK, "", ""
		if f.OpenFiles < 1024 {
			level, why, do = Warning, "A log has up to 4 files open, and the connections of a server count too.", "Raise the limit: ulimit -n, or LimitNOFILE in systemd."
		}
		l.add(level, "open_files", fmt.Sprintf("A process started here may have %d files open.", min(f.OpenFiles, 1<<30)), why, do)
	}
	if f.FileSize > 0 {
		l.add(Warning, "file_size", fmt.Sprintf("A process started here may write files of at most %d bytes.", f.FileSize),
			"The log cannot make larger segments.", "Remove the limit: ulimit -f unlimited, or choose a smaller SegmentSize.")
	}
}

// Micro returns d with three digits and a unit, such as "1.23 ms".
func Micro(d time.Duration) string {
	value, unit := float64(d)/1e3, "µs"
	if value >= 999.5 {
		value, unit = value/1e3, "ms"
	}
	if unit == "ms" && value >= 999.5 {
		value, unit = value/1e3, "s"
	}
	digits := 2
	for v := value; v >= 9.995 && digits > 0; v /= 10 {
		digits--
	}
	return fmt.Sprintf("%.*f %s", digits, value, unit)
}

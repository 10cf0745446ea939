package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// A Copy is one directory of a partition. Each generation of a replica has its own, so a new replica
// never meets old files, and the old ones stay until it is whole.
type Copy struct {
	Partition  int
	Generation uint64
}

func (c Copy) String() string {
	if c.Generation == 0 {
		return strconv.Itoa(c.Partition)
	}
	return fmt.Sprint(c.Partition, ".", c.Generation)
}

func (c Copy) compare(other Copy) int {
	return cmp.Or(cmp.Compare(c.Partition, other.Partition), cmp.Compare(c.Generation, other.Generation))
}

// damagedSuffix follows the name of a copy in the name of its mark. The mark is beside the directory, which may be lost.
const damagedSuffix = ".damaged"

const keptSuffix = ".kept" // see Location.Keep

// Copies returns the copies of a log's partitions that have a directory or a mark, and the other names there.
func (d *Dir) Copies(logID uint64) (copies []Copy, others []string, err error) {
	names, err := d.List(d.LogDir(logID))
	for _, name := range names {
		bare := strings.TrimSuffix(name, damagedSuffix)
		partition, generation, _ := strings.Cut(bare, ".")
		n, _ := strconv.ParseUint(partition, 10, 16)
		c := Copy{Partition: int(n)}
		if c.Generation, _ = strconv.ParseUint(generation, 10, 64); c.String() == bare {
			copies = append(copies, c)
		} else if !strings.HasSuffix(name, keptSuffix) {
			others = append(others, name)
		}
	}
	slices.SortFunc(copies, Copy.compare)
	return slices.Compact(copies), others, err
}

// DamageMark is the file that keeps a replica from running.
func (p Location) DamageMark() string { return p.Dir + damagedSuffix }

// Mark writes the mark of a damaged replica. The next start might not see the damage, or might mistake it for a torn write.
func (p Location) Mark(d *Dir, cause error) error {
	if reason.Of(p.CheckMark(d)) == reason.Corrupt { // it has one
		return nil
	} else if err := d.disk.Files.MkdirAll(filepath.Dir(p.Dir), dirPerm); err != nil {
		return err
	}
	return d.Replace(p.DamageMark(), []byte(reason.InfoOf(cause).Message+"\n"))
}

// CheckMark returns an error with the reason Corrupt if a replica has a mark.
func (p Location) CheckMark(d *Dir) error {
	text, err := d.Read(p.DamageMark())
	if err == nil {
		return reason.New(reason.Corrupt, "%s says: %s", p.DamageMark(), strings.TrimSpace(string(text)))
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Keep gives the directory of a closed replica a name under which it stays as long as its log. The replica cannot run again.
func (p Location) Keep(d *Dir, incarnation uint32) error {
	if err := p.dropFilelessState(d); err != nil {
		return err
	}
	kept := fmt.Sprint(p.Dir, ".promotion", incarnation, keptSuffix)
	if err := d.disk.Files.Rename(p.Dir, kept); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	d.Logger.Warn("a damaged replica may have records that the new leader lacks; read them with walctl recover", "partition", p.Name, "path", kept)
	return d.SyncDir(filepath.Dir(kept))
}

// Remove removes the files of a closed replica, and then its mark. A crash may have left half a mark too.
func (p Location) Remove(d *Dir) error {
	if err := d.Remove(p.DamageMark() + files.TempSuffix); err != nil {
		return err
	} else if err := p.RemoveReplica(d); err != nil {
		return err
	}
	return d.Remove(p.DamageMark())
}

// CheckSegments returns an error with the reason Corrupt if a file of an open log is gone. Its
// descriptors would hide that until the next start.
func (p Location) CheckSegments(d *Dir, log *wal.Log) error {
	before := log.Segments()
	names, err := d.List(p.WALDir)
	if err != nil || len(names) == 0 {
		return cmp.Or[error](err, reason.New(reason.Corrupt, "%s: %s is gone", p.Name, p.WALDir))
	}
	for _, s := range before {
		same := func(now wal.SegmentInfo) bool { return now.Path == s.Path }
		if s.Size > 0 && !slices.Contains(names, filepath.Base(s.Path)) && slices.ContainsFunc(log.Segments(), same) {
			return reason.New(reason.Corrupt, "%s: %s is gone", p.Name, s.Path)
		}
	}
	return nil
}

var inCopy = regexp.MustCompile(`\blogs/\d+/([\d.]+(/(wal|runs|checkpoint)\b|$)|votes-\d)`)

// IsLoss reports whether err comes from a file or a directory of a partition that is gone.
func (d *Dir) IsLoss(err error) bool {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || !inCopy.MatchString(filepath.ToSlash(failed.Path)) {
		return false
	} else if errors.Is(err, fs.ErrNotExist) {
		return true
	} else if errors.As(err, new(syscall.Errno)) || errors.Is(err, fs.ErrClosed) { // the log may have removed the file after that failure
		return false
	}
	names, err := d.List(filepath.Dir(failed.Path)) // a sync and a lock have errors of their own for a loss
	return err == nil && !slices.Contains(names, filepath.Base(failed.Path))
}

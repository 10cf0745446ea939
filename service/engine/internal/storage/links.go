package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/files"
)

// An operator may move the directory of a log or a partition to another disk, and leave a symbolic link in its place.

// mayHaveLinks reports whether the directory is on the file system of the operating system.
func (d *Dir) mayHaveLinks() bool { return d.Memory <= 0 && d.Options.Disk == nil }

// linkAt returns the target of a symbolic link, or "" if path is none.
func (d *Dir) linkAt(path string) (target string, isAbsent bool) {
	if !d.mayHaveLinks() {
		return "", false
	}
	target, err := os.Readlink(path)
	if err != nil {
		return "", false
	}
	_, err = os.Stat(path)
	return target, errors.Is(err, fs.ErrNotExist)
}

// CheckLink returns an error if the directory of a log is a link to nothing. Its disk may only be unmounted.
// So a member must not take that for damage: a repair would give up the replicas, and could make no new ones there.
func (d *Dir) CheckLink(at Location) error {
	dir := d.LogDir(at.logID)
	target, isAbsent := d.linkAt(dir)
	if !isAbsent {
		return nil
	}
	problem := fmt.Sprintf("%s: %s is a link to %s, which is missing; mount its disk, and start the server again", at.Name, dir, target)
	if d.Identity().MemberID == 0 {
		return reason.New(reason.Corrupt, "%s. If that disk is lost, restore a backup, or delete the log", problem)
	}
	return reason.New(reason.Failed, "%s. If that disk is lost, remove the link: the member then copies the log from the others", problem)
}

// madeInLog matches the names that a server makes in the directory of a log.
var madeInLog = regexp.MustCompile(`^(\d+(\.\d+)?(\.damaged|\.promotion\d+\.kept)?|fileless|votes-\d+)(\.tmp|\.gone)?$`)

// removeBehindLinks removes the files of a deleted log that Remove would leave, since it follows no link.
// The target of a link may be the top of a disk. So it stays, and so do the files of others in it.
func (d *Dir) removeBehindLinks(logDir string) error {
	if !d.mayHaveLinks() {
		return nil
	}
	isLinked := d.followLink(logDir)
	entries, _ := os.ReadDir(logDir) // Remove meets the same error, unless the link leads nowhere
	for _, e := range entries {
		path := filepath.Join(logDir, e.Name())
		if !madeInLog.MatchString(e.Name()) || !d.followLink(path) && !isLinked {
			continue
		}
		if !e.Type().IsRegular() {
			if err := d.emptyPartition(path); err != nil {
				return err
			}
		}
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrExist) { // ErrExist: it is not empty
			return err
		}
	}
	return nil
}

// followLink reports whether path is a link to something. It warns of a link to nothing.
func (d *Dir) followLink(path string) bool {
	target, isAbsent := d.linkAt(path)
	if isAbsent {
		d.Logger.Warn("the records of a deleted log stay on a disk that is missing; remove them by hand", "link", path, "path", target)
	}
	return target != "" && !isAbsent
}

func (d *Dir) emptyPartition(dir string) error {
	at := Location{Dir: dir}
	return errors.Join(
		d.Remove(filepath.Join(dir, walDir)),
		d.Remove(at.RunsDir()),
		d.Remove(at.CheckpointFile()),
		d.Remove(at.CheckpointFile()+files.TempSuffix),
	)
}

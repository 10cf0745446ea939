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

// linkAt returns the target of a symbolic link, or "" if path is none.
func (d *Dir) linkAt(path string) (target string, isAbsent bool) {
	if !d.mayHaveLinks {
		return "", false
	}
	target, err := os.Readlink(path)
	if err != nil {
		return "", false
	}
	_, err = os.Stat(path)
	return target, errors.Is(err, fs.ErrNotExist)
}

// LinkFlaw describes the directory of a log if it is a link to nothing. Its disk may only be unmounted. Otherwise problem is empty.
func (d *Dir) LinkFlaw(at Location) (problem, advice string) {
	dir := d.LogDir(at.logID)
	target, isAbsent := d.linkAt(dir)
	if !isAbsent {
		return "", ""
	}
	ifLost := "restore a backup, or delete the log"
	if d.Identity().MemberID != 0 {
		ifLost = "remove the link: the member then copies the log from the others"
	}
	return fmt.Sprintf("%s is a link to %s, which is missing", dir, target),
		"Mount its disk, and start the server again. If that disk is lost, " + ifLost
}

// CheckLink returns the LinkFlaw as an error. A member must not take it for damage: a repair would give up
// the replicas, and could make no new ones there.
func (d *Dir) CheckLink(at Location) error {
	problem, advice := d.LinkFlaw(at)
	if problem == "" {
		return nil
	}
	why := reason.Corrupt
	if d.Identity().MemberID != 0 {
		why = reason.Failed
	}
	return reason.New(why, "%s: %s. %s", at.Name, problem, advice)
}

// madeInLog matches the names that a server makes in the directory of a log.
var madeInLog = regexp.MustCompile(`^(\d+(\.\d+)?(\.damaged|\.promotion\d+\.kept)?|fileless|votes-\d+)(\.tmp|\.gone)?$`)

// removeBehindLinks removes the files of a deleted log that Remove would leave, since it follows no link.
// The target of a link may be the top of a disk. So it stays, and so do the files of others in it.
func (d *Dir) removeBehindLinks(logDir string) error {
	if !d.mayHaveLinks {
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

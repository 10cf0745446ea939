package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tidemark/tidemark/segment"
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

// These match the names that a server makes in the directory of a log.
var (
	fileInLog = regexp.MustCompile(`^(\d+(\.\d+)?\.damaged|fileless|votes-\d+)(\.tmp)?$`)
	copyInLog = regexp.MustCompile(`^\d+(\.\d+)?(\.promotion\d+\.kept)?(\.gone)?$`)
)

// removeBehindLinks removes the files of a deleted log that Remove would leave, since it follows no link.
// The target of a link may be the top of a disk. So it stays, and so do the files of others in it.
func (d *Dir) removeBehindLinks(logID uint64) error {
	if !d.mayHaveLinks {
		return nil
	}
	logDir := d.LogDir(logID)
	isLinked := d.followLink(logDir)
	entries, _ := os.ReadDir(logDir) // Remove meets the same error, unless the link leads nowhere
	for _, e := range entries {
		path := filepath.Join(logDir, e.Name())
		var err error
		switch {
		case !d.followLink(path) && !isLinked:
		case fileInLog.MatchString(e.Name()) && e.Type().IsRegular():
			err = os.Remove(path)
		case copyInLog.MatchString(e.Name()) && d.isPartitionOf(logID, path):
			err = d.removePartition(path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isPartitionOf reports whether dir has the remains of a write-ahead log, and no marker of another log or server.
// A name alone says too little: a number may be that of anything.
func (d *Dir) isPartitionOf(logID uint64, dir string) bool {
	names, _ := d.List(filepath.Join(dir, walDir)) // what cannot be read stays
	own := markerName(fmt.Sprintf("%s%s log %d ", ownerPrefix, d.Identity().ServerID, logID))
	hasLog := false
	for _, name := range names {
		if strings.HasPrefix(name, markerName(ownerPrefix)) && !strings.HasPrefix(name, own) {
			return false
		}
		hasLog = hasLog || name == segment.FrontName || filepath.Ext(name) == segment.Ext
	}
	return hasLog
}

// followLink reports whether path is a link to something. It warns of a link to nothing.
func (d *Dir) followLink(path string) bool {
	target, isAbsent := d.linkAt(path)
	if isAbsent {
		d.Logger.Warn("the records of a deleted log stay on a disk that is missing; remove them by hand", "link", path, "path", target)
	}
	return target != "" && !isAbsent
}

// removePartition takes the write-ahead log last, so the next start still knows the directory after a crash.
func (d *Dir) removePartition(dir string) error {
	at := Location{Dir: dir}
	for _, path := range []string{at.RunsDir(), at.CheckpointFile(), at.CheckpointFile() + files.TempSuffix, filepath.Join(dir, walDir)} {
		if err := d.Remove(path); err != nil {
			return err
		}
	}
	if err := os.Remove(dir); !errors.Is(err, fs.ErrExist) { // ErrExist: it is not empty
		return err
	}
	return nil
}

package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// checkedKeysFile has the ids of the keys that have passed the last check. The server has written
// with no other key since, so the same keys need no second check. The file only saves time.
const checkedKeysFile = "checked-key-ids"

// KeyCheck compares the keys of a codec with all that a directory has stored.
type KeyCheck struct {
	Dir   *Dir
	Codec *wal.Codec
	Lost  []segment.KeyID // see engine.Options.LostKeys

	ran    bool
	unread error // why the check has not seen everything
}

func (c *KeyCheck) path() string { return filepath.Join(c.Dir.Path, checkedKeysFile) }

func (c *KeyCheck) note() []byte {
	return fmt.Appendf(nil, "keys %v lost %v\n", c.Codec.KeyIDs(), c.Lost)
}

// RunIfChanged is Run, unless the same keys have passed the last check.
func (c *KeyCheck) RunIfChanged() error {
	if c.Codec == nil {
		return nil
	}
	if last, _ := c.Dir.Read(c.path()); bytes.Equal(last, c.note()) {
		return nil
	}
	return c.Run()
}

// Run returns [wal.ErrKey] if stored data needs another key. It changes nothing, and works beside a
// server. Damage is no error here, since it must not stop the other partitions.
//
// It covers the partitions with their runs and snapshots, the meta log, the journal and the files
// *.diverged and *.undecided. Of each log it reads only a few records, around each earlier start or reload.
func (c *KeyCheck) Run() error {
	if c.Codec == nil { // no encrypted log opens then
		return nil
	}
	c.ran = true
	outside := journal.NewOutside(c.Dir.disk.Logs)
	defer outside.Close() // it was only read
	logs := c.allLogs()
	results := make([][]error, len(logs))
	var workers errgroup.Group
	workers.SetLimit(c.Dir.Workers(len(logs)))
	for i, at := range logs {
		workers.Go(func() error {
			for _, err := range append(c.checkSnapshots(at.WALDir), c.checkRecords(outside.FS(), at.WALDir)) {
				results[i] = append(results[i], Translate(at.Name, err))
			}
			return nil
		})
	}
	workers.Wait()
	for _, err := range append(slices.Concat(results...), c.checkDiverged()...) {
		if errors.Is(err, wal.ErrKey) {
			return err
		}
		c.noteUnread(err)
	}
	c.noteUnread(outside.Err())
	return nil
}

// Remember saves the next start a check that has passed. The caller has locked the directory. It
// works on a full disk, where it only removes the earlier result.
func (c *KeyCheck) Remember() error {
	if !c.ran {
		return nil
	}
	if c.unread != nil {
		c.Dir.Logger.Warn("the keys are not checked against data that cannot be read; run tidemark verify with --keys", "error", c.unread)
	} else if c.Dir.Replace(c.path(), c.note()) == nil {
		return nil
	}
	return cmp.Or(c.Dir.Remove(c.path()), c.Dir.SyncDir(c.Dir.Path))
}

func (c *KeyCheck) noteUnread(err error) {
	if !errors.Is(err, fs.ErrNotExist) { // a running server removes files
		c.unread = cmp.Or(c.unread, err)
	}
}

// allLogs returns the names and the directories of all write-ahead logs. It does not read the meta log.
func (c *KeyCheck) allLogs() (all []Location) {
	ids, _, err := c.Dir.LogIDs()
	c.noteUnread(err)
	for _, id := range ids {
		for _, dir := range c.logsIn(c.Dir.LogDir(id)) {
			all = append(all, Location{Name: fmt.Sprint("log #", id), WALDir: dir})
		}
	}
	for _, dir := range c.logsIn(c.Dir.Meta().Dir) {
		all = append(all, Location{Name: MetaName, WALDir: dir})
	}
	return all
}

// logsIn returns the directories of all write-ahead logs in and below dir. It follows links.
func (c *KeyCheck) logsIn(dir string) (logs []string) {
	names, err := c.Dir.List(dir)
	c.noteUnread(err)
	if slices.Contains(names, segment.FrontName) {
		return []string{dir}
	}
	for _, name := range names {
		if isOfFileSystem(name) || strings.HasSuffix(name, GoneSuffix) {
			continue
		}
		path := filepath.Join(dir, name)
		info, err := c.Dir.disk.Files.Stat(path)
		c.noteUnread(err)
		if err == nil && info.IsDir() {
			logs = append(logs, c.logsIn(path)...)
		}
	}
	return logs
}

func (c *KeyCheck) checkRecords(fsys wal.FS, dir string) error {
	ids, err := c.Codec.MissingKeys(fsys, dir)
	var missing []string
	for _, id := range ids {
		if !slices.Contains(c.Lost, id) {
			missing = append(missing, "the key "+id.String())
		}
	}
	if missing != nil {
		return fmt.Errorf("%s: %w: its records need %s, which the given keys lack", dir, wal.ErrKey, strings.Join(missing, " and "))
	}
	return err
}

func (c *KeyCheck) checkSnapshots(dir string) (errs []error) {
	names, err := c.Dir.List(dir)
	for _, name := range names {
		if index, ok := SnapshotIndex(name); ok {
			_, err := etcdraft.ReadSnapshot(c.Dir.disk.Files, dir, index, c.Codec)
			errs = append(errs, err)
		}
	}
	return append(errs, err)
}

// SnapshotIndex returns the index in the name of a snapshot file. It reports whether name is one.
func SnapshotIndex(name string) (index uint64, ok bool) {
	_, err := fmt.Sscanf(name+"\n", "snapshot-%d\n", &index)
	return index, err == nil
}

// checkDiverged reads the files that may have the only copy of acknowledged records.
func (c *KeyCheck) checkDiverged() (errs []error) {
	names, err := c.Dir.List(c.Dir.Path)
	for _, name := range names {
		if suffix := filepath.Ext(name); suffix != DivergedSuffix && suffix != UndecidedSuffix {
			continue
		}
		path := filepath.Join(c.Dir.Path, name)
		if err := c.decodeFile(path); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", path, err))
		}
	}
	return append(errs, err)
}

func (c *KeyCheck) decodeFile(path string) error {
	file, err := c.Dir.disk.Files.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close() // it was only read
	return DecodeLines(io.Discard, file, c.Codec)
}

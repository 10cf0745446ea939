package draft

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// keptPrefix begins the name of a file with bad sectors that was replaced. The log ignores it. While it is there,
// the file system gives these sectors to no other file.
const keptPrefix = ".unreadable-"

// Replace durably puts a new file with the draft in the place of the old one. The caller holds the lock of the log.
// A crash or an error leaves the old file or the new one.
func (d *Dir) Replace(path string) error {
	old, err := d.Open(path, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer old.Close() // it was only read
	info, err := old.Stat()
	if err != nil {
		return err
	}
	temp := strings.TrimSuffix(path, segment.Ext) + segment.TempExt
	err = d.write(temp, path, io.NewSectionReader(old, 0, info.Size))
	if err == nil {
		err = d.takePlace(temp, path)
	}
	if err == nil {
		return d.SyncDir(d.path)
	}
	_ = d.Remove(temp) // or the next repair does
	if vfs.IsNoSpace(err) {
		return fmt.Errorf("a new %s needs %d bytes: %w", path, info.Size, err)
	}
	return err
}

// write makes a durable file temp with the bytes of from, and with the access of the file like.
func (d *Dir) write(temp, like string, from io.Reader) error {
	_ = d.Remove(temp) // if an earlier try has left it, and it stays, Create fails
	file, err := d.Create(temp)
	if err != nil {
		return err
	}
	err = vfs.CopyAccess(d.FS, like, temp)
	if err == nil {
		_, err = io.CopyBuffer(io.NewOffsetWriter(file, 0), from, make([]byte, chunk))
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// takePlace renames temp to path, once the old file durably has another name.
func (d *Dir) takePlace(temp, path string) error {
	if err := d.keep(path); err != nil {
		return err
	}
	if err := d.SyncDir(d.path); err != nil {
		return err
	}
	if err := d.FS.Rename(temp, path); err != nil {
		return err
	}
	delete(d.drafts, path)
	return nil
}

// KeptPath returns the path that the file has after [Dir.Replace].
func (d *Dir) KeptPath(path string) string {
	first := filepath.Join(d.path, keptPrefix+filepath.Base(path))
	kept := first
	for n := 2; vfs.HasFile(d.FS, kept) && !logdir.IsSame(d.FS, path, kept); n++ {
		kept = fmt.Sprintf("%s.%d", first, n)
	}
	return kept
}

// keep gives the file a name with keptPrefix. If the file system has no hard links, the file loses its own name.
func (d *Dir) keep(path string) error {
	kept := d.KeptPath(path)
	if logdir.IsSame(d.FS, path, kept) { // an interrupted repair has made it
		return nil
	}
	err := d.Link(path, kept)
	if err == nil || vfs.IsNoSpace(err) {
		return err
	}
	return d.FS.RenameNew(path, kept)
}

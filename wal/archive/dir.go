package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/internal/format/archivefile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chansync"
)

// Dir returns a store that keeps each object as a file in the directory path. The first Put creates
// the directory. It should be on another disk than the log, and its file system must support locks.
// A relative path refers to the working directory at the time of this call.
//
// Only their owner can read the files, whatever the permissions of the directory are. See [SharedDir].
func Dir(path string) Store { return SharedDir(path, vfs.Private) }

// SharedDir is [Dir] for an archive that other users may read. On Unix, new files get the permissions of the
// directory, but none beyond perm, such as 0o640. So create the directory first: the one that Put creates is private.
func SharedDir(path string, perm fs.FileMode) Store {
	if abs, err := vfs.OS().Abs(path); err == nil && path != "" { // otherwise the first call reports the cause
		path = abs
	}
	d := dirOn(vfs.OS(), path)
	d.dir.perm = perm
	return d
}

func dirOn(fsys vfs.FS, path string) detachedDir {
	return detachedDir{&dir{fs: fsys, path: path, putting: chansync.NewMutex()}, new(detach.Group)}
}

// dir is a store in a directory. The version of an object is the checksum of its content.
type dir struct {
	fs      vfs.FS
	path    string
	perm    fs.FileMode // the most that a new file allows to others than its owner
	putting chansync.Mutex
	made    bool // under putting: if the directory is missing now, its disk may be
}

// putName is the file that a Put writes, before it gets the name of the object.
const putName = ".put"

func (d *dir) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	if err := lock(ctx, d.putting); err != nil {
		return "", err
	}
	defer d.putting.Unlock()
	lock, err := d.lock(ctx)
	if err != nil {
		return "", err
	}
	defer lock.Close() // it has no data
	lock.LimitPerm(d.perm)
	_, has, err := d.Get(ctx, name, 0, nil)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", err
	case has != replaces:
		return "", fmt.Errorf("%w: %s", ErrConflict, filepath.Join(d.path, name))
	}
	temp := filepath.Join(d.path, putName)
	if err = writeFile(lock, temp, data); err == nil {
		err = lock.Rename(temp, filepath.Join(d.path, name))
	}
	if err != nil {
		_ = lock.Remove(temp) // the disk may be full
		return "", err
	}
	return versionOf(data), lock.SyncDir(d.path)
}

// lock waits until no other process puts an object.
func (d *dir) lock(ctx context.Context) (vfs.LockedDir, error) {
	if !d.made {
		if err := vfs.MakeDir(d.fs, d.path); err != nil {
			return nil, err
		}
		d.made = true
	}
	for {
		lock, err := d.fs.Lock(filepath.Join(d.path, archivefile.Lock))
		if !errors.Is(err, vfs.ErrLocked) || sleep(ctx, time.Millisecond) != nil {
			return lock, err
		}
	}
}

func (d *dir) Get(ctx context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	if err := ctx.Err(); err != nil {
		return dst, "", err
	}
	data, err := readFile(d.fs, filepath.Join(d.path, name), limit, dst)
	if err != nil {
		return dst, "", err
	}
	return data, versionOf(data[len(dst):]), nil
}

func versionOf(data []byte) string { return strconv.FormatUint(segment.Hash(data), 16) }

func (d *dir) List(ctx context.Context, prefix, after string) ([]string, error) {
	names, err := d.fs.List(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return name <= after || !strings.HasPrefix(name, prefix) || segment.IsHidden(name)
	}), errors.Join(err, ctx.Err())
}

func (d *dir) Delete(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return removeFile(d.fs, filepath.Join(d.path, name))
}

// readFile appends the file to dst, or its first limit bytes if limit is above 0.
func readFile(fsys vfs.FS, path string, limit int, dst []byte) ([]byte, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return dst, err
	}
	defer file.Close() // it was only read
	info, err := file.Stat()
	if err != nil {
		return dst, err
	}
	if limit <= 0 || int64(limit) > info.Size {
		limit = int(info.Size)
	}
	dst = slices.Grow(dst, limit)
	n, err := file.ReadAt(dst[len(dst):][:limit], 0)
	if err == io.EOF {
		err = nil
	}
	return dst[:len(dst)+n], err
}

// writeFile makes a new file at path, in place of any other, and syncs its data.
func writeFile(fsys vfs.FS, path string, data []byte) error {
	if err := removeFile(fsys, path); err != nil {
		return err
	}
	file, err := fsys.Create(path)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(data, 0); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// removeFile removes the file, if there is one.
func removeFile(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

package frontfile

import (
	"errors"
	"io/fs"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file creates and updates the file FRONT. front.go has its format.

// Create makes FRONT. When it returns nil, the log exists durably. After an error, the log may
// exist or not.
func Create(fsys vfs.FS, dir, path string, f Front) error {
	file, err := create(fsys, dir, path, f)
	if err != nil {
		return err
	}
	return file.Close()
}

// create is Create, and returns the open file.
func create(fsys vfs.FS, dir, path string, f Front) (vfs.File, error) {
	f = f.Created()
	temp := path + segment.TempExt
	file, err := fsys.Create(temp)
	if errors.Is(err, fs.ErrExist) { // an earlier attempt has left it
		if err = fsys.Remove(temp); err == nil {
			file, err = fsys.Create(temp)
		}
	}
	if err != nil {
		return nil, err
	}
	older := f
	older.generation--
	_, err = file.WriteAt(append(f.encode(0), older.encode(slotSize)...), 0)
	if err == nil {
		err = syncError(file.Sync())
	}
	if err == nil {
		err = fsys.Rename(temp, path)
	}
	if err != nil {
		_ = file.Close() // err is the cause
		_ = fsys.Remove(temp)
		return nil, err
	}
	file.Renamed(path)
	if err = syncError(fsys.SyncDir(dir)); err != nil {
		_ = file.Close() // err is the cause
		return nil, err
	}
	return file, nil
}

// Open opens FRONT for [Front.Update]. f is its content. It replaces a file with a bad sector, and fails as [Own] does.
func Open(fsys vfs.FS, dir, path string, f *Front) (vfs.File, error) {
	file, err := fsys.Open(path, vfs.ReadWrite)
	if err != nil {
		return nil, err
	}
	own, err := Own(fsys, dir, path, file, f)
	if err == nil && f.unreadable {
		own, err = leaveBadSector(fsys, dir, path, file, f)
	}
	if err != nil {
		_ = file.Close() // nothing was written
		return nil, err
	}
	_ = f.stock(own)
	return own, nil
}

// leaveBadSector replaces file, which is FRONT, by a new one. An update syncs only one slot, and that may be the
// one that cannot be read. If the disk is full, file stays.
func leaveBadSector(fsys vfs.FS, dir, path string, file vfs.File, f *Front) (vfs.File, error) {
	own, err := replace(fsys, dir, path, file, f)
	var unsure *segment.SyncError
	if vfs.IsFull(err) && !errors.As(err, &unsure) {
		return file, nil
	}
	return own, err
}

// Own returns file, which is FRONT, if it has no other name. If it has one, as in a backup
// made of hard links, Own replaces FRONT by a new file, so that the backup stays as it is.
// That takes 8 KiB on the disk. A crash leaves the old file or the new one. Both say the same.
//
// After an error file is still FRONT, with one exception. After a [segment.SyncError] either file may be
// FRONT, and the caller must write to neither. The error is [vfs.ErrRemoved] if FRONT was removed
// or replaced.
func Own(fsys vfs.FS, dir, path string, file vfs.File, f *Front) (vfs.File, error) {
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case info.Links == 0:
		return nil, &fs.PathError{Op: "update", Path: path, Err: vfs.ErrRemoved}
	case info.Links == 1:
		return file, nil
	}
	return replace(fsys, dir, path, file, f)
}

// replace closes file and returns a new FRONT that says the same. It fails as [Own] does.
func replace(fsys vfs.FS, dir, path string, file vfs.File, f *Front) (vfs.File, error) {
	own, err := create(fsys, dir, path, *f)
	if err != nil {
		return nil, err
	}
	*f = f.Created()
	_ = file.Close() // all of it is durable
	_ = f.stock(own)
	return own, nil
}

// Created returns f with the fields about its slots that it has after [Create].
func (f Front) Created() Front {
	f.generation, f.off, f.settled = 2, 0, true
	f.unreadable = false
	return f
}

// Update writes to into one slot of file, syncs it, and writes the other slot too. When Update
// returns nil, to is durable, and f becomes to. Otherwise f stays as it is. A crash leaves the old
// content or the new one.
//
// Update does not sync the second slot, which only matters if the first one is damaged later. The
// next Update syncs it, or the operating system writes it to the disk.
//
// After a [segment.SyncError] either content may count. Do not call Update again. After any other error the
// old content counts, and Update may be called again. If there is no space for the second slot,
// Update returns nil, since the first one is durable. The next Update begins with the other slot.
//
// If both slots say the same, Update begins with the newer one, which may not be durable. Otherwise
// it begins with the older one, which may be damaged, and the caller must have written the newer one
// again and synced it.
func (f *Front) Update(file vfs.File, to Front) error {
	if err := file.Acquire(); err != nil {
		return err
	}
	defer file.Release()
	same := to.content() == f.content()
	to.generation, to.off, to.settled = f.generation+1, f.off, false
	if !f.settled {
		to.off = slotSize - to.off
	}
	wrote, err := file.WriteAt(to.encode(to.off), to.off)
	if err == nil {
		err = syncError(file.Sync())
	}
	switch {
	case err != nil && (wrote == 0 || same):
		return err
	case err != nil:
		return syncError(err) // the slot may have the new content
	}
	first := to // durable: it counts from here on
	to.generation, to.off, to.settled = to.generation+1, slotSize-to.off, true
	wrote, err = file.WriteAt(to.encode(to.off), to.off)
	switch {
	case wrote == 0 && vfs.IsFull(err):
		to = first
	case err != nil:
		return syncError(err)
	}
	file.WaiveSync()
	to.bare = f.bare
	*f = to
	return nil
}

// Announce writes to into the slot with which the next [Front.Update] begins, and does not sync it.
// f stays as it is. After a crash either of them counts, so both must be true. Announce writes nothing
// if the slots differ, or if the spare space is used up. The errors are those of Update.
func (f *Front) Announce(file vfs.File, to Front) error {
	if !f.settled || f.bare {
		return nil
	}
	to.generation = f.generation + 1
	wrote, err := file.WriteAt(to.encode(f.off), f.off)
	file.WaiveSync()
	if wrote > 0 {
		return syncError(err)
	}
	return err
}

// frontSpare is how many bytes FRONT reserves beside its slots. If the file system copies on write,
// or a copy of the directory shares its blocks, an update of both slots needs that much, and
// TruncateFront should work on a full disk.
const frontSpare = 4 * slotSize

// stock reserves the spare space of file, which is FRONT. If that fails, f is bare. The error is
// nil unless the disk is full. Files that share no blocks need no spare space.
func (f *Front) stock(file vfs.File) error {
	err := file.Spare(frontSpare)
	f.bare = err != nil && !errors.Is(err, errors.ErrUnsupported)
	if !vfs.IsFull(err) {
		return nil
	}
	_ = file.Spare(0) // it may have reserved a part
	return err
}

// Yield frees the spare space of FRONT for the next [Front.Update]. The caller calls it after an
// Update for which the disk was too full, and lets nothing else take the space before the next one.
// Yield reports whether there was any.
func (f *Front) Yield(file vfs.File) bool {
	had := !f.bare && file.Spare(0) == nil
	f.bare = f.bare || had
	return had
}

// Restock reserves the spare space of FRONT again after [Front.Yield]. The log calls it when there
// may be space, before other files take that. If [vfs.IsFull] is true for the error, there is still
// none.
func (f *Front) Restock(file vfs.File) error {
	if !f.bare {
		return nil
	}
	return f.stock(file)
}

// syncError marks err as one after which either content of FRONT may count.
func syncError(err error) error {
	if err == nil {
		return nil
	}
	return &segment.SyncError{Err: err}
}

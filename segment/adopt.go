package segment

import (
	"bytes"
	"fmt"

	"github.com/tidemark/tidemark/internal/vfs"
)

// Adopt gives a new salt to the unused segment with the header h, which FRONT calls ready, and returns its
// writer. So two copies of a log never continue under one salt. No call changes a name or a size, so no sync
// waits for the file system's journal. The calls, in order:
//
//	write 0000000000000002.seg 0+2048, sync
//	write 0000000000000002.seg 2048+2048
//
// A crash may tear one copy of the header, but the other one is durable. The second copy shares the sync
// of the opening group, and a recovery that rewrites this group writes that copy too. After the first write the
// file no longer matches FRONT, so no later Adopt relies on a copy that this one has left unsynced.
//
// Adopt fails if the file has another name. After any error the caller removes the file.
func Adopt(fsys vfs.FS, dir string, h Header, salt uint64, now int64) (*Writer, error) {
	path := Path(dir, h.ID)
	file, err := fsys.Open(path, vfs.ReadWrite)
	if err != nil {
		return nil, err
	}
	err = checkAdoptable(file, path, h)
	h.Salt = salt
	h.Created = now
	if err == nil {
		err = replaceHeader(file, h)
	}
	if err != nil {
		_ = file.Close() // err is the cause
		return nil, err
	}
	return newWriter(file, path, h), nil
}

// checkAdoptable returns nil if file has one name, its reserved space, and two sound copies of h.
func checkAdoptable(file vfs.File, path string, h Header) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Links != 1 {
		return errLinked
	}
	if info.Sparse && file.InPlace() { // other file systems may never reserve space
		return fmt.Errorf("segment: %s: the file has holes, as in a sparse copy", path)
	}
	found := make([]byte, HeaderSize)
	if _, err := file.ReadAt(found, 0); err != nil {
		return err
	}
	if !bytes.Equal(found, h.Encode()) {
		return fmt.Errorf("segment: %s: the two copies of the header differ", path)
	}
	return nil
}

func replaceHeader(file vfs.File, h Header) error {
	b := h.Encode()[:headerCopy]
	if _, err := file.WriteAt(b, 0); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return syncError(err)
	}
	_, err := file.WriteAt(b, headerCopy)
	return err
}

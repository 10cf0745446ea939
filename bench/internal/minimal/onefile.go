package minimal

import (
	"errors"
	"os"
	"path/filepath"
)

// OnOneFile returns a Commit that overwrites one file of size bytes in dir. It first writes the whole file, so that no
// later sync allocates blocks.
func OnOneFile(dir string, size int64) (*Commit, error) {
	file, err := os.Create(filepath.Join(dir, "file"))
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 64<<10) // as the log writes them, since that shapes the page cache
	for off := int64(0); err == nil && off < size; off += int64(len(zeros)) {
		_, err = file.Write(zeros)
	}
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return newCommit(&oneFile{file: file, size: size}, 0), nil
}

type oneFile struct {
	file      *os.File
	size, off int64
}

func (f *oneFile) write(group []byte) error {
	if f.off+int64(len(group)) > f.size {
		f.off = 0
	}
	if _, err := f.file.WriteAt(group, f.off); err != nil {
		return err
	}
	f.off += int64(len(group))
	return SyncData(f.file)
}

func (f *oneFile) close() error { return f.file.Close() }

package files

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// TempSuffix is the suffix of the temporary file that [Replace] writes.
const TempSuffix = ".tmp"

// Replace replaces the file name, or creates it, and returns when the new file is durable. The
// function write writes the content, through a buffer. The new file gets the permissions perm,
// before the umask, whatever those of the old file were.
//
// At any moment, and after a crash at any moment, name has all of the old content or all of the new
// one. If Replace has returned nil, it has the new one.
//
// If write returns an error, Replace returns that error, and name has not changed. After any other
// error, name has the old content or the new one, and a crash may still exchange them. So keep
// everything that either of them needs, such as the records of the log, until a later Replace of
// the same name returns nil.
//
// Replace writes to the temporary file name+[TempSuffix], in the same directory, and removes it
// after an error. If it cannot do so, or after a crash, that file may be left. The next Replace
// removes it. Two calls for one name must not overlap, since they would share that file. On [OS], the
// second call of a process returns [ErrLocked]. To keep out other processes, use [FS.Lock].
func Replace(on FS, name string, perm fs.FileMode, write func(w io.Writer) error) error {
	if on == OS() {
		path, err := filepath.Abs(name)
		if err != nil {
			return fmt.Errorf("replace %s: %w", name, err)
		}
		_, taken := replacing.LoadOrStore(path, nil)
		if taken {
			return fmt.Errorf("replace %s: %w: another Replace writes it, so wait until that has returned", name, ErrLocked)
		}
		defer replacing.Delete(path)
	}
	temp := name + TempSuffix
	err := writeNew(on, temp, perm, write)
	if err == nil {
		err = on.Rename(temp, name)
	}
	if err != nil {
		_ = on.Remove(temp) // err is the one to report
		return err
	}
	return on.SyncDir(filepath.Dir(name))
}

// replacing has the path of each file of the operating system that a Replace writes now.
var replacing sync.Map

// writeNew creates a file and returns when its content is durable.
func writeNew(on FS, name string, perm fs.FileMode, write func(w io.Writer) error) (err error) {
	f, err := createNew(on, name, perm)
	if err != nil {
		return err
	}
	defer func() {
		if cerr := f.Close(); err == nil {
			err = cerr
		}
	}()
	w := bufio.NewWriterSize(f, 64<<10)
	if err := write(w); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return f.Sync()
}

// createNew creates a file. If there is one already, createNew removes that first, since its
// permissions may be wider than perm, and it may have other names.
func createNew(on FS, name string, perm fs.FileMode) (File, error) {
	const flag = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	f, err := on.OpenFile(name, flag, perm)
	if !errors.Is(err, fs.ErrExist) {
		return f, err
	}
	if err := on.Remove(name); err != nil {
		return nil, err
	}
	return on.OpenFile(name, flag, perm)
}

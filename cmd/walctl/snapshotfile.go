package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// snapshotFile is the snapshot that the meta of an etcdraft node names. It stays readable until
// close, even if the node removes it.
type snapshotFile struct {
	name, path string
	file       vfs.File // nil: see err
	err        error    // why it is not open
}

// snapshotError says that a snapshot file is damaged or missing. It is a [segment.ErrCorrupt].
type snapshotError struct{ path, reason string }

func (e *snapshotError) Error() string        { return e.path + ": " + e.reason }
func (e *snapshotError) Is(target error) bool { return target == segment.ErrCorrupt }

// openSnapshot opens the snapshot file that the meta of plan names. f is nil if it names none.
//
// A running node removes the file once a newer meta names another. So if the file is missing,
// openSnapshot examines the log again. It returns the plan that belongs to f.
func openSnapshot(cfg recovery.Config, plan *recovery.Plan) (_ *recovery.Plan, f *snapshotFile, err error) {
	cfg.Full = false
	for {
		name, ok := raftfile.Named(visibleMeta(plan))
		if !ok {
			return plan, nil, nil
		}
		if f != nil && f.name == name {
			return plan, f, nil
		}
		if f = openNamed(cfg, name); f.err == nil {
			return plan, f, nil
		}
		if plan, err = recovery.Examine(cfg); err != nil {
			return nil, nil, err
		}
	}
}

// openNamed opens the snapshot file with that name in the directory of the log.
func openNamed(cfg recovery.Config, name string) *snapshotFile {
	f := &snapshotFile{name: name, path: filepath.Join(cfg.Dir, name)}
	if f.file, f.err = cfg.FS.Open(f.path, vfs.ReadOnly); f.err == nil {
		if f.err = f.file.Acquire(); f.err != nil {
			_ = f.file.Close() // nothing was read
		}
	}
	if errors.Is(f.err, fs.ErrNotExist) {
		f.err = &snapshotError{f.path, "the snapshot of the raft node is missing"}
	}
	return f
}

// verify reads and checks the file, and writes its bytes to out.
func (f *snapshotFile) verify(out io.Writer) error {
	if f.err != nil {
		return f.err
	}
	err := raftfile.Verify(f.name, io.TeeReader(io.NewSectionReader(f.file, 0, math.MaxInt64), out))
	if errors.Is(err, segment.ErrCorrupt) {
		return &snapshotError{f.path, "the snapshot of the raft node is damaged"}
	}
	return err
}

// close closes the file. f may be nil.
func (f *snapshotFile) close() {
	if f != nil && f.err == nil {
		f.file.Release()
		_ = f.file.Close() // it was only read
		f.err = fs.ErrClosed
	}
}

// checkSnapshot verifies the snapshot file that the meta of plan names, if it names one.
func checkSnapshot(cfg recovery.Config, plan *recovery.Plan) error {
	_, f, err := openSnapshot(cfg, plan)
	if f == nil {
		return err
	}
	defer f.close()
	return f.verify(io.Discard)
}

// checkGroupSnapshot is checkSnapshot for a stream. A running node may replace the file meanwhile.
func checkGroupSnapshot(cfg recovery.Config, st *streams.Stream) (err error) {
	for tried := ""; ; {
		name, ok := raftfile.NamedByGroup(st.Meta())
		if !ok {
			return nil
		}
		if name == tried {
			return err
		}
		f := openNamed(cfg, name)
		tried, err = name, f.verify(io.Discard)
		if f.close(); err == nil {
			return nil
		}
	}
}

// snapshotAdvice says what to do about the snapshot file at path.
func snapshotAdvice(path string) string {
	return fmt.Sprintf("Restore %s from a backup, or copy the file of that name from another node of the group. "+
		"If there is none, let the node join its group again as a new node.", filepath.Base(path))
}

// importedSnapshot is the snapshot file that import writes. It is created with its first bytes.
type importedSnapshot struct {
	shop *workshop
	file vfs.File
	size int64
}

// importedName is the name of the file until the last meta is known. It is hidden from the log.
const importedName = ".snapshot"

// Write implements [io.Writer].
func (s *importedSnapshot) Write(p []byte) (n int, err error) {
	if s.file == nil {
		if s.file, err = s.shop.create(filepath.Join(s.shop.temp, importedName)); err != nil {
			return 0, err
		}
	}
	n, err = s.file.WriteAt(p, s.size)
	s.size += int64(n)
	return n, err
}

// complete checks that an etcdraft node can start with log, and gives the file its name. If from is
// not empty, it first copies the file at that path. A log of another program needs nothing.
func (s *importedSnapshot) complete(log *wal.Log, from string) error {
	const anyway = "To make a log that only tools can read, pass -records-only"
	meta, first, last := log.Meta(), log.FirstLSN(), log.LastLSN()
	if err := raftfile.CheckEntries(meta, first, last); err != nil {
		return fmt.Errorf("%w, and the log would have %s: let the node join its group again as a new node. %s", err, span(first, last), anyway)
	}
	name, ok := raftfile.Named(meta)
	if !ok && from != "" {
		return errors.New("-snapshot is for the log of an etcdraft node, but no meta of this log names a snapshot")
	} else if !ok {
		return nil
	}
	if err := s.copy(from); err != nil {
		return err
	}
	err := segment.ErrCorrupt
	if s.file != nil {
		err = raftfile.Verify(name, io.NewSectionReader(s.file, 0, s.size))
	}
	if errors.Is(err, segment.ErrCorrupt) {
		return fmt.Errorf("the raft node needs the file %s, which is damaged or missing in %s: pass -snapshot with that file from the old directory, a backup or another node. %s",
			name, cmp.Or(from, "the input"), anyway)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(s.file.Sync(), s.close()); err != nil {
		return err
	}
	return s.shop.fsys.RenameNew(filepath.Join(s.shop.temp, importedName), filepath.Join(s.shop.temp, name))
}

// copy writes the file at path, unless that is empty.
func (s *importedSnapshot) copy(path string) error {
	if path == "" {
		return nil
	}
	in, _, done, err := s.shop.openIn(path)
	if err != nil {
		return err
	}
	defer done()
	_, err = io.Copy(s, in)
	return err
}

func (s *importedSnapshot) close() (err error) {
	if s.file != nil {
		err, s.file = s.file.Close(), nil
	}
	return err
}

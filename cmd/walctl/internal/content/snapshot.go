package content

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/streams"
)

// Snapshot is the snapshot that the meta of an etcdraft node names. It stays readable until
// Close, even if the node removes it.
type Snapshot struct {
	Name, Path string
	file       vfs.File // nil: see Err
	Err        error    // why it is not open
}

// SnapshotError says that a snapshot file is damaged or missing. It is a [segment.ErrCorrupt].
type SnapshotError struct{ Path, Reason string }

func (e *SnapshotError) Error() string { return e.Path + ": " + e.Reason }

func (e *SnapshotError) Is(target error) bool { return target == segment.ErrCorrupt }

// Advice says what to do about the file.
func (e *SnapshotError) Advice() string {
	return fmt.Sprintf("Restore %s from a backup, or copy the file of that name from another node of the group. "+
		"If there is none, let the node join its group again as a new node.", filepath.Base(e.Path))
}

// OpenSnapshotOf opens the snapshot file that the meta of plan names. f is nil if it names none.
//
// A running node removes the file once a newer meta names another. So if the file is missing,
// OpenSnapshotOf examines the log again. It returns the plan that belongs to f.
func OpenSnapshotOf(cfg recovery.Config, plan *recovery.Plan) (_ *recovery.Plan, f *Snapshot, err error) {
	cfg.Full = false
	for {
		name, ok := raftfile.Named(VisibleMeta(plan))
		if !ok {
			return plan, nil, nil
		}
		if f != nil && f.Name == name {
			return plan, f, nil
		}
		f = OpenSnapshot(cfg, name)
		if f.Err == nil {
			return plan, f, nil
		}
		plan, err = recovery.Examine(cfg)
		if err != nil {
			return nil, nil, err
		}
	}
}

// OpenSnapshot opens the snapshot file with that name in the directory of the log.
func OpenSnapshot(cfg recovery.Config, name string) *Snapshot {
	f := &Snapshot{Name: name, Path: filepath.Join(cfg.Dir, name)}
	f.file, f.Err = cfg.FS.Open(f.Path, vfs.ReadOnly)
	if f.Err == nil {
		f.Err = f.file.Acquire()
		if f.Err != nil {
			_ = f.file.Close() // nothing was read
		}
	}
	if errors.Is(f.Err, fs.ErrNotExist) {
		f.Err = &SnapshotError{f.Path, "the snapshot of the raft node is missing"}
	}
	return f
}

// Bytes returns the whole file, unchecked.
func (f *Snapshot) Bytes() ([]byte, error) {
	if f.Err != nil {
		return nil, f.Err
	}
	return io.ReadAll(io.NewSectionReader(f.file, 0, math.MaxInt64))
}

// Verify reads and checks the file, and writes its bytes to out.
func (f *Snapshot) Verify(out io.Writer) error {
	if f.Err != nil {
		return f.Err
	}
	err := raftfile.Verify(f.Name, io.TeeReader(io.NewSectionReader(f.file, 0, math.MaxInt64), out))
	if errors.Is(err, segment.ErrCorrupt) {
		return &SnapshotError{f.Path, "the snapshot of the raft node is damaged"}
	}
	var failed *fs.PathError
	if vfs.IsUnreadable(err) && errors.As(err, &failed) && failed.Op == "read" {
		return &SnapshotError{f.Path, "the disk cannot read the snapshot of the raft node"}
	}
	return err
}

// Close closes the file. f may be nil.
func (f *Snapshot) Close() {
	if f != nil && f.Err == nil {
		f.file.Release()
		_ = f.file.Close() // it was only read
		f.Err = fs.ErrClosed
	}
}

// CheckSnapshot verifies the snapshot file that the meta of plan names, if it names one.
func CheckSnapshot(cfg recovery.Config, plan *recovery.Plan) error {
	_, f, err := OpenSnapshotOf(cfg, plan)
	if f == nil {
		return err
	}
	defer f.Close()
	return f.Verify(io.Discard)
}

// CheckGroupSnapshot is CheckSnapshot for a stream. A running node may replace the file meanwhile.
func CheckGroupSnapshot(cfg recovery.Config, st *streams.Stream) (err error) {
	for tried := ""; ; {
		name, ok := raftfile.NamedByGroup(st.Meta())
		if !ok {
			return nil
		}
		if name == tried {
			return err
		}
		f := OpenSnapshot(cfg, name)
		tried = name
		err = f.Verify(io.Discard)
		f.Close()
		if err == nil {
			return nil
		}
	}
}

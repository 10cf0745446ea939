package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	copier "github.com/tidemark/tidemark/wal/internal/backup"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// Checkpoint copies the log to dir, where it may be opened as a log. The log stays in use
// meanwhile. The copy has every append that returned before the call, under any [SyncPolicy], those
// of AppendAsync too. It ends with record last. It has the meta and the FirstLSN of the log. It is
// durable when Checkpoint returns, and Checkpoint has read and verified all of its records.
//
// If dir has an earlier checkpoint of this log, Checkpoint brings it up to date: it adds the
// segments that are new, replaces damaged ones, and last removes those that the log has dropped. So
// the disk needs room for both. An error leaves the earlier checkpoint, and a crash leaves either.
//
// A checkpoint follows TruncateFront, TruncateBack and Reset. It does not follow a loss: a restore of an
// older copy, an ambiguous tail, or a power loss that took records before their sync. Checkpoint then
// refuses to drop records from dir, except for those below FirstLSN.
//
// Checkpoint ends the active segment, as [Log.Rotate] does, and gives each older segment a second
// name in dir: a hard link. That copies no data. It protects the records from a truncation and from
// the removal of the log, but not from damage: a stray write or a bad sector hits the log and the
// copy alike. For a backup, choose a dir on another disk, or run "walctl backup", which never links. The
// space of a dropped segment comes back only when the copy has dropped it too. The log never changes
// a file that it has linked. If the file system cannot make the link, Checkpoint copies the file.
//
// Only the owner of dir can read the new files. A link has the permissions of the log's file. So if
// both that file and dir are open to other users, Checkpoint copies it.
//
// Appends and truncations go on during a Checkpoint. But the log deletes the files of dropped
// segments only when Checkpoint returns. Until then, appends on a full disk return [ErrNoSpace].
//
// A read-only log can make checkpoints too, also while another process writes the log. That process
// does not notice. The copy ends with the last record that the writer has written when Checkpoint
// looks at the log, even if no sync of the writer has covered it yet. If the log has a torn or
// ambiguous tail, the copy ends before that: see [Log.Recovery]. Checkpoint then links only sealed
// segments, and copies the others.
//
// To restore the log, put a copy of dir in its place, or open dir itself. The first Open for
// writing needs some space, and returns ErrNoSpace if there is none. It syncs all files of the copy, and
// makes an ordinary log of it. Checkpoint then refuses that directory. If the directory has records outside of
// the checkpoint, Open keeps them in files named *.quarantined. The file docs/library/backup.md says more.
//
// A read-only log may stay open during a restore, and shows the restored log afterwards. Its readers end
// with [ErrRewound] if they have read records that the restored log lacks. If it cannot read its
// directory for more than a second, [Log.Err] and [Log.Follow] return the reason.
//
// The errors:
//   - [fs.ErrExist]: dir has other files, another log, or a checkpoint that was opened for writing.
//     Or the checkpoint has records that this log lacks, and the log's files show no truncation
//     that has dropped them. The log may have been restored. Keep dir, and use another directory.
//   - [ErrOwned]: a part of the owner's state lies outside of the log, as with a machine's store or
//     Pebble's tables. The message names the call that copies all of it.
//   - [ErrLocked]: dir is open for writing, or it is the directory of this log.
//   - [ErrNoSpace]: the disk of the log or that of dir is full.
//   - [ErrClosed]: Close was called. It also ends a Checkpoint that runs.
//   - [CorruptError]: the log is damaged, or the earlier checkpoint is too damaged to compare it
//     with the log. The path says which.
//   - [UnreadableError]: a bad sector hides bytes that the copy needs. It needs no header, no seal, no slot of
//     FRONT and no dropped record.
//   - [ErrCorrupt]: the log is that of a set of streams or of a machine, and lacks records that they need.
//   - An error of [Log.Rotate], or of the file system.
func (l *Log) Checkpoint(dir string) (last LSN, err error) {
	return l.checkpoint(dir, Sidecar(kind.Of(l.Meta()).Sidecar))
}

// Sidecar describes a file of the caller in the log's directory, such as a snapshot, that the meta
// names. The caller makes the file durable before a meta names it, and never changes it. It may
// remove the file once a newer meta names another one.
type Sidecar struct {
	// Named returns the name of the file that meta names, without a directory.
	Named func(meta []byte) (name string, ok bool)

	// Is reports whether any meta could name a file with that name.
	Is func(name string) bool

	// Verify returns an error unless r has the whole and sound file with that name.
	Verify func(name string, r io.Reader) error
}

// CheckpointWith is [Log.Checkpoint] for a log with a sidecar. The checkpoint also has the file that
// its meta names, verified. Older sidecars in dir are removed once the checkpoint is durable. If the
// file is missing, the error is [ErrCorrupt]. It may also be one of Verify.
func (l *Log) CheckpointWith(dir string, s Sidecar) (last LSN, err error) {
	if s.Named == nil || s.Is == nil || s.Verify == nil {
		return 0, errors.New("wal: a Sidecar needs Named, Is and Verify")
	}
	return l.checkpoint(dir, s)
}

func (l *Log) checkpoint(dir string, s Sidecar) (last LSN, err error) {
	if dir == "" {
		return 0, fmt.Errorf("wal: the directory of the checkpoint has no name: %w", fs.ErrInvalid)
	}
	stopped, err := l.admitCopy(dir)
	if err != nil {
		return 0, err
	}
	if dir, err = l.fs.Abs(dir); err != nil {
		return 0, fmt.Errorf("wal: %w", err)
	}
	if dir == l.dir {
		return 0, fmt.Errorf("%w: %s is the directory of this log", ErrLocked, dir)
	}
	select {
	case l.copying.begin <- struct{}{}:
		defer func() { <-l.copying.begin }()
	case <-l.copying.quit:
		return 0, ErrClosed
	}
	last, err = l.copyTo(dir, s, stopped)
	switch {
	case err == nil, errors.Is(err, ErrNoSpace):
		return last, err
	case errors.Is(err, ErrClosed):
		return 0, ErrClosed
	case vfs.IsFull(err):
		return 0, fmt.Errorf("%w: checkpoint in %s: %w", ErrNoSpace, dir, err)
	}
	return 0, fmt.Errorf("wal: checkpoint in %s: %w", dir, err)
}

// admitCopy returns an error if a checkpoint in dir would lack a part of the owner's state. stopped returns ErrClosed once that
// checkpoint must end: after Close, or when the owner no longer copies the rest.
func (l *Log) admitCopy(dir string) (stopped func() error, err error) {
	if !inner.Of(l).IsRestCopied(dir) {
		return l.copying.stopped, l.refusePart()
	}
	return func() error {
		if !inner.Of(l).IsRestCopied(dir) {
			return ErrClosed
		}
		return l.copying.stopped()
	}, nil
}

// refusePart returns an error if a part of the owner's state lies outside of the log.
func (l *Log) refusePart() error {
	if l.copying.forTool {
		return nil
	}
	metas, err := l.innerMetas()
	if err != nil {
		return err
	}
	if outside := kind.OutsideOf(append(metas, l.Meta())...); outside != nil {
		return fmt.Errorf("%w: a checkpoint of %s would lack %s: call %s", ErrOwned, l.dir, outside.What, outside.Call)
	}
	return nil
}

// innerMetas returns the metas of the logs that the owner keeps in this one. Without an open owner, it reads the records.
func (l *Log) innerMetas() ([][]byte, error) {
	if metas, ok := inner.Of(l).ShownMetas(); ok {
		return metas, nil
	}
	_ = inner.Of(l).Refresh() // the copy meets an error that lasts
	find := kind.Of(l.Meta()).InnerMetas
	if find == nil {
		return nil, nil
	}
	for {
		var err error
		metas := find(func(yield func([]byte) bool) {
			for r, readErr := range l.Records(l.FirstLSN()) {
				err = readErr
				if err != nil || !yield(r.Data) {
					return
				}
			}
		})
		if !errors.Is(err, ErrTruncated) { // otherwise the writer has moved those metas
			return metas, err
		}
	}
}

// copyTo locks dir, and writes the checkpoint.
func (l *Log) copyTo(dir string, s Sidecar, stopped func() error) (last LSN, err error) {
	if err := findTarget(l.fs, dir, s); err != nil {
		return 0, err
	}
	lock, err := lockDir(l.fs, dir)
	if err != nil {
		return 0, err
	}
	defer lock.Close() // nothing was written to it
	lock.LimitPerm(vfs.Private)
	src := copier.Source{FS: l.fs, Dir: l.dir, Image: l.imageBeside, Live: true, Sidecar: kind.Sidecar(s), Codec: l.codec,
		MayLink: !l.copying.forTool, Stopped: stopped, Logger: l.logger}
	if l.viewer == nil {
		resume := l.tail.Supply().PauseRemovals()
		defer resume()
		src.Image, src.Live = l.image, false
	}
	return copier.Write(src, lock, dir)
}

// findTarget returns nil if dir has a log, or may get one and has a durable name. It creates dir if
// there is none.
func findTarget(fsys FS, dir string, s Sidecar) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = vfs.MakeDir(fsys, dir)
	}
	if err == nil {
		err = unfinished.CheckCopy(fsys, dir, names)
	}
	if err != nil || slices.Contains(names, segment.FrontName) {
		return err
	}
	if s.Is != nil { // an interrupted checkpoint may have left nothing else
		names = slices.DeleteFunc(names, s.Is)
	}
	if err := mayHoldLog(dir, names, false); err != nil {
		return fmt.Errorf("%w: %w", err, fs.ErrExist)
	}
	return syncParents(fsys, dir)
}

// image ends the active segment, and returns the log once it changes none of the older ones.
func (l *Log) image() (front frontfile.Front, err error) {
	if front, err = l.line.Upkeep().Image(); err != nil {
		return front, err
	}
	select {
	case <-l.tail.Supply().Sealed():
		return front, nil
	case <-l.copying.quit:
		return front, ErrClosed
	}
}

// imageBeside returns the log as an Open would find it now. It ends with the last record that
// verifies. That record may not be durable yet, but the copy of it will be.
func (l *Log) imageBeside() (front frontfile.Front, err error) {
	p, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: l.dir, Live: true})
	if err == nil {
		err = p.Refusal()
	}
	if err == nil && !p.Exists {
		err = fmt.Errorf("no log in %s: %w", l.dir, fs.ErrNotExist)
	}
	if err != nil {
		return front, err
	}
	front = frontfile.Front{Log: p.Front.Log, First: p.Front.First, Oldest: 1, Ended: true, End: p.Pin, Codecs: p.Front.Codecs, Key: p.Front.Key}
	if len(p.Chain) > 0 {
		front.Oldest, front.Newest = p.Chain[0], p.Pin.ID
		front.MetaSum = frontfile.SumMeta(p.Pin.Salt, p.Meta)
	}
	return front, nil
}

// copying lets one Checkpoint run at a time, and lets Close end it.
type copying struct {
	begin chan struct{} // holds a value while a Checkpoint runs, and after Close
	quit  chan struct{} // closed by Close

	forTool bool // walctl has opened the log. Its backups have no links, and it refuses a part of a state by itself
}

func newCopying() copying { return copying{begin: make(chan struct{}, 1), quit: make(chan struct{})} }

// stopped returns ErrClosed if Close was called.
func (c copying) stopped() error {
	select {
	case <-c.quit:
		return ErrClosed
	default:
		return nil
	}
}

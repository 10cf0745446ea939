package pebblewal

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// DefaultAppliedKey is the default of Options.AppliedKey.
const DefaultAppliedKey = "\xff\xff\xff\xffpebblewal"

// The two directories of a database.
const (
	pebbleName = "pebble"
	logName    = "log"
)

// Options are the options of [Open]. The zero value and a nil pointer are safe defaults: every
// write is durable before it returns, and before any reader sees it.
type Options struct {
	// Pebble has the options of Pebble; nil: its defaults. Open sets DisableWAL in a copy, and
	// refuses ReadOnly. The log does not use Pebble.FS, so an FS that encrypts does not encrypt the
	// log. With DisableAutomaticCompactions, Open ignores L0StopWritesThreshold. WALDir, WALFailover
	// and WALRecoveryDirs count only for Attach of a plain database, and for Detach.
	Pebble *pebble.Options

	// Log has the options of the log. Log.Sync decides what pebble.NoSync means: see the package
	// comment. Log.MaxRecordSize limits the size of a batch, to 16 MiB by default. The default of
	// Log.SegmentSize is Pebble.MemTableSize, within 1 to 64 MiB. Open refuses ReadOnly, FirstLSN,
	// ExpectLSN, CoveredLSN and the recovery mode PointInTime. Log.Codec covers only the log, and not
	// Pebble's files.
	Log wal.Options

	// LogDir is the directory of the log, for example on another disk; "": dir/log. If dir/log has
	// a log, Open refuses any other LogDir. A checkpoint always has its log in dir/log.
	LogDir string

	// LogIsLost lets [Attach] give a new log to a database that has lost its log, or the batches
	// in it. The database then loses the batches that Pebble has not flushed.
	LogIsLost bool

	// AppliedKey is the key under which Pebble stores how much of the log it has; empty:
	// DefaultAppliedKey. It must be the same at each Open. With a custom Comparer it is required,
	// and must be valid for that Comparer. Choose a key that sorts after all of your own.
	AppliedKey []byte

	// Retain is how many batches the log keeps although Pebble has flushed them. A replica that
	// lags by at most that many batches can resume after it was disconnected, or after a restart of
	// this DB. Under SyncInterval and SyncNone, a power loss may drop all of them. A replica keeps
	// at least one.
	Retain uint64

	// Replica makes the DB take batches from [DB.Replicate] alone. Other writes return [ErrRole].
	// To promote a replica, open it without Replica. It then gets a new [ID].
	Replica bool
}

// resolve returns a copy of opts with the defaults filled in, or an error that names an option.
func resolve(dir string, opts *Options) (Options, error) {
	var o Options
	if opts != nil {
		o = *opts
	}
	o.Pebble = o.Pebble.Clone()
	o.Pebble.DisableWAL = true
	o.Pebble.Comparer = o.Pebble.Comparer.EnsureDefaults()
	if o.Pebble.MemTableSize == 0 {
		o.Pebble.MemTableSize = 4 << 20 // as in Pebble
	}
	if o.Pebble.DisableAutomaticCompactions {
		// The applied key makes all flushes overlap. Nothing would end a stall, not even in a replay.
		o.Pebble.L0StopWritesThreshold = math.MaxInt32
	}
	if o.Log.SegmentSize == 0 { // each flush then frees about one file, which the log reuses
		o.Log.SegmentSize = int64(min(max(o.Pebble.MemTableSize, 1<<20), wal.DefaultSegmentSize))
	}
	owner.Grant(&o.Log, owner.Pebblewal)
	if o.LogDir == "" {
		o.LogDir = filepath.Join(dir, logName)
	}
	if o.Replica { // for checkPrior
		o.Retain = max(o.Retain, 1)
	}
	o.AppliedKey = bytes.Clone(o.AppliedKey)
	if len(o.AppliedKey) == 0 && o.Pebble.Comparer.Name == pebble.DefaultComparer.Name {
		o.AppliedKey = []byte(DefaultAppliedKey)
	}
	return o, o.check(dir)
}

func (o *Options) check(dir string) error {
	switch {
	case dir == "":
		return errNoName
	case o.isLogDir(dir), o.isLogDir(filepath.Join(dir, pebbleName)):
		return fmt.Errorf("Options.LogDir is %s, want a directory for the log alone", o.LogDir)
	case o.Pebble.ReadOnly, o.Log.ReadOnly:
		return errors.New("Options.Pebble.ReadOnly and Options.Log.ReadOnly must be false: Open replays the log")
	case o.Log.FirstLSN != 0, o.Log.ExpectLSN != 0, o.Log.CoveredLSN != 0:
		return errors.New("Options.Log.FirstLSN, ExpectLSN and CoveredLSN must be 0: Open reads them from Pebble")
	case o.Log.Recovery == wal.PointInTime:
		return errors.New("Options.Log.Recovery must not be PointInTime, which drops batches: use walctl")
	case o.Log.PassDamage:
		return errors.New("Options.Log.PassDamage must not be set, since it drops batches: use walctl")
	case len(o.AppliedKey) == 0:
		return fmt.Errorf("Options.AppliedKey is required with the Comparer %q", o.Pebble.Comparer.Name)
	}
	if err := o.Pebble.Comparer.ValidateKey.Validate(o.AppliedKey); err != nil {
		return fmt.Errorf("Options.AppliedKey: %w", err)
	}
	return nil
}

// isLogDir reports whether path names the directory LogDir, also through a symbolic link.
func (o *Options) isLogDir(path string) bool {
	if o.Log.FS != nil {
		return filepath.Clean(path) == filepath.Clean(o.LogDir)
	}
	return realPath(path) == realPath(o.LogDir)
}

// realPath returns path in absolute form and without symbolic links. The file need not exist.
func realPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(realPath(parent), filepath.Base(path))
	}
	return path
}

// fs returns the file system of Pebble. A nil Pebble.FS stays nil, because only then does Pebble
// watch for a slow disk.
func (o *Options) fs() vfs.FS {
	if o.Pebble.FS == nil {
		return vfs.Default
	}
	return o.Pebble.FS
}

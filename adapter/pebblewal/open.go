package pebblewal

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/tidemark/tidemark/wal"
)

// manySegments is the number of segments above which Open flushes. Each run that writes adds one.
// A program that is often killed and writes little would never fill a memtable, and keep them all.
const manySegments = 32

// Open opens the database in dir, and replays the batches that Pebble has not flushed. If there is
// no database, it creates one. Pebble's files are in dir/pebble, and the log is in dir/log. A nil
// opts means the zero Options. Open does not change opts.
//
// After [ErrForeign], [ErrNoLog] and [ErrMismatch], Open has dropped no batch and changed no key.
// The other errors name an invalid option, or are those of [wal.Open] and [pebble.Open]. If the
// database is open elsewhere, the error is wal.ErrLocked.
//
// If the log is damaged only in batches that Pebble has flushed, Open flushes the later ones, and
// goes on. Options.Log.Logger gets a warning. For other damage the error is wal.ErrCorrupt.
// Open may also return that error if the start of a segment is damaged, since that part says whose log
// it is. After Open has passed damage, a replica that lags may need a new checkpoint.
func Open(dir string, opts *Options) (*DB, error) {
	db, err := open(dir, opts, toUse)
	if err != nil {
		return nil, wrap("open "+dir, err)
	}
	if err := guardAll(db.opts.fs(), dir); err != nil {
		return nil, wrap("open "+dir, errors.Join(err, db.shut()))
	}
	if err := db.adaptCopy(); err != nil {
		return nil, wrap("open "+dir, errors.Join(err, db.shut()))
	}
	db.calls.Go(db.trimLoop)
	if db.log.Stats().Segments > manySegments && db.canFlush() {
		db.warn("flush", db.Flush(context.Background()))
	}
	return db, nil
}

// Attach gives a new log to the Pebble database in dir/pebble, which must be closed. Then [Open]
// accepts dir. The database keeps its data, including the writes in Pebble's own WAL. That data
// counts as one batch that the log has already dropped.
//
// If the database has lost its log, Attach returns [ErrNoLog]. To go on without the batches that
// Pebble has not flushed, set Options.LogIsLost. The database then gets a new [ID], so its replicas
// need a new checkpoint.
//
// LogIsLost also replaces a log from which walctl repair has removed batches that Pebble needs.
// Attach keeps any log with batches that Pebble lacks, and any log that Open accepts.
//
// After a crash or an error, call Attach again. The errors are those of Open, and fs.ErrNotExist if
// dir/pebble has no database.
func Attach(dir string, opts *Options) error {
	db, err := open(dir, opts, toAttach)
	if err == nil {
		err = errors.Join(guard(db.opts.fs(), dir, placeGuard), db.shut())
	}
	return wrap("attach "+dir, err)
}

// Detach turns dir/pebble into a plain Pebble database, with all batches and without the applied
// key. The database must be closed. The log is empty afterwards, and the caller may remove it.
//
// After a crash or an error, call Detach again. The errors are those of [Attach].
func Detach(dir string, opts *Options) error {
	db, err := open(dir, opts, toDetach)
	if err == nil {
		err = errors.Join(db.detach(dir), db.shut())
	}
	return wrap("detach "+dir, err)
}

func (db *DB) detach(dir string) error {
	if err := db.unbind(); err != nil {
		return err
	}
	if err := unguard(db.opts.fs(), db.pebbleDir, tablesGuard); err != nil {
		return err
	}
	return unguard(db.opts.fs(), dir, placeGuard)
}

// A purpose says why a database is opened.
type purpose int

const (
	toUse purpose = iota
	toAttach
	toDetach
)

func open(dir string, opts *Options, why purpose) (*DB, error) {
	o, err := resolve(dir, opts)
	if err != nil {
		return nil, err
	}
	if err := checkLayout(o.fs(), dir); err != nil {
		return nil, err
	}
	if err := checkLogDir(&o, dir); err != nil {
		return nil, err
	}
	db := &DB{
		opts:        o,
		pebbleDir:   filepath.Join(dir, pebbleName),
		isApplied:   func(key []byte) bool { return bytes.Equal(key, o.AppliedKey) },
		trimWanted:  make(chan struct{}, 1),
		flushWanted: make(chan struct{}, 1),
		flushFailed: make(chan struct{}, 1),
		closed:      make(chan struct{}),
	}
	db.shutOnce = sync.OnceValue(db.flushAndShut)
	if err := db.start(why); err != nil {
		return nil, errors.Join(err, db.shut())
	}
	return db, nil
}

// checkLayout refuses a directory that is itself a Pebble database or a log. A new, empty database
// in there would look like a loss of all data.
func checkLayout(on vfs.FS, dir string) error {
	names, err := on.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "MANIFEST-") && slices.Contains(names, pebbleName):
			return fmt.Errorf("%w: %s belongs to a second, plain database beside %s: "+
				"move its files elsewhere, and never mix the two", ErrForeign, name, filepath.Join(dir, pebbleName))
		case strings.HasPrefix(name, "MANIFEST-"):
			return fmt.Errorf("%w: %s is a file of plain Pebble: move that database to %s, and call Attach",
				ErrForeign, name, filepath.Join(dir, pebbleName))
		case name == "FRONT", strings.HasSuffix(name, ".seg"):
			return fmt.Errorf("%w: %s is a file of a log: want the directory that has %s and %s in it",
				ErrForeign, name, pebbleName, logName)
		}
	}
	return nil
}

// checkLogDir refuses to pass over a log in dir. A checkpoint has the ID of its original, and with
// the original's options it would take over the original's log.
func checkLogDir(o *Options, dir string) error {
	own := filepath.Join(dir, logName)
	if names, _ := o.fs().List(own); slices.Contains(names, "FRONT") && !o.isLogDir(own) {
		return fmt.Errorf("%w: Options.LogDir is %s, but %s has a log: leave LogDir empty, or move that log",
			ErrMismatch, o.LogDir, own)
	}
	return nil
}

func (db *DB) start(why purpose) error {
	err := db.openLog(why)
	switch {
	case err == nil:
		err = db.openPebble(why)
	case errors.Is(err, wal.ErrCorrupt):
		err = db.salvage(why, err)
	}
	if err != nil {
		return err
	}
	m, err := db.flushedMark()
	isLost := why == toAttach && db.opts.LogIsLost
	switch {
	case err != nil:
		return err
	case isLost && db.isSpent(m):
		return db.rebind(m)
	case db.id != ID{}:
		return db.replay(m)
	case m != mark{} && !m.loose && !isLost:
		return fmt.Errorf("%w in %s, and has had one: check Options.LogDir, put the log back, "+
			"or call Attach with Options.LogIsLost", ErrNoLog, db.opts.LogDir)
	case why != toUse:
		return db.bind(m.applied + 1)
	case m.loose && db.log.Recovery().Copy: // a crash has interrupted adaptCopy
		return db.bind(m.applied)
	}
	it, err := db.pebble.NewIter(db.IterOptions(&pebble.IterOptions{KeyTypes: pebble.IterKeyTypePointsAndRanges}))
	if err != nil {
		return err
	}
	hasKeys := it.First()
	if err := it.Close(); err != nil {
		return err
	}
	if hasKeys || m.applied > 0 {
		return db.noLog()
	}
	return db.bind(0)
}

// openLog opens the log and reads its ID. A new database gets its log first. So a crash never
// leaves Pebble's files without one. For Attach, db.log stays nil if there is no log.
func (db *DB) openLog(why purpose) error {
	desc, err := db.peek()
	if err != nil {
		return err
	}
	if !desc.Exists && (why != toUse || db.opts.Pebble.ErrorIfNotExists) {
		return fmt.Errorf("%w: %s: %w", pebble.ErrDBDoesNotExist, db.pebbleDir, fs.ErrNotExist)
	}
	o := db.opts.Log
	o.MustExist = o.MustExist || desc.Exists
	db.log, err = wal.Open(db.opts.LogDir, &o)
	if errors.Is(err, wal.ErrOwned) {
		return fmt.Errorf("%w: %w", ErrForeign, err)
	}
	if desc.Exists && errors.Is(err, fs.ErrNotExist) && !errors.Is(err, wal.ErrCorrupt) {
		if why == toAttach {
			return nil
		}
		return db.noLog()
	}
	if err != nil {
		return err
	}
	db.id, err = idOf(db.log)
	return err
}

func (db *DB) noLog() error {
	return fmt.Errorf("%w in %s: put the log back, or call Attach to go on with Pebble's data alone",
		ErrNoLog, db.opts.LogDir)
}

func (db *DB) peek() (*pebble.DBDesc, error) {
	desc, err := pebble.Peek(db.pebbleDir, pastGuard{db.opts.fs()})
	if errors.Is(err, fs.ErrNotExist) {
		return &pebble.DBDesc{}, nil
	}
	return desc, err
}

func (db *DB) openPebble(why purpose) error {
	desc, err := db.peek() // again, now under the lock of the log
	if err != nil {
		return err
	}
	if !desc.Exists && db.id != (ID{}) {
		return fmt.Errorf("%w: %s has a log, and %s has no database", ErrMismatch, db.opts.LogDir, db.pebbleDir)
	}
	o := db.opts.Pebble
	if err := db.leaveWALDirs(o, desc, why); err != nil {
		return err
	}
	o.EventListener = db.listener(o.EventListener)
	o.Experimental.SpanPolicyFunc = db.splitAtMark(o.Experimental.SpanPolicyFunc)
	o = o.Clone()
	if o.FS == nil {
		o.WithFSDefaults()
	}
	o.FS = pastGuard{o.FS}
	db.pebble, err = pebble.Open(db.pebbleDir, o)
	return err
}

// leaveWALDirs changes o if Pebble's own WAL has no batch. Pebble would store the directories of
// that WAL in each checkpoint. It would also replay and delete the files in them, which may belong to
// another copy.
func (db *DB) leaveWALDirs(o *pebble.Options, desc *pebble.DBDesc, why purpose) error {
	if desc.OptionsFilename != "" {
		f, err := db.opts.fs().Open(desc.OptionsFilename)
		if err != nil {
			return err
		}
		defer f.Close()
		// Pebble writes this file after it has replayed and flushed its WAL.
		last, err := io.ReadAll(f)
		if err != nil || !bytes.Contains(last, []byte(" disable_wal=true")) {
			return err
		}
	} else if desc.Exists {
		return nil
	}
	o.Unsafe.AllowMissingWALDirs = true
	if why != toDetach { // plain Pebble wants to find the caller's directories in that file
		o.WALDir, o.WALFailover, o.WALRecoveryDirs = "", nil, nil
	}
	return nil
}

// replay verifies that the log continues the tables with the mark m, and applies the rest of it.
func (db *DB) replay(m mark) error {
	first, last := db.log.Bounds()
	switch {
	case m == mark{}:
		return fmt.Errorf("%w: Pebble lacks the key %q: it is another database, or Options.AppliedKey has changed",
			ErrMismatch, db.opts.AppliedKey)
	case m.id != db.id:
		return fmt.Errorf("%w: the log belongs to database %x, and Pebble's files to %x", ErrMismatch, db.id, m.id)
	case first > m.applied+1 && first > last:
		return fmt.Errorf("%w: the log has dropped batches %d to %d, and Pebble lacks them: walctl repair has given them up, "+
			"or Pebble's files were replaced: %s", ErrMismatch, m.applied+1, last, orGoOn)
	case first > m.applied+1:
		return fmt.Errorf("%w: Pebble ends at LSN %d, and the log begins at %d: Pebble's files are an older copy",
			ErrMismatch, m.applied, first)
	case last < m.durable:
		return fmt.Errorf("%w: the log ends at LSN %d, and LSN %d was durable: the log is an older copy, "+
			"or walctl repair has cut it: %s", ErrMismatch, last, m.durable, orGoOn)
	}
	db.applied.Store(uint64(m.applied))
	if last < m.applied {
		// A power loss took records that Pebble had flushed. If new batches got their LSNs, the
		// next replay would skip those batches.
		return db.restartLog(db.id.meta())
	}
	if err := db.catchUp(last); err != nil {
		return err
	}
	if m.loose { // a crash has interrupted bind or unbind
		return db.flush(context.Background())
	}
	return nil
}

const orGoOn = "restore a checkpoint, or call Attach with Options.LogIsLost to go on with Pebble's data alone"

// isSpent reports whether the log belongs to the tables with the mark m, cannot continue them, and
// has no batch that they lack.
func (db *DB) isSpent(m mark) bool {
	if db.id == (ID{}) || db.id != m.id {
		return false
	}
	first, last := db.log.Bounds()
	return last < m.durable || first > last && last > m.applied
}

// rebind replaces a spent log. Its first step leaves an unused log, which Attach accepts too.
func (db *DB) rebind(m mark) error {
	db.applied.Store(uint64(m.applied))
	if err := db.emptyLog([]byte{}); err != nil {
		return err
	}
	return db.bind(m.applied + 1)
}

// bind gives Pebble and an unused log a new ID. It creates the log if there is none. The meta of
// the log is the commit point. Until then the mark is loose, so that bind may be repeated.
func (db *DB) bind(applied wal.LSN) (err error) {
	if db.log == nil {
		o := db.opts.Log
		o.MustExist = false
		if db.log, err = wal.Open(db.opts.LogDir, &o); err != nil {
			return err
		}
	}
	rand.Read(db.id[:])
	db.applied.Store(uint64(applied))
	db.loose = true
	if err := db.restartLog(db.id.meta()); err != nil {
		return err
	}
	db.loose = false
	return db.flush(context.Background())
}

// unbind is the reverse of bind.
func (db *DB) unbind() error {
	db.loose = true
	if err := db.restartLog([]byte{}); err != nil {
		return err
	}
	if err := db.pebble.Delete(db.opts.AppliedKey, pebble.NoSync); err != nil {
		return err
	}
	return db.pebble.Flush()
}

// restartLog makes Pebble durable. Then it empties the log and sets its meta, in one step.
func (db *DB) restartLog(meta []byte) error {
	if err := db.flush(context.Background()); err != nil {
		return err
	}
	return db.emptyLog(meta)
}

func (db *DB) emptyLog(meta []byte) error {
	var b wal.Batch
	b.TruncateAll(db.Applied() + 1)
	b.SetMeta(meta)
	if _, err := db.log.AppendBatch(&b); err != nil {
		return err
	}
	return db.log.Sync()
}

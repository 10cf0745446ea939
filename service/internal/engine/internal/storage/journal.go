package storage

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

const JournalName = "the journal"

// OpenJournal locks the directory, and replays its journal. The meta log and the partitions then
// share their syncs. Call it after ReadIdentity, and before any log is opened.
//
// It also migrates a directory of an older format: see migrate.go.
func (d *Dir) OpenJournal() error {
	id := *d.Identity()
	if d.Memory > 0 || d.journal != nil {
		return nil
	}
	if id.Format == 0 {
		return d.openJournal(false)
	}
	// The last process may have replaced or renamed server.json, and died before that was durable.
	if err := d.SyncDir(d.Path); err != nil {
		return err
	}
	if id.HasJournal() {
		if err := d.Space.Ballast.Lend(ForMetaLog, func() error { return d.openJournal(true) }); err != nil {
			return err
		}
	}
	if id.Format < singleFormat {
		return d.migrate(id)
	}
	return d.renameIdentity(identityFile)
}

// Outside is a directory on the operating system that a server may be changing. Its logs have the
// records of the journal too.
type Outside struct {
	*Dir
	*journal.Outside
}

// Inspect changes no file. It reads the write-ahead logs through base, which may be nil. The caller closes the result.
func Inspect(base wal.FS, path, name string, codec *wal.Codec) Outside {
	o, disk := journal.NewOutside(base), osDisk()
	disk.Logs = o.FS()
	d := New(Options{Path: path, Name: name, Codec: codec, Disk: disk})
	d.mayHaveLinks = true
	return Outside{d, o}
}

func (o Outside) Close() error { return o.Outside.Close() }

func (d *Dir) openJournal(mustExist bool) (err error) {
	if !mustExist {
		if err := d.disk.Files.MkdirAll(d.JournalDir(), dirPerm); err != nil {
			return Translate(JournalName, err)
		}
	}
	g, _ := d.Space.Gauge()
	d.journal, err = journal.Open(d.Path, &journal.Options{
		FS: d.disk.Logs, MustExist: mustExist, KeepFree: g.Reserve + g.Margin, Descriptors: d.descriptors(), Sharing: d.Sharing, Logger: d.Logger,
		AcceptLoss: !mustExist, // the logs have had no journal so far, so those that have crashed lack nothing
	})
	if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return reason.New(reason.Corrupt, "%s: %w; run tidemark verify", JournalName, err)
	}
	return d.orInUse(Translate(JournalName, err))
}

func (d *Dir) JournalDir() string { return filepath.Join(d.Path, journal.Dir) }

// descriptors returns how many idle files the logs may keep open; 0: the default. With more busy partitions than
// that, each write of a segment must first sync and close another one.
func (d *Dir) descriptors() int { return min(d.disk.Descriptors/4, 2048) }

// Workers returns how many of n partitions to open or close at a time, so that their syncs overlap.
func (d *Dir) Workers(n int) int {
	most := 32
	if d.Stepped {
		most = 1 // a simulation must be repeatable
	} else if limit := d.descriptors(); limit > 0 {
		most = min(most, limit/8)
	}
	return max(1, min(most, n/4))
}

// logFS returns the file system for the meta log and the partitions.
func (d *Dir) logFS() wal.FS {
	if d.journal == nil {
		return d.disk.Logs
	}
	if w, ok := d.disk.Files.(journalWatcher); ok {
		return w.AboveJournal(d.journal.FS())
	}
	return d.journal.FS()
}

// A journalWatcher is a simulated disk that sees the writes of the logs before the journal puts them off.
type journalWatcher interface {
	AboveJournal(logs wal.FS) wal.FS
}

// Journal returns the journal for its metrics, or nil.
func (d *Dir) Journal() *wal.Log {
	if d.journal == nil {
		return nil
	}
	return d.journal.Log()
}

// JournalFailure returns an error if the journal takes no records until the next start.
func (d *Dir) JournalFailure() error {
	if d.journal == nil {
		return nil
	}
	return Failure(JournalName, d.journal.Log())
}

// CheckpointFailure returns an error if the journal could not write or sync a segment of an open log. It passes
// over the partitions that have lost their files, since a restart would not help those.
func (d *Dir) CheckpointFailure() error {
	if d.journal == nil {
		return nil
	}
	for _, dir := range d.journal.FailedLogs() {
		if err := d.journal.LogErr(dir); err != nil && !d.IsLoss(err) {
			return failedCheckpoint(JournalName, err)
		}
	}
	return nil
}

// CheckpointFailureOf is CheckpointFailure for one partition. It also reports lost files.
func (d *Dir) CheckpointFailureOf(at Location) error {
	if d.journal == nil {
		return nil
	}
	if err := d.journal.LogErr(at.WALDir); err != nil {
		return failedCheckpoint(at.Name, err)
	}
	return nil
}

func failedCheckpoint(where string, err error) error {
	return reason.New(reason.Failed, "%s: a checkpoint has failed; check the disk, and restart the server: %w", where, err)
}

// JournalErr returns why the logs may have to sync one by one, or nil.
func (d *Dir) JournalErr() error {
	if d.journal == nil {
		return nil
	}
	return d.journal.Err()
}

// dropJournaled gives up the records that the journal keeps for the closed logs in and below dir.
func (d *Dir) dropJournaled(dir string) error {
	if d.journal == nil {
		return nil
	}
	return d.journal.Drop(dir)
}

// Close empties the journal, and unlocks the directory. All logs must be closed.
func (d *Dir) Close() error {
	if d.journal == nil {
		return nil
	}
	return Translate(JournalName, d.journal.Close())
}

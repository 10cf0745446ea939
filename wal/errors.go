package wal

import (
	"errors"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/intake"
	"github.com/tidemark/tidemark/wal/internal/redo"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// The errors that the log returns. Test them with [errors.Is].
var (
	// ErrClosed: the log or the reader is closed.
	ErrClosed = commit.ErrClosed

	// ErrCorrupt: durable data is damaged. The error is also a [CorruptError], which says where.
	ErrCorrupt = segment.ErrCorrupt

	// ErrUnreadable: the disk returns an I/O error for bytes that the call needs. The error is also an
	// [UnreadableError], which says where. The log has given nothing up, and a later call may succeed.
	ErrUnreadable = segment.ErrUnreadable

	// ErrVersion: a newer version of Tidemark has written a file. The file is not damaged. Use
	// that version.
	ErrVersion = segment.ErrVersion

	// ErrKey: the data is encrypted, and Options.Codec lacks the key. The text has the id of that key.
	// A wrong key has another id, so it gives this error too. Nothing is damaged, and the log has
	// changed nothing because of it.
	ErrKey = codec.ErrKey

	// ErrCodec: the data is compressed, and Options.Codec has no Compressor. Or the Codec has keys, and
	// the data is not encrypted: see CodecOptions.AcceptPlain. The log has changed nothing.
	ErrCodec = codec.ErrCodec

	// ErrTruncated: the LSN is below FirstLSN. The log no longer has that record.
	ErrTruncated = chain.ErrTruncated

	// ErrNotFound: the LSN is above LastLSN. The log does not have that record yet.
	ErrNotFound = chain.ErrNotFound

	// ErrConflict: the first record would get another LSN than [Batch.SetFirst] or [Log.AppendAt]
	// asked for. The log wrote nothing. The error is also a [ConflictError].
	ErrConflict = commit.ErrConflict

	// ErrRewound: the log has dropped records that this reader had read, in a TruncateBack or a
	// Reset. Other records may have their LSNs now. To go on, call [Reader.Seek].
	//
	// A reader of a read-only log also gets it if another log, or an older copy without those
	// records, has taken the place of the log. It may get it without need if TruncateFront has
	// removed the segments that would show that the records are the same.
	ErrRewound = chain.ErrRewound

	// ErrLocked: another Log has the directory open for writing, in this process or another. On Unix the lock is
	// flock of the directory. The log locks the file LOCK only where directories cannot be locked, as on Windows.
	ErrLocked = errors.New("wal: the log is open elsewhere")

	// ErrOwned: the log belongs to a set of streams, a journal, a machine, a queue or an adapter, or the stream belongs
	// to a machine. Only the owner may write to it, or copy a state that lies partly outside of the log. The text names
	// the right call. Nothing has changed.
	ErrOwned = errors.New("the log has another owner")

	// ErrNeedsJournal: the log was not closed, and its newest records may be only in a journal of package
	// wal/journal. The text says how to get them. Nothing has changed.
	ErrNeedsJournal = redo.ErrNeedsJournal

	// ErrRestored: the log may be in an earlier state than it once was, and the caller must not go on from there: see
	// Options.RefuseRestored and CoveredLSN. Nothing has changed. "walctl accept DIR" lets it go on.
	ErrRestored = errors.New("the log was restored from a copy, or has given up records")

	// ErrReadOnly: the log was opened with Options.ReadOnly.
	ErrReadOnly = errors.New("wal: read-only")

	// ErrFailed: the log takes no more appends. Either a write or a sync failed, or the directory
	// was moved, replaced or removed. The error wraps the cause. To go on, close the log and open
	// it again, at the path where its directory is now. An append that returns ErrFailed without
	// ErrUnknownOutcome is certainly not in the log. The log never repeats a failed sync.
	//
	// The log checks that its directory is in place before it begins a segment. Until then it writes to its own
	// directory, wherever that is now. It never touches a new directory at the old path. If its newest segment is
	// removed, the next sync fails.
	//
	// The log also fails if its file system is unmounted, is hidden by another mount, or turns
	// read-only. A thinly provisioned disk that runs out of space causes ErrFailed too, not
	// ErrNoSpace. On a frozen file system the log only waits.
	//
	// If the process has no descriptor left, the log closes an idle file, and syncs it first if it was written to.
	// If that sync fails, the log fails only when it next syncs that file. If the file has records that are not
	// durable, that happens in Close at the latest. The log reports nothing as durable that the sync may have lost.
	ErrFailed = commit.ErrFailed

	// ErrUnknownOutcome: the append was under way when a write or a sync failed. Its records may or
	// may not be in the log when it is opened again. In one case the log goes on after this error:
	// see ErrNoSpace. Then the next append that succeeds drops these records.
	ErrUnknownOutcome = tail.ErrUnknownOutcome

	// ErrNoSpace: the disk is full (ENOSPC), or a quota is (EDQUOT). The error wraps the cause. The
	// append or truncation is certainly not in the log. If a truncation is removing files, an
	// append waits for their space before it returns this error.
	//
	// Appends succeed again when there is space. If the log has lost an AppendAsync that nobody
	// waited for, further appends fail until a Wait on it or a Sync has returned the error.
	// Otherwise their success would suggest that the lost record is in the log too.
	//
	// There is one exception. On a file system that copies on write, such as btrfs, the log may
	// lack the space to clear the rest of a failed write. Then the error is ErrUnknownOutcome
	// instead, and the append may appear after a crash.
	ErrNoSpace = tail.ErrNoSpace

	// ErrNotReady: the log could not make or read a file that the append or truncation needs. It
	// wrote nothing, so the append is certainly not in the log. The next append tries again, and
	// succeeds once the cause is gone. The error wraps the cause: too many open files (EMFILE,
	// ENFILE), no permission for the directory (EACCES, EPERM, EROFS), a limit on the size of files
	// (EFBIG), or an I/O error (EIO). As with ErrNoSpace, a Wait or a Sync must first report a lost AppendAsync.
	ErrNotReady = tail.ErrNotReady

	// ErrTooLarge: the record, batch or meta is larger than the log accepts. See
	// Options.MaxRecordSize.
	ErrTooLarge = intake.ErrTooLarge
)

// ConflictError is the error of an append that wants another LSN than it would get. Next is the LSN
// that it would get, after all appends that were ordered before. If Next is higher than Want,
// another append was faster. To see its record, wait for it with [Log.WaitDurable]. If Next is
// lower, earlier appends are missing: they were not made yet, or have failed.
type ConflictError struct{ Want, Next LSN }

func (e *ConflictError) Error() string { return (*commit.ConflictError)(e).Error() }

// Unwrap returns ErrConflict.
func (e *ConflictError) Unwrap() error { return ErrConflict }

// publicly returns err, with a ConflictError of this package.
func publicly(err error) error {
	if c, ok := err.(*commit.ConflictError); ok {
		return (*ConflictError)(c)
	}
	return err
}

// CorruptError says which durable data is damaged: the path, the offset, the LSN and the reason. Calls return
// it as a *CorruptError. After a read, its field Next is the LSN at which a reader can go on.
type CorruptError = segment.CorruptError

// UnreadableError says which bytes the disk cannot read: the path, the offset and the LSNs. Calls return it as
// an *UnreadableError. After a read, its field Next is the LSN at which a reader can go on.
type UnreadableError = segment.UnreadableError

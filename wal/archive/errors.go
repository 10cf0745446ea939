package archive

import "errors"

// The errors of this package. Test them with [errors.Is]. Damage to an object is wal.ErrCorrupt, and
// an object of a newer release is wal.ErrVersion.
var (
	// ErrFenced: another writer has taken over the archive. The Archiver has stopped.
	ErrFenced = errors.New("archive: another writer has taken over")

	// ErrDiverged: the archive is of another log, has records that this log lacks, or is not the one that the log
	// remembers. The Archiver has stopped, and has changed nothing. See Options.NewTimeline and [End].
	ErrDiverged = errors.New("archive: the log does not continue the archive")

	// ErrGap: the log has dropped records before the archive had them.
	ErrGap = errors.New("archive: records are missing")

	// ErrNoPoint: the archive does not reach to that time, piece or LSN, or retention has removed it.
	ErrNoPoint = errors.New("archive: no such point")

	// ErrTimeline: the caller's state may be of another history than the point. See RestoreOptions.FirstTimeline.
	ErrTimeline = errors.New("archive: the state may be of another timeline")
)

package machine

import (
	"io"

	"github.com/tidemark/tidemark/wal"
)

// State is an engine that keeps its state in memory. R is the result of a change.
//
// The machine calls these methods one at a time, and never during a [Machine.View]. So a State needs no lock.
// The methods and the functions that they return must not call their own Machine, nor close any. They should call no other
// one either: if such a call needs a save, as on a full disk, it returns [wal.ErrNotReady] after three seconds.
type State[R any] interface {
	// Apply changes the state by a durable record. The change must depend only on the state and on the
	// arguments, since each start repeats it. To reject a record, change nothing, and say so in the result.
	//
	// The LSNs rise, with gaps. The record is valid until Apply returns: copy the bytes that the state keeps.
	Apply(lsn wal.LSN, record []byte) R

	// Snapshot returns a function that writes the state as it is now. Calls and views wait for Snapshot, so it
	// should only copy or freeze the state. The machine calls write exactly once, while Apply goes on. w is buffered.
	//
	// write must read no memory that Apply changes. The crash test of package waltest checks that.
	Snapshot() (write func(w io.Writer) error)

	// Restore fills an empty state with the bytes of a snapshot. r is buffered, and is also an [io.ByteReader].
	// If Restore leaves bytes unread, the machine logs their number.
	Restore(r io.Reader) error
}

// Store is an engine that keeps its state in files of its own, such as a B-tree or an LSM tree. The machine calls
// it as it calls a [State].
type Store[R any] interface {
	// Load reads the saved state, and returns the LSN of the last record in it, or 0 for a new store. The machine has
	// locked the log by then, and replays the later records.
	//
	// The files may not be durable, since the last process may have died before its sync, or that sync may have failed. The
	// machine keeps its records until the next flush, which must make the loaded state durable too.
	Load() (saved wal.LSN, err error)

	// Apply is that of a State, but the LSNs have no gaps. Since the record is durable, the store may write the
	// change to its files at any time. An error stops the machine, as a panic does: see [ErrApply].
	Apply(lsn wal.LSN, record []byte) (R, error)

	// Save returns a function that makes the state up to lsn durable. That is the state as it is now. The machine
	// calls flush exactly once, while Apply goes on.
	//
	// If flush returns nil, the machine drops the records up to lsn, and no later Load may return less. After
	// an error it keeps them, and the next flush must write their changes again.
	Save(lsn wal.LSN) (flush func() error)
}

package wal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal/internal/commit"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// TruncateFront drops all records below first, and returns once that is durable. Unless a [Hold] needs
// some of them, FirstLSN() is then first, also after the log is opened again. To drop all records, pass
// LastLSN()+1. If first is below FirstLSN(), TruncateFront does nothing.
//
// Before it drops a record, TruncateFront makes the records that stay durable, under any policy. So they may be
// copies of the dropped ones, or a snapshot. If they are neither, [Log.TruncateSaved] saves that sync.
//
// TruncateFront also drops the segments before record first that have only old metas, even if first
// is FirstLSN(). So a program that changes the meta without appending should call it now and then.
// If there is nothing to drop, it writes nothing but what [Log.Sync] would.
//
// If a [Hold] needs some of these records, TruncateFront drops only the ones before them. FirstLSN
// then says how far it got, and [Log.Holds] what keeps the rest. The log also tells other processes:
// see the command walctl holds.
//
// The log deletes or reuses the files in the background. TruncateFront works on a full disk too,
// and can free space there. Files that an archive still lacks stay until it has them: see package archive.
// The log never reuses a file that has a hard link, and Close deletes the unused files. The newest
// segment always stays. To get its space back too, call [Log.Reclaim] afterwards.
//
// If other programs fill the disk, the log deletes its unused files once they are more than twice as
// large as a new segment may be. It looks at the free space for each new segment, at each truncation, and
// after each MiB of appends. In an idle log, Reclaim deletes them.
//
// Dropped records that stay in a file cost only space. Open skips them, and damage to them does not count.
//
// On APFS and ZFS, and after a btrfs snapshot, TruncateFront needs a new block, and may fail on a full disk.
//
// The errors:
//   - [ErrUnknownOutcome]: the log has failed. When it is opened again, the records may be there or
//     not. After any other error no record was dropped.
//   - [ErrNotFound]: first is above the LSN that the next append gets.
//   - [ErrNoSpace], [ErrNotReady]: try again later.
//   - [CorruptError]: the segment of record first is damaged.
//   - [ErrFailed], [ErrClosed], [ErrReadOnly].
func (l *Log) TruncateFront(first LSN) error {
	if err := l.refusal(); err != nil {
		return err
	}
	return inner.Of(l).TruncateFront(first)
}

// TruncateSaved is [Log.TruncateFront] for a caller that has made the changes of all records below first durable
// outside the log, as an LSM tree has after a flush. Under SyncNone it leaves the other records unsynced. If the caller
// drops those soon too, they never reach the disk. Under the other policies it is TruncateFront.
//
// To save the sync, it may keep some of the records below first, at most those in the segment of record first. FirstLSN says how
// far it got. A power loss may then end the log before first, so pass first-1 as Options.CoveredLSN to the next Open.
// While the log has an archive, TruncateSaved syncs as TruncateFront does. The errors are those of TruncateFront.
func (l *Log) TruncateSaved(first LSN) error {
	if err := l.refusal(); err != nil {
		return err
	}
	return inner.Of(l).TruncateSaved(first)
}

// Reclaim gives back the space that no record needs, and drops no record. It writes nothing if there is no such space,
// except what [Log.Sync] would. Call it after [Log.TruncateFront] if the log will be idle, or the disk is full:
//   - It drops the segments before the first record, as far as no archive lacks them.
//   - If the newest segment has no live record, a small one replaces it.
//   - It deletes the files that the log keeps for later segments, except for a small next one.
//
// Reclaim returns once the files are deleted. It does not wait for a [Log.Checkpoint] or a read that still uses one. If ctx
// ends first, Reclaim returns its error, and the work goes on. The next appends may be slower, until the segments have
// grown again.
//
// Reclaim works just after Open, and on a full disk. Only the small segment needs space: 8 KiB and the size of the meta,
// which it may take from Options.KeepFree. Without that space Reclaim frees the rest, and returns [ErrNoSpace]. The other
// errors are those of [Log.Append]. No error loses a record.
func (l *Log) Reclaim(ctx context.Context) error {
	if err := l.refusal(); err != nil {
		return err
	}
	return l.line.Upkeep().Until(ctx, func() error {
		err := inner.Of(l).Reclaim(0)
		return cmp.Or(err, l.line.Upkeep().AwaitRemovals(ctx))
	})
}

// errPassesDamage refuses a truncation at the back. Only the head of the next segment would say that the records are dropped.
var errPassesDamage = fmt.Errorf("wal: with Options.PassDamage only TruncateFront drops records: %w", errors.ErrUnsupported)

// TruncateBack drops all records above last, even if a [Hold] needs them, and returns once that is
// durable. The next append gets the LSN last+1. TruncateBack follows all earlier appends, so it also
// drops the records of an AppendAsync that LastLSN does not show yet. If no record is above last, it
// does nothing.
//
// The errors are those of [Log.Append], and three more, after which no record was dropped:
//   - [ErrTruncated]: last is below FirstLSN()-1.
//   - [ErrNotReady]: record last cannot be read now. Try again later.
//   - [CorruptError]: record last is damaged.
//
// TruncateBack needs record last, the start of the group that it was written in, and the start of its segment. If a
// bad sector hides one of these, the error is both ErrNotReady and an [UnreadableError].
func (l *Log) TruncateBack(last LSN) error {
	if err := l.refusal(); err != nil {
		return err
	}
	if l.chain.PassDamage {
		return errPassesDamage
	}
	return l.line.TruncateBack(last)
}

// Reset drops all records, even if a [Hold] needs them, and returns once that is durable. The next
// append gets the LSN next, which may be any from 1 to [MaxFirstLSN]. The meta stays. The errors
// are those of [Log.Append].
func (l *Log) Reset(next LSN) error {
	if next == 0 || next > MaxFirstLSN {
		return fmt.Errorf("wal: Reset to LSN %d, want 1 to %d", next, LSN(MaxFirstLSN))
	}
	if err := l.refusal(); err != nil {
		return err
	}
	if l.chain.PassDamage {
		return errPassesDamage
	}
	err := l.line.Reset(next)
	if err == nil {
		l.holds.Released()
	}
	return err
}

// Hold protects records from [Log.TruncateFront], for example until a follower has read them.
type Hold struct {
	log  *Log
	hold *commit.Hold
}

// Hold protects record lsn and all later ones. Once Hold has returned, no TruncateFront drops them,
// not even one that was already running. TruncateBack and Reset still drop them. [Log.Holds]
// reports the name. Holds end with Close: the log does not store them.
//
// The error is [ErrTruncated] if lsn is below FirstLSN(), or if a running TruncateFront or Reset is
// about to drop it. The others are [ErrClosed] and [ErrReadOnly].
func (l *Log) Hold(name string, lsn LSN) (*Hold, error) {
	if l.line == nil {
		return nil, ErrReadOnly
	}
	if err := owner.HoldRefusal(&l.handle); err != nil {
		return nil, err
	}
	h, err := l.line.Hold(name, lsn)
	if err != nil {
		return nil, err
	}
	return &Hold{l, h}, nil
}

// HoldInfo describes a [Hold].
type HoldInfo struct {
	Name  string    // as passed to Log.Hold
	LSN   LSN       // of the first record that it keeps
	Since time.Time // when it began
}

// Holds describes the holds that were not released, those with the lowest LSNs first. So the first
// one limits TruncateFront.
func (l *Log) Holds() []HoldInfo {
	if l.line == nil {
		return nil
	}
	holds := l.line.Holds()
	list := make([]HoldInfo, len(holds))
	for i, h := range holds {
		list[i] = HoldInfo(h)
	}
	return list
}

// Move gives up the records below lsn. It drops none itself: call TruncateFront for that. If lsn is
// lower than that of the hold, Move does nothing.
func (h *Hold) Move(lsn LSN) {
	h.hold.Move(lsn)
	h.log.holds.Moved(lsn)
}

// Release ends the hold. It drops no record. Further calls do nothing.
func (h *Hold) Release() {
	h.hold.Release()
	h.log.holds.Released()
}

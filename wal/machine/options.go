package machine

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// Options are the options of [Open] and [OpenStore]. The zero value and a nil pointer are safe defaults.
//
// In the sizes here and in [Stats], a record counts with its bytes before compression, plus 64 for its frame and its encryption.
type Options struct {
	// Log has the options of the log. With ReadOnly the machine follows its writer. Logger also gets the warnings
	// of the machine; without one, [slog.Default] does. KeepFree is at least 32 KiB. Open refuses Sync,
	// CoveredLSN, VisibleMeta and PointInTime.
	Log wal.Options

	// Set makes the machine a stream of that set, with the name that Open gets. Log may then have only FirstLSN,
	// MustExist and Logger. In a read-only set the machine follows its writer. Close the machine before the set.
	Set *streams.Set

	// SaveAfter is the number of bytes of new records after which the machine saves. If the last snapshot is
	// larger, it waits for that many. So snapshots cost about as many bytes as the records do. The default is
	// 16 MiB, or 1 MiB in a set. The records of earlier runs count too, even if a Store has saved them by itself. In
	// a log of its own, each of their segments counts as at least a hundredth of that size.
	SaveAfter int64

	// MaxUnsaved bounds the log if saves cannot keep up. While Stats.Unsaved is at least this many bytes, calls
	// wait for a save, or return [ErrBehind] if the last one has failed. A save begins at half of it, at the
	// latest. The default, 0, is no bound. Calls do not wait while a [Machine.Checkpoint] pauses the saves.
	MaxUnsaved int64

	// Reserve adds so many bytes to the disk space that the machine holds for its next save. It always holds
	// enough for the last snapshot and the records since. Set Reserve if a save can need more, as when
	// a small record changes a whole page. With a negative value the machine holds no space.
	Reserve int64

	// ChunkSize is the number of bytes that a snapshot adds to one sync. Smaller chunks delay calls less, and larger
	// ones save faster. The default is 256 KiB. A chunk takes at most MaxRecordSize, and a quarter of SegmentSize.
	ChunkSize int

	// Adopt lets Open take over a log without a meta, or that of a Store. By default such a log is [ErrForeign].
	//
	// Open calls Adopt for the state that the earlier engine has saved, and for the LSN of the last record in it. It passes
	// the snapshot to Restore, unless that is nil, and applies the later records. Then a writer saves. Keep the old snapshot
	// until a writer's Open has succeeded. Later ones do not call Adopt.
	Adopt func() (snapshot io.Reader, lsn wal.LSN, err error)

	// ShowUnsynced lets a follower apply each whole batch at once, although a power loss may still take it. So it
	// shows all acknowledged changes even if the writer was killed. By default it waits until the log proves them durable.
	ShowUnsynced bool
}

const (
	defaultSaveAfter      = 16 << 20
	defaultSaveAfterInSet = 1 << 20
	defaultChunkSize      = 256 << 10

	leastChunkSize = 2 * machinefmt.ChunkHeaderSize
	leastKeepFree  = 32 << 10 // lets a full log drop the chunks of a failed save
	recordOverhead = 64
)

// withDefaults checks o, and returns it with the values that the machine uses. For a stream, Log has those of the set.
func (o Options) withDefaults() (Options, error) {
	if err := o.check(); err != nil {
		return o, err
	}
	if o.Set == nil {
		o.SaveAfter = cmp.Or(o.SaveAfter, defaultSaveAfter)
		o.Log.KeepFree = max(o.Log.KeepFree, leastKeepFree)
		o.Log.MaxRecordSize = cmp.Or(o.Log.MaxRecordSize, wal.DefaultMaxRecordSize)
		o.Log.SegmentSize = cmp.Or(o.Log.SegmentSize, wal.DefaultSegmentSize)
	} else {
		own := o.Log
		o.SaveAfter = cmp.Or(o.SaveAfter, defaultSaveAfterInSet)
		o.Log = o.Set.Options().Log
		o.Log.FirstLSN = own.FirstLSN
		o.Log.MustExist = own.MustExist
		o.Log.Logger = cmp.Or(own.Logger, o.Log.Logger)
	}
	o.ShowUnsynced = o.ShowUnsynced || o.Log.ShowUnsynced
	o.Log.FirstLSN = cmp.Or(o.Log.FirstLSN, 1)
	o.ChunkSize = cmp.Or(o.ChunkSize, defaultChunkSize)
	if min(o.ChunkSize, o.Log.MaxRecordSize) < leastChunkSize {
		return o, fmt.Errorf("the options ChunkSize and MaxRecordSize are %d and %d, want at least %d",
			o.ChunkSize, o.Log.MaxRecordSize, leastChunkSize)
	}
	o.ChunkSize = min(o.ChunkSize, o.Log.MaxRecordSize, int(o.Log.SegmentSize/4))
	return o, nil
}

func (o Options) check() error {
	ofStream := wal.Options{FirstLSN: o.Log.FirstLSN, MustExist: o.Log.MustExist, Logger: o.Log.Logger}
	switch {
	case o.Set != nil && !reflect.DeepEqual(o.Log, ofStream):
		return errors.New("with Options.Set, Log may have only FirstLSN, MustExist and Logger: pass the others to streams.Open")
	case o.Log.Sync != wal.SyncAlways:
		return errors.New("leave Options.Log.Sync unset: a machine applies only durable records")
	case o.Log.CoveredLSN != 0 || o.Log.VisibleMeta != nil:
		return errors.New("leave CoveredLSN and VisibleMeta of Options.Log unset: the machine decides those")
	case o.Log.Recovery == wal.PointInTime:
		return errors.New("a recovery with PointInTime could drop the only snapshot: run walctl verify, which names the repair")
	case o.SaveAfter < 0 || o.MaxUnsaved < 0:
		return fmt.Errorf("the options SaveAfter and MaxUnsaved are %d and %d, want 0 or more", o.SaveAfter, o.MaxUnsaved)
	}
	return nil
}

func (o *Options) logger() *slog.Logger { return warnings.OrDefault(o.Log.Logger) }

// sizeOf returns the bytes that records count as, or wal.ErrTooLarge.
func (o *Options) sizeOf(records [][]byte) (int64, error) {
	var size int64
	for _, r := range records {
		if len(r) > o.Log.MaxRecordSize {
			return 0, fmt.Errorf("%w: a record of %d bytes, want at most %d", wal.ErrTooLarge, len(r), o.Log.MaxRecordSize)
		}
		size += int64(len(r))
	}
	if most := max(int64(o.Log.MaxRecordSize), o.Log.SegmentSize); size > most {
		return 0, fmt.Errorf("%w: a batch of %d bytes, want at most %d", wal.ErrTooLarge, size, most)
	}
	return size + recordOverhead*int64(len(records)), nil
}

// countedSize returns the bytes that one record counts as.
func countedSize(record []byte) int64 { return int64(len(record)) + recordOverhead }

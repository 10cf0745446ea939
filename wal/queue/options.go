package queue

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// Policy says what a queue does at its limits.
type Policy uint8

// The policies.
const (
	// Block: Put waits until the consumers have made room. Waiting calls go on in their order.
	Block Policy = iota + 1

	// Refuse: Put returns [ErrFull].
	Refuse

	// DropOldest: the queue drops its oldest items, pending ones too, and counts them. It drops nothing for a Put that fails.
	DropOldest
)

// The limits of a queue.
const (
	MaxConsumers = queuefmt.MaxConsumers
	MaxPending   = queuefmt.MaxPending // items, of all consumers together
)

// Options are the options of [Open]. With the zero value or a nil pointer, only the disk limits the queue.
type Options struct {
	// MaxBytes limits the stored bytes from the oldest item that a consumer needs to the end of the log. Headers and saved
	// acknowledgements count too. The files take about five segments more. The default, 0, sets no limit.
	MaxBytes int64

	// MaxAge limits the age of the oldest item that a consumer needs, by the wall clock. To let items expire, set WhenFull to
	// DropOldest. The default, 0, sets no limit.
	MaxAge time.Duration

	// WhenFull applies to both limits, and not to a full disk. The default is Block. With MaxAge there is no default.
	WhenFull Policy

	// MaxPending is the number of items that one consumer may have got and not acknowledged. At that number it gets no new
	// ones. With 1, it works strictly in order. The consumers share the constant [MaxPending] evenly. A consumer's share is
	// the default, and also limits this option.
	MaxPending int

	// SyncEvery is the time after which the background begins to make an acknowledgement durable. The default is 100 ms.
	SyncEvery time.Duration

	// Damaged is called when a consumer has passed damaged items. It runs within Next or TryNext, and must not call Next.
	// Several calls may run at once.
	Damaged func(Damage)

	// Log has the options of the log. Leave ReadOnly, Sync, Recovery, CoveredLSN and VisibleMeta unset. These have other
	// defaults in a queue:
	//
	//	SegmentSize    1/16 of MaxBytes, from 64 KiB to 16 MiB; without MaxBytes, 16 MiB
	//	KeepFree       256 KiB, with which it frees space on a full disk
	//	MaxRecordSize  16 MiB, and 8 bytes for the time that each item has
	//	IndexMemory    1 MiB
	Log wal.Options
}

const (
	defaultSyncEvery   = 100 * time.Millisecond
	defaultKeepFree    = 256 << 10
	defaultIndexMemory = 1 << 20
	defaultSegmentSize = 16 << 20
	leastSegmentSize   = 64 << 10 // that MaxBytes leads to
)

func (o Options) check() error {
	switch {
	case o.MaxBytes < 0 || o.MaxAge < 0 || o.SyncEvery < 0:
		return fmt.Errorf("the options MaxBytes, MaxAge and SyncEvery are %d, %v and %v, want 0 or more",
			o.MaxBytes, o.MaxAge, o.SyncEvery)
	case o.MaxPending < 0 || o.MaxPending > MaxPending:
		return fmt.Errorf("the option MaxPending is %d, want 0 to %d", o.MaxPending, MaxPending)
	case o.WhenFull > DropOldest:
		return fmt.Errorf("the option WhenFull is %d, want Block, Refuse or DropOldest", o.WhenFull)
	case o.MaxAge > 0 && o.WhenFull == 0:
		return errors.New("with MaxAge, set WhenFull: DropOldest lets old items expire, and Block or Refuse holds back new ones")
	case o.Log.ReadOnly:
		return errors.New("a queue cannot be ReadOnly, since its consumers write: see Inspect")
	case o.Log.Sync != wal.SyncAlways:
		return errors.New("leave Options.Log.Sync unset: a queue delivers only durable items. For fewer syncs, use PutBatch")
	case o.Log.Recovery != wal.Strict || o.Log.CoveredLSN != 0 || o.Log.VisibleMeta != nil:
		return errors.New("leave Recovery, CoveredLSN and VisibleMeta of Options.Log unset: the queue decides those")
	}
	return nil
}

func (o Options) withDefaults() Options {
	o.WhenFull = cmp.Or(o.WhenFull, Block)
	o.MaxPending = cmp.Or(o.MaxPending, MaxPending)
	o.SyncEvery = cmp.Or(o.SyncEvery, defaultSyncEvery)

	segmentSize := int64(defaultSegmentSize)
	if o.MaxBytes > 0 {
		segmentSize = min(segmentSize, max(o.MaxBytes/16, leastSegmentSize))
	}
	o.Log.SegmentSize = cmp.Or(o.Log.SegmentSize, max(segmentSize, o.Log.FirstSegmentSize))
	o.Log.KeepFree = cmp.Or(o.Log.KeepFree, defaultKeepFree)
	o.Log.MaxRecordSize = cmp.Or(o.Log.MaxRecordSize, wal.DefaultMaxRecordSize+queuefmt.HeaderSize)
	o.Log.IndexMemory = cmp.Or(o.Log.IndexMemory, defaultIndexMemory)
	o.Log.PassDamage = true
	o.Log.VisibleMeta = func(meta []byte) int { return len(meta) }
	owner.Grant(&o.Log, owner.Queues)
	return o
}

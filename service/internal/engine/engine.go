package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/tidemark/tidemark/segment"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/single"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/internal/transact"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
)

// Options are the options of [Open]. Set either Dir or Memory.
type Options struct {
	// Dir is the data directory. Open creates it if there is none.
	Dir string

	// Memory keeps the logs in memory instead, up to about that many bytes. Close loses them.
	Memory int64

	// Name names the server. If it is set, and the directory was used under another name, Open
	// refuses it. That catches a volume that is mounted on the wrong machine.
	Name string

	// Reserve is the number of bytes on the disk that appends leave free, except in logs with
	// ignore_reserve. 0 means 5 % of the file system, and at most 5 GiB. A negative value means none.
	// Appends to a compacted log always leave three quarters of that default, for its compaction.
	Reserve int64

	// ReservePercent, if it is above 0, replaces Reserve by that percentage of the file system.
	ReservePercent float64

	// PartitionLimit is the number of partitions that all logs together may have, up to
	// MaxPartitionLimit. 0 means DefaultPartitionLimit. A directory with more partitions still opens,
	// and takes no new ones. In a cluster, the value of the coordinator counts.
	PartitionLimit int

	// CheckpointEvery is about the number of bytes of a partition that Open reads after a crash. 0 means 64 MiB.
	CheckpointEvery int64

	// MaintainEvery is the time between two passes of retention and checkpoints. 0 means 5 s. The
	// engine checks at the same interval whether a compaction is due.
	MaintainEvery time.Duration

	// CompactionShare is the share of the time in which a compaction works, up to 1. It rests in
	// between, so that appends stay fast. 0 means 0.125. A partition that grows faster than it is
	// compacted gets a larger share. Otherwise it would fill the disk.
	CompactionShare float64

	// ExpireGroups, if it is above 0, deletes a consumer group with its offsets once it has had no
	// member and no commit for that long. In a cluster, the value of the coordinator counts.
	ExpireGroups time.Duration

	// BackupPieceSize is the number of bytes after which a piece of a backup ends. 0 means 4 MiB. Tests lower it.
	BackupPieceSize int

	// Codec encrypts the entries, the runs, the meta log, the snapshots, the files *.diverged and *.undecided,
	// and the backups. It must have Keys, and AcceptPlain for a directory that has been used without it.
	// Open fails with [wal.ErrKey] if stored data needs another key. To rotate, call [Engine.ReloadKeys].
	//
	// Give all members the same keys. Otherwise [Engine.Status] warns, and [Engine.AddMember] refuses
	// a server that lacks the key with which the members encrypt.
	Codec *wal.Codec

	// LostKeys are keys that Codec may lack although records need them. Reads of those records fail, and
	// a member stops if it must send one. A key without which a log does not open is still required.
	LostKeys []segment.KeyID

	Cluster *Cluster     // nil: a single server
	Logger  *slog.Logger // nil: no lines
	Disk    *Disk        // nil: the operating system's
}

// Engine is an open data directory. Its methods are safe for concurrent use.
type Engine struct {
	Tenant // of the principal ""

	options Options
	dir     *storage.Dir
	meta    *catalog.State
	logs    *logset.Set
	queue   *catalog.Queue
	stop    context.CancelFunc
	working sync.WaitGroup
	tidying tidying

	transactions *Transactions

	// Open sets these for a single server, or for a member.
	mode   mode
	roster roster
	admin  admin
	member *member.Member // nil on a single server
}

// mode is a way to commit: a single server, or a member of a cluster.
type mode interface {
	catalog.GroupLog
	Decide(catalog.Plan) (*pb.Command, error)
	ChangeLog(name string, config *pb.LogConfig, p catalog.Plan) (*Log, error)
	SnapshotIfDue() error
	Coordinator() Leader
	Barrier(context.Context) error
	Down() <-chan struct{}
	Err() error
	Halt() // ends all waits for other members, before Close
	Close() error
}

// Open opens the data directory, and recovers it after a crash.
//
// It refuses a directory that another engine has open, that has other files, that belongs to
// another server or a newer version, or whose meta log is damaged. A damaged partition does not
// stop a server: see [Stats]. A member of a cluster copies it again from the others.
//
// A single server without a Codec opens 256 partitions, and the rest after Open has returned. Their calls wait for that.
func Open(options Options) (*Engine, error) { return open(options, tuning{}) }

// tuning has the limits that tests lower. 0 means the default.
type tuning struct {
	snapshotEvery int // commands of the meta log
	maxKeys       int // of a compaction
	chunkSize     int // bytes, in a copy of runs
	sharing       journal.Sharing
}

func open(options Options, t tuning) (_ *Engine, err error) {
	if (options.Dir == "") == (options.Memory <= 0) {
		return nil, reason.New(reason.Invalid, "engine: set either Options.Dir or Options.Memory")
	} else if n := options.PartitionLimit; n < 0 || n > MaxPartitionLimit {
		return nil, reason.New(reason.Invalid, "engine: Options.PartitionLimit is %d, want 0 to %d", n, MaxPartitionLimit)
	}
	options.PartitionLimit = cmp.Or(options.PartitionLimit, DefaultPartitionLimit)
	options.Logger = cmp.Or(options.Logger, slog.New(slog.DiscardHandler))
	options.CheckpointEvery = cmp.Or(options.CheckpointEvery, 64<<20)
	options.MaintainEvery = cmp.Or(options.MaintainEvery, 5*time.Second)
	options.CompactionShare = cmp.Or(options.CompactionShare, 0.125)
	stepped := options.Cluster != nil && options.Cluster.Stepped
	ctx, stop := context.WithCancel(context.Background())
	e := &Engine{options: options, meta: catalog.New(t.snapshotEvery), stop: stop, dir: storage.New(storage.Options{
		Path: options.Dir, Name: options.Name, Memory: options.Memory, Reserve: options.Reserve, ReservePercent: options.ReservePercent,
		Codec: options.Codec, Logger: options.Logger, Disk: options.Disk, Stepped: stepped, Sharing: t.sharing,
	})}
	e.logs = &logset.Set{Dir: e.dir, Catalog: e.meta, Cleaner: partition.NewCleaner(options.CompactionShare, t.maxKeys), CheckpointEvery: options.CheckpointEvery}
	e.Tenant = TenantOf(e, "")
	e.dir.Space.Load = e.logs
	defer func() {
		if err != nil {
			e.dir.Close() // err is the cause
		}
	}()

	keys := e.keyCheck(options.Codec)
	if err := keys.RunIfChanged(); err != nil { // before the first write, so that the earlier keys still suffice
		return nil, err
	}
	if options.Cluster == nil {
		s, err := single.Open(e.logs)
		if err != nil {
			return nil, err
		}
		e.mode, e.roster, e.admin = s, single.Alone{Dir: e.dir}, single.Alone{}
	} else {
		m, err := member.Open(e.logs, peers.Options(*options.Cluster), t.chunkSize)
		if err != nil {
			return nil, err
		}
		e.mode = m
		e.roster = m.Peers
		e.admin = m.Admin
		e.member = m
	}
	if err := keys.Remember(); err != nil {
		options.Logger.Warn("the next start checks the keys again", "error", err)
	}
	e.queue = catalog.NewQueue(e.meta, e.mode)
	e.transactions = e.newTransactions(ctx)
	if !stepped {
		e.working.Go(func() { transact.Run(e.transactions) })
		maintain := func(ctx context.Context) {
			if err := e.Maintain(ctx); err != nil && ctx.Err() == nil {
				options.Logger.Warn("retention or a checkpoint failed; trying again soon", "error", err)
			}
		}
		e.working.Go(func() { repeat(ctx, options.MaintainEvery, maintain) })
		e.working.Go(func() { e.clean(ctx) })
	}
	return e, nil
}

func (e *Engine) keyCheck(codec *wal.Codec) *storage.KeyCheck {
	return &storage.KeyCheck{Dir: e.dir, Codec: codec, Lost: e.options.LostKeys}
}

// ReloadKeys is [wal.Codec.Reload] for Options.Codec. If stored data needs a key that the new ones lack,
// the error is [wal.ErrKey], and the earlier keys stay in use. Appends and reads go on during the check.
func (e *Engine) ReloadKeys() error {
	return e.options.Codec.ReloadIf(func(next *wal.Codec) error {
		keys := e.keyCheck(next)
		if err := keys.RunIfChanged(); err != nil {
			return err
		}
		return keys.Remember()
	})
}

func repeat(ctx context.Context, every time.Duration, work func(context.Context)) {
	for tick := time.Tick(every); ; {
		select {
		case <-tick:
			work(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// clean compacts the partitions that are due. A fast writer can fill a small disk between two ticks, so
// it also looks whenever the room has halved.
func (e *Engine) clean(ctx context.Context) {
	tick := time.Tick(e.options.MaintainEvery)
	for {
		select {
		case <-time.After(e.options.MaintainEvery / 100): // each look visits all partitions
		case <-ctx.Done():
			return
		}
		select {
		case <-tick:
		case <-e.dir.Space.Halved():
		case <-ctx.Done():
			return
		}
		e.logs.Clean(ctx)
	}
}

// Maintain applies retention to all logs, and writes the checkpoints that are due. It also ends the
// transactions that have exceeded their timeouts. The engine calls it by itself: see Options.MaintainEvery.
func (e *Engine) Maintain(ctx context.Context) error {
	e.dir.Space.Recheck()
	return errors.Join(e.mode.SnapshotIfDue(), e.tidying.tidy(e), transact.Maintain(ctx, e.transactions), e.logs.Maintain(ctx))
}

// Identity returns the content of server.json.
func (e *Engine) Identity() Identity { return *e.dir.Identity() }

// IsNew reports whether no log was ever created in the directory.
func (e *Engine) IsNew() bool { return e.meta.View().NextLogID == 1 }

// Err returns an error if a log takes no appends until the next Open: a write or a sync has failed,
// or Open could not read a file. Err does not report a damaged partition, since another Open would
// not help. On a member, Err returns the cause of [Engine.Down].
func (e *Engine) Err() error { return e.mode.Err() }

// Close makes all appends durable, writes the checkpoints, and unlocks the directory. A member
// waits for a majority for only a second. Close returns an error if a log has failed. Further calls do nothing.
func (e *Engine) Close() error {
	e.stop()
	e.mode.Halt()
	e.working.Wait()
	transact.Close(e.transactions)
	return cmp.Or(e.mode.Close(), e.dir.Close())
}

// Full returns an error with the reason NoSpace if at most 1 MiB is left for appends, or the disk is nearly out of
// inodes. It also reports a write that a single server's disk has refused despite free bytes, as at a quota. That
// error ends in the first call of [Engine.Maintain] that finds room.
func (e *Engine) Full() error { return e.dir.Space.Full() }

// Space returns the free bytes and the size of the disk. Both are 0 if they are unknown, as in memory.
func (e *Engine) Space() (free, total int64) { return e.dir.Space.Size() }

// Inodes returns the number of free inodes on the disk, and that of all. Both are 0 if the file system tells no such limit.
func (e *Engine) Inodes() (free, total int64) { return e.dir.Space.Inodes() }

package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/owner"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

const (
	MetaName    = "the meta log"
	metaSegment = 128 << 10 // bytes

	// A segment of a partition grows in place up to this size. So a quiet partition takes little
	// space, and spends no syncs on new files.
	growTo = 1 << 20 // bytes

	// MaxMetaRecord has room for the largest snapshot: 20 MiB of groups, 10.6 MiB of named
	// producers and freed ids, 32 MiB for the logs, 8 MiB of transactions, as much again for the offsets
	// that these commit, and one more eighth for the reserves.
	MaxMetaRecord = 90 << 20 // bytes

	// maxEntry has room for the largest batch, its header, and the state that raft writes beside it.
	maxEntry = entry.MaxKafkaExpanded + 1<<20 // bytes
)

func (d *Dir) metaOptions() wal.Options {
	// With a segment ready, DeleteLog finds room when the disk fills up later.
	return wal.Options{FS: d.logFS(), Codec: d.Codec, SegmentSize: metaSegment, MaxRecordSize: MaxMetaRecord, KeepReady: true, Logger: d.Logger, Name: MetaName}
}

func (d *Dir) partitionOptions(at Location, config *pb.LogConfig) wal.Options {
	g, _ := d.Space.Gauge()
	o := wal.Options{
		FS: d.logFS(), SegmentSize: d.Space.segmentSize(config), FirstSegmentSize: wal.MinSegmentSize, GrowTo: growTo,
		MaxRecordSize: maxEntry, Codec: d.Codec, Logger: d.Logger, Name: at.Name,
	}
	owner.SetHeadroom(&o, g.Reserve+g.Margin)
	return o
}

// CreatePartition makes the write-ahead log of a single server's partition that is new or
// fileless. It uses an empty one that a crash has left. The first append must set the owner.
func (d *Dir) CreatePartition(at Location, config *pb.LogConfig) (*wal.Log, error) {
	if err := d.Space.Take(at.Name, NewPartitionSize, config); err != nil {
		return nil, err
	}
	return d.CreateAdmittedPartition(at, config)
}

// CreateAdmittedPartition is CreatePartition where the reserve must not refuse it. It books no space.
func (d *Dir) CreateAdmittedPartition(at Location, config *pb.LogConfig) (*wal.Log, error) {
	if err := d.Touch(at.marker()); err != nil { // Open syncs its directory
		return nil, Translate(at.Name, err)
	}
	log, err := d.openLog(at.WALDir, new(d.partitionOptions(at, config)))
	if err != nil {
		return nil, Translate(at.Name, err)
	}
	if log.LastLSN() > 0 {
		err = UnknownRecords(at.Dir)
	} else if log.Meta() != nil { // an older version has left it
		err = SetOwner(log, at.Owner)
	}
	if err != nil {
		log.Close()
		return nil, Translate(at.Name, err)
	}
	return log, nil
}

// OpenPartition opens the write-ahead log of a single server's partition. It must reach to expect.
func (d *Dir) OpenPartition(at Location, config *pb.LogConfig, expect wal.LSN) (*wal.Log, error) {
	options := d.partitionOptions(at, config)
	options.MustExist, options.ExpectLSN = true, expect
	if err := d.keepLossMark(at); err != nil {
		return nil, Translate(at.Name, err)
	}
	log, err := d.openLog(at.WALDir, &options)
	if errors.Is(err, fs.ErrNotExist) {
		err = reason.New(reason.Corrupt, "%s: its files are missing: %w; run tidemark verify", at.Name, err)
	} else if errors.Is(err, wal.ErrCorrupt) {
		err = fmt.Errorf("%w; run tidemark verify", err)
	}
	return log, Translate(at.Name, err)
}

func openEmptyLog() (*wal.Log, error) {
	options := wal.Options{FS: wal.NewMemFS()}
	log, err := wal.Open("empty", &options)
	if err != nil {
		return nil, err
	}
	log.Close()
	options.ReadOnly = true
	return wal.Open("empty", &options)
}

// ReadLog opens a write-ahead log for reading. It takes no lock. The caller reports its errors.
func (d *Dir) ReadLog(dir string) (*wal.Log, error) {
	return d.openLog(dir, &wal.Options{FS: d.disk.Logs, Codec: d.Codec, ReadOnly: true, Logger: slog.New(slog.DiscardHandler)})
}

// HasRecords reports whether a partition of a log has an entry, or may have an encrypted one.
func (d *Dir) HasRecords(id uint64) bool {
	partitions, _ := d.List(d.LogDir(id)) // CreatePartition looks again, and reports errors
	for _, name := range partitions {
		if d.HasEntries(filepath.Join(d.LogDir(id), name, walDir)) {
			return true
		}
	}
	return false
}

// HasEntries is HasRecords for one write-ahead log.
func (d *Dir) HasEntries(dir string) bool {
	log, err := d.ReadLog(dir)
	if err != nil {
		return errors.Is(err, wal.ErrKey)
	}
	defer log.Close()
	return log.LastLSN() > 0
}

// GroupOptions describe the files of a raft group.
type GroupOptions struct {
	At        Location
	Config    *pb.LogConfig // of a partition
	MustExist bool
	ExpectLSN wal.LSN
	Adopt     func(*wal.Log) (etcdraft.Adoption, error) // for the log of a single server

	Fileless bool           // a new replica of the generation 0 begins without files
	Made     func(*wal.Log) // see raft.Fileless
}

// OpenGroup opens the write-ahead log of a raft group, and checks its owner. Group 0 is the meta log.
func (d *Dir) OpenGroup(loop *raft.Loop, c raft.Config, o GroupOptions) (*raft.Group, error) {
	if err := d.checkNotAwaited(o.At); err != nil { // an older vote file may call the replica empty
		return nil, err
	}
	options := etcdraft.Options{Log: d.metaOptions(), Adopt: o.Adopt}
	if c.ID != 0 {
		options.Log = d.partitionOptions(o.At, o.Config)
	}
	options.Log.MustExist, options.Log.ExpectLSN = o.MustExist, o.ExpectLSN
	if c.Ballast = &d.Space.Ballast; options.Log.FS != nil {
		options.Files = d.disk.Files
	}
	g, err := d.openReplica(loop, c, o, options)
	switch {
	case errors.Is(err, wal.ErrLocked):
		return nil, d.orInUse(err)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, etcdraft.ErrForeign):
		if flaw := o.At.VotesFlaw(d, int(o.Config.GetPartitions())); flaw != nil && flaw.StopsPartition {
			return nil, reason.New(reason.Corrupt, "%s", flaw.Problem)
		}
		return nil, reason.New(reason.Corrupt, "%s: its files are missing: %w", c.Name, err)
	case err != nil:
		return nil, Translate(c.Name, err)
	}
	if have := g.State().Owner; have != o.At.Owner+WithRuns && (have != "" || o.MustExist) {
		if err := o.At.CheckOwner(have); err != nil {
			g.Close()
			return nil, err
		}
	}
	return g, nil
}

// orInUse explains the error of a lock, and returns any other as it is.
func (d *Dir) orInUse(err error) error {
	if !errors.Is(err, wal.ErrLocked) && !errors.Is(err, files.ErrLocked) {
		return err
	}
	return reason.New(reason.Failed, "another server is using %s: %w", d.Path, err)
}

func UnknownRecords(dir string) error {
	return reason.New(reason.Corrupt, "%s is not in the meta log, which may be an older copy; run tidemark verify", dir)
}

func SetOwner(log *wal.Log, owner string) error {
	var b wal.Batch
	b.SetMeta([]byte(owner))
	_, err := log.AppendBatch(&b)
	return err
}

const maxIdleReaders = 16 // of all partitions together; each keeps about 1 MiB

// Readers are the readers that cursors have used last. A consumer that catches up begins a cursor for
// each request, and a new reader would allocate its buffer each time.
type Readers struct {
	mu   sync.Mutex
	idle []Reader // oldest first
}

type Reader struct {
	*wal.Reader
	log *wal.Log
}

// Take returns a reader of log at lsn.
func (rs *Readers) Take(log *wal.Log, lsn wal.LSN) (Reader, error) {
	rs.mu.Lock()
	for i, r := range slices.Backward(rs.idle) {
		if r.log == log {
			rs.idle = slices.Delete(rs.idle, i, i+1)
			rs.mu.Unlock()
			return r, r.Seek(lsn)
		}
	}
	rs.mu.Unlock()
	r, err := log.NewReader(lsn)
	return Reader{r, log}, err
}

// Put returns a reader for reuse.
func (rs *Readers) Put(r Reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if len(rs.idle) == maxIdleReaders {
		rs.idle = slices.Delete(rs.idle, 0, 1)
	}
	rs.idle = append(rs.idle, r)
}

// Forget drops the readers of a closed log. For a log in memory, they would keep all its records from being freed.
func (rs *Readers) Forget(log *wal.Log) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.idle = slices.DeleteFunc(rs.idle, func(r Reader) bool { return r.log == log })
}

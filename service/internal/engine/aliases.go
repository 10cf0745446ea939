package engine

import (
	"context"
	"errors"
	"io"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/inspect"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/mover"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// The limits.
const (
	DefaultPartitionLimit = logs.DefaultPartitionLimit // see Options.PartitionLimit
	MaxPartitionLimit     = logs.MaxPartitionLimit     // the highest value of Options.PartitionLimit

	MemberLimit       = rosters.MaxMembers          // voters and learners of a cluster together
	MaxReplicas       = logs.MaxReplicas            // the highest replication factor
	MaxOffsetMetadata = consumers.MaxOffsetMetadata // bytes in the metadata of a committed offset
	DefaultMaxRecord  = logset.DefaultMaxRecord     // bytes in the key, the value and the headers of a record
	DefaultMaxBatch   = logset.DefaultMaxBatch      // bytes of a Kafka batch whose records may be larger than that
	DefaultMaxAhead   = logset.DefaultMaxAhead      // how far a timestamp may be in the future
)

// The methods and fields of these types are documented where they are declared.
type (
	Log        = logset.Log           // a named log as it was at one moment
	Partition  = partition.Partition  // a sequence of records with offsets from 0 on
	Conditions = partition.Conditions // make an append safe to repeat
	Ticket     = partition.Ticket     // an append that has its offsets, and may not be durable yet
	Result     = partition.Result     // the place of a batch
	Bounds     = partition.Bounds     // the offsets of a partition
	Cursor     = partition.Cursor     // a position from which to read
	Stats      = partition.Stats      // describe a partition
	Compaction = partition.Compaction // describes its compaction
	Leader     = partition.Leader     // says who leads a partition or the meta log

	Replicas   = logs.Replicas    // names the members of a partition
	Assignment = mover.Assignment // asks for the members of a partition

	Disk         = storage.Disk     // a file system
	Identity     = storage.Identity // the content of server.json
	ProducerName = producers.Name   // describes the name of a producer
	Usage        = catalog.Usage    // the room that partitions, consumer groups and names of producers take

	Network = peers.Network // connects the members; at the other end, it calls [Engine.Receive] and [Engine.Answer]
	Packet  = peers.Packet  // what one member sends to another in one step
	Message = raft.Message  // a message of one raft group

	Report      = inspect.Report      // what [Verify] says of one partition, or of the meta log
	Finding     = inspect.Finding     // one thing that is wrong
	Span        = inspect.Span        // a range of offsets
	Uncommitted = inspect.Uncommitted // the end of a member's log that its files do not show as committed
	Verdict     = inspect.Verdict     // sums up the findings about a log; a worse verdict is greater
)

// The verdicts.
const (
	Sound      = inspect.Sound
	Doubtful   = inspect.Doubtful   // a server opens it, but something is not as a clean stop leaves it
	Unreadable = inspect.Unreadable // a file cannot be read, or a newer version has written it
	Damaged    = inspect.Damaged    // durable data is damaged, missing or in the wrong place
)

// Use errors.Is to find these in an error.
var (
	ErrMember    = storage.ErrMember   // a member's directory is opened without Options.Cluster
	ErrRemoved   = peers.ErrRemoved    // the cluster has removed this member
	ErrNoMove    = mover.ErrNoMove     // a partition has no move that can be cancelled; the reason is Conflict
	ErrTimestamp = logset.ErrTimestamp // a timestamp is too far from now; the reason is Invalid

	// ErrDiverged is in the errors of a partition whose committed records differ from those of another
	// member. Their reason is NotLeader, so that clients ask the other members. If the meta log differs,
	// ErrDiverged is in [Engine.Err].
	ErrDiverged = replica.ErrDiverged
)

// CheckName returns an error with the reason Invalid unless a log may have that name.
func CheckName(name string) error { return logs.CheckName(name) }

// CheckConfig returns the error with which CreateLog and UpdateLog refuse the settings in c.
func CheckConfig(c *pb.LogConfig) error { return logs.CheckConfig(c) }

// CheckGroupName returns an error with the reason Invalid unless a group may have that name.
func CheckGroupName(name string) error { return consumers.CheckName(name) }

// CheckMemberName returns an error with the reason Invalid unless a member may have that name.
func CheckMemberName(name string) error { return rosters.CheckName(name) }

// Verify reads and checks a whole data directory. It returns a report on the meta log, and then one
// on each partition that the server has. It calls progress with the bytes that it has checked, and with their total.
//
// Verify changes nothing, takes no lock, and works beside a server. Damage is an error only in
// server.json. The other errors are those of ctx, and of a directory that is no data directory.
//
// The codec is the Options.Codec of the server. If it is nil, Verify checks only the checksums of encrypted
// files: see Report.Encrypted.
func Verify(ctx context.Context, dir string, codec *wal.Codec, progress func(done, total int64)) ([]Report, error) {
	return inspect.Verify(ctx, nil, dir, codec, progress)
}

// Dump checks one partition as [Verify] does, and passes each readable entry to visit. It goes on
// after damage, and stops at an error of visit. It skips batches that are trimmed; the first one may
// begin before start. The payload is valid until visit returns. A compacted entry has the LSN 0.
//
// On a member, Dump also passes the entries that the report calls [Uncommitted]. It passes the batches of all
// transactions, and then their markers.
func Dump(ctx context.Context, o DumpOptions, visit func(start uint64, lsn wal.LSN, e entry.Entry) error) (Report, error) {
	return inspect.Dump(ctx, nil, o.Dir, o.Codec, o.Log, o.Partition, o.Generation, visit)
}

// DumpOptions name the partition for [Dump].
type DumpOptions struct {
	Dir       string
	Codec     *wal.Codec // that of the server; may be nil. If it lacks a key, the error is [wal.ErrKey]
	Log       string     // its name, or "#" and its id. The id works without the meta log
	Partition int

	// Generation chooses the copy in logs/ID/PARTITION.GENERATION, or in logs/ID/PARTITION if it is 0. A member
	// keeps an older copy until a move or a repair has ended. nil means the present copy.
	Generation *uint64
}

// DumpDiverged copies a file *.diverged or *.undecided from r to w, as lines of JSON. The codec may be nil if the file is plain.
func DumpDiverged(w io.Writer, r io.Reader, codec *wal.Codec) error {
	return storage.DecodeLines(w, r, codec)
}

// CheckDirectory returns an error if [Open] would refuse options.Dir because of its server.json, its
// meta log, its keys, foreign files or damage that a member has met. It changes nothing, and ignores the lock of a running server.
func CheckDirectory(options Options) error {
	clustered := options.Cluster != nil
	err := inspect.CheckDirectory(options.Dir, options.Name, options.Codec, options.LostKeys, clustered, clustered && !options.Cluster.Bootstrap)
	if clustered {
		err = errors.Join(err, inspect.CheckGuards(options.Dir, peers.Options(*options.Cluster).OwnAccess()))
	}
	return err
}

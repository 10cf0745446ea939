package catalog

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// These limits are for the partitions of all logs together.
const (
	DefaultPartitionLimit = 10_000
	MaxPartitionLimit     = 1 << 16 // the id of a raft group has 16 bits for the partition
	OldPartitionLimit     = 1000    // of a member without Hello.many_partitions. It stops at a wider log
)

// The limits for Kafka's configs of one log, and for all logs in a snapshot.
const (
	maxConfigBytes = 32 << 10
	maxLogsBytes   = 32 << 20
)

// sizeOf is an upper bound on the bytes of a log in a snapshot, with its foundings, restores and placements.
func sizeOf(c *pb.LogCommand) int {
	if c == nil {
		return 0
	}
	size := 64 + len(c.Log) + len(c.Principal) + proto.Size(c.Config) + 96*int(c.Config.GetPartitions())
	for _, p := range c.Placements {
		size += sizeOfPlacement(p)
	}
	return size
}

func partitionsOf(c *pb.LogCommand) int { return int(c.GetConfig().GetPartitions()) }

// View is the logs of the catalog at one moment.
type View struct {
	Logs      []*pb.LogCommand // by id; do not change it
	NextLogID uint64
	Version   uint64
}

func (m *State) View() View {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view()
}

func (all *Catalog) view() View { return View{slices.Clip(all.byID), all.nextLogID, all.Version} }

func compareID(c *pb.LogCommand, id uint64) int { return cmp.Compare(c.LogId, id) }

// setLog adds a log, or replaces the one with its name. A new log has the highest id, and costs no copy.
func (all *Catalog) setLog(c *pb.LogCommand) {
	all.dropLog(c.Log)
	i, _ := slices.BinarySearchFunc(all.byID, c.LogId, compareID)
	if i < len(all.byID) {
		all.byID = slices.Clip(all.byID) // Insert must copy
	}
	all.Logs[c.Log], all.byID = c, slices.Insert(all.byID, i, c)
	all.partitions += uint64(c.GetConfig().GetPartitions())
	all.size, all.Placed = all.size+sizeOf(c), all.Placed || len(c.Placements) > 0
	all.held.partitions.Add(c.Principal, partitionsOf(c))
	all.held.size.Add(c.Principal, sizeOf(c))
}

func (all *Catalog) dropLog(name string) {
	if old := all.Logs[name]; old != nil {
		i := slices.Index(all.byID, old)
		all.byID = slices.Concat(all.byID[:i], all.byID[i+1:])
		all.partitions -= uint64(old.GetConfig().GetPartitions())
		all.size -= sizeOf(old)
		all.held.partitions.Add(old.Principal, -partitionsOf(old))
		all.held.size.Add(old.Principal, -sizeOf(old))
		delete(all.Logs, name)
	}
}

func (v View) ByID(id uint64) *pb.LogCommand {
	if i, found := slices.BinarySearchFunc(v.Logs, id, compareID); found {
		return v.Logs[i]
	}
	return nil
}

// Check returns an error unless this version can open all logs.
func (v View) Check() error {
	for _, c := range v.Logs {
		if n := c.GetConfig().GetPartitions(); n == 0 || n > MaxPartitionLimit || CheckName(c.Log) != nil {
			return reason.New(reason.Corrupt, "%s has a log %.60q with %d partitions", logName, c.Log, n)
		} else if err := CheckConfig(c.Config); err != nil {
			return reason.New(reason.Unsupported, "a newer version has configured log %s: %v", c.Log, err)
		}
	}
	return nil
}

func (m *State) Find(name string) *pb.LogCommand {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.Logs[name]
}

// CreateLog returns the plan for a new log. All logs together may then have limit partitions.
func CreateLog(name string, config *pb.LogConfig, limit int) Plan {
	return CreateLogFor("", name, config, limit)
}

// CreateLogFor is CreateLog for a principal, which may use the reserves.
func CreateLogFor(principal, name string, config *pb.LogConfig, limit int) Plan {
	return func(all *Catalog) (*pb.Command, error) {
		if all.Logs[name] != nil {
			return nil, reason.New(reason.LogExists, "log %s exists already", name)
		}
		c := &pb.LogCommand{LogId: all.nextLogID, Log: name, Config: withPartitions(config, 1), Principal: principal}
		return &pb.Command{Command: &pb.Command_CreateLog{CreateLog: c}}, all.check(c, uint64(limit))
	}
}

// UpdateLog returns the plan for new settings. The limit applies only if they add partitions.
func UpdateLog(name string, config *pb.LogConfig, limit int) Plan {
	return UpdateLogFor("", name, config, limit)
}

// UpdateLogFor is UpdateLog for a principal. If the log grows, all of it counts for that principal.
func UpdateLogFor(principal, name string, config *pb.LogConfig, limit int) Plan {
	return func(all *Catalog) (*pb.Command, error) {
		old := all.Logs[name]
		if old == nil {
			return nil, NoSuchLog(name)
		}
		have := old.Config.Partitions
		c := &pb.LogCommand{LogId: old.LogId, Log: name, Config: withPartitions(config, have), Uuid: old.Uuid, Restores: old.Restores, Placements: old.Placements}
		if c.Config.GetReplicationFactor() == 0 {
			c.Config.ReplicationFactor = old.Config.ReplicationFactor
		}
		c.Principal = old.Principal
		if c.Config.Partitions > have || sizeOf(c) > sizeOf(old) {
			c.Principal = principal
		}
		if c.Config.Partitions < have {
			return nil, reason.New(reason.Invalid, "log %s has %d partitions, and cannot have fewer", name, have)
		}
		return &pb.Command{Command: &pb.Command_UpdateLog{UpdateLog: c}}, all.check(c, uint64(limit))
	}
}

func DeleteLog(name string) Plan {
	return func(all *Catalog) (*pb.Command, error) {
		if all.Logs[name] == nil {
			return nil, NoSuchLog(name)
		}
		return &pb.Command{Command: &pb.Command_DeleteLog{DeleteLog: all.Logs[name]}}, nil
	}
}

// ChangedLog returns the log that a command creates or updates, or nil.
func ChangedLog(c *pb.Command) *pb.LogCommand { return cmp.Or(c.GetCreateLog(), c.GetUpdateLog()) }

// Growth returns the number of partitions that log c adds, and that of all logs afterwards.
func (all *Catalog) Growth(c *pb.LogCommand) (added, total uint64) {
	added = uint64(c.Config.Partitions) - uint64(all.Logs[c.Log].GetConfig().GetPartitions())
	return added, all.partitions + added
}

func (all *Catalog) check(c *pb.LogCommand, limit uint64) error {
	err := CheckConfig(c.Config)
	added, total := all.Growth(c)
	fits := added <= limit && share.Fits(c.Principal, all.heldWith(c, all.held.partitions, partitionsOf), int(total), int(limit))
	if err == nil && added > 0 && !fits {
		return reason.New(reason.TooLarge, "log %s: the server would have %d partitions, and its limit is %d; %s",
			c.Log, total, limit, partitionsAdvice).WithExpected(limit, total)
	}
	return cmp.Or(err, all.CheckSize(c))
}

// heldWith returns the amount that the principal of log c holds once c is applied.
func (all *Catalog) heldWith(c *pb.LogCommand, held share.Ledger, amount func(*pb.LogCommand) int) int {
	n := held[c.Principal] + amount(c)
	if old := all.Logs[c.Log]; old.GetPrincipal() == c.Principal {
		n -= amount(old)
	}
	return n
}

// CheckSize refuses a log for which a snapshot has no room.
func (all *Catalog) CheckSize(c *pb.LogCommand) error {
	growth := sizeOf(c) - sizeOf(all.Logs[c.Log])
	if growth > 0 && !share.Fits(c.Principal, all.heldWith(c, all.held.size, sizeOf), all.size+growth, maxLogsBytes) {
		return reason.New(reason.TooLarge, "log %s: the settings of all logs would take more than %d MiB; %s",
			c.Log, maxLogsBytes>>20, settingsAdvice)
	}
	return nil
}

// NoSuchLog returns the error for an unknown name. Its reason is Invalid if no log may have that name.
func NoSuchLog(name string) error {
	return cmp.Or[error](CheckName(name), reason.New(reason.NoSuchLog, "there is no log %s", name))
}

// NoSuchPartition returns the error for partition n of a log that has fewer.
func NoSuchPartition(log string, config *pb.LogConfig, n uint32) error {
	return reason.New(reason.NoSuchLog, "log %s has no partition %d; the last one is %d", log, n, config.Partitions-1)
}

// WasDeleted returns the error for the users of a log that is gone.
func WasDeleted(name string) error { return reason.New(reason.NoSuchLog, "log %s was deleted", name) }

// withPartitions returns a copy of config that has n partitions if config says 0.
func withPartitions(config *pb.LogConfig, n uint32) *pb.LogConfig {
	c := new(pb.LogConfig)
	proto.Merge(c, config)
	c.Partitions = cmp.Or(c.Partitions, n)
	return c
}

func CheckName(name string) error {
	illegal := func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '_' || r == '-')
	}
	if name == "" || len(name) > 249 || strings.ContainsFunc(name, illegal) || name == "." || name == ".." {
		return reason.New(reason.Invalid, `%.60q is not the name of a log: want 1 to 249 of a-z, A-Z, 0-9, ".", "_" and "-", and not "." or ".."`, name)
	}
	return nil
}

func CheckConfig(c *pb.LogConfig) error {
	_, err := entry.ParseCompression(c.Compression)
	bounded := c.RetentionMs != 0 || c.RetentionBytes != 0
	switch {
	case err != nil:
		return reason.New(reason.Invalid, "%w", err)
	case bounded && !c.Delete && !c.Compact: // Kafka's tools set retention on compacted logs too
		return reason.New(reason.Invalid, "retention_ms and retention_bytes take effect only with delete: set it too, or leave them out")
	case c.RetentionMs > math.MaxInt64 || c.RetentionBytes > math.MaxInt64:
		return reason.New(reason.Invalid, "retention_ms and retention_bytes must be below 2^63; 0 means no limit")
	case c.DeleteRetentionMs > math.MaxInt64 || c.MinCompactionLagMs > math.MaxInt64:
		return reason.New(reason.Invalid, "delete_retention_ms and min_compaction_lag_ms must be below 2^63")
	case c.SegmentBytes != 0 && c.SegmentBytes < wal.MinSegmentSize:
		return reason.New(reason.Invalid, "segment_bytes is %d, want at least %d", c.SegmentBytes, wal.MinSegmentSize)
	case c.MaxRecordBytes > entry.MaxKafkaBatch:
		return reason.New(reason.Invalid, "max_record_bytes is %d, want at most %d", c.MaxRecordBytes, entry.MaxKafkaBatch)
	case max(c.GetSegmentMs(), c.GetMaxCompactionLagMs(), c.GetMaxAheadMs(), c.GetMaxBehindMs()) > math.MaxInt64:
		return reason.New(reason.Invalid, "segment_ms, max_compaction_lag_ms, max_ahead_ms and max_behind_ms must be below 2^63")
	case c.MaxCompactionLagMs != nil && *c.MaxCompactionLagMs < c.MinCompactionLagMs:
		return reason.New(reason.Invalid, "max_compaction_lag_ms (Kafka's max.compaction.lag.ms) is %d, want at least min_compaction_lag_ms, %d", *c.MaxCompactionLagMs, c.MinCompactionLagMs)
	case c.GetReplicationFactor() > MaxReplicas:
		return reason.New(reason.Invalid, "replication_factor is %d, want at most %d", c.GetReplicationFactor(), MaxReplicas)
	case !(c.GetMinDirtyRatio() >= 0 && c.GetMinDirtyRatio() <= 1):
		return reason.New(reason.Invalid, "min_dirty_ratio is %v, want 0 to 1", c.GetMinDirtyRatio())
	case len(c.KafkaConfigs) > 0 && proto.Size(&pb.LogConfig{KafkaConfigs: c.KafkaConfigs}) > maxConfigBytes:
		return reason.New(reason.Invalid, "the configs that Kafka clients have set take more than %d bytes", maxConfigBytes)
	}
	return nil
}

// WithMembers makes a plan for a log ask for the members of each new partition.
func WithMembers(p Plan, members [][]uint64) Plan {
	return func(all *Catalog) (*pb.Command, error) {
		command, err := p(all)
		if err != nil {
			return nil, err
		}
		c := ChangedLog(command)
		added, _ := all.Growth(c)
		if int(added) != len(members) {
			return nil, reason.New(reason.Invalid, "log %s gets %d partitions, and the assignment has %d", c.Log, added, len(members))
		}
		c.Placements = withPlacements(c).Placements[:int(c.Config.Partitions)-len(members)]
		for _, ids := range members {
			c.Placements = append(c.Placements, &pb.Placement{Next: ids})
		}
		return command, nil
	}
}

package consumers

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/reason"
)

// A Change is the command for one group, with the conditions that [Draft.Stage] checks.
type Change struct {
	Group   string
	Command *pb.Command

	logIDs  map[string]uint64 // these logs must still have these ids, since a name can pass to a new log
	idleFor *time.Duration    // unless it is nil, the group must be idle for that long
}

// FindLog returns the log with that name, or nil.
type FindLog func(name string) *pb.LogCommand

// CommitOffsets returns the change that stores offsets of existing partitions.
func CommitOffsets(findLog FindLog, group string, offsets []*pb.GroupOffset) (*Change, error) {
	logIDs := map[string]uint64{}
	var kept []*pb.GroupOffset
	for _, o := range offsets {
		log := findLog(o.GetLog())
		if log == nil {
			return nil, logs.NoSuchLog(o.GetLog())
		} else if o.Partition >= log.Config.Partitions {
			return nil, logs.NoSuchPartition(log.Log, log.Config, o.Partition)
		}
		metadata := reason.Text(o.Metadata)
		if size := len(metadata); size > MaxOffsetMetadata {
			return nil, reason.New(reason.TooLarge,
				"log %s, partition %d: the metadata of the offset has %d bytes, and the limit is %d",
				log.Log, o.Partition, size, MaxOffsetMetadata).WithExpected(MaxOffsetMetadata, uint64(size))
		}
		logIDs[log.Log] = cmp.Or(logIDs[log.Log], log.LogId)
		kept = append(kept, &pb.GroupOffset{
			Log:         log.Log,
			Partition:   o.Partition,
			Offset:      o.Offset,
			Metadata:    metadata,
			LeaderEpoch: o.LeaderEpoch,
			Negative:    o.Negative,
		})
	}
	commit := &pb.CommitOffsetsRequest{Group: group, Offsets: LastOfEach(kept)}
	command := &pb.Command{Command: &pb.Command_CommitOffsets{CommitOffsets: commit}}
	return &Change{Group: group, Command: command, logIDs: logIDs}, nil
}

// LogID returns the id that a log of a commit had when the change was made.
func (c *Change) LogID(log string) uint64 { return c.logIDs[log] }

// DeleteOffsets returns the change that drops offsets. It skips unknown partitions.
func DeleteOffsets(findLog FindLog, group string, offsets []*pb.GroupOffset) *Change {
	var known []*pb.GroupOffset
	for _, o := range offsets {
		if log := findLog(o.GetLog()); log != nil && o.Partition < log.Config.Partitions {
			known = append(known, &pb.GroupOffset{Log: log.Log, Partition: o.Partition})
		}
	}
	drop := &pb.CommitOffsetsRequest{Group: group, Offsets: LastOfEach(known)}
	command := &pb.Command{Command: &pb.Command_DeleteOffsets{DeleteOffsets: drop}}
	return &Change{Group: group, Command: command}
}

// SetMembership returns the change that replaces the members of a group.
func SetMembership(group string, m *pb.Membership) *Change {
	state := &pb.GroupState{Group: group, Membership: m}
	command := &pb.Command{Command: &pb.Command_SetMembership{SetMembership: state}}
	return &Change{Group: group, Command: command}
}

// ChangeMembers returns the change that sets and removes some members of a modern group.
func ChangeMembers(c *pb.MembersChange) *Change {
	return &Change{Group: c.Group, Command: &pb.Command{Command: &pb.Command_ChangeMembers{ChangeMembers: c}}}
}

// DeleteGroup returns the change that drops a group. Unless idle is nil, the group must be idle for that long.
func DeleteGroup(name string, idle *time.Duration) *Change {
	drop := &pb.DeleteGroupRequest{Group: name}
	command := &pb.Command{Command: &pb.Command_DeleteGroup{DeleteGroup: drop}}
	return &Change{Group: name, Command: command, idleFor: idle}
}

// For notes the principal that asks for the change, and returns c.
func (c *Change) For(principal string) *Change {
	c.Command.Principal = principal
	return c
}

// Encode gives the command its time, and returns it encoded. It refuses a bad name, and a command above [MaxBytes].
func (c *Change) Encode(now time.Time) ([]byte, error) {
	if err := CheckName(c.Group); err != nil {
		return nil, err
	}
	c.Command.TimeMs = now.UnixMilli()
	payload, err := proto.Marshal(c.Command)
	if err != nil {
		return nil, reason.New(reason.Invalid, "group %q: %w", c.Group, err)
	}
	if len(payload) > MaxBytes {
		return nil, tooLarge(c.Group, len(payload), MaxBytes)
	}
	return payload, nil
}

// LastOfEach sorts offsets in place, and keeps the last one of each partition.
func LastOfEach(offsets []*pb.GroupOffset) []*pb.GroupOffset {
	slices.Reverse(offsets)
	slices.SortStableFunc(offsets, byPartition)
	return slices.CompactFunc(offsets, func(a, b *pb.GroupOffset) bool { return byPartition(a, b) == 0 })
}

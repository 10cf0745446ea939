package logs

import (
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// These limits are for the partitions of all logs together.
const (
	DefaultPartitionLimit = 10_000
	MaxPartitionLimit     = 1 << 16 // the id of a raft group has 16 bits for the partition
)

// MaxBytes is the limit for all logs in a snapshot.
const MaxBytes = 32 << 20

// These tell an operator how to get below the limits.
const (
	PartitionsAdvice = "delete a log, or raise --max-partitions"
	SizeAdvice       = "delete a log, or some of Kafka's configs"
)

// check refuses a planned log that has bad settings, or exceeds a limit.
func (t *Table) check(c *pb.LogCommand, limit uint64) error {
	if err := CheckConfig(c.Config); err != nil {
		return err
	}
	added, total := t.Growth(c)
	held := t.heldWith(c, t.partitions.byPrincipal, partitionsOf)
	fits := added <= limit && share.Fits(c.Principal, held, int(total), int(limit))
	if added > 0 && !fits {
		t.RefusedPartitions.Note()
		return reason.New(reason.TooLarge, "log %s: the server would have %d partitions, and its limit is %d; %s",
			c.Log, total, limit, PartitionsAdvice).WithExpected(limit, total)
	}
	return t.CheckSize(c)
}

// CheckSize refuses a log for which a snapshot has no room.
func (t *Table) CheckSize(c *pb.LogCommand) error {
	growth := sizeOf(c) - sizeOf(t.Find(c.Log))
	if growth > 0 && !share.Fits(c.Principal, t.heldWith(c, t.size.byPrincipal, sizeOf), t.size.total+growth, MaxBytes) {
		t.RefusedSize.Note()
		return reason.New(reason.TooLarge, "log %s: the settings of all logs would take more than %d MiB; %s",
			c.Log, MaxBytes>>20, SizeAdvice)
	}
	return nil
}

// Growth returns the number of partitions that log c adds, and that of all logs afterwards.
func (t *Table) Growth(c *pb.LogCommand) (added, total uint64) {
	added = uint64(c.Config.Partitions) - uint64(t.Find(c.Log).GetConfig().GetPartitions())
	return added, uint64(t.partitions.total) + added
}

// heldWith returns the amount that the principal of log c holds once c is applied.
func (t *Table) heldWith(c *pb.LogCommand, held share.Ledger, amount func(*pb.LogCommand) int) int {
	n := held[c.Principal] + amount(c)
	if old := t.Find(c.Log); old.GetPrincipal() == c.Principal {
		n -= amount(old)
	}
	return n
}

func partitionsOf(c *pb.LogCommand) int { return int(c.GetConfig().GetPartitions()) }

// sizeOf is an upper bound on the bytes of a log in a snapshot, with its foundings, restores and placements.
func sizeOf(c *pb.LogCommand) int {
	if c == nil {
		return 0
	}
	size := 64 + len(c.Log) + len(c.Principal) + proto.Size(c.Config) + 96*partitionsOf(c)
	for _, p := range c.Placements {
		size += sizeOfPlacement(p)
	}
	return size
}

// sizeOfPlacement is about the most bytes that a placement and its founding add to a snapshot during a move.
func sizeOfPlacement(p *pb.Placement) int { return 32 * max(len(p.GetReplicas()), len(p.GetNext())) }

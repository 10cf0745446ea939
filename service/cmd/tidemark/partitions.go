package main

import (
	"context"
	"fmt"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// logFlag chooses a log.
type logFlag struct {
	Log string `short:"l" env:"TIDEMARK_LOG" default:"default" help:"The log."`
}

// scopeFlags choose a whole log, or one of its partitions.
type scopeFlags struct {
	logFlag
	Partition *uint32 `short:"p" placeholder:"N" help:"Only this partition. The default is all of them."`
}

// numbers returns the chosen partitions, out of so many.
func (f scopeFlags) numbers(partitions int) []uint32 {
	if f.Partition != nil {
		return []uint32{*f.Partition}
	}
	all := make([]uint32, partitions)
	for n := range all {
		all[n] = uint32(n)
	}
	return all
}

// find returns the chosen partitions of log.
func (f scopeFlags) find(ctx context.Context, log *client.Log) ([]uint32, error) {
	if f.Partition != nil {
		return f.numbers(0), nil
	}
	info, err := log.Info(ctx)
	if reason.Of(err) == reason.NoSuchLog { // a read tells a missing log from a missing right
		if _, refusal := log.Offsets(ctx); refusal != nil {
			return nil, refusal
		}
		info, err = log.Info(ctx)
	}
	return f.numbers(len(info.GetPartitions())), err
}

const adviceOnPartition = "Add --partition N."

// needsPartition returns the error for a flag that means something else in each partition.
func needsPartition(flag, log string, partitions int) error {
	return reason.New(reason.Invalid, "%s is for one partition, and log %s has %d: %w", flag, log, partitions, client.ErrSeveralPartitions)
}

// partitionOf returns a partition of log, or log itself for nil.
func partitionOf(log *client.Log, n *uint32) *client.Log {
	if n == nil {
		return log
	}
	return log.Partition(*n)
}

// label returns n if the output must say the partition, and otherwise nil.
func label(n uint32, among []uint32) *uint32 {
	if len(among) == 1 {
		return nil
	}
	return &n
}

// partitionName names a partition in the output.
type partitionName struct {
	log string
	n   uint32
}

func nameOf(log string, n *uint32) partitionName {
	if n == nil {
		return partitionName{log, 0}
	}
	return partitionName{log, *n}
}

func (p partitionName) String() string {
	if p.n == 0 {
		return p.log
	}
	return fmt.Sprintf("%s, partition %d", p.log, p.n)
}

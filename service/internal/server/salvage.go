package server

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// dropDamaged answers a CompactLog with drop_damaged. The caller has checked the rights.
func (a api) dropDamaged(ctx context.Context, name string) (*pb.LogInfo, error) {
	dropped, err := a.config.Engine.DropDamaged(ctx, name)
	if err != nil {
		return nil, err
	}
	callOf(ctx).logger().Info("log compacted without its damaged records", "log", name)
	a.metrics.damage.forget(name)
	log, err := a.config.Engine.Log(name)
	if err != nil {
		return nil, err
	}
	info := a.describe(log)
	for n, p := range info.Partitions[:min(len(dropped), len(info.Partitions))] {
		for _, span := range dropped[n] {
			if p.Compaction != nil { // the log may have been replaced just now
				p.Compaction.Dropped = append(p.Compaction.Dropped, &pb.OffsetRange{From: span.From, Before: *span.Before})
			}
		}
	}
	return info, nil
}

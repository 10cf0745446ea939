package server

import (
	"cmp"
	"context"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

func (a api) Trim(ctx context.Context, req *pb.TrimRequest) (*pb.TrimResponse, error) {
	if err := engine.CheckName(req.Log); err != nil { // an unset variable must not trim the default log
		return nil, err
	}
	c := callOf(ctx)
	log, p, err := a.partition(c, auth.Trim, req.Log, req.Partition)
	if err != nil {
		return nil, err
	}
	a.awaitLeader(c, p)
	start, err := p.Trim(ctx, req.Before)
	if err != nil {
		return nil, err
	}
	c.logger().Info("trimmed", "log", log.Name, "partition", req.Partition, "start_offset", start)
	return &pb.TrimResponse{StartOffset: start}, nil
}

// administer is authorize for a change of the log itself. An empty name is an error here, so that
// an unset variable in a script does not delete the default log.
func (a api) administer(c *call, name string) error {
	if err := engine.CheckName(name); err != nil {
		return err
	}
	return c.allow(auth.Admin, name)
}

func (a api) CreateLog(ctx context.Context, req *pb.CreateLogRequest) (*pb.LogInfo, error) {
	c := callOf(ctx)
	if err := a.administer(c, req.Log); err != nil {
		return nil, err
	}
	log, err := a.create(c, req.Log, req.Config)
	if err != nil {
		return nil, err
	}
	return a.describe(log), nil
}

func (a api) create(c *call, name string, config *pb.LogConfig) (*engine.Log, error) {
	if err := engine.CheckFounded(a.config.Engine); err != nil {
		return nil, err
	}
	log, err := c.tenant().CreateLog(name, config)
	if err == nil {
		c.logger().Info("log created", "log", name, "partitions", log.Config.Partitions)
	}
	return log, err
}

func (a api) UpdateLog(ctx context.Context, req *pb.UpdateLogRequest) (*pb.LogInfo, error) {
	c := callOf(ctx)
	if err := a.administer(c, req.Log); err != nil {
		return nil, err
	}
	if req.Config == nil { // it would turn off retention and compaction
		return nil, reason.New(reason.Invalid, "log %s: the update has no config; to reset all settings, send an empty one", req.Log)
	}
	log, err := c.tenant().UpdateLog(req.Log, req.Config)
	if err != nil {
		return nil, err
	}
	c.logger().Info("log updated", "log", req.Log, "config", string(plain.Marshal(log.Config)))
	return a.describe(log), nil
}

func (a api) DeleteLog(ctx context.Context, req *pb.DeleteLogRequest) (*pb.DeleteLogResponse, error) {
	c := callOf(ctx)
	if err := a.administer(c, req.Log); err != nil {
		return nil, err
	}
	if err := a.config.Engine.DeleteLog(req.Log); err != nil {
		return nil, err
	}
	c.logger().Info("log deleted", "log", req.Log)
	return new(pb.DeleteLogResponse), nil
}

func (a api) CompactLog(ctx context.Context, req *pb.CompactLogRequest) (*pb.LogInfo, error) {
	c := callOf(ctx)
	if err := a.administer(c, req.Log); err != nil {
		return nil, err
	}
	if _, _, err := a.find(c, req.Log, 0); err != nil {
		return nil, err
	}
	if req.DropDamaged {
		return a.dropDamaged(ctx, req.Log)
	}
	if err := a.config.Engine.CompactLog(ctx, req.Log); err != nil {
		return nil, err
	}
	c.logger().Info("log compacted", "log", req.Log)
	log, err := a.config.Engine.Log(req.Log)
	if err != nil {
		return nil, err
	}
	return a.describe(log), nil
}

// ListLogs lists the logs to which the caller has any right.
func (a api) ListLogs(ctx context.Context, req *pb.ListLogsRequest) (*pb.ListLogsResponse, error) {
	catchUp := a.refresh
	if req.GetFresh() {
		catchUp = a.config.Engine.Barrier
	}
	if err := catchUp(ctx); err != nil {
		return nil, err
	}
	var logs []*engine.Log
	for _, log := range a.config.Engine.Logs() {
		if strings.HasPrefix(log.Name, req.Prefix) && a.config.Guard.Sees(callOf(ctx).principal, log.Name) {
			logs = append(logs, log)
		}
	}
	return &pb.ListLogsResponse{Logs: a.describeAll(logs...)}, nil
}

func (a api) describe(log *engine.Log) *pb.LogInfo { return a.describeAll(log)[0] }

func (a api) describeAll(logs ...*engine.Log) (infos []*pb.LogInfo) {
	askRemote(a.config.Engine, logs, nil, false)
	names := map[uint64]string{}
	for _, m := range a.config.Engine.Members() {
		names[m.Id] = m.Name
	}
	for _, log := range logs {
		infos = append(infos, describeLog(log, names))
	}
	return infos
}

func describeLog(log *engine.Log, names map[uint64]string) *pb.LogInfo {
	info, replicas := &pb.LogInfo{Log: log.Name, Config: log.Config}, log.Replicas()
	for n, s := range log.Stats() {
		if s.Unknown && s.Err == nil {
			s.Err = errNoHolder(log.Name, uint32(n))
		}
		var members []string
		for _, id := range replicas[n].Members {
			if replicas[n].Placed {
				members = append(members, cmp.Or(names[id], "?")) // a removed member may have the only replica
			}
		}
		info.Partitions = append(info.Partitions, &pb.PartitionInfo{
			Partition: uint32(n), StartOffset: s.Start, HighWatermark: s.HighWatermark,
			Bytes: uint64(s.Bytes), Segments: uint32(s.Segments),
			Leader: s.Leader.Peer.GetName(), Epoch: s.Epoch, Error: errorText(s.Err),
			Compaction: describeCompaction(s.Compaction), Replicas: members,
		})
	}
	return info
}

func describeCompaction(c *engine.Compaction) *pb.CompactionInfo {
	if c == nil {
		return nil
	}
	return &pb.CompactionInfo{
		CleanOffset: c.Clean, DirtyBytes: uint64(c.Dirty), ReclaimedBytes: uint64(c.Reclaimed),
		Running: c.Running, Progress: c.Progress, Error: errorText(c.Err),
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return reason.Text(err.Error())
}

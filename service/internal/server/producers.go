package server

import (
	"context"
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

func (a api) ListProducers(ctx context.Context, req *pb.ProducerFilter) (*pb.ProducerList, error) {
	c := callOf(ctx)
	if err := c.allow(auth.Cluster, ""); err != nil {
		return nil, err
	}
	names, err := a.config.Engine.ProducerNames(ctx, matcher(req))
	if err != nil {
		return nil, err
	}
	list := describeProducers(names)
	return list, c.bookAnswer(proto.Size(list) + itemCost*len(names))
}

func (a api) DeleteProducers(ctx context.Context, req *pb.ProducerFilter) (*pb.ProducerList, error) {
	c := callOf(ctx)
	if err := c.allow(auth.Cluster, ""); err != nil {
		return nil, err
	} else if req.Name == "" && req.Prefix == "" && req.IdleMs == 0 && req.Principal == "" {
		return nil, reason.New(reason.Invalid, "the filter is empty: want a name, a prefix, a principal or an idle time")
	}
	names, err := a.config.Engine.FreeProducerNames(ctx, matcher(req))
	if err != nil {
		return nil, err
	}
	c.logger().Info("producer names deleted", "names", len(names), "name", req.Name, "prefix", req.Prefix, "of", req.Principal, "idle", idleTime(req.IdleMs))
	return describeProducers(names), nil
}

func matcher(f *pb.ProducerFilter) func(engine.ProducerName) bool {
	return func(n engine.ProducerName) bool {
		principal, name := splitProducerName(n.Name)
		return (f.Principal == "" || principal == f.Principal) &&
			(f.Name == "" || name == f.Name) && strings.HasPrefix(name, f.Prefix) && (f.IdleMs == 0 || time.Since(n.Used) >= idleTime(f.IdleMs))
	}
}

func describeProducers(names []engine.ProducerName) *pb.ProducerList {
	list := new(pb.ProducerList)
	for _, n := range names {
		principal, name := splitProducerName(n.Name)
		list.Producers = append(list.Producers, &pb.ProducerInfo{Name: name, Principal: principal, Epoch: n.Epoch, UsedMs: n.Used.UnixMilli()})
	}
	return list
}

// splitProducerName takes apart the name that InitProducer has given to the engine.
func splitProducerName(scoped string) (principal, name string) {
	if principal, name, ok := strings.Cut(scoped, "\n"); ok {
		return principal, name
	}
	return "", scoped
}

func idleTime(ms uint64) time.Duration {
	return time.Duration(min(ms, uint64(math.MaxInt64/time.Millisecond))) * time.Millisecond
}

package client

import (
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// During an upgrade, a cluster has members of the release 1a442383, whose default is a stale read. So the client
// always says what it wants. Such a member refuses that. The client then makes it catch up, and asks it again.

// mayBeOlder reports whether a server may have refused a field or a value that it does not know.
func mayBeOlder(err error) bool { return err != nil && reasonOfRPC(err) == reason.Invalid }

func reasonOfRPC(err error) reason.Reason { return reason.Of(reason.FromRPC(err)) }

// catchUp returns once s has all that was acknowledged in the partition before the call.
func (l *Log) catchUp(ctx context.Context, s *server) error {
	request := &pb.GetOffsetsRequest{
		Log: l.name, Partition: l.index, Consistency: pb.Consistency_CONSISTENCY_LINEARIZABLE,
		ReadUncommitted: l.uncommitted || l.consistency != pb.Consistency_CONSISTENCY_LINEARIZABLE, // waits for no transaction
	}
	_, err := s.GetOffsets(ctx, request)
	return err
}

func (l *Log) getOffsets(s *server, ctx context.Context, request *pb.GetOffsetsRequest) (*Offsets, error) {
	offsets, err := s.GetOffsets(ctx, request)
	if !mayBeOlder(err) || request.Consistency != pb.Consistency_CONSISTENCY_FRESH {
		return offsets, err
	}
	if err := l.catchUp(ctx, s); err != nil {
		return nil, err
	}
	request = proto.CloneOf(request)
	request.Consistency = pb.Consistency_CONSISTENCY_STALE
	return s.GetOffsets(ctx, request)
}

func (l *Log) list(s *server, ctx context.Context, request *pb.ListLogsRequest) (*pb.ListLogsResponse, error) {
	list, err := s.ListLogs(ctx, request)
	if !mayBeOlder(err) {
		return list, err
	}
	// A member asks the coordinator before it says that a partition is missing. The caller may lack the right to ask.
	_, err = s.GetOffsets(ctx, &pb.GetOffsetsRequest{Log: l.name, Partition: 1<<31 - 1})
	if r := reasonOfRPC(err); r != reason.NoSuchLog && r != reason.Denied {
		return nil, err
	}
	return s.ListLogs(ctx, &pb.ListLogsRequest{Prefix: request.Prefix})
}

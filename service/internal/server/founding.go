package server

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// addMember also gives a new cluster its first log, with its second member: see engine.CheckFounded.
func (a api) addMember(ctx context.Context, req *pb.AddMemberRequest) error {
	e := a.config.Engine
	wasAlone := engine.CheckFounded(e) != nil
	if err := e.AddMember(ctx, req); err != nil || !wasAlone || engine.CheckFounded(e) != nil {
		return err
	}
	if _, err := e.CreateLog(DefaultLog, nil); reason.Of(err) != reason.LogExists {
		return err
	}
	return nil
}

package decide

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/reason"
)

// ChangeRoster calls change on a copy of the roster, and commits the result with the moves that follow from it.
func (d *Decider) ChangeRoster(ctx context.Context, change func(*pb.Roster) error) error {
	_, err := d.Commit(ctx, func(c *catalog.Catalog) (*pb.Command, error) {
		e := d.Editor(c, moves.Census{})
		if err := d.editRoster(e, change); err != nil {
			return nil, err
		}
		return e.Command(), nil
	})
	return err
}

// RoleEdit returns the edit that gives a member a role. It refuses to take the vote of a live member if the others
// lack room. A lost member must always be removable, so its moves wait instead.
func (d *Decider) RoleEdit(name string, role pb.Peer_Role) Edit {
	return func(e *moves.Editor) error {
		p, err := rosters.PeerByName(e.Roster, name)
		if err != nil {
			return err
		}
		if role == pb.Peer_LEARNER && p.Role == role { // a cancel may have ended the moves of the first call
			e.Vacate(p.Id, 0)
		}
		err = d.editRoster(e, func(roster *pb.Roster) error {
			p.Role = role
			return d.CheckRoster(roster)
		})
		if err != nil {
			return err
		}
		if role == pb.Peer_VOTER || !slices.Contains(d.host.Peers.Live(), p.Id) {
			return nil
		}
		return e.CheckRoom()
	}
}

// CheckRoster refuses a roster under which the cluster cannot work.
func (d *Decider) CheckRoster(roster *pb.Roster) error {
	if err := rosters.Check(roster); err != nil {
		return err
	}
	promoted := rosters.PeerByID(roster, roster.Promoted)
	if d.host.Options.Manual && promoted.GetRole() != pb.Peer_VOTER {
		return reason.New(reason.Invalid,
			"%s is meant to lead, so it must vote: first run tidemark promote for another member", promoted.Name)
	}
	if len(rosters.Eligible(roster)) == 0 {
		return reason.New(reason.Invalid, "all other voters are drained, so none could take a partition: "+
			"first add a member, or run tidemark rebalance --cancel")
	}
	return nil
}

// editRoster calls change on the roster of an editor. A member that no longer votes gives up its placed
// partitions in the same step: to the member that replaces it, or else to the others.
func (d *Decider) editRoster(e *moves.Editor, change func(*pb.Roster) error) error {
	old := proto.CloneOf(e.Roster)
	if err := change(e.Roster); err != nil {
		return err
	}
	if proto.Equal(e.Roster, old) {
		return nil
	}
	for i, before := range old.Members {
		after := e.Roster.Members[i]
		if after.Role != before.Role && after.Role != pb.Peer_VOTER {
			e.Vacate(after.Id, voterNamed(e.Roster, after.Name)) // a replacement has the same name
		}
	}
	if len(rosters.Eligible(e.Roster)) > len(rosters.Eligible(old)) {
		e.Refill()
	}
	d.host.Peers.Prune(e.Roster)
	return nil
}

// voterNamed returns the id of the voter with that name, or 0.
func voterNamed(roster *pb.Roster, name string) uint64 {
	p, _ := rosters.PeerByName(roster, name)
	if p.GetRole() != pb.Peer_VOTER {
		return 0
	}
	return p.GetId()
}

package peers

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/reason"
)

// Versions says what the versions of the other members allow.
type Versions struct{ *Table }

// CheckAllFreeNames returns an error if the command for freed names might stop a member.
func (t Versions) CheckAllFreeNames(roster *pb.Roster) error {
	for _, p := range roster.GetMembers() {
		if hello, gone := t.Heard(p.Id); p.Id != t.Self().Id && !gone && !hello.GetFreesNames() {
			return reason.New(reason.Unsupported, "names cannot be freed while member %s has an older version, or has not answered: upgrade it, or start it", p.Name)
		}
	}
	return nil
}

// checkVersions refuses a number of partitions that might stop an older member. Once the cluster has
// passed the old limit, all members have agreed, and a silent one is no obstacle. The caller holds t.mu.
func checkVersions(t *Table, log string, before, after int) error {
	const limit = logs.OldPartitionLimit
	for _, p := range t.mu.roster.GetMembers() {
		c := t.contact(p.Id)
		able := p.Id == t.Self().Id || c.gone || c.heard.GetManyPartitions() || c.heard == nil && before > limit
		if after > limit && !able {
			return reason.New(reason.Unsupported, "log %s: the cluster cannot have more than %d partitions while member %s "+
				"has an older version, or has not answered: upgrade it, or start it", log, limit, p.Name)
		}
	}
	return nil
}

// Older returns the name of a member that may lack Hello.kafka4, or "". A silent member counts only
// until the roster says that all were upgraded. So a restart does not take that back.
func (t Versions) Older() string {
	if v := t.outlook.Load(); v != nil {
		return v.older
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return older(t.Table)
}

// older is Older at this moment. The caller holds t.mu.
func older(t *Table) string {
	for _, p := range t.mu.roster.GetMembers() {
		if p.Id == t.Self().Id || p.Role == pb.Peer_REMOVED {
			continue
		}
		if heard := t.contact(p.Id).heard; !heard.GetKafka4() && (heard != nil || !t.mu.roster.Kafka4) {
			return p.Name
		}
	}
	return ""
}

// AreUpgraded reports whether all other members of a roster were last heard with Hello.kafka4 and
// Hello.places. A removed one counts until it has left, since it may still lead.
func (t Versions) AreUpgraded(r *pb.Roster) bool {
	return !slices.ContainsFunc(r.GetMembers(), func(p *pb.Peer) bool {
		hello, gone := t.Heard(p.Id)
		return p.Id != t.Self().Id && !gone && !(hello.GetKafka4() && hello.GetPlaces())
	})
}

// AllHaveOwners is Versions.AreUpgraded for Hello.owners. Such members are newer than each release that refuses a raised format.
func (t *Table) AllHaveOwners(r *pb.Roster) bool {
	return !slices.ContainsFunc(r.GetMembers(), func(p *pb.Peer) bool {
		hello, gone := t.Heard(p.Id)
		return p.Id != t.Self().Id && !gone && !hello.GetOwners()
	})
}

// OthersAreRaised reports whether some other member has raised its format, and none was last heard with an older version.
func (t *Table) OthersAreRaised() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	someIsRaised := false
	for _, c := range t.mu.contacts {
		if c.heard == nil || c.gone {
			continue
		}
		if !c.heard.Owners {
			return false
		}
		someIsRaised = someIsRaised || c.heard.Raised
	}
	return someIsRaised
}

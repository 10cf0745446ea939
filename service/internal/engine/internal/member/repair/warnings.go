package repair

import (
	"cmp"
	"fmt"
	"strings"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/reason"
)

// Warnings names the damaged replicas of this member, and says for each what happens next.
func (r *Repairer) Warnings(view logs.View) (warnings []string) {
	roster, _ := r.host.Peers.Roster()
	for _, d := range r.host.Damages.All() {
		s, found := view.Slot(d.Group())
		if !found {
			continue
		}
		cause := reason.InfoOf(d.Cause).Message
		warning := fmt.Sprintf("%s is damaged on %s: %s. %s", d.At.Name, r.host.Dir.Name, cause, r.advice(d, s, roster))
		warnings = append(warnings, reason.Text(warning))
	}
	return warnings
}

func (r *Repairer) advice(d *replica.Damage, s logs.Slot, roster *pb.Roster) string {
	lacking := d.LackingSpace.Load()
	switch {
	case s.IsOnlyOn(r.host.Peers.Self().Id, roster):
		return r.host.Dir.OnlyCopyAdvice(d.At, reason.InfoOf(d.Cause).Message)
	case r.host.AnnouncedLeader(s).Leader == 0:
		return fmt.Sprintf("The others (%s) are no sound majority, so it keeps the files. ", r.namesOfOthers(s, roster)) +
			r.host.Dir.CopyAdvice(d.At, reason.InfoOf(d.Cause).Message)
	case lacking > 0:
		return fmt.Sprintf("The new copy waits for %v. Free space, or delete the damaged files in %s: the others are a majority",
			moves.NeedsRoom(r.host.Dir.Name, lacking), d.At.Dir)
	}
	return "It copies the partition again by itself"
}

func (r *Repairer) namesOfOthers(s logs.Slot, roster *pb.Roster) string {
	var names []string
	for _, id := range s.Replicas(roster).Members {
		if id != r.host.Peers.Self().Id {
			names = append(names, r.host.Peers.Peer(id).GetName())
		}
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

package peers

import (
	"errors"
	"fmt"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// This file keeps members that are too old out, in both directions. Such a member would act on commands and
// takeovers that it misreads. So it gets only greetings: hellos that name no receiver, and that it refuses.
//
// After an upgrade of all members at once, the stored roster still has their old levels, so they greet one
// another. A member answers a greeting with a hello, which tells its level.

// errGreeting is the verdict on a greeting that gets an answer.
var errGreeting = errors.New("the hello is only a greeting")

func isGreeting(h *peerpb.Hello) bool { return h.ToId == 0 }

// admitGreeting returns errGreeting, or why the greeting gets no answer. The caller holds mu.
func (t *Table) admitGreeting(h *peerpb.Hello) error {
	switch {
	case h.ClusterId != t.ClusterID():
		return fmt.Errorf("the sender is a member of cluster %.60s, and this server is not: check --data", h.ClusterId)
	case t.mu.offline || t.life.Err() != nil:
		return errBusy
	}
	return errGreeting
}

// noteIfTooOld remembers a member whose hello has too low a level. The caller holds mu.
func (t *Table) noteIfTooOld(h *peerpb.Hello) {
	from := h.GetFrom()
	if from == nil || from.Level >= rosters.Level || h.ClusterId != t.ClusterID() || t.isDisplaced(from) {
		return
	}
	c := t.contact(from.Id)
	c.isTooOld = true
	c.refusedAt = t.mu.ticks
}

// mayBeTooOld reports whether a member gets only greetings. The caller holds mu.
func (t *Table) mayBeTooOld(p *pb.Peer) bool {
	return p.Level < rosters.Level || t.contact(p.Id).isTooOld
}

// LevelWarnings names the members that run, and are too old.
func (t *Table) LevelWarnings() (warnings []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.roster.GetMembers() {
		if c := t.contact(p.Id); c.isTooOld && c.refusedAt >= t.mu.ticks-liveTicks {
			warnings = append(warnings, reason.InfoOf(rosters.TooOld(p.Name)).Message)
		}
	}
	return warnings
}

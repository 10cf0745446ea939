package modern

import (
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/group/assign"
)

// Committer is the sender of an OffsetCommit.
type Committer struct {
	MemberID    string
	Epoch       int32
	KnowsEpochs bool // the version of the request is 9 or later
}

// CheckCommit returns an error unless the sender may commit offsets for these partitions.
//
// With its present epoch, a member may commit for any partition, as in a classic group. A commit may also cross the
// answer that raises the epoch. It then passes if the member has held each partition ever since (KIP-1251).
func (g *Group) CheckCommit(c Committer, partitions iter.Seq[assign.Partition]) error {
	m, err := g.find(c.MemberID, "")
	if err != nil {
		return err
	}
	if !m.isClassic() && !c.KnowsEpochs {
		return fmt.Errorf("%w A member with group.protocol=consumer needs version 9 of OffsetCommit", kerr.UnsupportedVersion)
	}
	m.learnEpoch(c.Epoch)
	if m.away || c.Epoch >= m.epoch {
		return m.checkEpoch(c.Epoch)
	}
	for p := range partitions {
		if h := g.held[p]; h.holder != m || h.since > c.Epoch {
			return m.wrongEpoch()
		}
	}
	return nil
}

// CheckFetch returns an error unless the sender of an OffsetFetch is a member with that epoch.
func (g *Group) CheckFetch(id string, epoch int32) error {
	m, err := g.find(id, "")
	if err != nil {
		return err
	}
	m.learnEpoch(epoch)
	if epoch == m.previous && !m.away && !g.IsSaved(m.revision) { // it cannot know the new epoch yet
		return nil
	}
	return m.checkEpoch(epoch)
}

func (m *member) checkEpoch(epoch int32) error {
	if epoch == m.epoch && !m.away {
		return nil
	}
	return m.wrongEpoch()
}

func (m *member) wrongEpoch() error {
	if m.isClassic() {
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

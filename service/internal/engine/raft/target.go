package raft

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Target says where a group belongs. The zero value follows the roster.
type Target struct {
	Placement *pb.Placement // may be nil; do not change it
	Turn      uint64        // without replicas, it picks the preferred leader from Policy.Rotation
}

// ReplicaOn returns the replica that a member should have of a partition that is on all members.
func ReplicaOn(p *pb.Placement, member uint64) uint64 {
	for _, id := range p.GetRenewed() {
		if MemberOf(id) == member {
			return id
		}
	}
	return member
}

// targetVersion is the version of a roster, and the epoch of a placement. Each change of the configuration
// has one as its context: two uvarints, or only the first if the epoch is 0.
type targetVersion struct{ roster, epoch uint64 }

func (v targetVersion) encode() []byte {
	data := binary.AppendUvarint(nil, v.roster)
	if v.epoch != 0 {
		data = binary.AppendUvarint(data, v.epoch)
	}
	return data
}

func decodeTargetVersion(data []byte) targetVersion {
	roster, size := binary.Uvarint(data)
	epoch, _ := binary.Uvarint(data[max(size, 0):])
	return targetVersion{roster, epoch}
}

// answersSinceTarget has the replicas that have answered a heartbeat since the leader saw its present target.
// A member that has failed just before the operator's command still looks live, so a change relies only on these.
type answersSinceTarget struct {
	version   targetVersion
	sinceTick int
	replicas  []uint64
}

// note ignores the answers of the first tick, because they may have been sent before the target changed.
func (a *answersSinceTarget) note(id uint64, now int) {
	if now > a.sinceTick && !a.has(id) {
		a.replicas = append(a.replicas, id)
	}
}

func (a *answersSinceTarget) has(id uint64) bool { return slices.Contains(a.replicas, id) }

// SetTarget gives the group another target.
func (g *Group) SetTarget(t Target) {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	g.members.target = t
	g.claim.reset()
	g.loop.schedule(g)
}

// Arrived reports whether this member leads, and the durable configuration is that of the target with that
// epoch. No leader goes back to an older target after that.
func (g *Group) Arrived(epoch uint64) bool {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	m := &g.members
	switch {
	case !g.leadership.Here || m.conf != m.durableConf:
		return false
	case m.conf.Epoch != epoch || m.target.Placement.GetEpoch() != epoch || !m.knowsTarget():
		return false
	case m.isPlaced():
		return m.isAtTarget()
	}
	for id, wanted := range m.wantedRoles {
		if GenerationOf(id) == 0 && !m.isReplaced(id) {
			continue // only a repair moves a group on all members, and this replica has no part in one
		}
		if m.roleOf(id) != wanted || wanted == pb.Peer_LEARNER && !g.isCaughtUp(id) {
			return false
		}
	}
	return true
}

// followTarget takes the next step towards the target. A leader calls it in each tick in which no change is pending.
func (g *Group) followTarget() {
	m := &g.members
	if m.isJoint() {
		g.endJointChange()
		return
	}
	if !m.knowsTarget() {
		return
	}
	version := targetVersion{m.roster().Version, m.target.Placement.GetEpoch()}
	if g.tenure.answers.version != version {
		g.tenure.answers = answersSinceTarget{version: version, sinceTick: g.clock.now}
		g.tenure.caughtUpIndex = g.node.BasicStatus().GetCommit() // a group that has slept has an old one
	}
	if m.isAtTarget() {
		return
	}
	next := planner{m, &g.tenure.answers, g.isCaughtUp}.nextChange()
	if next != nil {
		version.roster = max(version.roster, m.conf.Roster) // a placed group may move under an older roster
		g.proposeConfChange(next, version)
	} else if !m.isPlaced() && !m.staysVoter(g.Self) { // its successor changes the leader's own role
		g.transfer(g.successor())
	}
}

// endJointChange drops the outgoing voters. If the leader is one, it hands over first, so no election is needed.
func (g *Group) endJointChange() {
	conf := g.members.conf
	if g.members.isVoter(g.Self) {
		g.proposeConfChange(new(raftpb.ConfChangeV2), targetVersion{conf.Roster, conf.Epoch})
		return
	}
	best := slices.DeleteFunc([]uint64{g.members.preferredLeader(), g.successor()}, g.policy.isShort)
	for _, id := range append(best, conf.Voters...) {
		begun := g.transfer(id)
		if begun {
			return
		}
	}
}

func (g *Group) proposeConfChange(c *raftpb.ConfChangeV2, version targetVersion) {
	c.Context = version.encode()
	err := g.node.ProposeConfChange(c)
	g.tenure.confChangePending = err == nil
}

// applyConfChange applies a committed change. After a restart or a snapshot, the configuration may have it already.
func (g *Group) applyConfChange(e *raftpb.Entry) {
	g.tenure.confChangePending = false
	if e.GetIndex() <= g.members.conf.Index {
		return
	}
	change := new(raftpb.ConfChangeV2)
	err := proto.Unmarshal(e.GetData(), change)
	abortOn(err, g.Name)
	state := g.node.ApplyConfChange(change)
	version := decodeTargetVersion(change.GetContext())
	conf := &pb.Seats{
		Voters:   state.GetVoters(),
		Learners: state.GetLearners(),
		Outgoing: state.GetVotersOutgoing(),
		Index:    e.GetIndex(),
		Roster:   version.roster,
		Epoch:    version.epoch,
	}
	g.members.conf = conf
	g.Logger.Debug("the members have changed",
		"group", g.ID, "index", conf.Index, "voters", conf.Voters, "learners", conf.Learners, "outgoing", conf.Outgoing)

	// Each later acknowledgement of this member comes after this write. A leader's messages do not,
	// so it may announce a commit that it then forgets. See commitHint.
	g.beginWrite(etcdraft.Update{}, g.putConf, nil)
}

func (g *Group) putConf(s *pb.ReplicaState) { s.Seats = g.members.conf }

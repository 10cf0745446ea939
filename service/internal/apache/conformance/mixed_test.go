package conformance

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These generators send the requests of the classic protocol to the group of modern_test.go. That group is
// classic before an upgrade and after a downgrade.

// consumerJoin returns the JoinGroup of a new member that reads the owned partitions.
func (e *episode) consumerJoin(v int16, topics []string, owned share) *kmsg.JoinGroupRequest {
	subscription := kmsg.ConsumerMemberMetadata{Version: pick[int16](e, 0, 1, 3, 3), Topics: topics, Generation: -1}
	for _, alias := range slices.Sorted(maps.Keys(owned)) {
		name, _, _ := strings.Cut(alias, "#")
		subscription.OwnedPartitions = append(subscription.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: e.prefix + name, Partitions: owned[alias]})
	}
	req := &kmsg.JoinGroupRequest{Version: v, Group: e.modern.Group, SessionTimeoutMillis: longTime, RebalanceTimeoutMillis: longTime, ProtocolType: "consumer"}
	for _, name := range pick(e, []string{"range"}, []string{"range", "sticky"}) {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: subscription.AppendTo(nil)})
	}
	return req
}

// joinClassicGroup adds a member to a classic group, or lets a lone one join again. The leader mostly assigns then.
func (e *episode) joinClassicGroup(v int16) {
	g := e.modern.classic
	req := e.consumerJoin(v, e.topicsToRead(), nil)
	others := g.Members
	switch {
	case len(g.Members) == 2:
		return
	case len(g.Members) == 1 && g.State != "Stable":
		req.MemberID = g.Members[0].MemberID
		req.InstanceID = g.Members[0].InstanceID
		others = nil
	case len(g.Members) == 1 && g.Members[0].InstanceID == nil:
		req.InstanceID = new("i")
	case len(g.Members) == 0 && e.coin():
		req.InstanceID = new("j")
	}
	if req.InstanceID != nil {
		req.Version = max(v, 5)
	}
	e.recall()
	resp := e.join(req, g, others)
	if resp.ErrorCode == kerr.MemberIDRequired.Code {
		req.MemberID = resp.MemberID
		e.recall()
		resp = e.join(req, g, others)
	}
	if resp.ErrorCode == 0 && !e.odd(6) {
		e.assignAsLeader(resp)
	}
	e.lookModern()
}

// assignAsLeader deals out the partitions of the topic a. User data in an assignment prevents an upgrade.
func (e *episode) assignAsLeader(joined *kmsg.JoinGroupResponse) {
	e.lookModern()
	g, topic := e.modern.classic, e.prefix+"a"
	req := &kmsg.SyncGroupRequest{Version: 3, Group: g.Group, Generation: joined.Generation, MemberID: joined.LeaderID}
	for i, m := range g.Members {
		own := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
		for n := i; n < len(e.topics[topic].Partitions); n += len(g.Members) {
			own.Partitions = append(own.Partitions, int32(n))
		}
		assignment := kmsg.ConsumerMemberAssignment{UserData: mostly(e, nil, []byte("u"))}
		if len(own.Partitions) > 0 {
			assignment.Topics = append(assignment.Topics, own)
		}
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: assignment.AppendTo(nil)})
		e.modern.client(m.MemberID).told = share{idText(e.topics[topic].TopicID): own.Partitions}
	}
	e.finish(e.begin("first", req))
	delete(e.history, "downgraded")
}

// joinMixed sends the JoinGroup of a new classic member, or of one that the group has.
func (e *episode) joinMixed(v int16) {
	g := e.modern
	switch {
	case !g.mixed:
		return
	case len(g.Members) == 0:
		e.joinClassicGroup(v)
		return
	}
	e.useRange()
	if g.AssignorName != "range" {
		return
	}
	if m, found := e.anyMember(isClassic); found && e.IntN(5) > 0 {
		e.rejoinMixed(v, m)
		return
	}
	req := e.consumerJoin(v, e.topicsToRead(), nil)
	if g.has(sortsRandomly) || e.coin() {
		req.Version = max(v, 5)
		req.InstanceID = new(pick(e, "i", "j"))
	}
	old, follows := g.find(withInstance(req.InstanceID))
	switch {
	case follows && isModern(old) && e.calm:
		return
	case follows:
		req = e.consumerJoin(req.Version, old.SubscribedTopics, nil)
		req.InstanceID = old.InstanceID
	case e.odd(4):
		req.MemberID = "invented"
		req.InstanceID = mostly(e, nil, req.InstanceID)
		e.trait("invented")
	case e.odd(6):
		req.ProtocolType = "connect"
	case e.odd(6) && g.has(isClassic):
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "other", Metadata: req.Protocols[0].Metadata}}
	}
	if old.RackID != nil { // only Kafka would keep it
		return
	}
	if follows && isModern(old) && !g.has(func(m consumer) bool { return isModern(m) && m.MemberID != old.MemberID }) {
		e.trait("replaced")
	}
	resp := e.joined(e.begin("first", req))
	if resp.ErrorCode == kerr.MemberIDRequired.Code {
		req.MemberID = resp.MemberID
		resp = e.joined(e.begin("first", req))
	}
	e.lookModern()
	e.syncAfter(resp)
}

// rejoinMixed sends the JoinGroup of an eager member, which reads nothing meanwhile, or of a cooperative one.
func (e *episode) rejoinMixed(v int16, m consumer) {
	told := e.modern.client(m.MemberID).told
	req := e.consumerJoin(v, pick(e, m.SubscribedTopics, m.SubscribedTopics, m.SubscribedTopics, e.topicsToRead()), pick(e, nil, told, told, shareOf(m.Assignment)))
	req.MemberID = m.MemberID
	req.InstanceID = m.InstanceID
	if m.InstanceID != nil {
		req.Version = max(v, 5)
	}
	x := e.begin("first", req)
	x.hindsight = func() { x.traits = append(x.traits, e.progressOf(m, m.MemberID)...) }
	resp := e.joined(x)
	e.lookModern()
	e.syncAfter(resp)
}

func (e *episode) syncAfter(joined *kmsg.JoinGroupResponse) {
	if m, found := e.modern.find(withID(joined.MemberID)); found && joined.ErrorCode == 0 && e.IntN(5) > 0 {
		e.syncMixed(e.version(kmsg.SyncGroup), m)
	}
}

// classicSender returns what a SyncGroup or a Heartbeat says about its member.
func (e *episode) classicSender(m consumer) (id string, instance *string, generation int32) {
	e.trait(e.modern.State)
	return mostly(e, m.MemberID, "", "stranger"), mostly(e, m.InstanceID, nil, new("i"), new("j")), mostly(e, m.MemberEpoch, m.MemberEpoch-1, m.MemberEpoch+1)
}

func (e *episode) syncMixed(v int16, m consumer) {
	req := &kmsg.SyncGroupRequest{Version: v, Group: e.modern.Group, ProtocolType: new(mostly(e, "consumer", "other")), Protocol: new(mostly(e, "range", "other"))}
	req.MemberID, req.InstanceID, req.Generation = e.classicSender(m)
	if *req.ProtocolType == "other" {
		e.trait("otherType")
	}
	resp := e.send(req).(*kmsg.SyncGroupResponse)
	var assignment kmsg.ConsumerMemberAssignment
	if resp.ErrorCode != 0 || assignment.ReadFrom(resp.MemberAssignment) != nil {
		return
	}
	c := e.modern.client(m.MemberID)
	c.told = share{}
	for _, t := range assignment.Topics {
		c.told[idText(e.topics[t.Topic].TopicID)] = t.Partitions
	}
}

func (e *episode) heartbeatMixed(v int16, m consumer) {
	req := &kmsg.HeartbeatRequest{Version: v, Group: e.modern.Group}
	req.MemberID, req.InstanceID, req.Generation = e.classicSender(m)
	e.send(req)
}

// leaveMixed removes members of either protocol, as a classic member or an operator does.
func (e *episode) leaveMixed(v int16) {
	g := e.modern
	if members := g.classic.Members; len(members) > 0 {
		e.send(&kmsg.LeaveGroupRequest{Version: 3, Group: g.Group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: pick(e, members...).MemberID}}})
		e.lookModern()
		return
	}
	if len(g.Members) == 0 {
		return
	}
	req := &kmsg.LeaveGroupRequest{Version: v, Group: g.Group, MemberID: mostly(e, pick(e, g.Members...).MemberID, "stranger")}
	req.Members = some(e, func() kmsg.LeaveGroupRequestMember {
		m := pick(e, g.Members...)
		return kmsg.LeaveGroupRequestMember{MemberID: mostly(e, m.MemberID, "", "", "stranger"), InstanceID: mostly(e, m.InstanceID, nil, new("i"))}
	})
	if e.IntN(4) == 0 {
		req.Members = nil
		for _, m := range g.Members {
			req.Members = append(req.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
		}
	}
	resp := e.send(req).(*kmsg.LeaveGroupResponse)
	g.dismissed = true
	e.lookAfterLeave(func(m consumer) bool {
		return v < 3 && m.MemberID == req.MemberID || slices.ContainsFunc(resp.Members, func(left kmsg.LeaveGroupResponseMember) bool {
			return left.ErrorCode == 0 && (left.MemberID == m.MemberID || withInstance(left.InstanceID)(m))
		})
	})
}

// lookAfterLeave is lookModern after a request that may have removed the last modern member.
func (e *episode) lookAfterLeave(hasLeft func(consumer) bool) {
	g := e.modern
	rest := slices.DeleteFunc(slices.Clone(g.Members), hasLeft)
	e.marker.awaitGroups(e.t)
	if e.sides[0].modernGroup().State != "" {
		e.lookModern()
		return
	}
	e.history["downgraded"] = true
	if slices.ContainsFunc(rest, func(m consumer) bool { return m.MemberEpoch != g.Epoch }) {
		e.history["behind"] = true
	}
	if slices.ContainsFunc(rest, func(m consumer) bool { return m.MemberEpoch != rest[0].MemberEpoch }) {
		e.lookModern("generations")
	} else {
		until(e.t, "Tidemark ends a save, and downgrades", func() bool { return e.sides[1].modernGroup().State == "" })
		e.lookModern()
	}
	if len(g.classic.Members) > 1 { // Kafka's hash table chooses their leader
		panic(diverged{})
	}
}

func init() {
	asMember := func(send func(*episode, int16, consumer)) func(*episode, int16) {
		return func(e *episode, v int16) {
			if m, found := e.anyMember(func(m consumer) bool { return isClassic(m) || e.odd(10) }); found {
				send(e, v, m)
			}
		}
	}
	modernGenerators[kmsg.JoinGroup] = generator{16, (*episode).joinMixed}
	modernGenerators[kmsg.SyncGroup] = generator{3, asMember((*episode).syncMixed)}
	modernGenerators[kmsg.Heartbeat] = generator{8, asMember((*episode).heartbeatMixed)}
	modernGenerators[kmsg.LeaveGroup] = generator{2, (*episode).leaveMixed}
}

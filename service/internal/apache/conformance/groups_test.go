package conformance

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group has at most two members here, and all members rank the protocols alike. Otherwise Kafka's
// hash tables would choose the next leader, and break the ties of a vote.

const longTime = 20 * 60_000 // ms; no session or rebalance times out

type (
	groupState = kmsg.DescribeGroupsResponseGroup
	member     = kmsg.DescribeGroupsResponseGroupMember
)

func (e *episode) group() string {
	if e.odd(60) {
		e.trait("illegal")
		return pick(e, "", e.prefix+"\n")
	}
	return e.prefix + pick(e, "g", "g", "h")
}

// look compares the descriptions of a group, and returns Kafka's.
func (e *episode) look(group string) groupState {
	traits := e.traits
	defer func() { e.traits = traits }()
	if e.traits = nil; !strings.HasPrefix(group, e.prefix) || strings.HasSuffix(group, "\n") {
		return groupState{Group: group}
	}
	e.marker.awaitGroups(e.t)
	g := e.finish(e.begin("probe", &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{group}})).(*kmsg.DescribeGroupsResponse).Groups[0]
	slices.SortFunc(g.Members, func(a, b member) int { return cmp.Compare(a.MemberID, b.MemberID) })
	return g
}

// caller returns what a request says about its sender. Most senders are members.
func (e *episode) caller(g groupState) (id string, instance *string, generation int32) {
	if generation = -1; len(g.Members) > 0 {
		m := pick(e, g.Members...)
		id, instance, generation = m.MemberID, m.InstanceID, e.groups[g.Group].Generation
	}
	return mostly(e, id, "", "stranger"), mostly(e, instance, nil, new("i"), new("j")), mostly(e, generation, generation-1, generation+1, -1, 1)
}

func (e *episode) protocols() (all []kmsg.JoinGroupRequestProtocol) {
	metadata := (&kmsg.ConsumerMemberMetadata{Topics: []string{e.prefix + pick(e, "a", "a", "b")}, UserData: []byte(pick(e, "", "", "u"))}).AppendTo(nil)
	if e.odd(20) {
		e.history["garbage"] = true
		metadata = []byte{0}
	}
	for _, name := range mostly(e, pick(e, []string{"range"}, []string{"range", "sticky"}), []string{"sticky"}, nil) {
		all = append(all, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: metadata})
	}
	return all
}

func (e *episode) joinGroup(v int16) {
	g := e.look(e.group())
	req := &kmsg.JoinGroupRequest{Version: v, Group: g.Group, SessionTimeoutMillis: mostly[int32](e, longTime, longTime, 999, 3000, -1, 2*longTime),
		RebalanceTimeoutMillis: longTime, ProtocolType: mostly(e, "consumer", "connect", ""), Protocols: e.protocols()}
	if len(g.Members) == 2 || e.IntN(3) == 0 {
		req.MemberID, req.InstanceID, _ = e.caller(g)
		if last := e.joins[req.MemberID]; last != nil && e.coin() {
			req.Protocols = last.Protocols
		}
	} else if e.coin() {
		req.InstanceID = new(pick(e, "i", "j"))
	}
	if v < 5 {
		req.InstanceID = nil
	} else if req.InstanceID != nil && e.coin() {
		req.MemberID = "" // a new process
	}
	others := slices.DeleteFunc(slices.Clone(g.Members), func(m member) bool {
		return m.MemberID == req.MemberID || m.InstanceID != nil && req.InstanceID != nil && *m.InstanceID == *req.InstanceID
	})
	if len(others) == 2 && req.MemberID == "" {
		req.MemberID = "stranger"
	}
	for _, m := range g.Members {
		if !slices.ContainsFunc(others, func(other member) bool { return other.MemberID == m.MemberID }) {
			e.rejoin(req, e.joins[m.MemberID], len(others) == 0)
		}
	}
	if req.SessionTimeoutMillis == 3000 && len(others) == 0 {
		e.trait("brief")
	} else if req.SessionTimeoutMillis == 3000 {
		req.SessionTimeoutMillis = 0
	}
	resp := e.join(req, g, others)
	if resp.ErrorCode == kerr.MemberIDRequired.Code {
		if req.MemberID = resp.MemberID; e.odd(4) {
			e.finish(e.begin("probe", &kmsg.LeaveGroupRequest{Version: e.versions[kmsg.LeaveGroup].MinVersion, Group: g.Group, MemberID: req.MemberID}))
		}
		resp = e.join(req, e.look(g.Group), others)
	}
	if resp.ErrorCode == 0 && e.IntN(3) > 0 {
		e.sync(e.version(kmsg.SyncGroup), e.look(g.Group))
	}
}

// rejoin allows the changes on which the servers disagree only for a lone member. Otherwise one
// server would wait for the other member.
func (e *episode) rejoin(req, last *kmsg.JoinGroupRequest, alone bool) {
	present := func(p kmsg.JoinGroupRequestProtocol) bool {
		return p.Name == *cmp.Or(e.groups[req.Group].Protocol, new(""))
	}
	switch {
	case len(req.Protocols) == 0:
	case !alone && (req.MemberID == "" || !slices.ContainsFunc(req.Protocols, present)):
		req.Protocols = last.Protocols
	case !slices.ContainsFunc(req.Protocols, present):
		e.trait("switched")
	}
	if req.MemberID == "" && len(req.Protocols) > 0 && !slices.Equal(subscription(req), subscription(last)) {
		e.trait("resubscribed")
	}
}

func subscription(req *kmsg.JoinGroupRequest) []string {
	var m kmsg.ConsumerMemberMetadata
	m.ReadFrom(req.Protocols[0].Metadata) // garbage has no topics
	return m.Topics
}

// join sends a JoinGroup. If that waits for another member, join sends a few other requests, and
// then the JoinGroup of that member.
func (e *episode) join(req *kmsg.JoinGroupRequest, before groupState, others []member) *kmsg.JoinGroupResponse {
	x, waits := e.begin("first", req), false
	for i, s := range e.sides {
		until(e.t, "a server answers a JoinGroup, or begins a rebalance", func() bool {
			if len(others) != 1 || len(x.answers[i]) > 0 {
				return true
			}
			g := ask[*kmsg.DescribeGroupsResponse](e.t, s.conn("probe"), &kmsg.DescribeGroupsRequest{Groups: []string{req.Group}}).Groups[0]
			begun := g.State == "PreparingRebalance" && (before.State != g.State || len(before.Members) != len(g.Members))
			waits = waits || begun
			return begun
		})
	}
	if waits {
		g := e.look(req.Group)
		e.heartbeat(e.version(kmsg.Heartbeat), g)
		e.offsetCommit(e.version(kmsg.OffsetCommit), g)
		e.joined(e.begin("second", e.joins[others[0].MemberID]))
	}
	return e.joined(x)
}

func (e *episode) joined(x *exchange) *kmsg.JoinGroupResponse {
	resp, again := e.finish(x).(*kmsg.JoinGroupResponse), *x.request.(*kmsg.JoinGroupRequest)
	if again.MemberID = resp.MemberID; resp.ErrorCode == 0 {
		e.groups[again.Group], e.joins[resp.MemberID] = resp, &again
	}
	return resp
}

func (e *episode) sync(v int16, g groupState) {
	req := &kmsg.SyncGroupRequest{Version: v, Group: g.Group, ProtocolType: mostly(e, &g.ProtocolType, nil, new("other")), Protocol: new("range")}
	req.MemberID, req.InstanceID, req.Generation = e.caller(g)
	last := cmp.Or(e.groups[g.Group], &kmsg.JoinGroupResponse{})
	req.Protocol = mostly(e, cmp.Or(last.Protocol, req.Protocol), nil, new("other"))
	if req.ProtocolType == nil || req.Protocol == nil {
		e.trait("unnamed")
	}
	for _, m := range g.Members {
		if !e.odd(4) {
			req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: mostly(e, m.MemberID, "stranger"), MemberAssignment: []byte(pick(e, "", "x", "y"))})
		}
	}
	x := e.begin("first", req)
	if g.State == "CompletingRebalance" && req.MemberID != last.LeaderID && len(g.Members) == 2 { // a follower waits for its leader
		e.finish(e.begin("second", &kmsg.SyncGroupRequest{Group: g.Group, Generation: last.Generation, MemberID: last.LeaderID, GroupAssignment: req.GroupAssignment}))
	}
	e.finish(x)
}

func (e *episode) heartbeat(v int16, g groupState) {
	req := &kmsg.HeartbeatRequest{Version: v, Group: g.Group}
	req.MemberID, req.InstanceID, req.Generation = e.caller(g)
	e.send(req)
}

func (e *episode) leaveGroup(v int16, g groupState) {
	req := &kmsg.LeaveGroupRequest{Version: v, Group: g.Group, Members: some(e, func() (m kmsg.LeaveGroupRequestMember) {
		m.MemberID, m.InstanceID, _ = e.caller(g)
		return m
	})}
	req.MemberID, _, _ = e.caller(g)
	if e.send(req); len(g.Members) == 2 {
		e.offsetDelete(e.version(kmsg.OffsetDelete), e.look(g.Group))
	}
}

func (e *episode) offsetCommit(v int16, g groupState) {
	req := &kmsg.OffsetCommitRequest{Version: v, Group: g.Group, RetentionTimeMillis: -1, Topics: some(e, func() kmsg.OffsetCommitRequestTopic {
		topic := e.topic()
		return kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: e.id(topic), Partitions: some(e, func() kmsg.OffsetCommitRequestTopicPartition {
			return kmsg.OffsetCommitRequestTopicPartition{Partition: e.partition(topic), Offset: mostly(e, e.Int64N(20), -1, -2, 1<<63-1), LeaderEpoch: e.epoch(),
				Metadata: mostly(e, pick(e, nil, new(""), new("tea")), new(strings.Repeat("m", 4096)), new(strings.Repeat("m", 4097)))}
		})}
	})}
	req.MemberID, req.InstanceID, req.Generation = e.caller(g)
	e.recall()
	e.send(req)
	if e.transactions != nil {
		e.overtake(nil)
	}
}

func (e *episode) offsetDelete(v int16, g groupState) {
	e.recall()
	e.trait(g.State)
	e.send(&kmsg.OffsetDeleteRequest{Version: v, Group: g.Group, Topics: some(e, func() kmsg.OffsetDeleteRequestTopic {
		topic := e.topic()
		return kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: some(e, func() kmsg.OffsetDeleteRequestTopicPartition {
			return kmsg.OffsetDeleteRequestTopicPartition{Partition: e.partition(topic)}
		})}
	})})
}

func (e *episode) offsetFetch(v int16) {
	req := &kmsg.OffsetFetchRequest{Version: v, RequireStable: e.coin()}
	topics := func() []kmsg.OffsetFetchRequestTopic { return orAll(e, selections[kmsg.OffsetFetchRequestTopic](e)) }
	if v < 8 {
		req.Group, req.Topics = e.group(), topics()
	} else {
		req.Groups = some(e, func() kmsg.OffsetFetchRequestGroup {
			g, wanted := kmsg.OffsetFetchRequestGroup{Group: e.group(), MemberID: mostly(e, nil, new("stranger")), MemberEpoch: mostly[int32](e, -1, 1)}, topics()
			if wanted != nil {
				g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
			}
			for _, t := range wanted {
				g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, TopicID: e.id(t.Topic), Partitions: t.Partitions})
			}
			return g
		})
	}
	e.readGroups(req)
}

func (e *episode) readGroups(req kmsg.Request) {
	e.marker.awaitGroups(e.t)
	e.send(req)
}

func init() {
	inGroup := func(send func(*episode, int16, groupState)) func(*episode, int16) {
		return func(e *episode, v int16) { send(e, v, e.look(e.group())) }
	}
	generators[kmsg.JoinGroup] = generator{7, (*episode).joinGroup}
	generators[kmsg.SyncGroup] = generator{2, inGroup((*episode).sync)}
	generators[kmsg.Heartbeat] = generator{2, inGroup((*episode).heartbeat)}
	generators[kmsg.LeaveGroup] = generator{4, inGroup((*episode).leaveGroup)}
	generators[kmsg.OffsetCommit] = generator{6, inGroup((*episode).offsetCommit)}
	generators[kmsg.OffsetFetch] = generator{6, (*episode).offsetFetch}
	generators[kmsg.OffsetDelete] = generator{2, inGroup((*episode).offsetDelete)}
	generators[kmsg.DeleteGroups] = generator{2, func(e *episode, v int16) { e.send(&kmsg.DeleteGroupsRequest{Version: v, Groups: some(e, e.group)}) }}
	generators[kmsg.DescribeGroups] = generator{2, func(e *episode, v int16) {
		e.readGroups(&kmsg.DescribeGroupsRequest{Version: v, Groups: some(e, e.group), IncludeAuthorizedOperations: e.coin()})
	}}
	generators[kmsg.ListGroups] = generator{2, func(e *episode, v int16) {
		e.readGroups(&kmsg.ListGroupsRequest{Version: v,
			StatesFilter: orAll(e, func() string {
				return mostly(e, pick(e, "Stable", "Empty", "CompletingRebalance"), "stable", " EMPTY ", "tea")
			}),
			TypesFilter: orAll(e, func() string { return mostly(e, pick(e, "classic", "Classic", "consumer"), "tea") })})
	}}
	generators[kmsg.FindCoordinator] = generator{2, func(e *episode, v int16) {
		req := &kmsg.FindCoordinatorRequest{Version: v, CoordinatorType: mostly[int8](e, 0, 1, 2, 9), CoordinatorKey: e.group(), CoordinatorKeys: some(e, e.group)}
		if req.CoordinatorType == 1 {
			e.trait("transaction")
		}
		e.send(req)
	}}
}

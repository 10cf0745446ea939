package conformance

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A scene about modern groups (KIP-848) has one group. It compares the group's description after each change.
//
// The assignor is range whenever the group has several members, since only range gives the same partitions in both
// servers. Range sorts the members by id. So at most one dynamic member has an id from the server, and the other
// ids sort before or after any such id.

const modernName = "m" // of the group

// The accepted differences depend on these traits, and on the group's state:
//
//	groupless     the group is missing or classic
//	rebalancing   it is classic, and in a rebalance
//	waits         after the request, the member has not reached its target
//	revokesAgain  it has given up partitions, and must give up more in the same answer
//	outdated      it sends an earlier epoch than the one that it has last shown
//	lost ...      it has missed the answer with its epoch: twice, or while it reports revoking partitions
//	nameless      it leaves with -2, and without its instance id
//	repeated      it is static, and joins again without a leave
//	forgetful     it has joined again without its rack
//	unresolved    it brings the group's first pattern
//	classic       it is a classic member, and sends a modern heartbeat
//	away          it has left with -2
//	older ...     it is static, and sends an earlier epoch after some member has left with -2
//	invented      it sends a JoinGroup with an id of its own
//	replaced      it is classic, and takes the instance id of the last modern member
//	otherType     its protocol type is not "consumer"
//	downgraded    the group has become classic, and has no new assignment yet
//	behind        at the downgrade, a member did not have the group's epoch
//	generations   at the downgrade, the members had different epochs

var chosenIDs = []string{"!a", "!b", "~c", "~d"}

// These epochs of a heartbeat have a meaning of their own.
const (
	joining = 0
	leaving = -1
	away    = -2
)

// These are the events of the statistics.
const (
	modernRequest = "modern request "
	modernSuccess = "modern success "
)

// lasting matches the accepted differences that leave different states although both servers have succeeded.
var lasting = regexp.MustCompile(`revokesAgain.*(Epoch|Generation):|RackID:|generations|replaced|behind.*Generation:|` +
	`after\w+.*\.(State|ProducerEpoch):|overtaken|severed.*(StableOffset|\.Offset):|relaxed|^TxnOffsetCommit.*: OFFSET_METADATA_TOO_LARGE`)

type (
	description = kmsg.ConsumerGroupDescribeResponseGroup
	consumer    = kmsg.ConsumerGroupDescribeResponseGroupMember
	beat        = kmsg.ConsumerGroupHeartbeatRequest
)

// share has some partitions, by the alias of their topic's id.
type share map[string][]int32

func shareOf(a kmsg.Assignment) share {
	s := share{}
	for _, t := range a.TopicPartitions {
		s[idText(t.TopicID)] = t.Partitions
	}
	return s
}

func (s share) includes(other share) bool {
	for topic, partitions := range other {
		if slices.ContainsFunc(partitions, func(n int32) bool { return !slices.Contains(s[topic], n) }) {
			return false
		}
	}
	return true
}

func (s share) report() []kmsg.ConsumerGroupHeartbeatRequestTopic {
	topics := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, alias := range slices.Sorted(maps.Keys(s)) {
		topics = append(topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: idOf(alias), Partitions: s[alias]})
	}
	return topics
}

// modernScene is what the generators know about the group.
type modernScene struct {
	description            // Kafka's. It has no state unless the group is modern
	classic     groupState // otherwise this counts

	mixed   bool   // the scene has classic members
	pattern string // the only one of the scene, or none
	clients map[string]*client

	dismissed bool // the last change was a LeaveGroup, which Tidemark saves only within a second
}

// client is what a member knows.
type client struct {
	told    share // its last assignment
	shown   int32 // the epoch of its last successful heartbeat
	repeats int   // of that epoch, since it has got a newer one
}

func (g *modernScene) find(match func(consumer) bool) (consumer, bool) {
	if i := slices.IndexFunc(g.Members, match); i >= 0 {
		return g.Members[i], true
	}
	return consumer{}, false
}

func (g *modernScene) has(match func(consumer) bool) bool {
	return slices.ContainsFunc(g.Members, match)
}

func (g *modernScene) client(id string) *client {
	if g.clients[id] == nil {
		g.clients[id] = new(client)
	}
	return g.clients[id]
}

func withID(id string) func(consumer) bool { return func(m consumer) bool { return m.MemberID == id } }

func withInstance(instance *string) func(consumer) bool {
	return func(m consumer) bool { return instance != nil && m.InstanceID != nil && *m.InstanceID == *instance }
}

func isClassic(m consumer) bool  { return m.MemberType == 0 }
func isModern(m consumer) bool   { return !isClassic(m) }
func isAway(m consumer) bool     { return m.MemberEpoch == away }
func isRunning(m consumer) bool  { return isModern(m) && !isAway(m) }
func hasPattern(m consumer) bool { return *m.SubscribedTopicRegex != "" }

// sortsRandomly reports whether the place of m in an assignment depends on an id from the server.
func sortsRandomly(m consumer) bool {
	return m.InstanceID == nil && !slices.Contains(chosenIDs, m.MemberID)
}

// anyMember returns one of the members that match.
func (e *episode) anyMember(match func(consumer) bool) (consumer, bool) {
	matching := slices.DeleteFunc(slices.Clone(e.modern.Members), func(m consumer) bool { return !match(m) })
	if len(matching) == 0 {
		return consumer{}, false
	}
	return pick(e, matching...), true
}

func (e *episode) playModern() {
	g := &modernScene{mixed: e.IntN(5) < 2, clients: map[string]*client{}}
	if !g.mixed && e.IntN(3) == 0 {
		g.pattern = e.prefix + pick(e, "a", "[ab]", ".", "(?i:A)|nothing")
	}
	e.modern = g
	e.create(e.version(kmsg.CreateTopics), e.wideTopic("a"), e.wideTopic("b"))
	e.lookModern()
	if g.mixed && e.coin() {
		e.joinClassicGroup(e.version(kmsg.JoinGroup))
		e.joinClassicGroup(e.version(kmsg.JoinGroup))
	} else if !g.mixed && e.IntN(3) == 0 {
		e.compareUniform()
		return
	}
	for e.sent < episodeLength {
		key := pick(e, e.modernDeck...)
		e.calm = e.coin()
		e.traits = nil
		modernGenerators[key].send(e, e.version(key))
	}
}

func (e *episode) wideTopic(name string) kmsg.CreateTopicsRequestTopic {
	return kmsg.CreateTopicsRequestTopic{Topic: e.prefix + name, NumPartitions: 1 + e.Int32N(6), ReplicationFactor: 1}
}

// countModern counts a request that is about a modern group, or may make one.
func (e *episode) countModern(key kmsg.Key, succeeded bool) {
	switch {
	case e.modern == nil, key == kmsg.Metadata, key == kmsg.CreateTopics, key == kmsg.CreatePartitions, key == kmsg.DeleteTopics:
		return
	case e.modern.State == "" && key != kmsg.ConsumerGroupHeartbeat:
		return
	}
	e.count(modernRequest)
	e.count(modernRequest + key.Name())
	if succeeded {
		e.count(modernSuccess)
		e.count(modernSuccess + key.Name())
	}
}

func describeModern(prefix string) *kmsg.ConsumerGroupDescribeRequest {
	return &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{prefix + modernName}}
}

// modernGroup describes the scene's group, with the server's own ids. That is not part of the comparison.
func (s *side) modernGroup() description {
	return ask[*kmsg.ConsumerGroupDescribeResponse](s.t, s.conn("clean"), describeModern(s.prefix)).Groups[0]
}

// lookModern compares the descriptions of the group, and keeps Kafka's. The traits are those of the description.
func (e *episode) lookModern(traits ...string) {
	g := e.modern
	e.marker.awaitGroups(e.t)
	e.traits = traits
	g.description = e.finish(e.begin("probe", describeModern(e.prefix))).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	slices.SortFunc(g.Members, func(a, b consumer) int { return cmp.Compare(a.MemberID, b.MemberID) })
	g.classic = groupState{Group: g.Group}
	if g.State == "" {
		e.traits = traits
		e.recall()
		req := &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{g.Group}}
		g.classic = e.finish(e.begin("probe", req)).(*kmsg.DescribeGroupsResponse).Groups[0]
		slices.SortFunc(g.classic.Members, func(a, b member) int { return cmp.Compare(a.MemberID, b.MemberID) })
	}
}

// consumerHeartbeat sends one kind of heartbeat. In a scene with classic members, modern ones come less often.
func (e *episode) consumerHeartbeat(v int16) {
	g := e.modern
	m, found := e.anyMember(isRunning)
	req := &beat{Version: v, Group: g.Group, MemberID: m.MemberID, MemberEpoch: m.MemberEpoch, RebalanceTimeoutMillis: -1}
	if e.coin() {
		req.InstanceID = m.InstanceID
	}
	switch n := e.IntN(20); {
	case e.odd(4):
		e.mistakenBeat(req)
	case !found && g.mixed && n < 12:
	case !found || n < 3:
		e.joinModern(v)
	case n < 5:
		e.leaveModern(req, m)
	case n < 6:
		e.rejoinModern(v, m)
	case n < 9:
		e.resubscribe(req, m)
	default:
		e.keepAlive(req, m)
	}
}

// topicsToRead returns a subscription. It is not empty while the group waits for an assignment: Kafka would
// then assign as if all members had the same topics, and may leave a partition without a reader.
func (e *episode) topicsToRead() []string {
	a, b := e.prefix+"a", e.prefix+"b"
	usual := pick(e, []string{a}, []string{a}, []string{b}, []string{a, b}, []string{b, a})
	topics := mostly(e, usual, []string{}, []string{a, a}, []string{a, e.prefix + "missing"})
	if len(topics) == 0 && e.modern.State == "Assigning" {
		return usual
	}
	return topics
}

// fullJoin returns a join with each field that a member could otherwise inherit.
func (e *episode) fullJoin(v int16, id string, instance *string) *beat {
	req := &beat{Version: v, Group: e.modern.Group, MemberID: id, InstanceID: instance, RebalanceTimeoutMillis: longTime,
		SubscribedTopicNames: e.topicsToRead(), ServerAssignor: new("range"), Topics: share{}.report()}
	if v >= 1 && e.modern.pattern != "" {
		req.SubscribedTopicRegex = new("")
	}
	return req
}

// joinModern sends the join of a new process.
func (e *episode) joinModern(v int16) {
	g := e.modern
	unused := slices.DeleteFunc(slices.Clone(chosenIDs), func(id string) bool { return g.has(withID(id)) })
	if len(unused) == 0 {
		return
	}
	if g.pattern != "" {
		v = 1
	}
	req := e.fullJoin(v, pick(e, unused...), pick(e, nil, nil, new("i"), new("j")))
	if m, found := e.anyMember(isAway); found && e.IntN(4) > 0 {
		req.InstanceID = m.InstanceID
		req.MemberID = mostly(e, req.MemberID, m.MemberID)
	}
	if v == 0 && len(g.classic.Members) == 0 && !g.has(sortsRandomly) && e.coin() {
		req.MemberID = ""
	}
	old, follows := g.find(withInstance(req.InstanceID))
	if follows && e.IntN(3) > 0 {
		req.SubscribedTopicNames = append([]string{}, old.SubscribedTopics...)
	}
	if len(g.Members)+len(g.classic.Members) == 0 {
		req.ServerAssignor = pick(e, nil, new("uniform"), new("range"), new("range"))
	}
	e.useRange()
	if g.AssignorName == "uniform" && len(g.Members) > 0 && !follows {
		return // its only member is away
	}
	if g.pattern != "" && !follows && e.coin() {
		e.joinByPattern(req)
		return
	}
	if strings.HasSuffix(g.classic.State, "Rebalance") {
		if !e.odd(3) {
			return
		}
		e.trait("rebalancing")
	}
	e.sendJoin(req, old)
}

// useRange prepares the group for a further member.
func (e *episode) useRange() {
	if m, found := e.modern.find(isRunning); found && e.modern.AssignorName != "range" {
		e.sendBeat(&beat{Version: 1, Group: e.modern.Group, MemberID: m.MemberID, MemberEpoch: m.MemberEpoch, RebalanceTimeoutMillis: -1, ServerAssignor: new("range")})
	}
}

// rejoinModern sends the join of a member that has lost its state.
func (e *episode) rejoinModern(v int16, m consumer) {
	if m.InstanceID != nil {
		if !e.odd(3) {
			return
		}
		e.trait("repeated")
	}
	if hasPattern(m) {
		v = 1
	}
	e.sendJoin(e.fullJoin(v, m.MemberID, m.InstanceID), m)
}

// sendJoin chooses the rack. The join takes the place of old, if that is a member.
func (e *episode) sendJoin(req *beat, old consumer) {
	if old.RackID != nil && e.odd(2) {
		e.sendBeat(req, "forgetful")
		return
	}
	if old.RackID != nil || e.IntN(4) == 0 {
		req.RackID = new("r")
	}
	e.sendBeat(req)
}

// joinByPattern waits for Kafka, which resolves a group's first pattern in the background. A second join then finds equal groups.
func (e *episode) joinByPattern(req *beat) {
	g := e.modern
	req.SubscribedTopicNames = pick(e, nil, []string{})
	req.SubscribedTopicRegex = &g.pattern
	if !g.has(hasPattern) {
		// Kafka would raise the epoch for a new assignor, and again for the pattern. For Assigning, see topicsToRead.
		if g.AssignorName != "range" || g.State == "Assigning" {
			return
		}
		req.InstanceID = nil
		e.trait("unresolved")
		e.finish(e.begin("first", req))
		until(e.t, "Kafka resolves a pattern", func() bool { return e.sides[0].modernGroup().Epoch > g.Epoch })
	}
	e.sendBeat(req)
}

func (e *episode) leaveModern(req *beat, m consumer) {
	req.MemberEpoch = leaving
	if m.InstanceID != nil && e.IntN(3) > 0 {
		req.MemberEpoch = away
		req.InstanceID = mostly(e, m.InstanceID, nil)
	}
	if req.MemberEpoch == away && req.InstanceID == nil {
		e.trait("nameless")
	}
	e.sendBeat(req)
}

// resubscribe changes the topics or the rack of a member, or the assignor of a lone one.
func (e *episode) resubscribe(req *beat, m consumer) {
	switch {
	case len(e.modern.Members) == 1 && e.coin():
		req.ServerAssignor = new(pick(e, "range", "uniform"))
	case e.IntN(6) == 0:
		req.RackID = new("r")
	case hasPattern(m):
		req.Version = 1
		req.SubscribedTopicRegex = new("")
		fallthrough
	default:
		req.SubscribedTopicNames = e.topicsToRead()
	}
	req.Topics = e.owned(m)
	e.sendBeat(req)
}

// owned returns a report: mostly the last assignment, but also none, or one with the revoking partitions.
func (e *episode) owned(m consumer) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	told := e.modern.client(m.MemberID).told.report()
	return mostly(e, pick(e, told, told, told, told, nil, shareOf(m.Assignment).report()), share{}.report(), share{"a#1": {0, 1, 9}, "?": {0}}.report())
}

// keepAlive sends a heartbeat that changes no field. It may act as if the last answer had been lost.
func (e *episode) keepAlive(req *beat, m consumer) {
	req.Topics = e.owned(m)
	if e.IntN(4) == 0 {
		req.RebalanceTimeoutMillis = longTime
		req.SubscribedTopicNames = append([]string{}, m.SubscribedTopics...)
	}
	if shown := e.modern.client(m.MemberID).shown; shown > 0 && e.IntN(3) == 0 {
		req.MemberEpoch = shown
	} else if e.odd(6) {
		req.MemberEpoch = max(1, req.MemberEpoch+pick[int32](e, -2, -1, -1, 1, 100))
	}
	e.sendBeat(req)
}

// mistakenBeat sends a heartbeat that both servers should refuse.
func (e *episode) mistakenBeat(req *beat) {
	g := e.modern
	if req.MemberID == "" {
		req.MemberID = "stranger"
		req.MemberEpoch = 1
	}
	invalid := e.fullJoin(req.Version, "newcomer", nil)
	switch e.IntN(16) {
	case 0, 1:
		req.MemberID = "stranger"
		req.MemberEpoch = pick(e, req.MemberEpoch, leaving)
	case 2:
		req.InstanceID = new(pick(e, "i", "j", "k"))
		req.MemberID = "stranger"
		req.MemberEpoch = pick(e, req.MemberEpoch, leaving, away)
	case 3:
		req.MemberID = pick(e, "", " ")
	case 4:
		req.MemberEpoch = -3
	case 5:
		req.InstanceID = new(pick(e, "", " "))
	case 6:
		req.RackID = new(pick(e, "", " "))
	case 7:
		req.ServerAssignor = new(pick(e, "", "sticky", "Range"))
	case 8:
		req = invalid
		req.RebalanceTimeoutMillis = -1
	case 9:
		req = invalid
		req.Topics = pick(e, nil, share{"a#1": {0}}.report())
	case 10:
		req = invalid
		req.SubscribedTopicNames = nil
		req.SubscribedTopicRegex = nil
	case 11:
		if g.State == "" { // Kafka converts a classic group before it reads the pattern
			return
		}
		req = invalid
		req.Version = 1
		req.SubscribedTopicRegex = new(pick(e, "(", "a{2,1}", `(?=a)`, `\1`, "[z-a]"))
	case 12:
		req.Group = ""
		e.trait("illegal")
	case 13:
		if m, _ := g.find(withID(req.MemberID)); m.InstanceID != nil { // leaveModern sends that
			return
		}
		req.MemberEpoch = away
		req.InstanceID = nil
		e.trait("nameless")
	default:
		m, found := e.anyMember(func(m consumer) bool { return !isRunning(m) })
		if !found || isClassic(m) && !e.odd(2) {
			return
		}
		req.MemberID = m.MemberID
		req.InstanceID = m.InstanceID
		req.MemberEpoch = max(1, m.MemberEpoch)
		if isClassic(m) {
			e.trait("classic")
		}
	}
	e.sendBeat(req)
}

// sendBeat sends a heartbeat, and compares the groups. The traits are for that comparison.
func (e *episode) sendBeat(req *beat, traits ...string) {
	g := e.modern
	before, _ := g.find(withID(req.MemberID))
	c := g.client(req.MemberID)
	reported := share{}
	for _, t := range req.Topics {
		reported[idText(t.TopicID)] = t.Partitions
	}
	switch {
	case g.State == "":
		e.trait("groupless")
	case req.MemberEpoch <= joining || req.MemberEpoch >= before.MemberEpoch:
	case req.MemberEpoch != c.shown:
		e.trait("outdated")
	case !c.told.includes(reported):
		e.trait("lost revoking")
	case c.repeats > 0:
		e.trait("lost twice")
	}
	x := e.begin("main", req)
	x.hindsight = func() { x.traits = append(x.traits, e.progressOf(before, req.MemberID)...) }
	resp := e.finish(x).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.MemberID == nil { // an error
		if e.IntN(4) == 0 {
			e.lookModern()
		}
		return
	}
	g.dismissed = false
	delete(e.history, "behind")
	delete(e.history, "downgraded")
	c = g.client(*resp.MemberID)
	if req.MemberEpoch == c.shown && c.shown != before.MemberEpoch {
		c.repeats++
	} else {
		c.repeats = 0
	}
	c.shown = req.MemberEpoch
	if resp.Assignment != nil {
		c.told = share{}
		for _, t := range resp.Assignment.Topics {
			c.told[idText(t.TopicID)] = t.Partitions
		}
	}
	switch req.MemberEpoch {
	case away:
		e.history["inherited"] = true
	case leaving:
		e.lookAfterLeave(withID(req.MemberID))
		return
	}
	e.lookModern(traits...)
}

// progressOf returns traits for the step that a member has just taken in Kafka.
func (e *episode) progressOf(before consumer, id string) (traits []string) {
	kafka := e.sides[0]
	resp := ask[*kmsg.ConsumerGroupDescribeResponse](e.t, kafka.conn("clean"), describeModern(e.prefix))
	kafka.normalize(resp)
	now := modernScene{description: resp.Groups[0]}
	m, found := now.find(func(m consumer) bool { return m.MemberID == id || id == "" && !e.modern.has(withID(m.MemberID)) })
	if !found {
		return nil
	}
	held, target := shareOf(m.Assignment), shareOf(m.TargetAssignment)
	if m.MemberEpoch != now.AssignmentEpoch || !held.includes(target) || !target.includes(held) {
		traits = append(traits, "waits")
	}
	hasReleased := !held.includes(shareOf(before.Assignment)) || e.history["deleted"] // no description shows a deleted topic
	if m.MemberEpoch == before.MemberEpoch && m.MemberEpoch < now.AssignmentEpoch && hasReleased {
		traits = append(traits, "revokesAgain")
	}
	return traits
}

// consumerDescribe also asks for groups that are missing, or have an illegal name.
func (e *episode) consumerDescribe(v int16) {
	names := some(e, func() string { return mostly(e, e.modern.Group, e.group()) })
	e.readGroups(&kmsg.ConsumerGroupDescribeRequest{Version: v, Groups: names, IncludeAuthorizedOperations: e.coin()})
}

// sender returns what a request about offsets says about its member.
func (e *episode) sender() (m consumer, epoch int32) {
	m, found := e.anyMember(func(consumer) bool { return true })
	if !found || e.odd(8) {
		return consumer{MemberID: pick(e, "", "", "stranger")}, mostly[int32](e, -1, 1)
	}
	epoch = m.MemberEpoch
	if isAway(m) {
		if e.calm {
			return consumer{}, -1
		}
		e.trait("away")
		return m, pick(e, epoch, epoch, 1)
	}
	epoch = mostly(e, pick(e, epoch, epoch, max(epoch-1-e.Int32N(3), 0), e.Int32N(epoch+1)), epoch+1, -1)
	if epoch < m.MemberEpoch && e.history["inherited"] && m.InstanceID != nil {
		e.trait("older inherited")
	}
	return m, epoch
}

// commitModern mostly commits for a partition of the sender, since an older epoch passes only for those (KIP-1251).
func (e *episode) commitModern(v int16) {
	g := e.modern
	if g.State == "" {
		return
	}
	m, epoch := e.sender()
	req := &kmsg.OffsetCommitRequest{Version: mostly(e, max(v, 9), v), Group: g.Group, MemberID: m.MemberID, InstanceID: m.InstanceID, Generation: epoch, RetentionTimeMillis: -1}
	req.Topics = some(e, func() kmsg.OffsetCommitRequestTopic {
		topic := e.topic()
		n := e.partition(topic)
		if held := m.Assignment.TopicPartitions; len(held) > 0 && e.IntN(5) > 0 {
			slices.SortFunc(held, func(a, b kmsg.AssignmentTopicPartition) int { return cmp.Compare(a.Topic, b.Topic) })
			own := pick(e, held...)
			topic, n = own.Topic, pick(e, own.Partitions...)
		}
		return kmsg.OffsetCommitRequestTopic{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: n, Offset: e.Int64N(20), LeaderEpoch: -1}}}
	})
	if e.history["deleted"] {
		e.trait("deleted")
	}
	e.send(req)
}

func (e *episode) fetchModern(v int16) {
	m, epoch := e.sender()
	group := kmsg.OffsetFetchRequestGroup{Group: e.modern.Group, MemberEpoch: epoch}
	if m.MemberID != "" {
		group.MemberID = &m.MemberID
	}
	e.readGroups(&kmsg.OffsetFetchRequest{Version: mostly(e, max(v, 9), max(v, 2)), Group: group.Group, Groups: []kmsg.OffsetFetchRequestGroup{group}})
}

// changeTopic adds a partition to the topic b, deletes it, or creates it again.
//
// Kafka raises the epoch once more if a topic changes before it has assigned, and it may match a pattern only after 10 s.
// Neither can matter to a client, so the topic changes only in a stable group without a pattern.
func (e *episode) changeTopic(v int16) {
	g, name := e.modern, e.prefix+"b"
	if g.State != "Stable" || g.pattern != "" {
		return
	}
	e.calm = true
	switch topic, exists := e.topics[name]; {
	case !exists:
		e.create(e.version(kmsg.CreateTopics), e.wideTopic("b"))
	case e.IntN(3) == 0:
		e.change(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: timeout, TopicNames: []string{name}})
	default:
		more := kmsg.CreatePartitionsRequestTopic{Topic: name, Count: int32(len(topic.Partitions)) + 1}
		e.change(&kmsg.CreatePartitionsRequest{Version: v, TimeoutMillis: timeout, Topics: []kmsg.CreatePartitionsRequestTopic{more}})
	}
	e.lookModern()
	for _, m := range g.Members {
		if isRunning(m) {
			e.sendBeat(&beat{Version: 1, Group: g.Group, MemberID: m.MemberID, MemberEpoch: m.MemberEpoch, RebalanceTimeoutMillis: -1})
			return
		}
	}
}

// compareUniform lets some members join with the assignor uniform, and one of them leave. Each server chooses other
// partitions, so only the epochs and the sizes of the assignments must be equal.
func (e *episode) compareUniform() {
	topics := pick(e, []string{e.prefix + "a"}, []string{e.prefix + "a", e.prefix + "b"})
	ids := chosenIDs[:2+e.IntN(3)]
	check := func(req *beat) {
		kafka, ours := e.sides[0].balanceAfter(req), e.sides[1].balanceAfter(req)
		require.Equal(e.t, kafka, ours, "seed %d, episode %d: the assignor uniform after %+v", seed, e.number, req)
	}
	for _, id := range ids {
		check(&beat{Version: 1, Group: e.modern.Group, MemberID: id, RebalanceTimeoutMillis: longTime, SubscribedTopicNames: topics, Topics: share{}.report()})
	}
	check(&beat{Version: 1, Group: e.modern.Group, MemberID: pick(e, ids...), MemberEpoch: leaving, RebalanceTimeoutMillis: -1})
}

// balance is a stable group without the names of its members and partitions.
type balance struct {
	Epoch int32
	Sizes []int // sorted
}

// balanceAfter sends a heartbeat. All members then report that they read only their target, until the group is stable.
func (s *side) balanceAfter(req *beat) balance {
	send := func(req *beat) {
		require.Zero(s.t, ask[*kmsg.ConsumerGroupHeartbeatResponse](s.t, s.conn("clean"), req).ErrorCode, "%s: %+v", s.plain, req)
	}
	send(req)
	var g description
	until(s.t, "a group becomes stable", func() bool {
		g = s.modernGroup()
		for _, m := range g.Members {
			send(&beat{Version: 1, Group: g.Group, MemberID: m.MemberID, MemberEpoch: m.MemberEpoch, RebalanceTimeoutMillis: -1, Topics: shareOf(m.TargetAssignment).report()})
		}
		return g.State == "Stable"
	})
	b := balance{Epoch: g.Epoch}
	for _, m := range g.Members {
		size := 0
		for _, t := range m.Assignment.TopicPartitions {
			size += len(t.Partitions)
		}
		b.Sizes = append(b.Sizes, size)
	}
	slices.Sort(b.Sizes)
	return b
}

var modernGenerators = map[kmsg.Key]generator{}

func init() {
	modernGenerators[kmsg.ConsumerGroupHeartbeat] = generator{40, (*episode).consumerHeartbeat}
	modernGenerators[kmsg.ConsumerGroupDescribe] = generator{2, (*episode).consumerDescribe}
	modernGenerators[kmsg.OffsetCommit] = generator{8, (*episode).commitModern}
	modernGenerators[kmsg.OffsetFetch] = generator{3, (*episode).fetchModern}
	modernGenerators[kmsg.CreatePartitions] = generator{2, (*episode).changeTopic}
	modernGenerators[kmsg.OffsetDelete] = generator{2, func(e *episode, v int16) {
		e.offsetDelete(v, groupState{Group: e.modern.Group, State: e.modern.classic.State})
	}}
	modernGenerators[kmsg.DeleteGroups] = generator{1, func(e *episode, v int16) {
		e.send(&kmsg.DeleteGroupsRequest{Version: v, Groups: []string{e.modern.Group}})
		e.lookModern()
		if e.modern.dismissed && e.modern.classic.State == "Dead" { // until that save, a new group would go on from the old epoch
			panic(diverged{})
		}
	}}
	modernGenerators[kmsg.DescribeGroups] = generator{1, func(e *episode, v int16) {
		e.recall()
		e.readGroups(&kmsg.DescribeGroupsRequest{Version: v, Groups: []string{e.modern.Group}, IncludeAuthorizedOperations: e.coin()})
	}}
	modernGenerators[kmsg.ListGroups] = generator{1, func(e *episode, v int16) {
		e.readGroups(&kmsg.ListGroupsRequest{Version: v,
			StatesFilter: orAll(e, func() string { return pick(e, "Stable", "Empty", "Reconciling", "reconciling", "Assigning") }),
			TypesFilter:  orAll(e, func() string { return pick(e, "classic", "consumer", "Consumer") })})
	}}
}

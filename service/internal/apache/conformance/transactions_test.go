package conformance

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A scene about transactions has up to three transactional ids, which write to the same few partitions and commit
// offsets for the same groups. It compares the description of an id after each request that may change it.
//
// Kafka writes markers after it has answered. So the scene waits until no transaction is in a Prepare state, and it
// repeats a request for Kafka while that answers CONCURRENT_TRANSACTIONS. Tidemark gets each request once.

// The accepted differences depend on these traits, and on the state of the request's transactional id:
//
//	stale       the request has an earlier epoch than the id
//	ahead       it has a later one
//	negative    its epoch is -1
//	foreign     it has another producer id
//	unknown     its transactional id is empty, or has never had a producer
//	again       it repeats an earlier request of its producer
//	unadded     the transaction does not have the partition or the group
//	bare        a batch has the id of a transactional producer, and is not transactional
//	anonymous   a transactional batch comes in a request without a transactional id
//	resumes     an InitProducerId names a producer
//	expired     the last transaction of the id has timed out
//	after...    a description follows that request, and has its traits
//	overtaken   an offset of the group was committed or deleted after a transaction had added its own
//	marked      a marker is the last entry of some producer in a partition
//	markerTime  the timestamp may be that of a marker
//	duplicated  the producer's last batch in the partition was a duplicate
//	severed     records have been deleted during a transaction
//	relaxed     a fetch session has gone from read_committed to read_uncommitted

// The first versions with transaction.version=2 (KIP-890). Each end raises the epoch, and a write adds its partition.
var secondProtocol = map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.TxnOffsetCommit: 5, kmsg.EndTxn: 5}

const (
	maxTimeout   = 15 * 60_000 // ms, of a transaction
	briefTimeout = 1500        // ms

	// Kafka counts its producer ids from 0, and stays far below these.
	firstAlias = 1_000_001
	invented   = 9_000_001

	transactionRequest = "transaction request "
	transactionSuccess = "transaction success "
	wornOut            = "worn out"
)

type transaction = kmsg.DescribeTransactionsResponseTransactionState

// transactor is a transactional id, and the producer that uses it.
type transactor struct {
	transaction // Kafka's last description. It has no state before the first producer

	second    bool            // the producer prefers transaction.version=2
	expired   bool            // until the next producer
	groups    map[string]bool // of the open transaction
	overtaken bool            // since it has added a group, another request has changed offsets
	past      []kmsg.Request  // the last few requests, without those that have a strange shape
}

func (p *transactor) has(at partition) bool {
	return p.State == "Ongoing" && slices.ContainsFunc(p.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
		return t.Topic == at.topic && slices.Contains(t.Partitions, at.n)
	})
}

// transactionScene is what the generators know about the transactions.
type transactionScene struct {
	transactors []*transactor
	ended       int // transactions
	duplicated  map[stream]bool
	memberEpoch int32 // of the only member of the modern group; 0 without it

	deadline time.Time // if it is set, a transaction may time out from then on, and later answers prove nothing
}

func (e *episode) playTransactions() {
	e.transactions = &transactionScene{duplicated: map[stream]bool{}}
	e.producers = []int64{invented + 1, invented + 2}
	for _, s := range e.sides {
		s.mapsProducers = true
	}
	e.create(e.version(kmsg.CreateTopics),
		kmsg.CreateTopicsRequestTopic{Topic: e.prefix + "a", NumPartitions: 1 + e.Int32N(2), ReplicationFactor: 1},
		kmsg.CreateTopicsRequestTopic{Topic: e.prefix + "b", NumPartitions: 1, ReplicationFactor: 1})
	for _, name := range []string{"t", "u", "v"}[:1+e.IntN(3)] {
		p := &transactor{transaction: transaction{TransactionalID: e.prefix + name}, second: e.coin(), groups: map[string]bool{}}
		e.transactions.transactors = append(e.transactions.transactors, p)
		e.initTransactor(e.version(kmsg.InitProducerID), p)
	}
	if e.number >= firstWorn && strings.HasSuffix(e.prefix, "s0-") {
		e.wearOut(e.transactor(), wearings[(e.number-firstWorn)%len(wearings)])
	} else if e.IntN(8) == 0 {
		e.expire(e.transactor())
	}
	for e.sent < episodeLength {
		key := pick(e, e.transactionDeck...)
		e.calm = e.IntN(5) < 3
		e.traits = nil
		transactionGenerators[key].send(e, e.version(key))
	}
	e.readEverything()
}

func (e *episode) transactor() *transactor { return pick(e, e.transactions.transactors...) }

// busy returns a transactor, and prefers one with an open transaction.
func (e *episode) busy() *transactor {
	if p := e.transactor(); p.State == "Ongoing" {
		return p
	}
	return e.transactor()
}

// versionFor returns a version of the protocol that p prefers. Only a mistake mixes the two.
func (e *episode) versionFor(p *transactor, key kmsg.Key) int16 {
	second := p.second != e.odd(12)
	for {
		v := e.version(key)
		if (v >= secondProtocol[key]) == second && (key != kmsg.Produce || v >= 3) {
			return v
		}
	}
}

// identity returns what a request of p says about its producer.
func (e *episode) identity(p *transactor) (id string, producer int64, epoch int16) {
	id, producer, epoch = p.TransactionalID, p.ProducerID, p.ProducerEpoch
	if !e.odd(3) {
		return id, producer, epoch
	}
	switch e.IntN(8) {
	case 0:
		id = pick(e, "", e.prefix+"nobody")
	case 1:
		producer = pick(e, invented, -1, e.transactor().ProducerID)
	case 2:
		epoch = pick(e, epoch+1, epoch+1, 1<<15-1, -1)
	default:
		epoch = max(epoch-pick[int16](e, 1, 1, 2), 0)
	}
	return id, producer, epoch
}

// noteSender gives the next request the traits of its sender.
func (e *episode) noteSender(p *transactor, id string, producer int64, epoch int16) {
	e.trait(p.State)
	if p.expired {
		e.trait("expired")
	}
	switch {
	case id != p.TransactionalID:
		e.trait("unknown")
	case producer != p.ProducerID:
		e.trait("foreign")
	}
	switch {
	case epoch < 0:
		e.trait("negative")
	case epoch < p.ProducerEpoch:
		e.trait("stale")
	case epoch > p.ProducerEpoch:
		e.trait("ahead")
	}
}

// transact sends a request of p, and compares the descriptions of p if they may have changed.
func (e *episode) transact(p *transactor, req kmsg.Request) kmsg.Response {
	e.noteRequest(p, req)
	e.recall()
	x := e.begin("transactions", req)
	until(e.t, "Kafka has written its markers", func() bool {
		resp := <-x.answers[0]
		if hasCode(resp, kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code) {
			x.answers[0] = e.sides[0].send("transactions", req, 0)
			return false
		}
		x.answers[0] <- resp
		return true
	})
	resp := e.finish(x)
	if !slices.Contains(x.traits, "none") && !slices.Contains(x.traits, "twice") && !slices.Contains(x.traits, "illegal") {
		p.past = append(p.past[max(len(p.past)-3, 0):], req)
	}
	e.learn(p, req, resp)
	key := kmsg.Key(req.Key())
	if writes := key == kmsg.Produce || key == kmsg.TxnOffsetCommit; !writes || slices.Contains(x.traits, "unadded") {
		e.lookAt(p, append(x.traits, "after"+key.Name())...)
	}
	if slices.Contains(x.traits, "bare") && hasCode(resp, 0) { // the partition may now have an epoch that the coordinator has not
		panic(diverged{})
	}
	return resp
}

// noteRequest derives the traits from the request, so a repeated one has those of its new situation.
func (e *episode) noteRequest(p *transactor, req kmsg.Request) {
	switch req := onTheWire(req).(type) {
	case *kmsg.InitProducerIDRequest:
		if req.ProducerID == -1 && req.ProducerEpoch == -1 {
			e.noteSender(p, *req.TransactionalID, p.ProducerID, p.ProducerEpoch)
		} else {
			e.trait("resumes")
			e.noteSender(p, *req.TransactionalID, req.ProducerID, req.ProducerEpoch)
		}
	case *kmsg.AddPartitionsToTxnRequest:
		e.noteSender(p, req.TransactionalID, req.ProducerID, req.ProducerEpoch)
	case *kmsg.AddOffsetsToTxnRequest:
		e.noteSender(p, req.TransactionalID, req.ProducerID, req.ProducerEpoch)
	case *kmsg.EndTxnRequest:
		e.noteSender(p, req.TransactionalID, req.ProducerID, req.ProducerEpoch)
	case *kmsg.TxnOffsetCommitRequest:
		e.noteSender(p, req.TransactionalID, req.ProducerID, req.ProducerEpoch)
		if !p.groups[req.Group] {
			e.trait("unadded")
		}
	case *kmsg.ProduceRequest:
		id := p.TransactionalID
		if req.TransactionID == nil {
			e.trait("anonymous")
		} else {
			id = *req.TransactionID
		}
		for at, b := range e.batchesOf(req) {
			e.noteSender(p, id, b.ProducerID, b.ProducerEpoch)
			if !p.has(at) {
				e.trait("unadded")
			}
			if b.Attributes&transactional == 0 {
				e.trait("bare")
			}
			if e.refused[stream{at, b.ProducerID}] {
				e.trait("refused")
			}
			if e.transactions.duplicated[stream{at, b.ProducerID}] {
				e.trait("duplicated")
			}
			if b.FirstSequence > 0 && b.ProducerEpoch > 0 {
				e.trait("bumped")
			}
		}
		e.trait("idempotent")
	}
}

// batchesOf yields the batches of a request, in its order.
func (e *episode) batchesOf(req *kmsg.ProduceRequest) func(yield func(partition, *kmsg.RecordBatch) bool) {
	return func(yield func(partition, *kmsg.RecordBatch) bool) {
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				b := new(kmsg.RecordBatch)
				b.ReadFrom(p.Records)
				if !yield(partition{e.nameOf(t.Topic, t.TopicID), p.Partition}, b) {
					return
				}
			}
		}
	}
}

// nameOf returns the name of a topic that a message has by its name or by its id.
func (e *episode) nameOf(topic string, id [16]byte) string {
	for name, t := range e.topics {
		if topic == "" && t.TopicID == id {
			return name
		}
	}
	return topic
}

// learn notes the effects of a request that no description shows.
func (e *episode) learn(p *transactor, req kmsg.Request, resp kmsg.Response) {
	switch req := req.(type) {
	case *kmsg.AddOffsetsToTxnRequest:
		if hasCode(resp, 0) {
			p.groups[req.Group] = true
		}
	case *kmsg.TxnOffsetCommitRequest:
		if hasCode(resp, 0) {
			p.groups[req.Group] = true
			e.overtake(p)
		}
	case *kmsg.InitProducerIDRequest:
		p.expired = p.expired && !hasCode(resp, 0)
	case *kmsg.ProduceRequest:
		sent := maps.Collect(e.batchesOf(req))
		for _, t := range resp.(*kmsg.ProduceResponse).Topics {
			for _, result := range t.Partitions {
				at := partition{e.nameOf(t.Topic, t.TopicID), result.Partition}
				switch b := sent[at]; {
				case b == nil:
				case result.ErrorCode != 0:
					e.refused[stream{at, b.ProducerID}] = true
				case result.BaseOffset < e.ends[at]:
					e.transactions.duplicated[stream{at, b.ProducerID}] = true
				default:
					delete(e.transactions.duplicated, stream{at, b.ProducerID})
					e.ends[at] = result.BaseOffset + int64(b.NumRecords)
					e.sequences[stream{at, b.ProducerID}] = sequence{epoch: b.ProducerEpoch, next: b.FirstSequence + b.NumRecords}
					delete(e.refused, stream{at, b.ProducerID})
				}
			}
		}
	}
}

// overtake notes that offsets have changed, and reports whether a transaction may have earlier ones. by may be nil.
func (e *episode) overtake(by *transactor) (any bool) {
	for _, p := range e.transactions.transactors {
		if p != by && len(p.groups) > 0 {
			p.overtaken = true
			any = true
		}
	}
	return any
}

// hasCode reports whether any part of an answer has one of the error codes.
func hasCode(resp kmsg.Response, codes ...int16) (found bool) {
	walk(reflect.ValueOf(resp), func(name string, f, _ reflect.Value) {
		found = found || name == "ErrorCode" && slices.Contains(codes, int16(f.Int()))
	})
	return found
}

func describing(p *transactor) *kmsg.DescribeTransactionsRequest {
	return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.TransactionalID}}
}

// lookAt waits for the markers of p, compares its descriptions, and keeps Kafka's.
func (e *episode) lookAt(p *transactor, traits ...string) {
	e.traits = traits
	x := e.begin("probe", describing(p))
	for i, s := range e.sides {
		until(e.t, "a server has written the markers of "+p.TransactionalID, func() bool {
			resp := <-x.answers[i]
			if d, ok := resp.(*kmsg.DescribeTransactionsResponse); ok && strings.HasPrefix(d.TransactionStates[0].State, "Prepare") {
				x.answers[i] = s.send("probe", x.request, 0)
				return false
			}
			x.answers[i] <- resp
			return true
		})
	}
	before := p.transaction
	p.transaction = e.finish(x).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
	if before.State != "Ongoing" || p.State == "Ongoing" {
		return
	}
	e.transactions.ended++
	if len(p.groups) > 0 && p.overtaken && p.State == "CompleteCommit" {
		e.compareOffsets(false, "overtaken")
	} else if len(p.groups) > 0 {
		e.compareOffsets(e.coin())
	}
	clear(p.groups)
	p.overtaken = false
	for _, t := range before.Topics {
		for _, n := range t.Partitions {
			e.ends[partition{t.Topic, n}]++ // the marker
		}
	}
}

func (e *episode) initTransactor(v int16, p *transactor) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = v
	req.TransactionalID = new(mostly(e, p.TransactionalID, p.TransactionalID, ""))
	req.TransactionTimeoutMillis = mostly(e, pick[int32](e, maxTimeout, maxTimeout-1), 0, -1, maxTimeout+1, 1<<31-1)
	if p.State != "" && e.coin() || p.State == "" && e.IntN(10) == 0 {
		_, req.ProducerID, req.ProducerEpoch = e.identity(p)
	}
	if p.State == "" && req.ProducerID == 0 {
		req.ProducerID = invented
	}
	e.transact(p, req)
	if e.IntN(4) == 0 { // the application has got another client
		p.second = e.coin()
	}
}

func (e *episode) addPartitions(v int16, p *transactor, topics []kmsg.AddPartitionsToTxnRequestTopic) {
	req := &kmsg.AddPartitionsToTxnRequest{Version: v, Topics: topics}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = e.identity(p)
	e.transact(p, req)
}

func (e *episode) addOffsets(v int16, p *transactor, group string) {
	req := &kmsg.AddOffsetsToTxnRequest{Version: v, Group: group}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = e.identity(p)
	e.transact(p, req)
}

func (e *episode) endTransaction(p *transactor) {
	req := &kmsg.EndTxnRequest{Version: e.versionFor(p, kmsg.EndTxn), Commit: e.coin()}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = e.identity(p)
	e.transact(p, req)
	if e.IntN(6) == 0 { // the answer was lost
		e.trait("again")
		e.transact(p, req)
	} else if e.odd(20) && p.ProducerEpoch > 0 { // an earlier producer looks like a repetition
		e.transact(p, &kmsg.EndTxnRequest{Version: secondProtocol[kmsg.EndTxn], TransactionalID: p.TransactionalID,
			ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch - 1, Commit: e.coin()})
	}
}

// repeat sends an earlier request of p, as if the network had delayed it.
func (e *episode) repeat(p *transactor) {
	e.trait("again")
	e.transact(p, pick(e, p.past...))
}

// prepared runs steps without mistakes, which make the next request valid. That request keeps its traits.
func (e *episode) prepared(steps func()) {
	calm, traits := e.calm, e.traits
	e.calm = true
	e.traits = nil
	steps()
	e.calm = calm
	e.traits = traits
}

func (e *episode) produceInTransaction(p *transactor) {
	req := &kmsg.ProduceRequest{Version: e.versionFor(p, kmsg.Produce), Acks: mostly[int16](e, -1, -1, 1), TimeoutMillis: timeout}
	id, producer, epoch := e.identity(p)
	req.TransactionID = &id
	attributes := int16(transactional)
	if e.odd(30) {
		req.TransactionID = nil
	} else if e.odd(30) {
		attributes = 0
		req.TransactionID = pick(e, &id, nil)
	}
	var missing []kmsg.AddPartitionsToTxnRequestTopic
	for _, s := range some(e, selections[selection](e)) {
		t := kmsg.ProduceRequestTopic{Topic: s.Topic, TopicID: e.id(s.Topic)}
		for _, n := range s.Partitions {
			at := partition{s.Topic, n}
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: n, Records: e.batchOf(stream{at, producer}, epoch, attributes)})
			if !p.has(at) && n >= 0 && int(n) < len(e.topics[s.Topic].Partitions) {
				missing = append(missing, kmsg.AddPartitionsToTxnRequestTopic{Topic: s.Topic, Partitions: []int32{n}})
			}
		}
		req.Topics = append(req.Topics, t)
	}
	if slices.Contains(e.traits, "twice") { // that would end the scene
		return
	}
	if missing != nil && req.Version < secondProtocol[kmsg.Produce] && !e.odd(4) {
		e.prepared(func() { e.addPartitions(e.version(kmsg.AddPartitionsToTxn), p, joined(missing)) })
	}
	e.transact(p, req)
}

// joined returns the topics with one element for each name. They must be grouped by name.
func joined(topics []kmsg.AddPartitionsToTxnRequestTopic) (all []kmsg.AddPartitionsToTxnRequestTopic) {
	for _, t := range topics {
		if last := len(all) - 1; last >= 0 && all[last].Topic == t.Topic {
			all[last].Partitions = append(all[last].Partitions, t.Partitions...)
		} else {
			all = append(all, t)
		}
	}
	return all
}

// batchOf returns an intact batch, which mostly has the next sequence of its stream.
func (e *episode) batchOf(s stream, epoch, attributes int16) []byte {
	codec := pick(e, 0, 0, 0, e.IntN(len(compressors)))
	b := kmsg.RecordBatch{Magic: 2, Attributes: attributes | int16(codec), NumRecords: 1 + e.Int32N(2), PartitionLeaderEpoch: -1,
		FirstTimestamp: yesterday + e.Int64N(1000), ProducerID: s.producer, ProducerEpoch: epoch}
	if last := e.sequences[s]; last.epoch == epoch {
		b.FirstSequence = last.next
	}
	if e.odd(12) {
		b.FirstSequence = pick(e, 0, b.FirstSequence+1, max(b.FirstSequence-1, 0))
	}
	for n := range b.NumRecords {
		r := kmsg.Record{OffsetDelta: n, Key: []byte("k"), Value: []byte{byte('a' + e.IntN(26))}}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	b.MaxTimestamp = b.FirstTimestamp
	b.LastOffsetDelta = b.NumRecords - 1
	if codec > 0 {
		b.Records, _ = compressors[codec].Compress(new(bytes.Buffer), b.Records)
	}
	return e.seal(b, "")
}

func (e *episode) commitInTransaction(p *transactor) {
	req := &kmsg.TxnOffsetCommitRequest{Version: e.versionFor(p, kmsg.TxnOffsetCommit), Group: e.group(), Generation: -1}
	if e.IntN(4) == 0 {
		req.Group = e.prefix + modernName
		e.trait("modern")
	}
	if !p.groups[req.Group] && req.Version < secondProtocol[kmsg.TxnOffsetCommit] && !slices.Contains(e.traits, "illegal") && !e.odd(4) {
		e.prepared(func() { e.addOffsets(e.version(kmsg.AddOffsetsToTxn), p, req.Group) })
	}
	switch epoch := e.transactions.memberEpoch; {
	case req.Version < 3 || e.IntN(4) == 0:
		e.trait("memberless")
	case req.Group != e.prefix+modernName:
		req.MemberID, req.InstanceID, req.Generation = e.caller(e.look(req.Group))
	case epoch > 0 || !e.calm:
		req.MemberID = mostly(e, chosenIDs[0], "", "stranger")
		req.Generation = mostly(e, epoch, epoch-1, epoch+1, -1)
	}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = e.identity(p)
	for _, s := range some(e, selections[selection](e)) {
		t := kmsg.TxnOffsetCommitRequestTopic{Topic: s.Topic, TopicID: e.id(s.Topic)}
		for _, n := range s.Partitions {
			t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: n, Offset: mostly(e, e.Int64N(1000), -1, 1<<63-1), LeaderEpoch: e.epoch(),
				Metadata: mostly(e, pick(e, nil, new(""), new("tea")), new(strings.Repeat("m", 4096)), new(strings.Repeat("m", 4097)))})
		}
		req.Topics = append(req.Topics, t)
	}
	e.transact(p, req)
}

// switchMember lets the only member of the modern group join or leave.
func (e *episode) switchMember(v int16) {
	req := &beat{Version: v, Group: e.prefix + modernName, MemberID: chosenIDs[0], MemberEpoch: leaving, RebalanceTimeoutMillis: -1}
	if e.transactions.memberEpoch == 0 {
		req.MemberEpoch = joining
		req.RebalanceTimeoutMillis = longTime
		req.SubscribedTopicNames = []string{e.prefix + "a"}
		req.Topics = share{}.report()
	}
	e.transactions.memberEpoch = max(e.finish(e.begin("probe", req)).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch, 0)
}

// fetchOffsets reads all offsets of a group, or those of some partitions.
func (e *episode) fetchOffsets(v int16) {
	if e.IntN(4) > 0 {
		e.offsetFetch(v)
		return
	}
	group := e.prefix + modernName
	e.readGroups(&kmsg.OffsetFetchRequest{Version: max(v, 2), RequireStable: e.coin(), Group: group, Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}})
}

// expire lets a transaction of p time out. The producer learns that from its next request, and then starts again.
func (e *episode) expire(p *transactor) {
	start := kmsg.NewPtrInitProducerIDRequest()
	start.Version = e.version(kmsg.InitProducerID)
	start.TransactionalID = &p.TransactionalID
	start.TransactionTimeoutMillis = briefTimeout
	e.transact(p, start)

	e.transactions.deadline = time.Now().Add(briefTimeout * time.Millisecond)
	e.produceInTransaction(p)
	e.commitInTransaction(p)
	e.transactions.deadline = time.Time{}
	for _, s := range e.sides {
		until(e.t, "a transaction times out", func() bool {
			time.Sleep(50 * time.Millisecond) // real time: both servers have their own clocks
			return ask[*kmsg.DescribeTransactionsResponse](e.t, s.conn("probe"), describing(p)).TransactionStates[0].State != "Ongoing"
		})
	}
	old := p.ProducerEpoch
	p.expired = true
	e.lookAt(p, "expired")

	late := &kmsg.EndTxnRequest{Version: e.versionFor(p, kmsg.EndTxn), TransactionalID: p.TransactionalID, ProducerID: p.ProducerID, ProducerEpoch: old, Commit: e.coin()}
	e.transact(p, pick[kmsg.Request](e, late, p.past[len(p.past)-1], p.past[len(p.past)-2]))
	e.transact(p, &kmsg.InitProducerIDRequest{Version: e.version(kmsg.InitProducerID), TransactionalID: &p.TransactionalID, TransactionTimeoutMillis: maxTimeout,
		ProducerID: p.ProducerID, ProducerEpoch: old})
	e.initTransactor(0, p)
	p.past = p.past[len(p.past)-1:] // no later request may bring the brief timeout back
}

// wearings are the ways to raise an epoch during a transaction, or after it.
var wearings = []func(e *episode, p *transactor){
	func(e *episode, p *transactor) {
		p.second = true
		e.produceInTransaction(p)
		e.endTransaction(p)
	},
	func(e *episode, p *transactor) {
		p.second = false
		e.produceInTransaction(p)
		e.endTransaction(p)
		e.transact(p, &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &p.TransactionalID, TransactionTimeoutMillis: maxTimeout,
			ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch})
	},
	func(e *episode, p *transactor) {
		p.second = false
		e.produceInTransaction(p)
		e.initTransactor(0, p)
	},
}

// wearOut uses up the epochs of p, and compares the last few. The servers must then choose another producer id.
func (e *episode) wearOut(p *transactor, raise func(*episode, *transactor)) {
	const nearlyLast = 1<<15 - 6
	req := &kmsg.InitProducerIDRequest{TransactionalID: &p.TransactionalID, TransactionTimeoutMillis: maxTimeout}
	for _, s := range e.sides {
		conn := dial(e.t, s.plain)
		for epoch := p.ProducerEpoch; epoch < nearlyLast; {
			resp := ask[*kmsg.InitProducerIDResponse](e.t, conn, req)
			require.Zero(e.t, resp.ErrorCode)
			epoch = resp.ProducerEpoch
		}
	}
	for _, s := range e.sides { // on a slow machine, the servers have closed them as idle
		for name := range s.conns {
			s.hangUp(name)
		}
	}
	e.lookAt(p)
	for old := p.ProducerID; p.ProducerID == old; {
		raise(e, p)
	}
	e.count(wornOut)
	e.trait("again")
	e.transact(p, p.past[len(p.past)-1])
}

// abortAsOperator sends the request of kafka-transactions.sh abort, if p has records in an open transaction. Kafka then
// ends it in one partition, and Tidemark in all. So only the answers are compared, and a success ends the scene.
func (e *episode) abortAsOperator(v int16, p *transactor) {
	at := partition{e.prefix + "a", 0}
	states := e.describeProducers([]kmsg.DescribeProducersRequestTopic{{Topic: at.topic, Partitions: []int32{at.n}}})
	for _, active := range states.Topics[0].Partitions[0].ActiveProducers {
		if active.ProducerID != p.ProducerID || active.CurrentTxnStartOffset < 0 {
			continue
		}
		m := kmsg.WriteTxnMarkersRequestMarker{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
		switch e.IntN(6) {
		case 0:
			m.Committed = true
			e.trait("commits")
		case 1, 2:
			m.ProducerEpoch--
		case 3:
			at = pick(e, partition{at.topic, 9}, partition{e.prefix + "nothing", 0})
		}
		m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: at.topic, Partitions: []int32{at.n}}}
		e.noteSender(p, p.TransactionalID, m.ProducerID, m.ProducerEpoch)
		if hasCode(e.send(&kmsg.WriteTxnMarkersRequest{Version: v, Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}), 0) {
			panic(diverged{})
		}
	}
}

func (e *episode) listTransactions(v int16) {
	req := &kmsg.ListTransactionsRequest{Version: v, DurationFilterMillis: pick[int64](e, -1, -1, -1, 24*3600_000)}
	if e.coin() {
		req.StateFilters = some(e, func() string {
			return mostly(e, pick(e, "Ongoing", "Empty", "CompleteCommit", "CompleteAbort", "PrepareCommit"), "tea", "ongoing", "Dead", "PrepareEpochFence")
		})
	}
	if e.IntN(8) > 0 { // without it, the answer has the ids of all scenes
		req.ProducerIDFilters = some(e, func() int64 { return mostly(e, e.transactor().ProducerID, invented, -1) })
	}
	if e.coin() {
		req.TransactionalIDPattern = new(mostly(e, e.prefix+pick(e, ".*", "t", "[uv]", ""), "", "(", "t"))
	}
	e.send(req)
}

// listBounds asks for the ends of partitions, or searches them by time.
func (e *episode) listBounds(v int16) {
	req := &kmsg.ListOffsetsRequest{Version: v, ReplicaID: -1, IsolationLevel: int8(e.IntN(2)), TimeoutMillis: timeout}
	at := pick(e, -1, -1, -1, -2, -3, yesterday+e.Int64N(1100), yesterday+e.Int64N(500))
	for _, s := range some(e, selections[selection](e)) {
		t := kmsg.ListOffsetsRequestTopic{Topic: s.Topic}
		for _, n := range s.Partitions {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: n, CurrentLeaderEpoch: -1, Timestamp: at})
		}
		req.Topics = append(req.Topics, t)
	}
	e.recall()
	if at == -3 {
		e.trait("newest")
	}
	x := e.begin("main", req)
	isRecent := func(ms int64) bool { return ms >= started.UnixMilli() }
	if at == -3 && e.transactions.ended > 0 || x.kafkaAnswers("Timestamp", isRecent) {
		x.traits = append(x.traits, "markerTime")
	}
	e.finish(x)
}

// kafkaAnswers waits for Kafka's answer, and reports whether any number with that name matches.
func (x *exchange) kafkaAnswers(field string, match func(int64) bool) (found bool) {
	resp := <-x.answers[0]
	walk(reflect.ValueOf(resp), func(name string, f, _ reflect.Value) { found = found || name == field && match(f.Int()) })
	x.answers[0] <- resp
	return found
}

// deleteDuring deletes records, often up to the middle of the last batch of an open transaction.
func (e *episode) deleteDuring(v int16) {
	e.calm = true
	p := e.busy()
	if slices.ContainsFunc(e.transactions.transactors, func(p *transactor) bool { return len(p.Topics) > 0 }) {
		e.history["severed"] = true
	}
	if len(p.Topics) == 0 || e.coin() {
		generators[kmsg.DeleteRecords].send(e, v)
		return
	}
	at := partition{p.Topics[0].Topic, p.Topics[0].Partitions[0]}
	e.history["trimmed"] = true
	e.send(&kmsg.DeleteRecordsRequest{Version: v, TimeoutMillis: timeout, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: at.topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: at.n, Offset: max(e.ends[at]-1, 0)}}}}})
	e.recall()
	e.send(&kmsg.ListOffsetsRequest{Version: 2, ReplicaID: -1, IsolationLevel: 1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: at.topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: at.n, Timestamp: -1}}}}})
}

// readEverything ends the open transactions, and compares all records and offsets of the scene.
func (e *episode) readEverything() {
	e.calm = true
	e.traits = nil
	for _, p := range e.transactions.transactors {
		if p.State == "Ongoing" {
			e.endTransaction(p)
		}
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.IsolationLevel = 1
	req.MaxBytes = 1 << 20
	req.SessionEpoch = -1
	for _, name := range slices.Sorted(maps.Keys(e.topics)) {
		t := kmsg.FetchRequestTopic{Topic: name}
		for n := range int32(len(e.topics[name].Partitions)) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition = n
			p.PartitionMaxBytes = req.MaxBytes
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	e.recall()
	e.send(req)
	e.compareOffsets(true)
}

// compareOffsets compares the offsets of all groups in all partitions.
func (e *episode) compareOffsets(stable bool, traits ...string) {
	req := &kmsg.OffsetFetchRequest{Version: 8, RequireStable: stable}
	topics := []kmsg.OffsetFetchRequestGroupTopic{{Topic: e.prefix + "a", Partitions: []int32{0, 1}}, {Topic: e.prefix + "b", Partitions: []int32{0}}}
	for _, group := range []string{"g", "h", modernName} {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: e.prefix + group, Topics: topics})
	}
	e.marker.awaitGroups(e.t)
	e.traits = traits
	e.finish(e.begin("probe", req))
}

// describeProducers compares the producers of some partitions, and returns Kafka's.
func (e *episode) describeProducers(topics []kmsg.DescribeProducersRequestTopic) *kmsg.DescribeProducersResponse {
	e.recall()
	x := e.begin("probe", &kmsg.DescribeProducersRequest{Topics: topics})
	if x.kafkaAnswers("LastSequence", func(n int64) bool { return n == -1 }) {
		x.traits = append(x.traits, "marked")
	}
	return e.finish(x).(*kmsg.DescribeProducersResponse)
}

// countTransactions counts a request of an episode about transactions.
func (e *episode) countTransactions(key kmsg.Key, succeeded bool) {
	if e.transactions == nil {
		return
	}
	e.count(transactionRequest)
	e.count(transactionRequest + key.Name())
	if succeeded {
		e.count(transactionSuccess)
		e.count(transactionSuccess + key.Name())
	}
}

var transactionGenerators = map[kmsg.Key]generator{}

func init() {
	// calmly leaves the mistakes in an API to the other episodes.
	calmly := func(key kmsg.Key) func(*episode, int16) {
		return func(e *episode, v int16) {
			e.calm = true
			generators[key].send(e, v)
		}
	}
	overtaking := func(key kmsg.Key) func(*episode, int16) {
		return func(e *episode, v int16) {
			calmly(key)(e, v)
			if e.overtake(nil) {
				e.compareOffsets(true, "overtaken")
			}
		}
	}
	rarely := func(n int, send func(*episode, int16)) func(*episode, int16) {
		return func(e *episode, v int16) {
			if e.IntN(n) == 0 {
				send(e, v)
			}
		}
	}
	maps.Copy(transactionGenerators, map[kmsg.Key]generator{
		kmsg.InitProducerID: {6, func(e *episode, v int16) { e.initTransactor(v, e.transactor()) }},
		kmsg.EndTxn:         {16, func(e *episode, _ int16) { e.endTransaction(e.busy()) }},
		kmsg.Produce: {40, func(e *episode, v int16) {
			switch e.IntN(8) {
			case 0:
				calmly(kmsg.Produce)(e, v)
			case 1:
				e.repeat(e.transactor())
			default:
				e.produceInTransaction(e.transactor())
			}
		}},
		kmsg.AddPartitionsToTxn: {4, func(e *episode, v int16) {
			e.addPartitions(v, e.transactor(), some(e, selections[kmsg.AddPartitionsToTxnRequestTopic](e)))
		}},
		kmsg.AddOffsetsToTxn: {3, func(e *episode, v int16) { e.addOffsets(v, e.transactor(), e.group()) }},
		kmsg.TxnOffsetCommit: {14, func(e *episode, _ int16) { e.commitInTransaction(e.transactor()) }},
		kmsg.FindCoordinator: {1, func(e *episode, v int16) {
			id := func() string { return mostly(e, e.transactor().TransactionalID, "", e.prefix+"\n") }
			e.send(&kmsg.FindCoordinatorRequest{Version: max(v, 1), CoordinatorType: 1, CoordinatorKey: id(), CoordinatorKeys: some(e, id)})
		}},
		kmsg.DescribeTransactions: {1, func(e *episode, v int16) {
			e.recall()
			e.send(&kmsg.DescribeTransactionsRequest{Version: v, TransactionalIDs: some(e, func() string {
				return mostly(e, e.transactor().TransactionalID, "", e.prefix+"nobody")
			})})
		}},
		kmsg.WriteTxnMarkers:        {1, func(e *episode, v int16) { e.abortAsOperator(v, e.busy()) }},
		kmsg.ListTransactions:       {2, (*episode).listTransactions},
		kmsg.ListOffsets:            {8, (*episode).listBounds},
		kmsg.OffsetFetch:            {10, (*episode).fetchOffsets},
		kmsg.ConsumerGroupHeartbeat: {1, (*episode).switchMember},
		kmsg.Fetch:                  {14, (*episode).fetch},
		kmsg.DescribeProducers: {4, func(e *episode, _ int16) {
			e.describeProducers(some(e, selections[kmsg.DescribeProducersRequestTopic](e)))
		}},
		kmsg.JoinGroup:     {1, calmly(kmsg.JoinGroup)},
		kmsg.LeaveGroup:    {1, rarely(2, calmly(kmsg.LeaveGroup))},
		kmsg.OffsetCommit:  {2, calmly(kmsg.OffsetCommit)},
		kmsg.OffsetDelete:  {1, rarely(3, overtaking(kmsg.OffsetDelete))},
		kmsg.DeleteGroups:  {1, rarely(3, overtaking(kmsg.DeleteGroups))},
		kmsg.DeleteRecords: {1, rarely(3, (*episode).deleteDuring)},
		kmsg.DeleteTopics: {1, rarely(10, func(e *episode, _ int16) {
			e.change(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: timeout, TopicNames: []string{e.prefix + "b"}})
		})},
	})
}

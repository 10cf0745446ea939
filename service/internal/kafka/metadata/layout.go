package metadata

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// node is a member that Kafka clients can reach.
type node struct {
	id int32
	wire.Address
	rack *string // nil if it has none
}

// nodeOf reports false if there is no peer, or it has no Kafka listener. This server is at self, unless it advertises an address.
func nodeOf(e *engine.Engine, self wire.Address, peer *pb.Peer) (node, bool) {
	n := node{id: int32(peer.GetId()), Address: self}
	if peer.GetRack() != "" {
		n.rack = &peer.Rack
	}
	if address, err := wire.ParseAddress(peer.GetKafkaAddress()); err == nil {
		n.Address = address
		return n, true
	}
	return n, peer != nil && peer.Id == e.Self().Id
}

// layout is the cluster as one answer describes it. Each leader that the answer names is among its brokers.
type layout struct {
	engine  *engine.Engine
	self    wire.Address
	hearsay engine.Hearsay

	brokers    []node
	live       []int32 // the members that this server hears, itself or through another
	inSync     []int32 // the live voters that have caught up
	controller int32
}

func newLayout(e *engine.Engine, self wire.Address) *layout {
	// Any member takes the requests for the controller.
	l := &layout{engine: e, self: self, controller: int32(e.Self().Id), hearsay: engine.HearsayOf(e)}
	heard := e.Peers()
	caughtUp := e.InSync()
	coordinator := e.Coordinator().Peer
	for _, m := range e.Members() {
		if !lookup.HasPeer(heard, m.Id) && !l.hearsay.Has(m.Id) {
			if coordinator == nil { // this server may be the one that is cut off
				l.addBroker(m)
			}
			continue
		}
		l.live = append(l.live, int32(m.Id))
		l.addBroker(m)
		if m.Role == pb.Peer_VOTER && lookup.HasPeer(caughtUp, m.Id) {
			l.inSync = append(l.inSync, int32(m.Id))
		}
	}
	l.addBroker(e.Self()) // a new member may not have the roster yet
	coordinator = cmp.Or(coordinator, l.hearsay.Coordinator())
	reachable := l.addBroker(coordinator)
	if reachable {
		l.controller = int32(coordinator.Id)
	}
	return l
}

// partitions describes the partitions of a log, and adds their leaders to the brokers.
func (l *layout) partitions(log *engine.Log, alive map[uint64]bool) []kmsg.MetadataResponseTopicPartition {
	all := make([]kmsg.MetadataResponseTopicPartition, log.Config.Partitions)
	for n, r := range log.Replicas() {
		d := kmsg.MetadataResponseTopicPartition{
			Partition:   int32(n),
			Leader:      -1,
			LeaderEpoch: wire.NoEpoch,
			Replicas:    wire.BrokerIDs(r.Members, r.Leaving),
		}
		leader := l.leader(log, uint32(n), alive)
		reachable := l.addBroker(leader.Peer)
		if reachable {
			d.Leader = int32(leader.Peer.Id)
			d.LeaderEpoch = log.LeaderEpoch(leader.Epoch)
		} else {
			d.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		d.ISR = make([]int32, 0, len(d.Replicas))
		for _, id := range d.Replicas {
			inSync := slices.Contains(l.inSync, id) && !slices.Contains(r.Adding, uint64(id))
			if !slices.Contains(l.live, id) {
				d.OfflineReplicas = append(d.OfflineReplicas, id)
			} else if id == d.Leader || inSync { // a leader lags only in other partitions
				d.ISR = append(d.ISR, id)
			}
		}
		all[n] = d
	}
	return all
}

// leader returns the leader of a partition. It has no peer if that member may be dead.
func (l *layout) leader(log *engine.Log, n uint32, alive map[uint64]bool) engine.Leader {
	if leader, relayed := l.hearsay.Leader(log, n); relayed {
		return leader
	}
	p, _ := log.Partition(n)
	leader := p.Leader()
	if l.engine.Clustered() && !alive[leader.Peer.GetId()] {
		leader.Peer = nil
	}
	return leader
}

// addBroker makes sure that peer is among the brokers. It reports false if clients cannot reach it.
func (l *layout) addBroker(peer *pb.Peer) bool {
	if slices.ContainsFunc(l.brokers, func(n node) bool { return n.id == int32(peer.GetId()) }) {
		return true
	}
	n, ok := nodeOf(l.engine, l.self, peer)
	if ok {
		l.brokers = append(l.brokers, n)
	}
	return ok
}

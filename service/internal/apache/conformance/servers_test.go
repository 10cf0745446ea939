package conformance

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/apache"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

const (
	patience       = 2 * time.Minute // ends only a test that hangs
	user, password = "alice", "a-secret-token-of-alice"
)

// endpoint has the addresses of a server. The second one demands SASL.
type endpoint struct{ plain, sasl string }

// properties describe a broker that never lingers, assigns within the heartbeat, and does no retention, compaction or expiry.
// Only transactions time out.
const properties = `listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_%s="%s";
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
connection.failed.authentication.delay.ms=0
controller.quorum.append.linger.ms=0
group.coordinator.append.linger.ms=0
group.consumer.session.timeout.ms=1200000
group.consumer.max.session.timeout.ms=1200000
group.consumer.assignment.interval.ms=0
group.consumer.assignor.offload.enable=false
broker.session.timeout.ms=600000
log.cleaner.enable=false
log.initial.task.delay.ms=86400000
offsets.retention.check.interval.ms=86400000
offsets.commit.timeout.ms=60000
transaction.state.log.num.partitions=1
transaction.abort.timed.out.transaction.cleanup.interval.ms=500
max.incremental.fetch.session.cache.slots=1000000
`

func startKafka(t *testing.T) *endpoint {
	at := &endpoint{ports.Reserve(t), ports.Reserve(t)}
	broker := apache.LaunchBroker(t, "PLAINTEXT://"+at.plain+",SASL_PLAINTEXT://"+at.sasl, fmt.Sprintf(properties, user, password))
	broker.Await(t, func() error {
		conn, err := net.Dial("tcp", at.plain)
		if err == nil {
			conn.Close()
		}
		return err
	})
	return at
}

func startTidemark(t *testing.T) *endpoint {
	tokens := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(tokens, fmt.Appendf(nil, "%s %x\n", user, sha256.Sum256([]byte(password))), 0o600))
	config := server.Config{AutoCreate: true, ConsumerSession: longTime * time.Millisecond}
	open := servertest.Start(t, servertest.Options{Engine: engine.Options{MaintainEvery: 24 * time.Hour, Reserve: -1}, Server: config})
	return &endpoint{open.KafkaAddr, servertest.Start(t, servertest.Options{Auth: auth.Config{TokensFile: tokens}}).KafkaAddr}
}

func dial(t *testing.T, address string) net.Conn {
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// write sends a request without its last cut bytes. The next read notices an error.
func write(conn net.Conn, req kmsg.Request, cut int) {
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("conformance")).AppendRequest(nil, req, 1)
	frame = frame[:len(frame)-cut]
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	conn.SetDeadline(time.Now().Add(patience))
	conn.Write(frame)
}

// read returns the answer to req, or nil if the server has closed the connection.
func read(t *testing.T, conn net.Conn, req kmsg.Request) kmsg.Response {
	frame := make([]byte, 4)
	_, err := io.ReadFull(conn, frame)
	if err == nil {
		frame = make([]byte, binary.BigEndian.Uint32(frame))
		_, err = io.ReadFull(conn, frame)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%v has not answered %v", conn.RemoteAddr(), treeOf("", reflect.ValueOf(req), true))
	}
	if err != nil {
		return nil
	}
	resp, body := req.ResponseKind(), frame[4:]
	if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		t.Errorf("%v has answered %+v with %x: %v", conn.RemoteAddr(), req, body, err)
	}
	return resp
}

// ask sends a request that is not part of the comparison.
func ask[R kmsg.Response](t *testing.T, conn net.Conn, req kmsg.Request) R {
	write(conn, req, 0)
	resp, ok := read(t, conn, req).(R)
	require.True(t, ok, "%v has closed the connection after %+v", conn.RemoteAddr(), req)
	return resp
}

// until repeats a check until it succeeds.
func until(t *testing.T, what string, done func() bool) {
	for deadline := time.Now().Add(patience); !done(); time.Sleep(time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "timeout: %s", what)
	}
}

// marker is a quota and a group in Kafka. Changes to them show how far Kafka has applied others.
type marker struct {
	begun            atomic.Int64 // changes of the quota
	quotaMu, groupMu sync.Mutex   // each guards its connection
	quota, group     net.Conn
}

const markerName = "marker"

func newMarker(t *testing.T, address string) *marker {
	m := &marker{quota: dial(t, address), group: dial(t, address)}
	ask[kmsg.Response](t, m.quota, &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: timeout,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: markerName, NumPartitions: 1, ReplicationFactor: 1}}})
	until(t, "Kafka loads its coordinators", func() bool {
		ask[kmsg.Response](t, m.group, &kmsg.FindCoordinatorRequest{CoordinatorKey: markerName})
		ask[kmsg.Response](t, m.group, &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: 1, CoordinatorKey: markerName})
		states := ask[*kmsg.DescribeTransactionsResponse](t, m.group, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{markerName}}).TransactionStates
		return states[0].ErrorCode == kerr.TransactionalIDNotFound.Code && m.awaitGroups(t) &&
			ask[*kmsg.InitProducerIDResponse](t, m.group, kmsg.NewPtrInitProducerIDRequest()).ErrorCode == 0
	})
	return m
}

// awaitMetadata returns once the broker has applied all changes that its controller has answered.
// The broker shows a batch of changes before it acts on them, and acts before it shows the next
// batch. So it takes two later changes, the second after the first is visible.
func (m *marker) awaitMetadata(t *testing.T) {
	want := m.begun.Load() + 2
	m.quotaMu.Lock()
	defer m.quotaMu.Unlock()
	for m.begun.Load() < want {
		value := float64(m.begun.Add(1))
		ask[kmsg.Response](t, m.quota, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new(markerName)}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Value: value}}}}})
		until(t, "Kafka applies a quota", func() bool {
			all := ask[*kmsg.DescribeClientQuotasResponse](t, m.quota, &kmsg.DescribeClientQuotasRequest{}).Entries
			return len(all) == 1 && all[0].Values[0].Value == value
		})
	}
}

// awaitGroups commits an offset. If that succeeds, readers see all earlier changes of groups.
func (m *marker) awaitGroups(t *testing.T) bool {
	m.groupMu.Lock()
	defer m.groupMu.Unlock()
	resp := ask[*kmsg.OffsetCommitResponse](t, m.group, &kmsg.OffsetCommitRequest{Version: 5, Group: markerName, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: markerName, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}})
	return resp.Topics[0].Partitions[0].ErrorCode == 0
}

// side is one server as a scene sees it. The generators know only aliases for the ids that a server
// chooses, and a side translates them.
type side struct {
	*endpoint
	t            *testing.T
	prefix       string
	conns        map[string]net.Conn
	ids, aliases map[string]string // by alias, and by id
	counts       map[string]int    // of the aliases with each stem
	session      int32             // its alias is 1

	mapsProducers bool
	producers     []int64 // the ids that the server has chosen, in the order of their aliases
}

func newSide(t *testing.T, at *endpoint, prefix string) *side {
	return &side{endpoint: at, t: t, prefix: prefix, conns: map[string]net.Conn{}, ids: map[string]string{}, aliases: map[string]string{}, counts: map[string]int{}}
}

func (s *side) conn(name string) net.Conn {
	if s.conns[name] == nil {
		address := s.plain
		if name == "sasl" {
			address = s.sasl
		}
		s.conns[name] = dial(s.t, address)
	}
	return s.conns[name]
}

func (s *side) hangUp(name string) {
	if conn := s.conns[name]; conn != nil {
		conn.Close()
		delete(s.conns, name)
	}
}

// send sends a request, and returns the channel for its answer.
func (s *side) send(name string, req kmsg.Request, cut int) chan kmsg.Response {
	conn, answer, own := s.conn(name), make(chan kmsg.Response, 1), s.translate(req)
	write(conn, own, cut)
	produce, _ := req.(*kmsg.ProduceRequest)
	silent := produce != nil && produce.Acks == 0
	if silent { // the answer to another request shows that the connection is still open
		own = &kmsg.ApiVersionsRequest{}
		write(conn, own, 0)
	}
	go func() {
		resp := read(s.t, conn, own)
		if resp == nil {
			conn.Close()
		} else if silent {
			resp = req.ResponseKind()
		}
		answer <- resp
	}()
	return answer
}

func (s *side) receive(answer chan kmsg.Response) kmsg.Response {
	resp := <-answer
	if resp != nil {
		s.normalize(resp)
		return resp
	}
	for name, conn := range s.conns {
		if conn.SetWriteDeadline(time.Time{}) != nil { // it is closed
			s.hangUp(name)
		}
	}
	return nil
}

// clean removes the groups and topics of the scene, and closes its connections.
func (s *side) clean() {
	conn := s.conn("clean")
	groups, topics := &kmsg.DeleteGroupsRequest{}, &kmsg.DeleteTopicsRequest{Version: 1, TimeoutMillis: timeout}
	groups.Groups = []string{s.prefix + "g", s.prefix + "h", s.prefix + modernName}
	for _, g := range ask[*kmsg.DescribeGroupsResponse](s.t, conn, &kmsg.DescribeGroupsRequest{Groups: groups.Groups}).Groups {
		for _, m := range g.Members {
			ask[kmsg.Response](s.t, conn, &kmsg.LeaveGroupRequest{Group: g.Group, MemberID: m.MemberID})
		}
	}
	leave := &kmsg.LeaveGroupRequest{Version: 3, Group: s.prefix + modernName}
	for _, m := range s.modernGroup().Members {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
	}
	ask[kmsg.Response](s.t, conn, leave)
	ask[kmsg.Response](s.t, conn, groups)
	for _, name := range append([]string{"x.y", "x_y"}, topicNames...) {
		topics.TopicNames = append(topics.TopicNames, s.prefix+name)
	}
	ask[kmsg.Response](s.t, conn, topics)
	for name := range s.conns {
		s.hangUp(name)
	}
}

// alias returns the alias of an id. A new one is the stem with a number.
func (s *side) alias(stem, id string) string {
	if s.aliases[id] == "" {
		s.counts[stem]++
		alias := fmt.Sprint(strings.TrimPrefix(stem, s.prefix), "#", s.counts[stem])
		s.aliases[id], s.ids[alias] = alias, id
	}
	return s.aliases[id]
}

func idText(id [16]byte) string { return string(bytes.TrimRight(id[:], "\x00")) }

func idOf(text string) (id [16]byte) {
	copy(id[:], text)
	return id
}

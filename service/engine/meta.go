package engine

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const (
	metaName    = "the meta log"
	metaSegment = 128 << 10 // bytes

	// maxMetaRecord has room for the largest snapshot: 16 MiB of groups, 10 MiB of named producers
	// and less than 1 MiB of logs.
	maxMetaRecord = 32 << 20 // bytes

	maxNamedProducers = 10_000
	maxProducerName   = 1024 // bytes
)

// A snapshot replaces the commands once there are snapshotEvery of them, or once they take
// snapshotEveryBytes. They must also take as many bytes as the last snapshot. This guarantees that
// the snapshots cost at most about twice the bytes of the commands.
var snapshotEvery wal.LSN = 1000 // tests lower it

const snapshotEveryBytes = 4 << 20

// meta is the meta log, and the state that its commands amount to. It needs no checkpoint, since a
// snapshot is a command too.
type meta struct {
	log *wal.Log

	// Guarded by Engine.admin.
	logs      map[string]*pb.LogCommand
	nextLogID uint64
	named     map[string]*pb.NamedProducer
	time      int64
	snapshot  struct {
		size               int // of the last one, even if its append has failed, in bytes
		commands, appended int // since then: a number, and their bytes
	}

	groups groupTable
	epochs sync.Map // the id of a named producer to its epoch; appends read it
}

// loadMeta replays the commands of log.
func loadMeta(log *wal.Log) (*meta, error) {
	m := &meta{log: log, logs: map[string]*pb.LogCommand{}, nextLogID: 1, named: map[string]*pb.NamedProducer{}}
	m.groups.mu.byName = map[string]*pb.GroupState{}
	first := log.FirstLSN()
	for record, err := range log.Records(first) {
		if err != nil {
			return nil, translate(metaName, err)
		}
		c := new(pb.Command)
		e, err := entry.Decode(record.Data)
		switch {
		case err != nil:
		case e.Kind != entry.KindCommand || proto.Unmarshal(e.Payload, c) != nil:
			err = fmt.Errorf("%w: it is no command", entry.ErrMalformed)
		case record.LSN == first && first > 1 && c.GetSnapshot() == nil:
			err = fmt.Errorf("%w: the commands before it are missing", entry.ErrMalformed)
		default:
			err = m.apply(c)
		}
		if err != nil {
			return nil, translate(fmt.Sprintf("%s, LSN %d", metaName, record.LSN), err)
		}
		m.time = e.Time
		if m.count(record.Data); c.GetSnapshot() != nil {
			m.countFromSnapshot(len(e.Payload))
		}
	}
	for name, c := range m.logs {
		if n := c.GetConfig().GetPartitions(); n == 0 || n > MaxPartitions || CheckName(name) != nil {
			return nil, reason.New(reason.Corrupt, "%s has a log %.60q with %d partitions", metaName, name, n)
		} else if err := CheckConfig(c.Config); err != nil {
			return nil, reason.New(reason.Unsupported, "a newer version has configured log %s: %v", name, err)
		}
	}
	return m, nil
}

func (m *meta) apply(command *pb.Command) error {
	switch c := command.Command.(type) {
	case *pb.Command_CreateLog:
		m.logs[c.CreateLog.Log], m.nextLogID = c.CreateLog, c.CreateLog.LogId+1
	case *pb.Command_UpdateLog:
		m.logs[c.UpdateLog.Log] = c.UpdateLog
	case *pb.Command_DeleteLog:
		delete(m.logs, c.DeleteLog.Log)
		m.groups.dropLog(c.DeleteLog.Log)
	case *pb.Command_CommitOffsets:
		m.groups.apply(c.CommitOffsets.Group, command)
	case *pb.Command_DeleteOffsets:
		m.groups.apply(c.DeleteOffsets.Group, command)
	case *pb.Command_SetMembership:
		m.groups.apply(c.SetMembership.Group, command)
	case *pb.Command_DeleteGroup:
		m.groups.apply(c.DeleteGroup.Group, command)
	case *pb.Command_NamedProducer:
		m.setProducer(c.NamedProducer)
	case *pb.Command_Snapshot:
		clear(m.logs)
		m.nextLogID = c.Snapshot.NextLogId
		for _, log := range c.Snapshot.Logs {
			m.logs[log.Log] = log
		}
		for _, p := range c.Snapshot.Producers {
			m.setProducer(p)
		}
		m.groups.restore(c.Snapshot.Groups)
	default:
		return fmt.Errorf("%w: an unknown command", entry.ErrVersion)
	}
	return nil
}

func (m *meta) setProducer(p *pb.NamedProducer) {
	m.named[p.Name] = p
	m.epochs.Store(p.Id, p.Epoch)
}

// commit makes a command durable, and then applies it.
func (m *meta) commit(c *pb.Command) error {
	payload, err := proto.Marshal(c)
	if err != nil {
		return reason.New(reason.Invalid, "%s: %w", metaName, err)
	}
	if _, err := m.write(payload); err != nil {
		return err
	}
	if err := m.apply(c); err != nil {
		return err
	}
	m.snapshotIfDue()
	return nil
}

// write appends encoded commands in one step, and returns the first LSN once they are durable.
func (m *meta) write(payloads ...[]byte) (wal.LSN, error) {
	if len(payloads) == 0 {
		return 0, nil
	}
	m.time = max(m.time, time.Now().UnixMilli())
	var batch wal.Batch
	var data []byte
	for _, payload := range payloads {
		e := entry.Entry{Header: entry.Header{Kind: entry.KindCommand, Term: localTerm, Time: m.time}, Payload: payload}
		data = e.Append(data[:0])
		batch.Add(data)
		m.count(data)
	}
	lsn, err := m.log.AppendBatch(&batch)
	return lsn, translate(metaName, err)
}

func (m *meta) count(record []byte) {
	m.snapshot.commands++
	m.snapshot.appended += len(record)
}

func (m *meta) countFromSnapshot(size int) {
	m.snapshot.size, m.snapshot.commands, m.snapshot.appended = size, 0, 0
}

// snapshotIfDue replaces the commands by a snapshot. An error does no harm: the commands stay until
// the next snapshot is due.
func (m *meta) snapshotIfDue() {
	many := m.snapshot.commands >= int(snapshotEvery) || m.snapshot.appended >= snapshotEveryBytes
	if !many || m.snapshot.appended < m.snapshot.size {
		return
	}
	payload, err := proto.Marshal(&pb.Command{Command: &pb.Command_Snapshot{Snapshot: &pb.MetaState{
		NextLogId: m.nextLogID,
		Logs:      slices.Collect(maps.Values(m.logs)),
		Groups:    m.groups.all(),
		Producers: slices.Collect(maps.Values(m.named)),
	}}})
	if err != nil {
		panic(err) // each string was encoded before, in its command
	}
	if lsn, err := m.write(payload); err == nil {
		m.log.TruncateFront(lsn)
	}
	m.countFromSnapshot(len(payload))
}

// checkEpoch refuses a named producer that is not the newest of its name.
func (m *meta) checkEpoch(ref entry.Producer) error {
	stored, named := m.epochs.Load(ref.ID)
	if !named {
		return nil
	}
	if epoch := stored.(uint32); ref.Epoch < epoch {
		return fenced(ref, epoch)
	} else if ref.Epoch > epoch {
		return reason.New(reason.Invalid, "the producer has epoch %d, but the server has only given out %d", ref.Epoch, epoch)
	}
	return nil
}

// InitProducer returns the id and the epoch of a new producer. Ids are random and below 2^63, so a
// producer without a name costs no write.
//
// With a name, the id is always the same, and the epoch rises durably. From then on, appends with an
// earlier epoch fail with Fenced. A server keeps up to 10,000 names, for ever.
func (e *Engine) InitProducer(name string) (entry.Producer, error) {
	p := &pb.NamedProducer{Name: name}
	for p.Id == 0 {
		var random [8]byte
		rand.Read(random[:])
		p.Id = binary.LittleEndian.Uint64(random[:]) >> 1
	}
	if name == "" {
		return entry.Producer{ID: p.Id}, nil
	} else if len(name) > maxProducerName {
		return entry.Producer{}, reason.New(reason.Invalid, "the producer's name has %d bytes, and the limit is %d", len(name), maxProducerName)
	}

	e.admin.Lock()
	defer e.admin.Unlock()
	switch old := e.meta.named[name]; {
	case old == nil && len(e.meta.named) >= maxNamedProducers:
		return entry.Producer{}, reason.New(reason.TooLarge, "the server has %d named producers, which is its limit", maxNamedProducers)
	case old.GetEpoch() == math.MaxUint32:
		return entry.Producer{}, reason.New(reason.TooLarge, "the producer has used all its epochs: choose another name")
	case old != nil:
		p.Id, p.Epoch = old.Id, old.Epoch+1
	}
	if err := e.meta.commit(&pb.Command{Command: &pb.Command_NamedProducer{NamedProducer: p}}); err != nil {
		return entry.Producer{}, err
	}
	return entry.Producer{ID: p.Id, Epoch: p.Epoch}, nil
}

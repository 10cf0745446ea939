// Package catalog is the state of the meta log, and the rules for its changes: logs and their
// settings, consumer groups, named producers, the roster of members, and the placement
// of partitions. It does no I/O.
//
// A new kind of change needs a pb.Command, a [Plan] that checks it, and a case in State.apply.
package catalog

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

const logName = "the meta log" // in errors

// NoRaft is the commit index of a single server's meta log, which has nothing but committed commands.
const NoRaft uint64 = math.MaxUint64

var errNoCommand = fmt.Errorf("%w: it is no command", entry.ErrMalformed)

// A snapshot replaces the commands once there are snapshotEvery of them, or once they take
// snapshotEveryBytes. They must also take as many bytes as the last snapshot. This guarantees that
// the snapshots cost at most about twice the bytes of the commands.
const (
	snapshotEvery      = 1000
	snapshotEveryBytes = 4 << 20
)

// State is the state that the commands of the meta log amount to. Its methods are safe for
// concurrent use, but only one caller at a time may apply commands.
type State struct {
	groups groupTable
	epochs sync.Map    // the id of a named producer to its epoch, or to freedName; appends read it
	owners atomic.Bool // Roster.owners; appends read it

	mu sync.Mutex // guards the fields below
	Catalog
	applied  uint64 // an LSN
	snapshot struct {
		every              int // commands
		size               int // of the last one, even if its write has failed, in bytes
		commands, appended int // since then: a number, and their bytes
	}
}

// Catalog is the state of the meta log, without the groups. Its messages are replaced, never changed.
type Catalog struct {
	Logs       map[string]*pb.LogCommand
	byID       []*pb.LogCommand // the same logs. Views share it, so only its end may change in place
	partitions uint64           // of all logs
	size       int              // the sum of their sizeOf
	held       struct{ partitions, size, names share.Ledger }
	nextLogID  uint64
	named      map[string]*pb.NamedProducer
	freed      []uint64   // see pb.MetaState
	Version    uint64     // see pb.MetaState
	Roster     *pb.Roster // nil on a single server
	Placed     bool       // see pb.MetaState
}

// A Plan checks a change against the catalog, and returns its command. It does no I/O. A nil
// command means that there is nothing to do.
type Plan func(*Catalog) (*pb.Command, error)

// New returns the state of an empty meta log. If every is above 0, it replaces snapshotEvery.
func New(every int) *State {
	m := new(State)
	m.groups.mu.byName, m.snapshot.every = map[string]*pb.GroupState{}, cmp.Or(every, snapshotEvery)
	m.restore(new(pb.MetaState))
	return m
}

// Decode returns the command in an entry of the meta log. Raft's own entries have none.
func Decode(e entry.Entry) (*pb.Command, error) {
	c := new(pb.Command)
	if e.Kind == entry.KindNoop || e.Kind == entry.KindConf {
		return nil, nil
	} else if e.Kind != entry.KindCommand || proto.Unmarshal(e.Payload, c) != nil {
		return nil, errNoCommand
	}
	return c, nil
}

// Encode returns the payload of the entry for a command.
func Encode(c *pb.Command) ([]byte, error) {
	payload, err := proto.Marshal(c)
	if err != nil {
		return nil, reason.New(reason.Invalid, "%s: %w", logName, err)
	}
	return payload, nil
}

// Replay applies the records from first up to commit, and checks the later ones. It returns the time of the last one.
func (m *State) Replay(records func(wal.LSN) iter.Seq2[wal.Record, error], first wal.LSN, commit uint64) (time int64, err error) {
	continues := uint64(first) <= m.applied+1
	for record, err := range records(first) {
		if err != nil {
			return 0, err
		}
		e, err := entry.Decode(record.Data)
		switch {
		case err != nil:
		case commit == NoRaft && e.Kind != entry.KindCommand:
			err = errNoCommand
		case uint64(record.LSN) <= commit:
			_, _, err = m.Apply(uint64(record.LSN), e)
		default:
			_, err = Decode(e)
		}
		if err != nil {
			return 0, fmt.Errorf("LSN %d: %w", record.LSN, err)
		}
		time = e.Time
	}
	if !continues && m.snapshot.size == 0 {
		return 0, fmt.Errorf("LSN %d: %w: the commands before it are missing", first, entry.ErrMalformed)
	}
	return time, m.View().Check()
}

// Apply applies the next entry. It returns its command, and reports whether that has taken effect.
//
// A command of a cluster is valid for one version of the catalog. So it does nothing if it is
// repeated, or if another command came first. The commands of a single server have no nonce.
func (m *State) Apply(lsn uint64, e entry.Entry) (c *pb.Command, taken bool, err error) {
	if c, err = Decode(e); err != nil {
		return nil, false, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied, m.snapshot.commands, m.snapshot.appended = lsn, m.snapshot.commands+1, m.snapshot.appended+e.Size()
	if c == nil || c.Nonce != 0 && c.Version != m.Version {
		return c, false, nil
	}
	switch c.Command.(type) {
	case *pb.Command_CommitOffsets, *pb.Command_DeleteOffsets, *pb.Command_SetMembership, *pb.Command_DeleteGroup:
	case *pb.Command_Snapshot:
		m.countFromSnapshot(len(e.Payload))
	default:
		if c.Nonce != 0 {
			m.Version++
		}
	}
	return c, true, m.apply(c)
}

// apply applies a command. The caller holds mu.
func (m *State) apply(command *pb.Command) error {
	switch c := command.Command.(type) {
	case *pb.Command_CreateLog:
		m.setLog(c.CreateLog)
		m.nextLogID = c.CreateLog.LogId + 1
	case *pb.Command_UpdateLog:
		m.setLog(c.UpdateLog)
	case *pb.Command_DeleteLog:
		m.dropLog(c.DeleteLog.Log)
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
	case *pb.Command_FreeNames:
		m.freeNames(c.FreeNames.Names)
	case *pb.Command_SetRoster:
		m.owners.Store(c.SetRoster.Owners)
		if m.Roster = c.SetRoster; m.Roster.Places {
			m.Version = max(m.Version, uint64(m.Roster.Incarnation)*versionsPerIncarnation)
		}
	case *pb.Command_SetPlacements:
		m.setPlacements(c.SetPlacements)
	case *pb.Command_Snapshot:
		m.restore(c.Snapshot)
	default:
		return fmt.Errorf("%w: an unknown command", entry.ErrVersion)
	}
	return nil
}

// restore replaces the whole state. The caller holds mu.
func (m *State) restore(s *pb.MetaState) {
	m.Catalog = Catalog{
		Logs: map[string]*pb.LogCommand{}, nextLogID: max(s.NextLogId, 1), named: map[string]*pb.NamedProducer{},
		freed: s.FreedIds, Version: s.Version, Roster: s.Roster, Placed: s.Placed,
	}
	for _, log := range slices.SortedFunc(slices.Values(s.Logs), func(a, b *pb.LogCommand) int { return compareID(a, b.LogId) }) {
		m.setLog(log)
	}
	m.owners.Store(s.Roster.GetOwners())
	m.restoreProducers(s)
	m.groups.restore(s.Groups)
}

// Snapshot returns the whole state, and the LSN of its last entry.
func (m *State) Snapshot() (*pb.MetaState, uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &pb.MetaState{
		NextLogId: m.nextLogID, Version: m.Version, Roster: m.Roster, FreedIds: m.freed, Placed: m.Placed,
		Logs:      slices.Clone(m.byID),
		Groups:    m.groups.all(),
		Producers: slices.Collect(maps.Values(m.named)),
	}, m.applied
}

// RandomID returns a number from 1 to 2^63-1.
func RandomID() (id uint64) {
	for id == 0 {
		var random [8]byte
		rand.Read(random[:])
		id = binary.LittleEndian.Uint64(random[:]) >> 1
	}
	return id
}

// Restore replaces the whole state by a snapshot of raft, which is an encoded pb.MetaState.
func (m *State) Restore(lsn uint64, snapshot []byte) error {
	s := new(pb.MetaState)
	if err := proto.Unmarshal(snapshot, s); err != nil {
		return fmt.Errorf("%w: the snapshot: %w", entry.ErrMalformed, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.restore(s)
	m.applied = lsn
	m.countFromSnapshot(len(snapshot))
	return nil
}

// SnapshotDue reports whether a snapshot should replace the commands. limit may lower snapshotEveryBytes.
func (m *State) SnapshotDue(limit int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.snapshot
	return (s.commands >= s.every || int64(s.appended) >= min(limit, snapshotEveryBytes)) && s.appended >= s.size
}

// NoteSnapshot counts the commands anew after a snapshot of size bytes, even if its write has failed.
func (m *State) NoteSnapshot(size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countFromSnapshot(size)
}

func (m *State) countFromSnapshot(size int) {
	m.snapshot.size, m.snapshot.commands, m.snapshot.appended = size, 0, 0
}

// Plan calls p on the present catalog, and also returns the version of that.
func (m *State) Plan(p Plan) (c *pb.Command, version uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, err = p(&m.Catalog)
	return c, m.Version, err
}

// Current returns the version of the catalog, and its roster.
func (m *State) Current() (uint64, *pb.Roster) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.Version, m.Roster
}

// AllowsOwners returns Roster.owners. It takes no lock.
func (m *State) AllowsOwners() bool { return m.owners.Load() }

// Package single is a server without a cluster. It commits by a local sync: [Server] does that for
// the meta log, and local for a partition.
package single

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Server is a single server. Its meta log needs no checkpoint, since a snapshot is a command too.
type Server struct {
	gate.Mutex // is held while the meta log changes, and during Close. Appends and reads never take it
	MetaLog    *wal.Log

	set     *logset.Set
	dir     *storage.Dir
	logs    *logset.Reconciler[partition.Managed]
	backlog backlog
	time    int64 // of the last entry of the meta log
	closed  error
	newIDs  map[uint64]bool // of the logs whose files are being made

	turns    chan struct{}  // a semaphore for the partitions that open or make their files, which takes descriptors
	starting sync.WaitGroup // of openRest

	proofs catalog.Proofs // as of the start

	byPrincipal, byLog gate.Named // see decide; they come before Mutex
	deciding           sync.WaitGroup
	closing            gate.Mutex
}

// Open locks the directory of set, replays the meta log into its catalog, and opens the logs.
func Open(set *logset.Set) (_ *Server, err error) {
	s := &Server{Mutex: gate.New(), closing: gate.New(), newIDs: map[uint64]bool{}, set: set, dir: set.Dir, logs: logset.NewReconciler[partition.Managed](set)}
	s.turns = make(chan struct{}, s.dir.Workers(math.MaxInt))
	if s.MetaLog, err = s.dir.Claim(); err != nil {
		return nil, err
	}
	s.time, err = set.Catalog.Replay(s.MetaLog.Records, s.MetaLog.FirstLSN(), catalog.NoRaft)
	if storage.ReasonOf(err) == reason.Corrupt {
		err = fmt.Errorf("%w; run tidemark verify", err)
	}
	view := set.Catalog.View()
	s.dir.Witness = set.Catalog.HadRecords
	s.proofs = set.Catalog.Proofs()
	if err = storage.Translate(storage.MetaName, err); err == nil {
		err = s.sweep(view)
	}
	if err != nil {
		s.MetaLog.Close()
		return nil, err
	}
	if err := s.openAll(s.logs.Closed(view.Logs...)); err != nil {
		s.Close() // err is the cause
		return nil, err
	}
	s.logs.Reconcile(view, nil, nil)
	s.logs.Aside = s.unlocked
	return s, nil
}

// sweep removes the directories of deleted logs. It refuses any that the meta log cannot know,
// except for the empty ones of interrupted creations.
func (s *Server) sweep(view logs.View) error {
	ids, others, err := s.dir.LogIDs()
	if err != nil {
		return err
	}
	for _, path := range others {
		s.dir.Logger.Warn("ignoring a file that is not a log", "path", path)
	}
	for _, id := range ids {
		if id >= view.NextLogID && s.dir.HasRecords(id) {
			return storage.UnknownRecords(s.dir.LogDir(id))
		}
	}
	stale, err := s.logs.Stale(view)
	for _, id := range stale {
		s.logs.Remove(id)
	}
	return err
}

// openOrBreak fails only for a missing key. With the wrong keys, no partition should take records.
func (s *Server) openOrBreak(at logs.Slot) (partition.Managed, error) {
	p := s.newLocal(at.Log, at.N)
	err := p.begin(p.open)
	if errors.Is(err, wal.ErrKey) {
		return nil, err
	}
	return p.orBroken(err), nil
}

// inTurn runs work once it has one of the turns.
func (s *Server) inTurn(work func()) {
	s.turns <- struct{}{}
	defer func() { <-s.turns }()
	work()
}

func (s *Server) Coordinator() partition.Leader {
	return partition.Leader{Peer: Alone{s.dir}.Self(), Epoch: partition.LocalTerm, Here: true}
}

// GroupWriter implements catalog.GroupLog.
func (s *Server) GroupWriter() (func(catalog.Commands) error, uint64, error) {
	return s.commitQueued, partition.LocalTerm, s.refusal()
}

func (s *Server) commitQueued(c catalog.Commands) error {
	if !c.OnlyEnd {
		return s.commit(c.Payloads)
	}
	return s.dir.Space.Ballast.Lend(storage.ForMaintenance, func() error { return s.commit(c.Payloads) })
}

func (s *Server) refusal() error {
	return cmp.Or(s.closed, storage.Failure(storage.MetaName, s.MetaLog))
}

// commit makes encoded commands durable with one append, and then applies them.
func (s *Server) commit(payloads [][]byte) error {
	first, err := s.write(payloads...)
	for i := 0; err == nil && i < len(payloads); i++ {
		_, _, err = s.set.Catalog.Apply(uint64(first)+uint64(i), s.entry(payloads[i]))
	}
	return err
}

func (s *Server) entry(payload []byte) entry.Entry {
	return entry.Entry{Header: entry.Header{Kind: entry.KindCommand, Term: partition.LocalTerm, Time: s.time}, Payload: payload}
}

// write appends encoded commands in one step, and returns the first LSN once they are durable.
func (s *Server) write(payloads ...[]byte) (wal.LSN, error) {
	s.time = max(s.time, time.Now().UnixMilli())
	var batch wal.Batch
	for _, payload := range payloads {
		e := s.entry(payload)
		e.Append(batch.Extend(e.Size())[:0])
	}
	lsn, err := s.MetaLog.AppendBatch(&batch)
	return lsn, s.translateWrite(storage.MetaName, err)
}

// translateWrite is storage.Translate for the result of a write. The health learns of a lack of space from it.
func (s *Server) translateWrite(where string, err error) error {
	if err == nil {
		return nil
	}
	err = storage.Translate(where, err)
	s.dir.Space.NoteFailure(err)
	return err
}

// Unlock first replaces the commands by a snapshot, if that is due. So the callers that have shared a
// sync do not wait for it. An error does no harm: the commands stay until the next snapshot is due.
func (s *Server) Unlock() {
	defer s.Mutex.Unlock()
	if s.closed != nil || !s.set.Catalog.SnapshotDue(math.MaxInt64) {
		return
	}
	state, _ := s.set.Catalog.Snapshot()
	payload, err := catalog.Encode(&pb.Command{Command: &pb.Command_Snapshot{Snapshot: state}})
	if err != nil {
		panic(err) // each string was encoded before, in its command
	}
	if lsn, err := s.write(payload); err == nil {
		s.MetaLog.TruncateFront(lsn)
	}
	s.set.Catalog.NoteSnapshot(len(payload))
}

func (s *Server) Err() error {
	err := cmp.Or(storage.Failure(storage.MetaName, s.MetaLog), s.dir.JournalFailure(), s.dir.CheckpointFailure())
	for _, p := range s.logs.Published() {
		err = cmp.Or(err, p.Err())
	}
	return err
}

// Release closes the partitions for a member, and leaves MetaLog open. It returns an error if one of
// them could not be opened, or if scan is set and one has damage.
func (s *Server) Release(scan bool) (err error) {
	for _, p := range s.logs.All() {
		log, failed := p.Opened()
		if failed == nil && scan {
			failed = log.Scan()
		}
		err = cmp.Or(err, failed)
	}
	return cmp.Or(err, s.logs.Close(storage.ErrStopping))
}

// Close closes all files. Further calls do nothing.
func (s *Server) Close() error {
	s.closing.Lock()
	defer s.closing.Unlock()
	s.Lock()
	defer s.Unlock()
	if s.closed != nil {
		return nil
	}
	s.closed = storage.ErrStopping
	s.unlocked(s.deciding.Wait)
	defer s.starting.Wait()
	return errors.Join(s.logs.Close(s.closed), storage.Translate(storage.MetaName, s.MetaLog.Close()))
}

// A single server has nothing to do for these calls.

func (*Server) Halt()                         {}
func (*Server) SnapshotIfDue() error          { return nil }
func (*Server) Barrier(context.Context) error { return nil }
func (*Server) Down() <-chan struct{}         { return nil }

// Alone answers the questions about the cluster of a single server, and refuses its changes.
type Alone struct{ Dir *storage.Dir }

func (a Alone) Self() *pb.Peer                                      { return &pb.Peer{Id: 1, Name: a.ClusterID(), ServerId: a.ClusterID()} }
func (a Alone) ClusterID() string                                   { return a.Dir.Identity().ServerID }
func (a Alone) Members() []*pb.Peer                                 { return []*pb.Peer{a.Self()} }
func (a Alone) LivePeers() []*pb.Peer                               { return a.Members() }
func (a Alone) InSync() []*pb.Peer                                  { return a.Members() }
func (Alone) CaughtUp() (once, lately bool)                         { return true, true }
func (Alone) Describe(_ context.Context, s *pb.Status)              { s.Replication = "none" }
func (Alone) Resign(context.Context)                                {}
func (Alone) AddMember(context.Context, *pb.AddMemberRequest) error { return ErrAlone }
func (Alone) SetRole(context.Context, string, pb.Peer_Role) error   { return ErrAlone }
func (Alone) TransferLeadership(context.Context, string) error      { return ErrAlone }
func (Alone) Promote(context.Context, *pb.PromoteRequest) ([]*pb.Loss, error) {
	return nil, ErrAlone
}

var ErrAlone = reason.New(reason.Unsupported, "this server is not in a cluster: start it with --peer-listen")

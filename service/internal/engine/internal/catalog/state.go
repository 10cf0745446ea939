package catalog

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"sync"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/wal"
)

// NoRaft is the commit index of a single server's meta log, which has nothing but committed commands.
const NoRaft uint64 = math.MaxUint64

// State is the state that the commands of the meta log amount to. Its methods are safe for
// concurrent use, but only one caller at a time may apply commands.
//
// A change is planned, then committed, and then applied. In a cluster, another member's command may be committed
// between the first two steps, and a command may be committed twice. So a command names the version of the catalog
// that its checks have seen, and takes effect only if that is still the version. Otherwise it is overtaken, and
// its member plans again. Each change of the [Catalog] raises the version.
//
// This guarantees that a command meets exactly the catalog that it was checked against. All members apply the same
// commands in the same order, so they agree on which ones are overtaken.
//
// A single server orders its changes by locks. Its commands have no nonce, always take effect, and leave the version at 0.
type State struct {
	RefusedNames share.Refusals // of producers. Only the engine knows whether it could free a name

	mu       sync.Mutex // guards the fields below, except where subjects says otherwise
	subjects *subjects
	applied  uint64 // the LSN of the last entry
	schedule snapshotSchedule
}

// New returns the state of an empty meta log. If every is above 0, it replaces snapshotEvery.
func New(every int) *State {
	return &State{subjects: newSubjects(), schedule: snapshotSchedule{every: cmp.Or(every, snapshotEvery)}}
}

// Replay applies the records from first up to commit, and checks the later ones. It returns the time of the last one.
func (s *State) Replay(records func(wal.LSN) iter.Seq2[wal.Record, error], first wal.LSN, commit uint64) (int64, error) {
	var lastTime int64
	continues := uint64(first) <= s.applied+1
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
			_, _, err = s.Apply(uint64(record.LSN), e)
		default:
			_, err = Decode(e)
		}
		if err != nil {
			return 0, fmt.Errorf("LSN %d: %w", record.LSN, err)
		}
		lastTime = e.Time
	}
	if !continues && s.schedule.lastSize == 0 { // no snapshot has replaced them
		return 0, fmt.Errorf("LSN %d: %w: the commands before it are missing", first, entry.ErrMalformed)
	}
	return lastTime, s.View().Check()
}

// Apply applies the next entry. It returns its command, and reports whether that has taken effect.
func (s *State) Apply(lsn uint64, e entry.Entry) (c *pb.Command, taken bool, err error) {
	c, err = Decode(e)
	if err != nil {
		return nil, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applied = lsn
	s.schedule.noteEntry(e.Size())
	if c == nil {
		return nil, false, nil
	}
	if c.Nonce != 0 {
		if c.Version != s.subjects.catalog.Version {
			return c, false, nil
		}
		if raisesVersion(c) {
			s.subjects.catalog.Version++
		}
	}
	if c.GetSnapshot() != nil {
		s.schedule.noteSnapshot(len(e.Payload))
	}
	return c, true, s.subjects.apply(c)
}

// Plan calls p on the present catalog, and also returns the version of that.
func (s *State) Plan(p Plan) (c *pb.Command, version uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, err = p(&s.subjects.catalog)
	return c, s.subjects.catalog.Version, err
}

// Current returns the version of the catalog, and its roster.
func (s *State) Current() (uint64, *pb.Roster) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subjects.catalog.Version, s.subjects.catalog.Roster
}

// View returns the logs as they are now.
func (s *State) View() logs.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subjects.catalog.Logs.View(s.subjects.catalog.Version)
}

// Find returns the log with that name, or nil.
func (s *State) Find(name string) *pb.LogCommand {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subjects.catalog.Logs.Find(name)
}

// ProducerNames returns all names. noteAppends sets the time of the last append for each id in its map.
// It visits all partitions, so it runs without the lock.
func (s *State) ProducerNames(noteAppends func(map[uint64]int64)) []producers.Name {
	s.mu.Lock()
	all := s.subjects.catalog.Producers.All()
	s.mu.Unlock()
	return producers.Describe(all, noteAppends)
}

// Groups returns the consumer groups, for reading. Change them through a [Queue].
func (s *State) Groups() *consumers.Table { return s.subjects.groups }

// Transactors returns the transactional ids, for reading. Change them through a [Queue].
func (s *State) Transactors() *transactors.Table { return s.subjects.transactors }

// Epochs returns the epochs of the named producers.
func (s *State) Epochs() *producers.Epochs { return s.subjects.epochs }

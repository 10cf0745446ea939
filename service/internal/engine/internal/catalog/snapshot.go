package catalog

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// Snapshot returns the whole state, and the LSN of its last entry.
func (s *State) Snapshot() (*pb.MetaState, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.subjects.save(), s.applied
}

// Restore replaces the whole state by a snapshot of raft, which is an encoded pb.MetaState.
func (s *State) Restore(lsn uint64, snapshot []byte) error {
	decoded := new(pb.MetaState)
	if err := proto.Unmarshal(snapshot, decoded); err != nil {
		return fmt.Errorf("%w: the snapshot: %w", entry.ErrMalformed, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subjects.restore(decoded)
	s.applied = lsn
	s.schedule.noteSnapshot(len(snapshot))
	return nil
}

// SnapshotDue reports whether a snapshot should replace the commands. limit may lower snapshotEveryBytes.
func (s *State) SnapshotDue(limit int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.schedule.isDue(limit)
}

// NoteSnapshot counts the commands anew after a snapshot of size bytes, even if its write has failed.
func (s *State) NoteSnapshot(size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.schedule.noteSnapshot(size)
}

// A snapshot replaces the commands once there are snapshotEvery of them, or once they take
// snapshotEveryBytes. They must also take as many bytes as the last snapshot. This guarantees that
// the snapshots cost at most about twice the bytes of the commands.
const (
	snapshotEvery      = 1000
	snapshotEveryBytes = 4 << 20
)

// A snapshotSchedule counts the entries since the last snapshot.
type snapshotSchedule struct {
	every    int // entries
	lastSize int // of the last snapshot, in bytes, even if its write has failed

	entries int
	bytes   int
}

func (s *snapshotSchedule) noteEntry(size int) {
	s.entries++
	s.bytes += size
}

func (s *snapshotSchedule) noteSnapshot(size int) {
	s.lastSize = size
	s.entries = 0
	s.bytes = 0
}

func (s *snapshotSchedule) isDue(limit int64) bool {
	many := s.entries >= s.every || int64(s.bytes) >= min(limit, snapshotEveryBytes)
	return many && s.bytes >= s.lastSize
}

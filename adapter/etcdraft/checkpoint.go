package etcdraft

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// Checkpoint copies the storage to dir, where [Open] opens it: the log, and the snapshot file that
// its meta names. The storage stays in use meanwhile. The copy has every save that returned before
// the call, and ends with entry last. It is verified and durable when Checkpoint returns.
//
// If dir has an earlier checkpoint, Checkpoint brings it up to date. After an error dir has the
// earlier one, with its snapshot. The errors are those of [wal.Log.Checkpoint]. If the snapshot is
// damaged or missing, the error is [wal.ErrCorrupt].
//
// A node must not go on from a copy under its old id: it would forget votes and entries.
//
// A storage of [Groups] returns [ErrInvalid]: call [Groups.Checkpoint].
func (s *Storage) Checkpoint(dir string) (last uint64, err error) {
	if s.snapshots.group != 0 {
		return 0, invalid("Checkpoint of one group among others: call Groups.Checkpoint")
	}
	lsn, err := s.log.CheckpointWith(dir, wal.Sidecar{Named: namedSnapshot, Is: snapshotName.MatchString, Verify: verifySnapshot})
	if err != nil {
		return 0, fmt.Errorf("etcdraft: %w", err)
	}
	return uint64(lsn), nil
}

// namedSnapshot returns the name of the snapshot file that meta names.
func namedSnapshot(meta []byte) (name string, ok bool) {
	st, err := decodeState(meta)
	return snapshots{}.path(st.snapshot), err == nil && st.snapshot != 0
}

// verifySnapshot checks that r has the snapshot file with that name.
func verifySnapshot(name string, r io.Reader) error {
	_, digits, _ := strings.Cut(name, "-")
	index, err := strconv.ParseUint(digits, 10, 64)
	if err == nil {
		_, _, _, err = snapshots{fs: openFile{content: r}}.readStored(index)
	}
	return err
}

// openFile is a file system in which [snapshots.readStored] finds a file that is open already.
type openFile struct {
	files.FS
	content io.Reader
}

func (f openFile) ReadFile(string) ([]byte, error) { return io.ReadAll(f.content) }

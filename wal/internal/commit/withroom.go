package commit

import "github.com/tidemark/tidemark/wal/internal/tail"

// WithRoom calls f, which needs space beside the log. If the disk is full, WithRoom deletes the files that the
// log has dropped or keeps for reuse, and calls f again. Appends wait meanwhile.
func (l *Line) WithRoom(f func() error) error {
	return l.lead(func(*tail.Tail) error { return l.supply.WithRoom(f) })
}

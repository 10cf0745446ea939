package recovery

import (
	"io"

	"github.com/tidemark/tidemark/segment"
)

// Overtaken returns a *segment.CorruptError if the writer has gone on after the bytes at which the scan
// of t has stopped. Otherwise it returns nil, also if the file cannot be read.
//
// The scan alone cannot tell damage from the end of a live log. Damage may be zeros, and under SyncNone
// no watermark covers it. But a writer writes its groups in order, and a power loss would end the reader
// too. So a new group after the end proves damage.
//
// file is the segment, and has size bytes. If a crash had left groups after the end before the reader
// came, leftover is their last LSN. Otherwise it is 0. goOn must call [LiveTail.GoOn], and report
// whether that has succeeded.
func (t *LiveTail) Overtaken(file io.ReaderAt, size int64, leftover LSN, goOn func() bool) error {
	x := t.X
	found, err := new(segment.Scanner).Claims(&segment.File{ReaderAt: file, Header: t.Header}, x+8, size)
	if err != nil || found.Headers == 0 {
		return nil
	}
	if leftover != 0 && found.Last <= leftover && !wasDurable(x, found.Durable) {
		return nil
	}
	// The writer wrote the bytes at x before the group that was found, but perhaps after the last scan.
	scanned := goOn()
	if !scanned || t.X != x {
		return nil
	}
	return &segment.CorruptError{Path: t.Path, Offset: x, LSN: t.EndLSN + 1, ValidBeyond: true,
		Reason: "the writer has gone on after bytes that do not verify"}
}

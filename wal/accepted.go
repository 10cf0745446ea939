package wal

import (
	"errors"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// ReadAccepted is [Log.Read] for any record that the log has accepted, durable or not. It finds a record
// as soon as [Log.AppendAsync] has returned, as an undo needs. It starts no sync, and waits for none. A
// crash or a full disk may still lose the record.
//
// ReadAccepted sees the log as it will be if all accepted appends succeed. So a truncation at the back,
// or a reset, counts before it is durable. In a read-only log, ReadAccepted is the same as Read.
//
// The errors are those of Read. [ErrNotFound] says that no accepted record has that LSN: it was not
// appended, was truncated, or was lost. A log that has failed returns [ErrFailed] for an LSN above
// LastLSN(). If the failure has interrupted a truncation at the back, it does so for every LSN.
func (l *Log) ReadAccepted(lsn LSN, dst []byte) ([]byte, error) {
	if l.line == nil {
		return l.Read(lsn, dst)
	}
	var tried *chain.Segment
	var failed error
	for {
		data, at, err := l.line.Find(lsn, dst)
		switch {
		case err != nil:
			return dst, err
		case at.Copied && l.codec == nil:
			return data, nil
		case at.Copied:
			return l.decodeInto(data, len(dst), at.Codec)
		case at.Segment == nil:
			return l.Read(lsn, dst)
		case at.Segment == tried: // no truncation explains the error
			return dst, withNext(failed, lsn+1)
		}
		tried = at.Segment
		data, failed = l.readWritten(at, lsn, dst)
		if failed == nil {
			return data, nil
		}
	}
}

// readWritten reads a record that is in a file, and not visible.
func (l *Log) readWritten(at commit.Found, lsn LSN, dst []byte) ([]byte, error) {
	x, err := at.Segment.Index()
	if err != nil {
		return dst, err
	}
	rd := readers.Get().(*segment.Reader)
	defer readers.Put(rd)
	data, err := rd.Read(&at.Segment.File, x, lsn, at.End, dst)
	if errors.Is(err, segment.ErrNoRecord) {
		return dst, at.Segment.Lacks(lsn)
	}
	if err != nil || l.codec == nil {
		return data, err
	}
	data, err = l.decodeInto(data, len(dst), rd.Frame().Codec)
	return data, codec.At(err, at.Segment.Path, rd.Frame().Off, lsn)
}

package engine

import (
	"context"
	"errors"
	"syscall"

	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// translate gives an error of package wal or entry its reason. where names the log.
func translate(where string, err error) error {
	if err == nil || reason.Of(err) != reason.None {
		return err
	}
	e := reason.New(reasonOf(err), "%s: %w", where, err)
	if damage, ok := errors.AsType[*wal.CorruptError](err); ok {
		e.Info.Lsn, e.Info.Path = uint64(damage.LSN), reason.Text(damage.Path)
	}
	return e
}

func reasonOf(err error) reason.Reason {
	switch {
	case errors.Is(err, wal.ErrUnknownOutcome), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return reason.UnknownOutcome
	case errors.Is(err, wal.ErrFailed):
		return reason.Failed
	case errors.Is(err, wal.ErrNoSpace), errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return reason.NoSpace
	case errors.Is(err, wal.ErrCorrupt), errors.Is(err, entry.ErrMalformed):
		return reason.Corrupt
	case errors.Is(err, wal.ErrVersion), errors.Is(err, entry.ErrVersion):
		return reason.Unsupported
	case errors.Is(err, wal.ErrClosed):
		return reason.Stopping
	}
	return reason.Failed
}

// failure returns the error of a write-ahead log that takes no appends until it is opened again.
func failure(where string, log *wal.Log) error {
	if err := log.Err(); errors.Is(err, wal.ErrFailed) {
		return reason.New(reason.Failed, "%s takes no appends until the server is restarted: %w", where, err)
	}
	return nil
}

func outOfRange(where string, offset uint64, b Bounds) error {
	var e *reason.Error
	switch {
	case offset < b.Start:
		e = reason.New(reason.Trimmed, "%s: offset %d is trimmed; the log starts at %d", where, offset, b.Start)
	case offset > b.HighWatermark:
		e = reason.New(reason.BeyondEnd, "%s: offset %d is beyond the end, %d", where, offset, b.HighWatermark)
	default:
		return nil
	}
	e.Info.StartOffset, e.Info.HighWatermark = b.Start, b.HighWatermark
	return e
}

var errStopping = reason.New(reason.Stopping, "the server is stopping")

package client

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/reason"
)

// This file keeps a caller from taking one partition for its log, or one log for another.

var errNoName = reason.New(reason.Invalid, `the name of the log is empty; the default log has the name "default"`)

// checkCount returns an error if the caller must name one of that many partitions.
func (l *Log) checkCount(partitions uint32) error {
	if l.named || partitions <= 1 {
		return nil
	}
	return reason.New(reason.Invalid, "log %s has %d partitions: %w", l.name, partitions, ErrSeveralPartitions)
}

// checkSole is checkCount with the present number. It leaves a missing log to the call that follows.
func (l *Log) checkSole(ctx context.Context) error {
	_, err := l.countUnlessNamed(ctx)
	return err
}

// countUnlessNamed is checkSole, and returns the number if it has learnt it. Otherwise it returns 0.
func (l *Log) countUnlessNamed(ctx context.Context) (uint32, error) {
	if l.named && l.name != "" {
		return 0, nil
	}
	info, err := l.client.Log(l.name).Info(ctx)
	if err != nil && reason.Of(err) != reason.NoSuchLog {
		return 0, err
	}
	partitions := uint32(len(info.GetPartitions()))
	return partitions, l.checkCount(partitions)
}

// checkAppend refuses a key without a partition, because clients differ in how they map keys to partitions.
// It asks the server once. After that, the answers to appends tell the writer if the log has grown.
func (l *Log) checkAppend(ctx context.Context, records []*Record) error {
	if l.name == "" {
		return errNoName
	}
	if l.named || !slices.ContainsFunc(records, func(r *Record) bool { return r.GetKey() != nil }) || l.writer().sole.Load() {
		return nil
	}
	partitions, err := l.countUnlessNamed(ctx)
	l.writer().sole.Store(partitions == 1)
	return err
}

// seenID is the id of the log that a Log has read last, or nil.
type seenID = atomic.Pointer[string]

// place is where the last page of a partition has ended.
type place struct {
	id   string
	next uint64
}

// idAt returns the id that a reader at offset expects, or "" for any. A new Log has read nothing.
// But if it goes on where the client's last page has ended, it expects the log of that page.
func (l *Log) idAt(offset uint64) string {
	if offset == 0 {
		l.seen.Store(new(""))
	}
	if id := l.seen.Load(); id != nil {
		return *id
	}
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	if last := l.client.mu.places[l.partition]; last.next == offset {
		return last.id
	}
	return ""
}

// accept checks that a page is from the log with that id, and that it is all that the caller has asked for. It then notes the page.
func (l *Log) accept(page *Page, id string) error {
	if id != "" && page.LogId != id {
		return reason.New(reason.NoSuchLog, "log %s was replaced by another log of that name; to read the new one, start at offset 0", l.name)
	}
	if err := l.checkCount(page.GetPartitions()); err != nil {
		return err
	}
	l.seen.Store(new(page.LogId))
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	l.client.mu.places[l.partition] = place{page.LogId, page.NextOffset}
	return nil
}

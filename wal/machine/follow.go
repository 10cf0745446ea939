package machine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file lets a read-only machine follow its writer.

const (
	pollEvery    = 20 * time.Millisecond // while a follower waits for a sync of the writer
	loadAttempts = 100
)

func (m *Machine[S, R]) beginFollowing() error {
	ctx, cancel := context.WithCancel(context.Background())
	m.unfollow = cancel
	if err := m.reload(ctx); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spawn(func() {
		err := isolated(func() error { return m.follow(ctx) })
		if ctx.Err() != nil {
			return
		}
		m.view.Lock()
		defer m.view.Unlock()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.stop(m.withRemedy(err))
		m.view.err = m.mu.failed
	})
	return nil
}

// follow returns only with an error.
func (m *Machine[S, R]) follow(ctx context.Context) error {
	for {
		if err := m.applyNewRecords(ctx); !isOvertaken(err) && !m.maySkip(err) {
			return err
		}
		if err := m.reload(ctx); err != nil {
			return err
		}
	}
}

// isOvertaken reports whether err says that the writer, or a restore, has dropped records that the follower needs or has read.
func isOvertaken(err error) bool {
	return errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrRewound) || errors.Is(err, wal.ErrNotFound)
}

// maySkip reports whether err is about a record that cannot be read now, and a newer snapshot covers it.
func (m *core) maySkip(err error) bool {
	if !errors.Is(err, wal.ErrUnreadable) && !errors.Is(err, wal.ErrKey) {
		return false
	}
	root, err := machinefmt.ParseRoot(m.log.Meta())
	return err == nil && root.Covered >= m.mu.next // only this goroutine changes it
}

// reload loads a new state. Views see the old one until the new one is whole.
func (m *Machine[S, R]) reload(ctx context.Context) error {
	for attempt := 1; ctx.Err() == nil; attempt++ {
		root := m.log.Meta()
		state, p, err := m.load()
		err = cmp.Or(m.hiddenEnd(), err) // it may explain an old state, a gap or a missing root
		switch {
		case err == nil:
			m.swap(state, p)
			return nil
		case !isOvertaken(err) && bytes.Equal(root, m.log.Meta()):
			return err
		case attempt == loadAttempts:
			return fmt.Errorf("the writer saves faster than a follower loads, so raise its SaveAfter: %w", err)
		}
	}
	return ctx.Err()
}

// hiddenEnd returns the error for a bad sector that may hide newer changes from a follower, or nil.
func (m *core) hiddenEnd() error {
	if err := m.log.Err(); errors.Is(err, wal.ErrUnreadable) {
		return err
	}
	return nil
}

func (m *Machine[S, R]) swap(state S, p progress) {
	p.next = min(p.next, p.lastNeeded()+1) // the writer may drop the surplus before the next read
	m.view.Lock()
	defer m.view.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = state
	m.mu.progress = p
}

// applyNewRecords applies each batch once it is durable. It returns only with an error.
func (m *Machine[S, R]) applyNewRecords(ctx context.Context) error {
	next := m.mu.next // only this goroutine changes it
	from := next
	if first, _ := m.log.Bounds(); first < next {
		from-- // a reader notices a restore only if it has read a record
	}
	if m.opts.ShowUnsynced {
		ctx = inner.ShowUnsynced(ctx)
	}
	var batch []wal.Record
	for r, err := range m.log.Follow(ctx, from) {
		if err != nil {
			return err
		}
		if r.LSN < next {
			continue
		}
		if r.More {
			r.Data = bytes.Clone(r.Data)
		}
		batch = append(batch, r)
		if r.More {
			continue
		}
		if err := m.applyBatch(batch); err != nil {
			return err
		}
		clear(batch)
		batch = batch[:0]
	}
	return wal.ErrClosed
}

func (m *Machine[S, R]) applyBatch(batch []wal.Record) error {
	m.view.Lock()
	defer m.view.Unlock()
	p := m.mu.progress // only this goroutine changes it
	m.view.err = m.applyStored(m.state, &p, batch[len(batch)-1].LSN, func(yield func(wal.Record, error) bool) {
		for _, r := range batch {
			if !yield(r, nil) {
				return
			}
		}
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.progress = p
	return m.view.err
}

// catchUp waits until the follower has all records that the log has now.
func (m *Machine[S, R]) catchUp(ctx context.Context) error {
	if err := m.Err(); err != nil {
		return err
	}
	var target wal.LSN
	err := m.detached.Do(ctx, func() (err error) {
		target, err = m.findTarget(ctx)
		return err
	})
	if err != nil {
		return err
	}
	err = m.detached.Do(ctx, func() error {
		for m.Err() == nil && !m.hasReached(target) {
			if err := sleep(ctx, pollEvery); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: the follower lacks LSN %d; if the writer has died, see Options.ShowUnsynced", err, target)
	}
	return m.Err()
}

// findTarget returns the newest record of the log that the writer cannot drop.
func (m *Machine[S, R]) findTarget(ctx context.Context) (wal.LSN, error) {
	if err := inner.Of(m.log.files()).RefreshPatiently(); err != nil {
		return 0, err
	}
	_, target := m.log.Bounds()
	for target > m.Stats().Applied && ctx.Err() == nil && m.mayBeDropped(target) {
		target--
	}
	return target, nil
}

// hasReached reports whether the state has the records up to target. A restore may have ended the log earlier.
func (m *Machine[S, R]) hasReached(target wal.LSN) bool {
	applied := m.Stats().Applied
	_, last := m.log.Bounds()
	return min(target, last) <= applied && applied <= last
}

// mayBeDropped reports whether record lsn is a chunk, or is gone from the end of the log.
func (m *core) mayBeDropped(lsn wal.LSN) bool {
	stored, err := m.log.Read(lsn, nil)
	if err != nil {
		return errors.Is(err, wal.ErrNotFound)
	}
	record, err := machinefmt.ParseRecord(stored)
	return err == nil && record.IsChunk
}

// durableLSN returns the LSN of the last record that the state may have.
func (m *core) durableLSN() wal.LSN {
	if m.opts.ShowUnsynced || !m.opts.Log.ReadOnly {
		return math.MaxUint64
	}
	return m.log.DurableLSN()
}

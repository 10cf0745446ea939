// Package client serves one component of the collector from a store. It adds the lock, the regular sync,
// and the rules that keep the collector's persistent queue from losing items.
package client

import (
	"errors"
	"sync"
	"time"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
)

// syncEvery leaves half of the promised second for the sync itself.
const syncEvery = 500 * time.Millisecond

// ErrClosed is the error of a call after Close.
var ErrClosed = errors.New("storage is closed")

// Client is an open store. Its methods are safe for concurrent use.
type Client struct {
	report func(error)

	mu       sync.Mutex
	store    *store.Store // nil after Close
	queue    *queue
	timer    *time.Timer
	reported health
}

// health is the problems of a client, without their texts.
type health struct {
	cannotWrite, hasSkipped bool
	unreadableFiles         int
}

// Open opens the store in dir. The client calls report when a problem begins or ends, with nil if none is left.
// report must not call the client.
func Open(dir string, opts store.Options, report func(error)) (*Client, error) {
	s, err := store.Open(dir, opts)
	if err != nil {
		return nil, err
	}
	q, err := newQueue(s)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	c := &Client{report: report, store: s, queue: q}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(syncEvery, c.tick)
	return c, nil
}

// Batch is [store.Store.Batch]. Pending changes become durable within a second.
func (c *Client) Batch(ops []store.Op) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store == nil {
		return ErrClosed
	}
	defer c.reportHealth()
	return c.queue.batch(ops)
}

// Exclusive calls use with the store, while no other call runs.
func (c *Client) Exclusive(use func(*store.Store) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store == nil {
		return ErrClosed
	}
	if c.queue.phase == starting {
		c.queue.phase = noQueue
	}
	return use(c.store)
}

// Close makes the pending changes durable, and closes the store. Further calls do nothing.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store == nil {
		return nil
	}
	c.timer.Stop()
	err := errors.Join(c.queue.sync(), c.store.Close())
	c.store = nil
	c.queue = nil
	return err
}

func (c *Client) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store == nil {
		return
	}
	_ = c.queue.sync() // Store.Err has it
	c.reportHealth()
	c.timer.Reset(syncEvery)
}

func (c *Client) reportHealth() {
	files := c.store.Unreadable()
	now := health{c.store.Err() != nil, c.queue.skipped != nil, len(files)}
	if now == c.reported {
		return
	}
	c.reported = now
	problems := []error{c.store.Err()}
	for _, u := range files {
		problems = append(problems, u)
	}
	if len(files) == 0 {
		problems = append(problems, c.queue.skipped)
	}
	c.report(errors.Join(problems...))
}

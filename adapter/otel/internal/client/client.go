// Package client serves one component of the collector from a store. It adds the lock, the regular sync,
// and the rules that keep the collector's persistent queue from losing items.
package client

import (
	"cmp"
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
	reported bool // the last report was of a problem
}

// Open opens the store in dir. The client calls report when a problem begins, and with nil when it ends.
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
	problem := cmp.Or(c.queue.skipped, c.store.Err())
	if c.reported != (problem != nil) {
		c.reported = problem != nil
		c.report(problem)
	}
}

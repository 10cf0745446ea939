package pebblewal

import (
	"context"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"github.com/tidemark/tidemark/wal"
)

// Get returns the value of the key, as [pebble.DB.Get] does. The value is valid until the caller
// closes the Closer. If the key is absent, the error is pebble.ErrNotFound itself.
func (db *DB) Get(key []byte) ([]byte, io.Closer, error) {
	return (&view{db, db.pebble}).Get(key)
}

// NewIter returns an iterator, as [pebble.DB.NewIter] does. It skips the applied key. To give it
// other options later, see [DB.IterOptions].
//
// Set an UpperBound if you can. An iterator that reaches the applied key steps over all of its
// versions in the memtables. There is about one for each sync.
func (db *DB) NewIter(o *pebble.IterOptions) (*pebble.Iterator, error) {
	return db.NewIterWithContext(context.Background(), o)
}

// NewIterWithContext is [DB.NewIter] with a context for tracing.
func (db *DB) NewIterWithContext(ctx context.Context, o *pebble.IterOptions) (*pebble.Iterator, error) {
	return (&view{db, db.pebble}).NewIterWithContext(ctx, o)
}

// IterOptions returns a copy of o, which may be nil, that also skips the applied key. Use it for
// the options of Iterator.SetOptions and Iterator.Clone, because these replace those of NewIter.
func (db *DB) IterOptions(o *pebble.IterOptions) *pebble.IterOptions {
	var c pebble.IterOptions
	if o != nil {
		c = *o
	}
	if skip := c.SkipPoint; skip != nil {
		c.SkipPoint = func(key []byte) bool { return db.isApplied(key) || skip(key) }
	} else {
		c.SkipPoint = db.isApplied
	}
	return &c
}

// NewSnapshot returns a view of the database that never changes, and the LSN of its last batch. The
// caller must close it, once no other goroutine uses it. NewSnapshot waits while Pebble applies a
// batch, and so during a write stall. The only error is wal.ErrClosed.
func (db *DB) NewSnapshot() (pebble.Reader, wal.LSN, error) {
	if err := db.enter(); err != nil {
		return nil, 0, wrap("snapshot", err)
	}
	defer db.calls.Done()
	db.feed.take()
	defer db.feed.release()
	return &view{db, db.pebble.NewSnapshot()}, db.Applied(), nil
}

// Update calls fill with an indexed batch. If fill returns nil, Update commits the batch as
// [DB.Commit] does. Otherwise it returns the error of fill, and the batch has no effect.
//
// The batch is not a transaction: other writes go on meanwhile, and its reads see them. Before fill
// returns, it must close its iterators. It must not keep the batch.
func (db *DB) Update(fill func(IndexedBatch) error, o *pebble.WriteOptions) (wal.LSN, error) {
	b := db.pebble.NewIndexedBatch()
	defer b.Close()
	if err := fill(indexed{b, &view{db, b}}); err != nil {
		return 0, err
	}
	return db.Commit(b, o)
}

// IndexedBatch collects the writes of [DB.Update]. Its reads see them on top of the database. It is
// for one goroutine at a time.
type IndexedBatch interface {
	pebble.Writer
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(o *pebble.IterOptions) (*pebble.Iterator, error)
}

// indexed hides the method Commit of a pebble.Batch, which would write around the log.
type indexed struct {
	pebble.Writer
	*view
}

// A view reads from the database, a snapshot or a batch, and hides the applied key.
type view struct {
	db   *DB
	from pebble.Reader // nil after Close
}

func (v *view) enter() error {
	if v.from == nil {
		return wal.ErrClosed
	}
	return v.db.enter()
}

func (v *view) Get(key []byte) ([]byte, io.Closer, error) {
	if err := v.enter(); err != nil {
		return nil, nil, wrap("get", err)
	}
	defer v.db.calls.Done()
	if v.db.opts.Pebble.Comparer.Equal(key, v.db.opts.AppliedKey) {
		return nil, nil, pebble.ErrNotFound
	}
	value, closer, err := v.from.Get(key)
	if err != pebble.ErrNotFound { // callers compare that one with ==
		err = wrap("get", err)
	}
	return value, closer, err
}

func (v *view) NewIter(o *pebble.IterOptions) (*pebble.Iterator, error) {
	return v.NewIterWithContext(context.Background(), o)
}

func (v *view) NewIterWithContext(ctx context.Context, o *pebble.IterOptions) (*pebble.Iterator, error) {
	if err := v.enter(); err != nil {
		return nil, wrap("iterate", err)
	}
	defer v.db.calls.Done()
	it, err := v.from.NewIterWithContext(ctx, v.db.IterOptions(o))
	return it, wrap("iterate", err)
}

func (v *view) Close() error {
	if err := v.enter(); err != nil {
		return wrap("close snapshot", err)
	}
	defer v.db.calls.Done()
	from := v.from
	v.from = nil
	return wrap("close snapshot", from.Close())
}

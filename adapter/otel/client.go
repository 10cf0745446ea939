package otel

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/collector/extension/xextension/storage"

	"github.com/tidemark/tidemark/adapter/otel/internal/client"
	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal"
)

// storageClient translates the collector's types. Only Walk checks its context, because components save their last
// checkpoint with a canceled context.
type storageClient struct {
	client *client.Client
	close  func() error
}

var _ storage.Walker = (*storageClient)(nil)

var verbs = map[storage.OpType]store.Verb{storage.Get: store.Get, storage.Set: store.Set, storage.Delete: store.Delete}

func (c *storageClient) Get(ctx context.Context, key string) ([]byte, error) {
	get := storage.GetOperation(key)
	err := c.Batch(ctx, get)
	return get.Value, err
}

func (c *storageClient) Set(ctx context.Context, key string, value []byte) error {
	return c.Batch(ctx, storage.SetOperation(key, value))
}

func (c *storageClient) Delete(ctx context.Context, key string) error {
	return c.Batch(ctx, storage.DeleteOperation(key))
}

func (c *storageClient) Batch(_ context.Context, operations ...*storage.Operation) error {
	return runBatch(c.client.Batch, operations)
}

func (c *storageClient) Walk(ctx context.Context, visit storage.WalkFunc) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return c.client.Exclusive(func(s *store.Store) error {
		var collected []*storage.Operation
		err := s.Walk(func(key string, value []byte) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			operations, err := visit(key, value)
			collected = append(collected, operations...)
			return err
		})
		if err != nil && !errors.Is(err, storage.SkipAll) {
			return err
		}
		return runBatch(s.Batch, collected)
	})
}

func (c *storageClient) Close(context.Context) error { return c.close() }

func runBatch(batch func([]store.Op) error, operations []*storage.Operation) error {
	ops := make([]store.Op, len(operations))
	for i, o := range operations {
		verb, ok := verbs[o.Type]
		if !ok {
			return errors.New("wrong operation type")
		}
		ops[i] = store.Op{Verb: verb, Key: o.Key, Value: o.Value}
	}
	err := batch(ops)
	if errors.Is(err, store.ErrLimit) || errors.Is(err, wal.ErrNoSpace) {
		return fmt.Errorf("%w: %w", storage.ErrStorageFull, err)
	}
	if err != nil {
		return err
	}
	for i, o := range operations {
		if o.Type == storage.Get {
			o.Value = ops[i].Value
		}
	}
	return nil
}

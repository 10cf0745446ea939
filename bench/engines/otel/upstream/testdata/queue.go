// Package storagetest takes the place of the collector's package of that name. Its extensions are Tidemark's.
package storagetest

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/extension/extensiontest"
	"go.opentelemetry.io/collector/extension/xextension/storage"

	"github.com/tidemark/tidemark/adapter/otel"
)

func NewMockStorageExtension(refusal error) storage.Extension {
	return NewMockStorageExtensionWithDelay(refusal, 0)
}

func NewMockStorageExtensionWithDelay(refusal error, _ time.Duration) storage.Extension {
	factory := otel.NewFactory()
	config := factory.CreateDefaultConfig().(*otel.Config)
	config.Directory = must(os.MkdirTemp("", ""))
	ours := must(factory.Create(context.Background(), extensiontest.NewNopSettings(factory.Type()), config))
	must(0, ours.Start(context.Background(), componenttest.NewNopHost()))
	return &shim{Extension: ours.(storage.Extension), refusal: refusal}
}

type shim struct {
	storage.Extension
	refusal error
	last    *MockStorageClient
}

// GetClient reopens the one store of the extension. The tests restart a queue under a new ID, and often
// leave its client open.
func (s *shim) GetClient(ctx context.Context, kind component.Kind, _ component.ID, _ string) (storage.Client, error) {
	if s.refusal != nil {
		return nil, s.refusal
	}
	if s.last != nil && !s.last.IsClosed() {
		must(0, s.last.Close(ctx))
	}
	fmt.Println("ON TIDEMARK")
	s.last = &MockStorageClient{Client: must(s.Extension.GetClient(ctx, kind, component.MustNewID("test"), ""))}
	return s.last, nil
}

type MockStorageClient struct {
	storage.Client
	closes atomic.Int32
}

func (c *MockStorageClient) Close(ctx context.Context) error {
	c.closes.Add(1)
	return c.Client.Close(ctx)
}

func (c *MockStorageClient) IsClosed() bool { return c.closes.Load() > 0 }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

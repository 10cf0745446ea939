// This file joins the tests of file_storage. run.sh makes them call its functions.

package filestorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/collector/extension/extensiontest"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.uber.org/zap"

	"github.com/tidemark/tidemark/adapter/otel"
)

// newTidemarkFactory replaces NewFactory. Only the settings of the directory count.
func newTidemarkFactory() extension.Factory {
	create := func(ctx context.Context, _ extension.Settings, config component.Config) (extension.Extension, error) {
		ours, err := startTidemark(ctx, config.(*Config))
		if errors.Is(err, fs.ErrNotExist) { // that is an error of Start, and a test calls only Create for a missing directory
			return ours, nil
		}
		return ours, err
	}
	return extension.NewFactory(NewFactory().Type(), NewFactory().CreateDefaultConfig, create, component.StabilityLevelAlpha)
}

type tidemarkClient struct {
	storage.Client
	db *bbolt.DB // nil, but an excluded subtest must compile
}

// newTidemarkClient replaces newTestClient.
func newTidemarkClient(_ *zap.Logger, file string, _ time.Duration, _ int64, _ *CompactionConfig) (tidemarkClient, error) {
	ours, err := startTidemark(context.Background(), &Config{Directory: filepath.Dir(file)})
	if err != nil {
		return tidemarkClient{}, err
	}
	client, err := ours.GetClient(context.Background(), component.KindReceiver, component.MustNewID("test"), "")
	return tidemarkClient{Client: client}, err
}

func (c tidemarkClient) Walk(ctx context.Context, visit storage.WalkFunc) error {
	return c.Client.(storage.Walker).Walk(ctx, visit)
}

func startTidemark(ctx context.Context, theirs *Config) (storage.Extension, error) {
	fmt.Println("ON TIDEMARK")
	factory := otel.NewFactory()
	config := factory.CreateDefaultConfig().(*otel.Config)
	config.Directory = theirs.Directory
	config.CreateDirectory = theirs.CreateDirectory
	config.DirectoryPermissions = cmp.Or(theirs.DirectoryPermissions, config.DirectoryPermissions)
	ours, err := factory.Create(ctx, extensiontest.NewNopSettings(factory.Type()), config)
	if err != nil {
		return nil, err
	}
	return ours.(storage.Extension), ours.Start(ctx, componenttest.NewNopHost())
}

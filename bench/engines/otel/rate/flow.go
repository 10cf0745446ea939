package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/open-telemetry/opentelemetry-collector-contrib/extension/storage/filestorage"

	"github.com/tidemark/tidemark/bench/engines/otel/internal/pipeline"
	"github.com/tidemark/tidemark/bench/engines/otel/internal/proc"
)

const (
	producers = 8
	itemSize  = 4096

	ours     = "tidemark_storage"
	synced   = "file_storage+fsync"
	unsynced = "file_storage"
)

var stores = []string{ours, synced, unsynced}

type result struct{ Items, Seconds, Written float64 }

// flow sends items through one store, and prints its result.
func flow() error {
	storage, err := configure(*only)
	if err != nil {
		return err
	}
	var queued sync.WaitGroup
	p, err := pipeline.Start(storage, itemSize, queued.Done)
	if err != nil {
		return err
	}

	var items atomic.Int64
	var running sync.WaitGroup
	errs := make([]error, producers)
	began := time.Now()
	for i := range producers {
		running.Go(func() {
			for errs[i] == nil && time.Since(began) < *duration {
				items.Add(1)
				queued.Add(1)
				errs[i] = p.Put()
			}
		})
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	queued.Wait()
	if err := p.Close(); err != nil {
		return err
	}
	took := time.Since(began)

	written, err := proc.Written()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result{float64(items.Load()), took.Seconds(), written})
}

func configure(store string) (pipeline.Storage, error) {
	switch store {
	case ours:
		return pipeline.Tidemark(*dir), nil
	case synced, unsynced:
		factory := filestorage.NewFactory()
		config := factory.CreateDefaultConfig().(*filestorage.Config)
		config.Directory = *dir
		config.Compaction.Directory = *dir
		config.FSync = store == synced
		return pipeline.Storage{Factory: factory, Config: config}, nil
	}
	return pipeline.Storage{}, fmt.Errorf("-store is %q, want one of %q", store, stores)
}

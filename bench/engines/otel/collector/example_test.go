package collector

// This file has the trial and the way back of docs/adapters/otel.md. It runs the collector's queue in the test's own process.

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/open-telemetry/opentelemetry-collector-contrib/extension/storage/filestorage"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/config/configoptional"
	"go.opentelemetry.io/collector/config/configretry"
	"go.opentelemetry.io/collector/config/configstorage"
	"go.opentelemetry.io/collector/exporter"
	"go.opentelemetry.io/collector/exporter/exporterhelper"
	"go.opentelemetry.io/collector/extension"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/tidemark/tidemark/adapter/otel"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// copyBack copies one client from tidemark_storage to file_storage. For example, the queue for logs of the exporter
// otlp_http has the kind component.KindExporter, the id otlp_http and the name "logs". A receiver usually has the name "".
func copyBack(ctx context.Context, tidemark, fileStorage storage.Extension, kind component.Kind, id component.ID, name string) {
	from, err := tidemark.GetClient(ctx, kind, id, name)
	check(err)
	to, err := fileStorage.GetClient(ctx, kind, id, name)
	check(err)
	isQueue, items := kind == component.KindExporter, uint64(0)
	check(from.(storage.Walker).Walk(ctx, func(key string, value []byte) ([]*storage.Operation, error) {
		if _, err := strconv.ParseUint(key, 10, 64); err == nil && isQueue {
			key = strconv.FormatUint(items, 10) // new numbers, or file_storage may skip items that were in flight
			items++
		}
		return nil, to.Set(ctx, key, value)
	}))
	if isQueue { // the queue's state is a protocol buffer, and its field 4 is the number of the next item
		check(to.Set(ctx, "qmv0", binary.LittleEndian.AppendUint64([]byte{4<<3 | 1}, items)))
	}
	check(errors.Join(from.Close(ctx), to.Close(ctx)))
}

func openTidemark(ctx context.Context, dir string, importFrom storage.Extension) storage.Extension {
	config := otel.NewFactory().CreateDefaultConfig().(*otel.Config)
	config.Directory = dir // also set Encryption, if the collector has it
	if importFrom != nil {
		config.ImportFrom = &storageID
	}
	return startStorage(ctx, otel.NewFactory(), config, extensions{storageID: importFrom})
}

func openFileStorage(ctx context.Context, dir string) storage.Extension {
	config := filestorage.NewFactory().CreateDefaultConfig().(*filestorage.Config)
	config.Directory, config.FSync = dir, true
	return startStorage(ctx, filestorage.NewFactory(), config, nil)
}

func startStorage(ctx context.Context, factory extension.Factory, config component.Config, others extensions) storage.Extension {
	settings := extension.Settings{ID: component.NewID(factory.Type()), TelemetrySettings: componenttest.NewNopTelemetrySettings()}
	e, err := factory.Create(ctx, settings, config)
	check(err)
	check(e.Start(ctx, others))
	return e.(storage.Extension)
}

type extensions map[component.ID]component.Component

func (e extensions) GetExtensions() map[component.ID]component.Component { return e }

var storageID, exporterID, receiverID = component.MustNewID("storage"), component.MustNewID("otlp_http"), component.MustNewID("filelog")

// consumers is so high that tidemark_storage leaves the items in flight out of the queue's state.
const consumers = 40

// runQueue starts a queue on s, adds items, and waits until it is idle. The backend takes the items that it accepts,
// and the others stay in the queue. The caller must be in a bubble of synctest, and shut the exporter down.
func runQueue(ctx context.Context, s storage.Extension, items []int64, accepts func(item int64) bool) (e exporter.Logs, sent []int64) {
	var mu sync.Mutex
	push := func(_ context.Context, logs plog.Logs) error {
		mu.Lock()
		defer mu.Unlock()
		item := logs.ResourceLogs().At(0).ScopeLogs().At(0).LogRecords().At(0).Body().Int()
		if !accepts(item) {
			return errors.New("try again")
		}
		sent = append(sent, item)
		return nil
	}
	queue := exporterhelper.NewDefaultQueueConfig()
	queue.StorageID, queue.NumConsumers = configoptional.Some(configstorage.ID(storageID)), consumers
	e, err := exporterhelper.NewLogs(ctx, exporter.Settings{ID: exporterID, TelemetrySettings: componenttest.NewNopTelemetrySettings()},
		&queue, push, exporterhelper.WithQueue(configoptional.Some(queue)), exporterhelper.WithRetry(configretry.NewDefaultBackOffConfig()))
	check(err)
	check(e.Start(ctx, extensions{storageID: s}))
	for _, item := range items {
		logs := plog.NewLogs()
		logs.ResourceLogs().AppendEmpty().ScopeLogs().AppendEmpty().LogRecords().AppendEmpty().Body().SetInt(item)
		check(e.ConsumeLogs(ctx, logs))
	}
	synctest.Wait()
	return e, sent
}

// requireBacklog checks that the queue on s sends exactly the backlog, and one new item.
func requireBacklog(t *testing.T, s storage.Extension, backlog []int64) {
	t.Helper()
	e, sent := runQueue(t.Context(), s, []int64{-1}, func(int64) bool { return true })
	require.NoError(t, e.Shutdown(t.Context()))
	require.ElementsMatch(t, append([]int64{-1}, backlog...), sent)
}

func upTo(n int64) (items []int64) {
	for item := range n {
		items = append(items, item)
	}
	return items
}

func never(int64) bool { return false }

func TestTrialOnACopyLeavesTheBacklogOfFileStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, home, trial := t.Context(), t.TempDir(), t.TempDir()
		e, _ := runQueue(ctx, openFileStorage(ctx, home), upTo(60), never)
		require.NoError(t, e.Shutdown(ctx))

		require.NoError(t, os.CopyFS(trial, os.DirFS(home)))
		requireBacklog(t, openTidemark(ctx, trial, openFileStorage(ctx, trial)), upTo(60))
		requireBacklog(t, openFileStorage(ctx, home), upTo(60))
	})
}

func TestWayBackKeepsTheBacklog(t *testing.T) {
	for _, backlog := range []int64{0, 5, consumers + 20} {
		for _, killed := range []bool{false, true} {
			t.Run(fmt.Sprint(backlog, " items, killed ", killed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ctx, dir := t.Context(), t.TempDir()
					tidemark := openTidemark(ctx, dir, nil)
					e, _ := runQueue(ctx, tidemark, upTo(3), func(int64) bool { return true }) // the keys no longer begin with 0
					require.NoError(t, e.Shutdown(ctx))
					e, _ = runQueue(ctx, tidemark, upTo(backlog), never)
					if killed {
						image := t.TempDir()
						require.NoError(t, os.CopyFS(image, os.DirFS(dir)))
						dir = image
					}
					require.NoError(t, e.Shutdown(ctx))

					fileStorage := openFileStorage(ctx, t.TempDir())
					copyBack(ctx, openTidemark(ctx, dir, nil), fileStorage, component.KindExporter, exporterID, "logs")
					requireBacklog(t, fileStorage, upTo(backlog))
				})
			})
		}
	}
}

func TestWayBackKeepsTheCheckpointsOfAReceiver(t *testing.T) {
	ctx, want := t.Context(), map[string]string{"knownFiles": "offset 7", "12": "a number as a key"}
	tidemark, fileStorage := openTidemark(ctx, t.TempDir(), nil), openFileStorage(ctx, t.TempDir())
	client, err := tidemark.GetClient(ctx, component.KindReceiver, receiverID, "")
	require.NoError(t, err)
	for key, value := range want {
		require.NoError(t, client.Set(ctx, key, []byte(value)))
	}
	require.NoError(t, client.Close(ctx))

	copyBack(ctx, tidemark, fileStorage, component.KindReceiver, receiverID, "")
	client, err = fileStorage.GetClient(ctx, component.KindReceiver, receiverID, "")
	require.NoError(t, err)
	for key, value := range want {
		got, err := client.Get(ctx, key)
		require.NoError(t, err)
		require.Equal(t, value, string(got))
	}
	require.NoError(t, errors.Join(client.Set(ctx, "knownFiles", []byte("offset 8")), client.Close(ctx)))
}

package otel

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/extension/xextension/storage"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestValidateNamesTheSetting(t *testing.T) {
	for want, spoil := range map[string]func(*Config){
		"directory is not set":            func(c *Config) { c.Directory = "" },
		"set create_directory":            func(c *Config) { c.Directory = "missing" },
		"go.mod is not a directory":       func(c *Config) { c.Directory = "go.mod" },
		`directory_permissions is "1777"`: func(c *Config) { c.DirectoryPermissions = "1777" },
		"max_size is -1":                  func(c *Config) { c.MaxSize = -1 },
		`compression is "gzip"`:           func(c *Config) { c.Compression = "gzip" },
		"no key_file":                     func(c *Config) { c.Encryption.AcceptPlain = true },
	} {
		c := NewFactory().CreateDefaultConfig().(*Config)
		c.Directory = t.TempDir()
		require.NoError(t, c.Validate())
		spoil(c)
		require.ErrorContains(t, c.Validate(), want)
	}
}

// The bubble fails the test if a goroutine is left.
func TestLifeCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{Directory: filepath.Join(t.TempDir(), "a", "b"), CreateDirectory: true}
		require.NoError(t, newExtension(t, config).Shutdown(ctx))
		require.NoDirExists(t, config.Directory)

		e := newExtension(t, config)
		require.NoError(t, e.Start(ctx, new(host)))
		c := clientOf(t, e)
		_, err := tryClient(e)
		require.ErrorIs(t, err, wal.ErrLocked)
		_, err = tryClient(newExtension(t, config))
		require.ErrorIs(t, err, wal.ErrLocked)
		require.NoError(t, c.Set(ctx, "offset", []byte("7")))

		require.NoError(t, e.Shutdown(ctx))
		require.ErrorContains(t, c.Delete(ctx, "offset"), "closed")
		require.NoError(t, c.Close(ctx))
		_, err = tryClient(e)
		require.ErrorContains(t, err, "closed")

		e = newExtension(t, config)
		require.Equal(t, map[string]string{"offset": "7"}, content(t, e))
		require.NoError(t, os.RemoveAll(config.Directory))
		_, err = tryClient(e)
		require.ErrorIs(t, err, fs.ErrNotExist)
	})
}

func TestNewDirectoryIsDurable(t *testing.T) {
	d := waltest.New(512)
	require.NoError(t, makeDurably(d, filepath.Join("a", "b"), 0o750))
	_, err := d.State().Oldest().Disk().Stat("a/b")
	require.NoError(t, err)
}

func TestOwnersGetSafeAndDistinctDirectories(t *testing.T) {
	long := strings.Repeat("é", 300)
	seen := map[string]bool{}
	for _, id := range []string{"", "a", "A", "a_b", "a/b", "../..", long, long + "x"} {
		for _, name := range []string{"", "a", "b", "*:\\"} {
			dir := owner{component.KindReceiver, component.MustNewIDWithName("nop", id), name}.directory()
			require.Regexp(t, `^receiver_[\w.-]{1,100}$`, dir)
			require.NotContains(t, seen, strings.ToLower(dir))
			seen[strings.ToLower(dir)] = true
		}
	}
}

func TestWalkAppliesItsOperationsUnlessItFails(t *testing.T) {
	for outcome, left := range map[error]int{nil: 0, storage.SkipAll: 2, fs.ErrInvalid: 3} {
		e := newExtension(t, Config{Directory: t.TempDir()})
		fill(t, e, "a", "", "1", "x", "2", "y")
		c := clientOf(t, e)
		err := c.(storage.Walker).Walk(ctx, func(key string, _ []byte) ([]*storage.Operation, error) {
			return []*storage.Operation{storage.DeleteOperation(key)}, outcome
		})
		require.Equal(t, left == 3, err != nil)
		require.NoError(t, c.Close(ctx))
		require.Len(t, content(t, e), left)
	}
}

func TestCodecCanChangeAndAWrongKeyIsRefused(t *testing.T) {
	text := strings.Repeat("secret", 100)
	config := Config{Directory: t.TempDir(), Compression: "zstd"}
	fill(t, newExtension(t, config), "0", text)
	_, data := firstSegment(t, config)
	require.NotContains(t, string(data), text)

	config.Compression = "none"
	config.Encryption.KeyFile = keyFile(t, "1")
	_, err := tryClient(newExtension(t, config))
	require.ErrorContains(t, err, "accept_plain")
	config.Encryption.AcceptPlain = true
	fill(t, newExtension(t, config), "1", text)

	for _, path := range []string{"", keyFile(t, "2"), "missing"} {
		_, err := tryClient(newExtension(t, Config{Directory: config.Directory, Encryption: EncryptionConfig{KeyFile: path}}))
		require.ErrorIs(t, err, wal.ErrKey)
	}
	require.Equal(t, map[string]string{"0": text, "1": text}, content(t, newExtension(t, config)))
}

func TestOldDataIsImportedOnceAndNeverLeftBehind(t *testing.T) {
	h := &host{old: newExtension(t, Config{Directory: t.TempDir()})}
	fill(t, h.old, "9", "nine", "10", "ten", "offset", "1")
	config := Config{Directory: t.TempDir(), MaxSize: 1}
	require.NoError(t, os.WriteFile(filepath.Join(config.Directory, "exporter_otlp_eu~002F1_traces"), nil, 0o600))
	without := newExtension(t, config)
	_, err := tryClient(without)
	require.ErrorContains(t, err, "set import_from")

	config.ImportFrom = &oldID
	e := newExtension(t, config)
	require.Equal(t, []component.ID{oldID}, e.Dependencies())
	require.ErrorContains(t, e.Start(ctx, new(host)), "no such storage extension")
	require.NoError(t, e.Start(ctx, h))
	fill(t, e, "offset", "2")
	want := map[string]string{"9": "nine", "10": "ten", "offset": "2"}
	require.Equal(t, want, content(t, e))
	require.Equal(t, want, content(t, without))
}

func TestReturnToFileStorageIsNoticed(t *testing.T) {
	h := &host{old: newExtension(t, Config{Directory: t.TempDir()})}
	dir := t.TempDir()
	e := newExtension(t, Config{Directory: dir, ImportFrom: &oldID})
	require.NoError(t, e.Start(ctx, h))
	require.Empty(t, content(t, e))

	fill(t, h.old, "0", "later")
	file := filepath.Join(dir, traces.fileStorageNames()[0])
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Chtimes(file, time.Time{}, time.Now().Add(time.Hour)))
	for _, e := range []storage.Extension{e, newExtension(t, Config{Directory: dir})} {
		_, err := tryClient(e)
		require.ErrorContains(t, err, "has changed since its import")
	}
	require.NoError(t, os.RemoveAll(filepath.Join(dir, traces.directory())))
	require.Equal(t, map[string]string{"0": "later"}, content(t, e))
}

func TestImportOverwritesNoStore(t *testing.T) {
	h := &host{old: newExtension(t, Config{Directory: t.TempDir()})}
	fill(t, h.old, "0", "old")
	without := newExtension(t, Config{Directory: t.TempDir()})
	fill(t, without, "0", "new")
	e := newExtension(t, Config{Directory: without.config.Directory, ImportFrom: &oldID})
	require.NoError(t, e.Start(ctx, h))
	_, err := tryClient(e)
	require.ErrorContains(t, err, "both storages have data")
	require.Equal(t, map[string]string{"0": "new"}, content(t, without))
}

// foreignStorage hides that its clients are ours.
type foreignStorage struct{ storage.Extension }

func (s foreignStorage) GetClient(ctx context.Context, kind component.Kind, id component.ID, name string) (storage.Client, error) {
	c, err := s.Extension.GetClient(ctx, kind, id, name)
	return struct {
		storage.Client
		storage.Walker
	}{c, c.(storage.Walker)}, err
}

// importing returns a started extension that imports from old, and its warnings.
func importing(t *testing.T, dir string, old storage.Extension) (*storageExtension, *observer.ObservedLogs) {
	e := newExtension(t, Config{Directory: dir, ImportFrom: &oldID})
	core, warnings := observer.New(zap.WarnLevel)
	e.settings.Logger = zap.New(core)
	require.NoError(t, e.Start(ctx, &host{old: old}))
	return e, warnings
}

func TestImportCountsTheLeftoversOfAnotherStorage(t *testing.T) {
	const readsFive = "\x19\x05\x00\x00\x00\x00\x00\x00\x00" + "\x21\x06\x00\x00\x00\x00\x00\x00\x00"
	old := newExtension(t, Config{Directory: t.TempDir()})
	fill(t, old, "qmv0", readsFive, "1", "sent", "2", "sent", "5", "queued")

	e, warnings := importing(t, t.TempDir(), foreignStorage{old})
	require.Equal(t, map[string]string{"qmv0": readsFive, "5": "queued"}, content(t, e))
	require.EqualValues(t, 2, warnings.All()[0].ContextMap()["items"])

	e, warnings = importing(t, t.TempDir(), old)
	require.Equal(t, content(t, old), content(t, e))
	require.Empty(t, warnings.All())
}

func TestOldFileOfARenamedComponentGetsAWarning(t *testing.T) {
	old, dir := newExtension(t, Config{Directory: t.TempDir()}), t.TempDir()
	fill(t, old, "0", "unsent")
	file := filepath.Join(dir, traces.fileStorageNames()[0])
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "keys"), nil, 0o600))

	e, warnings := importing(t, dir, old)
	_, err := e.GetClient(ctx, traces.kind, component.MustNewID("renamed"), traces.name)
	require.NoError(t, err)
	require.NoError(t, errors.Join(e.Ready(), e.NotReady(), e.Shutdown(ctx)))
	require.Len(t, warnings.All(), 1)
	require.Equal(t, file, warnings.All()[0].ContextMap()["file"])

	e, warnings = importing(t, dir, old)
	require.Equal(t, map[string]string{"0": "unsent"}, content(t, e))
	require.NoError(t, e.Ready())
	require.Empty(t, warnings.All())
}

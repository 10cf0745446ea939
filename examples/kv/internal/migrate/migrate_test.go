package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sampledisk"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// requireGoesOn requires the same contents for a reader, for the writer that migrates, and after a put and a power loss.
func requireGoesOn(t *testing.T, want string, d *waltest.Disk) {
	t.Helper()
	d.OnChange(func(c waltest.Call) { t.Errorf("a reader has called %v", c) })
	requireHas(t, want, d, "kv", reader)
	d.OnChange(nil)
	s, err := open(d, "kv", writer)
	require.NoError(t, err)
	before, err := s.Summary()
	require.NoError(t, err)
	lsn, err := s.Put(t.Context(), "z", "new")
	require.NoError(t, err)
	require.Greater(t, lsn, before.Last)
	after := d.State().Oldest().Disk()
	require.NoError(t, s.Close())
	requireMarked(t, d, "kv")
	requireHas(t, fmt.Sprintf("%sz=new@%d ", want, lsn), after, "kv", reader)
}

// cuts migrates, and returns the disk before each changing call, and at the end.
func cuts(t *testing.T, want string, d *waltest.Disk) (states []*waltest.State) {
	d.OnChange(func(waltest.Call) { states = append(states, d.State()) })
	requireHas(t, want, d, "kv", writer)
	d.OnChange(nil)
	return append(states, d.State())
}

func TestMigrationSurvivesPowerLossAtEachCall(t *testing.T) {
	eachStore(t, func(t *testing.T, disk func() *waltest.Disk, want string) {
		states := cuts(t, want, disk())
		require.Greater(t, len(states), 10)
		for i := 0; i < len(states); i += scale.Pick(t, 7, 1, 1, 1) {
			for image := range states[i].Images(scale.Pick(t, 2, 4, 20, 200), 1) {
				requireGoesOn(t, want, image.Disk())
			}
		}
	})
}

// The next process finds files that the first has not synced, and may lose power too.
func TestMigrationSurvivesAKillOrAnErrorAtEachCall(t *testing.T) {
	eachStore(t, func(t *testing.T, disk func() *waltest.Disk, want string) {
		for first, trouble := range []func(d *waltest.Disk, call int){
			(*waltest.Disk).KillAt,
			func(d *waltest.Disk, call int) { d.Fail(waltest.Fault{At: call}) },
			func(d *waltest.Disk, call int) { d.Fail(waltest.Fault{At: call, After: true}) },
			func(d *waltest.Disk, call int) { d.Fail(waltest.Fault{At: call, Sticky: true, Err: syscall.ENOSPC}) },
		} {
			step := scale.Pick(t, 47, 1, 1, 1)
			for call, hit := 11*first%step, true; hit; call += step {
				d := disk()
				trouble(d, call)
				_, err := visit(d, "kv", writer)
				hit = d.Killed() || d.Failed() > 0
				require.True(t, hit || err == nil, err)
				d = d.Kill()
				states := cuts(t, want, d)
				for i := call % 3; i < len(states); i += scale.Pick(t, 30, 10, 3, 1) {
					requireHas(t, want, states[i].Draw(uint64(call)).Disk(), "kv", reader)
				}
				requireGoesOn(t, want, d)
			}
		}
	})
}

// Version 1 was killed before it had synced the name of a snapshot that is ahead of its log.
func TestMigrationSyncsTheSnapshotBeforeTheLogDropsRecords(t *testing.T) {
	root := released(t)
	text, err := os.ReadFile(filepath.Join(root, "ahead", snapshotName))
	require.NoError(t, err)
	d := sampledisk.OnDisk(t, filepath.Join(root, "plain"), "kv")
	f, err := d.Create("kv/snapshot")
	require.NoError(t, err)
	_, err = f.Write(text)
	require.NoError(t, errors.Join(err, f.Sync(), f.Close()))
	for _, state := range cuts(t, at4, d) {
		got, err := visit(state.Oldest().Disk(), "kv", reader)
		require.NoError(t, err)
		require.Contains(t, []string{at2, at4}, got)
	}
}

func TestNewStoreIsMarkedAndReadRightAfterAKill(t *testing.T) {
	d := waltest.New(512)
	s, err := open(d, "kv", writer)
	require.NoError(t, err)
	_, err = s.Put(t.Context(), "k", "v")
	require.NoError(t, err)
	unproven := d.State().Oldest().Disk()
	d = d.Kill()
	_ = s.Close() // its disk is gone
	requireHas(t, "k=v@1 ", d, "kv", reader)
	requireHas(t, "k=v@1 ", unproven, "kv", reader)
	requireMarked(t, d, "kv")
}

func TestDamagedOldStoreIsRefused(t *testing.T) {
	dir := filepath.Join(released(t), "store")
	for want, harm := range map[string]func(d *waltest.Disk) error{
		"snapshot is damaged": func(d *waltest.Disk) error { return replace(d, "kv/snapshot", strings.NewReader("")) },
		"records are missing": func(d *waltest.Disk) error { return d.Remove("kv/snapshot") },
		"no log in":           func(d *waltest.Disk) error { return errors.Join(d.RemoveAll("kv/log"), d.Mkdir("kv/log", 0o700)) },
	} {
		d := sampledisk.OnDisk(t, dir, "kv")
		require.NoError(t, harm(d))
		for _, o := range []wal.Options{writer, reader} {
			_, err := visit(d, "kv", o)
			require.ErrorContains(t, err, want)
		}
	}
}

func TestEveryDamagedByteOfASnapshotIsNoticed(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(released(t), "store", snapshotName))
	require.NoError(t, err)
	for i := range text {
		bad := bytes.Clone(text)
		bad[i] ^= 0x40
		_, err := parseSnapshot(bad)
		require.Error(t, err, "byte %d", i)
		_, err = parseSnapshot(text[:i])
		require.Error(t, err, "cut at %d", i)
	}
}

// overtaken calls other after each read of a file.
type overtaken struct {
	*waltest.Disk
	other func()
}

func (o overtaken) ReadFile(name string) ([]byte, error) {
	defer o.other()
	return o.Disk.ReadFile(name)
}

func TestOpenLooksAgainAfterAnOldWriterHasSaved(t *testing.T) {
	root := released(t)
	text, err := os.ReadFile(filepath.Join(root, "ahead", snapshotName))
	require.NoError(t, err)
	for _, o := range []wal.Options{reader, writer} {
		d := sampledisk.OnDisk(t, filepath.Join(root, "plain"), "kv")
		save := sync.OnceFunc(func() { require.NoError(t, replace(d, "kv/snapshot", bytes.NewReader(text))) })
		requireHas(t, at4, overtaken{d, save}, "kv", o)
	}
}

func TestOldArchiveGoesOnAndRestoresBothVersions(t *testing.T) {
	root := released(t)
	to := archive.Dir(filepath.Join(root, "archive"))
	restored := waltest.New(512)
	require.NoError(t, restored.Mkdir("kv", 0o700))
	restores := func(lsn wal.LSN, want string) {
		t.Helper()
		_, err := Restore(t.Context(), restored, to, "kv/log", archive.RestoreOptions{LSN: lsn, FS: restored.FS()})
		require.NoError(t, err)
		requireGoesOn(t, want, restored.State().Newest().Disk())
	}
	put := func(on files.FS, dir string) string {
		t.Helper()
		s, err := open(on, dir, wal.Options{AwaitArchive: true})
		require.NoError(t, err)
		a, err := archive.Start(s.Log(), to, &archive.Options{Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		lsn, err := s.Put(t.Context(), "e", "new")
		require.NoError(t, errors.Join(err, a.Close(t.Context()), s.Close()))
		return fmt.Sprintf("e=new@%d ", lsn)
	}
	restores(0, at6)
	restores(0, at7+put(files.OS(), filepath.Join(root, "store")))
	requireMarked(t, restored, "kv")
	restores(8, at7) // within the migration
	restores(7, at7)
	restores(2, at2)
	restores(4, at4)
	restores(0, at4+put(restored, "kv"))
}

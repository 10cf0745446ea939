package etcdraft_test

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// accepting returns the options of a node that may start from a copy.
func accepting(d *waltest.Disk) *etcdraft.Options {
	o := on(d)
	o.AcceptRestored = true
	return o
}

func TestNodeStartsFromARestoredLogOnlyWithAcceptRestored(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, _ := k.filled(t, update{Entries: entries(1, 1, 1)})
		store, disk := archive.Dir(t.TempDir()), waltest.New(512)
		require.NoError(t, must(archive.Start(s.Log(), store, &archive.Options{Logger: slog.New(slog.DiscardHandler)})).Close(t.Context()))
		must(archive.Restore(t.Context(), store, s.Log().Recovery().Dir, &archive.RestoreOptions{FS: disk.FS()}))
		for range 2 {
			require.ErrorIs(t, errOf(k.try(on(disk))), wal.ErrRestored)
		}
		require.NoError(t, k.open(t, accepting(disk)).Close())
		require.Equal(t, dump(s), dump(k.open(t, on(disk))), "a later start needs no option")
	})
}

func (s opened) checkpoint(dir string) {
	if s.groups == nil {
		must(s.Checkpoint(dir))
	} else {
		must(0, s.groups.Checkpoint(dir))
	}
}

// cp copies the files of a directory to that of the node, and syncs nothing.
func cp(d *waltest.Disk, from string) {
	_ = d.Mkdir(dir, 0o700) // it may exist
	for _, entry := range must(d.ReadDir(from)) {
		data, to := must(d.ReadFile(filepath.Join(from, entry.Name()))), filepath.Join(dir, entry.Name())
		_ = d.Remove(to) // it may be missing
		file := must(d.Create(to))
		must(file.Write(data))
		must(0, file.Close())
	}
}

func TestNodeFromABackupNeedsOneConsentAndIsDurable(t *testing.T) {
	var lines strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&lines, nil)))
	onBoth(t, func(t *testing.T, k kind) {
		lines.Reset()
		s, d := k.filled(t, update{HardState: hard(1, 1, 3), Snapshot: snapshot(3, 1)}, update{Entries: entries(4, 1)})
		s.checkpoint("copy")
		want := dump(s)
		d = d.State().Oldest().Disk()
		require.NoError(t, d.Rename(dir, "old"))
		cp(d, "copy")
		require.ErrorIs(t, errOf(k.try(on(d))), wal.ErrRestored)
		k.open(t, accepting(d))
		require.Equal(t, want, dump(k.open(t, on(d.State().Oldest().Disk()))))
		require.Equal(t, 1, strings.Count(lines.String(), "join again as a new node"), "the start from a backup is silent")
	})
}

func TestGroupsRefuseACopyThatAnotherProgramHasOpened(t *testing.T) {
	d := waltest.New(512)
	o := &etcdraft.Options{Log: wal.Options{FS: d.FS()}, Files: d}
	g := must(etcdraft.OpenGroups("groups", o))
	require.NoError(t, errors.Join(g.Create("a"), g.Checkpoint("copy"), g.Close()))
	require.NoError(t, must(streams.Open("copy", &streams.Options{Log: o.Log})).Close())
	require.ErrorIs(t, errOf(etcdraft.OpenGroups("copy", o)), wal.ErrRestored)
}

func TestBackupOverANodeDeletesNoSnapshot(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, d := k.filled(t, update{HardState: hard(1, 1, 3), Snapshot: snapshot(3, 1)})
		s.checkpoint("copy")
		require.NoError(t, s.Save(update{HardState: hard(2, 0, 9), Snapshot: snapshot(9, 2)}))
		require.NoError(t, s.Close())
		newer := snapshotFiles(d)[0]
		cp(d, "copy")
		var lines strings.Builder
		o := accepting(d)
		o.Log.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		require.NoError(t, k.open(t, o).Close())
		require.NoError(t, errOf(d.Stat(newer+".quarantined")), "the newer snapshot is deleted")
		require.Contains(t, lines.String(), "starts from a backup")
	})
}

package hashiraft

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func source(t *testing.T, first, last uint64) *model {
	m := newModel()
	require.NoError(t, errors.Join(m.StoreLogs(entries(first, last, 1)), m.SetUint64(keyTerm, 7), m.Set(keyVote, []byte("b"))))
	return m
}

func TestImportCopiesEntriesAndKeys(t *testing.T) {
	src, dir, steps := source(t, 100, 9999), t.TempDir(), map[string]uint64{}
	require.NoError(t, errors.Join(src.Set([]byte("name"), []byte("x")), src.SetUint64([]byte("count"), 3)))
	got := must(Import(t.Context(), dir, src, &ImportOptions{Keys: []string{"name", "absent"}, Uint64Keys: []string{"count"},
		Progress: func(step string, done, total uint64) { steps[step] = done + total }}))
	require.Equal(t, Imported{First: 100, Last: 9999}, got)
	require.Equal(t, map[string]uint64{"scan": 2 * 9900, "copy": 2 * 9900, "verify": 2 * 9900}, steps)
	require.ErrorIs(t, second(Import(t.Context(), dir, newModel(), nil)), fs.ErrExist)

	s := must(Open(dir, nil, nil))
	defer s.Close()
	require.Equal(t, stateOf(t, src), stateOf(t, s))
	require.Equal(t, "x", string(must(s.Get([]byte("name")))))
	require.EqualValues(t, 3, must(s.GetUint64([]byte("count"))))
	require.Nil(t, must(s.Get([]byte("absent"))))
}

func TestImportIntoAnOpenDirectoryStaysPrivate(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o755))
	must(Import(t.Context(), dir, source(t, 1, 9), nil))
	for _, file := range must(os.ReadDir(dir)) {
		mode := must(file.Info()).Mode()
		require.True(t, mode == 0o600 || runtime.GOOS == "windows", "%s: %v", file.Name(), mode)
	}
}

func TestImportKeepsAStoreThatIsNoCopy(t *testing.T) {
	src, dir := source(t, 1, 9), t.TempDir()
	must(Import(t.Context(), dir, src, nil))
	voted, changed := source(t, 1, 9), source(t, 1, 9)
	require.NoError(t, errors.Join(voted.Set(keyVote, []byte("c")), changed.StoreLogs(entries(9, 9, 2))))
	for _, other := range []*model{voted, changed, source(t, 1, 8), source(t, 2, 9), source(t, 1, 10)} {
		require.ErrorIs(t, second(Import(t.Context(), dir, other, nil)), fs.ErrExist)
	}
	require.Equal(t, Imported{First: 1, Last: 9}, must(Import(t.Context(), dir, src, nil)))
}

func TestImportSkipsOnlyAGapThatASnapshotCovers(t *testing.T) {
	src, dir, snapshots := source(t, 1, 9), t.TempDir(), raft.NewInmemSnapshotStore()
	require.NoError(t, src.StoreLogs(entries(51, 60, 2)))
	require.ErrorIs(t, second(Import(t.Context(), dir, src, nil)), ErrIndex)
	must(snapshots.Create(1, 49, 2, raft.Configuration{}, 0, nil))
	require.ErrorIs(t, second(Import(t.Context(), dir, src, &ImportOptions{Snapshots: snapshots})), ErrIndex)
	must(snapshots.Create(1, 50, 2, raft.Configuration{}, 0, nil))
	require.Equal(t, Imported{51, 60, true}, must(Import(t.Context(), dir, src, &ImportOptions{Snapshots: snapshots})))
}

func TestImportRefusesEntriesWithoutTheirTerm(t *testing.T) {
	src := newModel()
	require.NoError(t, src.StoreLogs(entries(1, 2, 7)))
	require.ErrorContains(t, second(Import(t.Context(), t.TempDir(), src, nil)), "vote in another store")
}

func TestImportRefusesATermBelowTheSnapshots(t *testing.T) {
	for term, isWhole := range map[uint64]bool{7: true, 8: false} {
		snapshots := raft.NewInmemSnapshotStore()
		must(snapshots.Create(1, 9, term, raft.Configuration{}, 0, nil))
		opts := &ImportOptions{Snapshots: snapshots, AcceptNoEntries: true}
		require.Equal(t, isWhole, second(Import(t.Context(), t.TempDir(), source(t, 1, 9), opts)) == nil)
		require.ErrorContains(t, second(Import(t.Context(), t.TempDir(), newModel(), opts)), "vote in another store")
	}
}

func TestSourceWithoutEntriesNeedsASnapshotOrConsent(t *testing.T) {
	src, snapshots := newModel(), raft.NewInmemSnapshotStore()
	require.NoError(t, src.SetUint64(keyTerm, 7))
	must(snapshots.Create(1, 9, 7, raft.Configuration{}, 0, nil))
	for _, opts := range []*ImportOptions{{AcceptNoEntries: true}, {Snapshots: snapshots}} {
		dir := t.TempDir()
		require.ErrorContains(t, second(Import(t.Context(), dir, src, nil)), "AcceptNoEntries")
		require.ErrorIs(t, second(Open(dir, nil, nil)), ErrIncomplete)

		must(Import(t.Context(), dir, src, opts))
		s := must(Open(dir, opts.Snapshots, nil))
		require.EqualValues(t, 7, must(s.GetUint64(keyTerm)))
		require.NoError(t, s.Close())
	}
}

func TestNodeWithASnapshotMustImportBeforeItStarts(t *testing.T) {
	dir, snapshots := t.TempDir(), raft.NewInmemSnapshotStore()
	must(snapshots.Create(1, 5, 1, raft.Configuration{}, 0, nil))
	require.ErrorIs(t, second(Open(dir, snapshots, nil)), fs.ErrNotExist)
	must(Import(t.Context(), dir, source(t, 1, 9), nil))
	require.NoError(t, must(Open(dir, snapshots, nil)).Close())
}

func TestImportOfAnEmptyOrNoSource(t *testing.T) {
	require.Zero(t, must(Import(t.Context(), t.TempDir(), newModel(), nil)))
	require.ErrorContains(t, second(Import(t.Context(), t.TempDir(), nil, nil)), "the source is nil")
}

func TestFailedImportLeavesNoStore(t *testing.T) {
	for want, disturb := range map[string]func(src *model, cancel func()){
		"context canceled":            func(_ *model, cancel func()) { cancel() },
		"entry 9 of the copy differs": func(src *model, _ func()) { _ = src.StoreLog(&raft.Log{Index: 9}) },
		"read entry 9 of the source":  func(src *model, _ func()) { _ = src.DeleteRange(9, 9) },
	} {
		src, dir := source(t, 1, 9), t.TempDir()
		ctx, cancel := context.WithCancel(t.Context())
		_, err := Import(ctx, dir, src, &ImportOptions{Progress: func(step string, _, _ uint64) {
			if step == "verify" {
				disturb(src, cancel)
			}
		}})
		cancel()
		require.ErrorContains(t, err, want)
		require.ErrorIs(t, second(Open(dir, nil, nil)), ErrIncomplete)
	}
}

func TestPowerLossDuringAnImport(t *testing.T) {
	src, disk := source(t, 5, 30), waltest.New(512)
	importTo := func(disk *waltest.Disk) {
		must(Import(t.Context(), "raft", src, &ImportOptions{Log: wal.Options{FS: disk.FS(), SegmentSize: wal.MinSegmentSize, MaxRecordSize: 2000}}))
	}
	var moments []*waltest.State
	disk.OnChange(func(waltest.Call) { moments = append(moments, disk.State()) })
	importTo(disk)
	recovers(t, inLog, disk.State().Oldest(), []state{stateOf(t, src)})
	for _, m := range moments {
		for img := range m.Images(4, 1) {
			left := img.Disk()
			opts := on(left)
			opts.Log.MustExist = true
			s, err := Open("raft", nil, &opts)
			if errors.Is(err, ErrIncomplete) || errors.Is(err, fs.ErrNotExist) {
				importTo(left)
				s, err = Open("raft", nil, &opts)
			}
			require.NoError(t, err)
			require.Equal(t, stateOf(t, src), stateOf(t, s))
			require.NoError(t, s.Close())
			importTo(left) // the caller cannot know that the copy was complete
		}
	}
}

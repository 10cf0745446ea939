package etcdraft_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func encrypted(d *waltest.Disk, keys ...byte) *etcdraft.Options {
	o := on(d)
	o.Log.Codec = must(wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(keys...).Get, Compressor: codectest.Runs{}}))
	return o
}

func TestNoFileOfAnEncryptedStorageHasAPlantedValue(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		d := waltest.New(512)
		s := k.open(t, encrypted(d, 1))
		require.NoError(t, s.Save(update{HardState: hard(1, 1, 5), Snapshot: snapshot(5, 1), Entries: entries(6, 1, 1), AppState: []byte("planted")}))
		want := dump(s)
		if k == inLog {
			must(s.Checkpoint("copy"))
		} else {
			require.NoError(t, s.groups.Checkpoint("copy"))
		}
		require.NoError(t, s.Close())
		for _, dir := range []string{dir, "copy"} {
			for _, file := range must(d.ReadDir(dir)) {
				require.NotRegexp(t, "planted|state at|data", string(must(d.ReadFile(dir+"/"+file.Name()))), file.Name())
			}
		}
		require.NoError(t, d.RemoveAll(dir))
		require.NoError(t, d.Rename("copy", dir))
		require.ErrorIs(t, errOf(k.try(accepting(d))), wal.ErrKey)
		o := encrypted(d, 1, 2)
		o.AcceptRestored = true
		require.Equal(t, want, dump(k.open(t, o)))
	})
}

func TestSnapshotSaysWhichKeyItNeeds(t *testing.T) {
	d := waltest.New(512)
	s := open(t, encrypted(d, 1))
	require.NoError(t, s.Save(update{HardState: hard(1, 1, 5), Snapshot: snapshot(5, 1)}))
	require.NoError(t, s.Close())
	s = open(t, encrypted(d, 1, 2))
	require.NoError(t, s.Log().Rotate())
	require.NoError(t, s.Close())

	require.ErrorIs(t, errOf(open(t, encrypted(d, 2)).Snapshot()), wal.ErrKey)
	require.ErrorIs(t, errOf(etcdraft.ReadSnapshot(d, dir, 5, nil)), wal.ErrKey)
	require.Equal(t, "state at 5", string(must(etcdraft.ReadSnapshot(d, dir, 5, encrypted(d, 1).Log.Codec)).GetData()))
}

func TestSnapshotThatTheCodecLeavesAsItIsKeepsItsFormat(t *testing.T) {
	d := waltest.New(512)
	o := on(d)
	o.Log.Codec = must(wal.NewCodec(wal.CodecOptions{Compressor: codectest.Runs{}}))
	require.NoError(t, open(t, o).Save(update{HardState: hard(1, 1, 5), Snapshot: snapshot(5, 1)}))
	require.Contains(t, string(must(d.ReadFile(snapshotFiles(d)[0]))), "etcdraft snapshot/1\n")
}

func TestPlainSnapshotNeedsAcceptPlain(t *testing.T) {
	s, d := filled(t, update{HardState: hard(1, 1, 5), Snapshot: snapshot(5, 1)})
	want, o := dump(s), on(d)
	require.NoError(t, s.Close())
	o.Log.Codec = must(wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, AcceptPlain: true}))
	s = open(t, o)
	require.Equal(t, want, dump(s))
	segments := s.Log().Segments()
	require.NoError(t, s.Close())
	require.Contains(t, string(must(d.ReadFile(segments[len(segments)-1].Path))), "etcdraft/1\n", "walctl needs the start of the meta")
	require.ErrorIs(t, errOf(open(t, encrypted(d, 1)).Snapshot()), wal.ErrCodec)
}

func TestReleasedEncryptedStorageOpensWhole(t *testing.T) {
	want, _ := filled(t, update{HardState: hard(1, 1, 5), Snapshot: snapshot(5, 1), Entries: entries(6, 1, 1)})
	dir, o := sample.Unpack(t, "6c6ea9a-encrypted", "b92fe9a324aa327e4c752c384785c2a651cc6f629b9422e15e7b5f094602803e"), etcdraft.Options{}
	o.Log.Codec = must(wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get}))
	for round := range uint64(2) { // the second round finds the save of the first
		s := must(etcdraft.Open(dir, &o))
		require.Equal(t, dump(want), dump(s))
		next := update{Entries: entries(8+round, 1)}
		require.NoError(t, errors.Join(want.Save(next), s.Save(next), s.Close()))
	}
}

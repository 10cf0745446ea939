package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
)

func encryptedSet(fsys vfs.FS) *streams.Set {
	return must(streams.Open(dir, &streams.Options{Log: wal.Options{FS: fsys, Codec: withKeys(1)}}))
}

func TestNoPartPassesForTheWhole(t *testing.T) {
	storeIn := func(set *streams.Set) {
		runStore(t, "a", machine.Options{Set: set}, 0, "first")
		require.NoError(t, set.Close())
	}
	const store = "the state of a machine's Store"
	keys := " -keys " + keyFile(t, 1)
	for name, c := range map[string]struct {
		build       func(vfs.FS)
		flags, says string
	}{
		"store":             {func(fsys vfs.FS) { runStore(t, dir, onLog(fsys), 0, "first") }, "", store},
		"store on a stream": {func(fsys vfs.FS) { storeIn(openSetIn(t, fsys, dir)) }, "", store},
		"with keys":         {func(fsys vfs.FS) { storeIn(encryptedSet(fsys)) }, keys, store},
		"without keys":      {func(fsys vfs.FS) { storeIn(encryptedSet(fsys)) }, "", "pass -keys FILE"},
		"encrypted store": {func(fsys vfs.FS) {
			runStore(t, dir, machine.Options{Log: wal.Options{FS: fsys, Codec: withKeys(1)}}, 0, "first")
		}, "", store},
		"pebblewal": {func(fsys vfs.FS) {
			l := open(t, fsys)
			setMeta(t, l, "pebblewal/1")
			appendAll(t, l, "batch")
			require.NoError(t, l.Close())
		}, "", "the tables of Pebble"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, archived := memfs.NewMem(), t.TempDir()
			c.build(fsys)
			for _, line := range []string{"backup log copy", "export log out", "archive log STORE", "restore -rehearse STORE new"} {
				refused := withStore(fsys, archived, line+c.flags)
				require.Contains(t, refused, c.says)
				require.Contains(t, refused, "pass -log-only\nexit 1")
				require.Contains(t, withStore(fsys, archived, line+" -log-only"), "exit 0")
			}
			require.Regexp(t, "no whole backup without|but not the streams", withStore(fsys, archived, "verify copy"+c.flags))
		})
	}
}

func TestEncryptedSetWithoutAStoreIsWhole(t *testing.T) {
	fsys, archived := memfs.NewMem(), t.TempDir()
	set := encryptedSet(fsys)
	fillMachine(t, "a", machine.Options{Set: set}, 0)
	require.NoError(t, set.Close())
	for _, line := range []string{"backup log copy", "export log out", "archive log STORE", "restore -rehearse STORE new", "verify copy"} {
		text := withStore(fsys, archived, line+" -keys "+keyFile(t, 1))
		require.Contains(t, text, "exit 0")
		require.NotContains(t, text, "no whole backup")
	}
}

func TestStoreIsFoundInACompressedSet(t *testing.T) {
	fsys := memfs.NewMem()
	codec := must(wal.NewCodec(wal.CodecOptions{Compressor: compress.S2()}))
	set := must(streams.Open(dir, &streams.Options{Log: wal.Options{FS: fsys, Codec: codec}}))
	defer set.Close()
	long := strings.Repeat("x", 5000)
	st := must(set.Create("plain", 1))
	require.NoError(t, errors.Join(st.SetMeta([]byte(long)), second(st.Append([]byte(long)))))
	succeeds(t, fsys, "backup", dir, "copy")
	runStore(t, "a", machine.Options{Set: set}, 0, long)
	answers(t, fsys, "backup log copy", exitError, "a machine's Store")
}

func TestCopyOfTheLogAloneRepairsAMachineWithAStore(t *testing.T) {
	fsys := memfs.NewMem()
	runStore(t, dir, onLog(fsys), 0, "first", "second", "third")
	succeeds(t, fsys, "backup", "-log-only", dir, "copy")
	spoil(t, fsys, "second")
	succeeds(t, fsys, "repair", "-from", "copy", dir)
	require.EqualValues(t, 3, runStore(t, dir, onLog(fsys), 0))
}

func TestArchiveOfARaftNodeWithASnapshotNeedsLogOnly(t *testing.T) {
	fsys, archived := memfs.NewMem(), t.TempDir()
	l := open(t, fsys)
	appendAll(t, l, "one", "two")
	takeSnapshot(t, fsys, l, 1)
	require.NoError(t, errors.Join(l.Sync(), l.Close()))
	require.Contains(t, withStore(fsys, archived, "archive log STORE"), "pass -log-only\nexit 1")
	require.Contains(t, withStore(fsys, archived, "archive -log-only log STORE"), "exit 0")
}

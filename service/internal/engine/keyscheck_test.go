package engine

import (
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
)

const checkedKeysName = "checked-key-ids"

// keyFile stands for the key file of a server.
type keyFile struct {
	*codectest.Keys
	rig *rig
}

// useKeys sets the keys of the next start.
func (r *rig) useKeys(numbers ...byte) keyFile {
	f := keyFile{codectest.NewKeys(numbers...), r}
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: f.Get, AcceptPlain: true})
	require.NoError(r.t, err)
	r.options.Codec = codec
	return f
}

func (f keyFile) reload(numbers ...byte) error {
	f.Set(numbers...)
	return f.rig.ReloadKeys()
}

// rotateTwice appends 3 records with each of the keys 1, 2 and 3. Only records then need the key 2.
func (r *rig) rotateTwice() keyFile {
	f := r.useKeys(1)
	r.restart()
	for _, numbers := range [][]byte{{1}, {1, 2}, {1, 2, 3}} {
		require.NoError(r.t, f.reload(numbers...))
		r.fill(3, 1)
	}
	require.NoError(r.t, r.log().WAL().Rotate())
	return f
}

func (r *rig) openWithKeys(numbers ...byte) error {
	r.useKeys(numbers...)
	e, err := Open(r.options)
	if err != nil {
		return err
	}
	return e.Close()
}

func requireMissingKey(t testing.TB, number byte, err error) {
	t.Helper()
	require.ErrorIs(t, err, wal.ErrKey)
	require.ErrorContains(t, err, wal.Key{number}.ID().String())
}

func TestStartReloadAndCheckNameAKeyThatOnlyOldRecordsNeed(t *testing.T) {
	r := simulated(t, small())
	requireMissingKey(t, 2, r.rotateTwice().reload(1, 3, 4))
	r.fill(1, 1)
	require.NoError(t, r.Close())
	requireMissingKey(t, 2, r.openWithKeys(1, 3, 4))
	require.NoError(t, r.openWithKeys(1, 2, 3), "a refusal has used the key 4")

	older := &rig{t: t, options: Options{Dir: t.TempDir()}}
	copyOut(t, r.disk, "data", older.options.Dir)
	require.NoError(t, os.Remove(filepath.Join(older.options.Dir, checkedKeysName)))
	requireMissingKey(t, 2, older.openWithKeys(1, 3))
	requireMissingKey(t, 2, CheckDirectory(older.options))
}

func TestKeyOfRecordsInTheJournalIsNeeded(t *testing.T) {
	r := simulated(t, small()).tune(tuning{sharing: journal.Always})
	f := r.useKeys(1)
	r.restart()
	for _, numbers := range [][]byte{{1}, {1, 2}, {2, 1}} {
		require.NoError(t, f.reload(numbers...))
		r.fill(1, 1)
	}
	crashed := Options{Dir: t.TempDir(), Codec: codecOf(t, wal.Key{1})}
	copyOut(t, r.disk.Kill().State().Oldest().Disk(), "data", crashed.Dir)
	requireMissingKey(t, 2, CheckDirectory(crashed))
}

func TestKeyOfARunIsNeededUntilItsLogIsDeleted(t *testing.T) {
	r := simulated(t, compacting())
	f := r.useKeys(1)
	r.restart()
	r.setMany("k", 5)
	require.NoError(t, f.reload(1, 2))
	require.NoError(t, r.CompactLog(ctx, "a"))
	require.NoError(t, f.reload(1, 2, 3))
	require.ErrorContains(t, f.reload(1, 3), "runs")
	require.NoError(t, r.DeleteLog("a"))
	require.NoError(t, f.reload(1, 3))
}

func TestLostKeyIsExcusedUntilItsRecordsAreTrimmed(t *testing.T) {
	r := simulated(t, small())
	r.rotateTwice()
	r.fill(1, 1)
	require.NoError(t, r.Close())
	lost := []segment.KeyID{wal.Key{2}.ID()}
	r.options.LostKeys = lost
	require.NoError(t, r.openWithKeys(1, 3))
	r.options.LostKeys = nil
	requireMissingKey(t, 2, r.openWithKeys(1, 3))

	r.options.LostKeys = lost
	r.open()
	r.trim(9)
	require.NoError(t, r.Maintain(ctx))
	r.options.LostKeys = nil
	r.restart()
	r.holds(9, 10)
}

func TestDamageNeitherStopsTheStartNorHidesAMissingKey(t *testing.T) {
	r := onFiles(t, small())
	r.fill(3, 1)
	r.rotateTwice()
	require.NoError(t, r.Close())
	r.flip(0)
	requireMissingKey(t, 2, r.openWithKeys(1, 3))
	require.NoError(t, r.openWithKeys(1, 2, 3, 4))
	require.NoFileExists(t, filepath.Join(r.options.Dir, checkedKeysName), "a repair may bring records back")
}

// statCounter counts the looks at the partition of log "a", with which a check of the keys begins.
type statCounter struct {
	files.FS
	looks atomic.Int32
}

func (c *statCounter) Stat(name string) (os.FileInfo, error) {
	if filepath.ToSlash(name) == "data/logs/1/0" {
		c.looks.Add(1)
	}
	return c.FS.Stat(name)
}

func TestOnlyAStartWithOtherKeysChecksThem(t *testing.T) {
	r := simulated(t, small())
	r.rotateTwice()
	require.NoError(t, r.Close())
	disk := &statCounter{FS: r.disk}
	r.options.Disk.Files = disk
	require.NoError(t, r.openWithKeys(1, 2, 3))
	require.Zero(t, disk.looks.Load())
	require.NoError(t, r.openWithKeys(1, 2, 3, 4))
	require.NotZero(t, disk.looks.Load())
}

func TestKeysRotateOnAFullDisk(t *testing.T) {
	r := simulated(t, small())
	f := r.rotateTwice()
	r.disk.SetLimit(1)
	requireMissingKey(t, 2, f.reload(1, 3))
	require.NoError(t, f.reload(1, 2, 3, 4))
	require.NotContains(t, r.names("data"), checkedKeysName)
}

func TestKeysOfSnapshotsAndOfSavedRecordsAreNeeded(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		a.fill(2, 1)
		file := a.useKeys(1)
		require.NoError(f.t, a.stop())
		a.start()
		f.settle()
		require.NoError(f.t, file.reload(1, 2))
		_, err := a.dir.WriteFile("a-0.diverged", func(w io.Writer) error { return a.dir.WriteLine(w, []byte("{}")) })
		require.NoError(f.t, err)
		require.NoError(f.t, file.reload(1, 2, 3))
		require.NoError(f.t, a.log().DropBelow(1))
		require.NoError(f.t, file.reload(1, 2, 3, 4))
		require.ErrorContains(f.t, file.reload(1, 3, 4), "a-0.diverged")
		require.ErrorContains(f.t, file.reload(1, 2, 4), "snapshot-")

		require.NoError(f.t, a.disk.Rename("data/a-0.diverged", "data/a-0.undecided"))
		require.ErrorContains(f.t, file.reload(1, 3, 4), "a-0.undecided")
	})
}

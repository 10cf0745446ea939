package machine_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// This file follows the recipes of the manual for backups and restores, beside calls and saves. A power loss follows each.

// withKeys runs a test on an encrypted log and on an encrypted stream. Syncs take time, so that calls and saves fall
// into each copy.
func withKeys(t *testing.T, test func(*testing.T, *site)) {
	onBoth(t, func(t *testing.T, s *site) {
		codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get})
		require.NoError(t, err)
		s.opts.Log.Codec = codec
		s.opts.SaveAfter = 1
		s.disk.SetSyncTime(time.Millisecond)
		test(t, s)
	})
}

// beside makes the writes from to below to, and takes a step in their middle. It returns the number of writes before that step.
func beside(t *testing.T, from, to int, write func(n int) error, step func() error) int {
	middle := (from + to) / 2
	stepped := make(chan error, 1)
	for n := from; n < to; n++ {
		if n == middle {
			go func() { stepped <- step() }()
		}
		require.NoError(t, write(n))
	}
	require.NoError(t, <-stepped)
	return middle
}

// replaceWithCopy moves the directory to away, and copies from to its place. Like cp, it syncs nothing.
func replaceWithCopy(t *testing.T, d *waltest.Disk, from, to string) {
	require.NoError(t, errors.Join(d.Rename(to, to+".old"), d.Mkdir(to, 0o700)))
	list, err := d.ReadDir(from)
	require.NoError(t, err)
	for _, file := range list {
		data, err := d.ReadFile(filepath.Join(from, file.Name()))
		require.NoError(t, err)
		f, err := d.Create(filepath.Join(to, file.Name()))
		require.NoError(t, err)
		_, err = f.Write(data)
		require.NoError(t, errors.Join(err, f.Close()))
	}
}

func (s *site) addRow(n int) error { return s.try(row(n, 100)) }

// losePower goes on with the files that are durable. The machine is then closed.
func (s *site) losePower() {
	next := s.disk.State().Oldest().Disk()
	s.close()
	s.disk = next
}

// hasRows checks that the machine has the first n rows, and perhaps the next ones.
func (s *site) hasRows(n int) {
	s.t.Helper()
	state := s.state()
	require.GreaterOrEqual(s.t, state.Records, n)
	for key := range state.Records {
		require.Contains(s.t, state.Rows, strconv.Itoa(key))
	}
}

// goesOn makes one more call in a restored machine, which must survive a power loss.
func (s *site) goesOn() {
	s.t.Helper()
	s.do("a=1")
	want := s.state()
	s.losePower()
	s.open()
	require.Equal(s.t, want, s.state())
}

func TestRecipeBacksUpAndRestoresASnapshot(t *testing.T) {
	for name, source := range map[string]func(*site) *site{
		"by the writer":      func(s *site) *site { return s },
		"by another process": (*site).follower,
	} {
		t.Run(name, func(t *testing.T) {
			withKeys(t, func(t *testing.T, s *site) {
				s.open()
				from := source(s)
				backUp := func() error { return from.Checkpoint("backup", nil) }
				beside(t, 0, 20, s.addRow, backUp)
				rows := beside(t, 20, 40, s.addRow, backUp)
				s.losePower()
				s.opts.SaveAfter = 0
				replaceWithCopy(t, s.disk, "backup", "db")
				s.open()
				s.hasRows(rows)
				s.goesOn()
			})
		})
	}
}

func startArchive(t *testing.T, log *wal.Log) (*archive.Archiver, archive.Store) {
	store := &objects{data: map[string]string{}}
	a, err := archive.Start(log, store, &archive.Options{Interval: time.Hour, Logger: quiet})
	require.NoError(t, err)
	return a, store
}

func TestRecipeRestoresASnapshotFromAnArchive(t *testing.T) {
	withKeys(t, func(t *testing.T, s *site) {
		s.opts.Log.AwaitArchive = true
		s.open()
		a, store := startArchive(t, s.Log())
		defer a.Close(t.Context())
		rows := beside(t, 0, 20, s.addRow, func() error { return a.Sync(t.Context()) })

		restored := newSite(t, waltest.New(4096), s.inSet)
		restored.opts.Log.Codec = s.opts.Log.Codec
		_, err := archive.Restore(t.Context(), store, "db", &archive.RestoreOptions{FS: restored.disk.FS(), Codec: s.opts.Log.Codec})
		require.NoError(t, err)
		restored.losePower()
		restored.open()
		restored.hasRows(rows)
		restored.goesOn()
	})
}

func (b *banks) payEach(n int) (err error) {
	for _, m := range b.all {
		err = errors.Join(err, m.pay(n))
	}
	return err
}

// restoreStores puts a durable copy of the stores of a backup in the place of the program's own.
func restoreStores(t *testing.T, d *waltest.Disk, names ...string) {
	require.NoError(t, d.RemoveAll("db/stores"))
	for _, name := range names {
		require.NoError(t, copyFiles(d, filepath.Join("backup/stores", name), filepath.Join("db/stores", name)))
	}
}

func TestRecipeBacksUpAndRestoresStores(t *testing.T) {
	withKeys(t, func(t *testing.T, s *site) {
		b := startBanks(t, s.disk, "db", s.opts.Log, s.inSet)
		paid := beside(t, 0, 40, b.payEach, func() error { return backUp(b.last().Machine, b.disk, "backup") })

		disk := b.disk.State().Oldest().Disk()
		if s.inSet {
			restoreStores(t, disk, "east", "west")
		} else {
			restoreStores(t, disk, ownName)
		}
		replaceWithCopy(t, disk, "backup/log", "db/log")
		restored := startBanks(t, disk, "db", b.log, s.inSet)
		restored.hasBetween(paid, 40)
		restored.pay(40, 41)
		after := restored.afterPowerLoss("db")
		after.hasBetween(paid, 41)
		balance, err := after.last().Do(t.Context(), deposit(payee(40), 0))
		require.NoError(t, err)
		require.EqualValues(t, 1, balance)
	})
}

func TestRecipeRestoresAStoreWithAnArchive(t *testing.T) {
	onLog(t, "the archive has the later records", func(t *testing.T, s *site) {
		s.opts.Log.AwaitArchive = true
		s.disk.SetSyncTime(time.Millisecond)
		b := startBanks(t, s.disk, "db", s.opts.Log, false)
		a, objects := startArchive(t, b.first().Log())
		defer a.Close(t.Context())
		beside(t, 0, 20, b.payEach, func() error { return backUp(b.first().Machine, b.disk, "backup") })
		b.pay(20, 25)
		require.NoError(t, a.Sync(t.Context()))

		disk := b.disk.State().Oldest().Disk()
		restoreStores(t, disk, ownName)
		store := &bank{fs: disk, dir: filepath.Join("db/stores", ownName)}
		saved, err := store.Load()
		require.NoError(t, errors.Join(err, store.Close(), disk.Rename("db/log", "db/log.old")))
		_, err = archive.Restore(t.Context(), objects, "db/log", &archive.RestoreOptions{FS: disk.FS(), First: saved + 1})
		require.NoError(t, err)
		restored := startBanks(t, disk.State().Oldest().Disk(), "db", s.opts.Log, false)
		restored.has(25)
		restored.pay(25, 26)
		restored.afterPowerLoss("db").has(26)
	})
}

// mirror is a Store that writes each byte to two files in Apply. Their size is its LSN.
type mirror struct {
	disk *waltest.Disk
	dir  string
}

func (s mirror) Load() (wal.LSN, error) {
	left, _ := s.disk.ReadFile(filepath.Join(s.dir, "left")) // a new store has no file
	right, _ := s.disk.ReadFile(filepath.Join(s.dir, "right"))
	if len(left) != len(right) {
		return 0, io.ErrUnexpectedEOF
	}
	return wal.LSN(len(left)), s.disk.MkdirAll(s.dir, 0o700)
}

func (s mirror) Apply(lsn wal.LSN, _ []byte) (wal.LSN, error) {
	for _, name := range []string{"left", "right"} {
		f, err := s.disk.OpenFile(filepath.Join(s.dir, name), os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			return 0, err
		}
		if err := errors.Join(f.Truncate(int64(lsn)), f.Sync(), f.Close()); err != nil {
			return 0, err
		}
	}
	return lsn, nil
}

func (s mirror) Save(wal.LSN) func() error { return func() error { return s.disk.SyncDir(s.dir) } }

// It runs in real time, since a bubble lets no time pass while a call waits for a view.
func TestRecipeCopiesAStoreThatWritesInApplyWithinAView(t *testing.T) {
	disk := waltest.New(4096)
	m, err := machine.OpenStore("log", mirror{disk, "store"}, &machine.Options{Log: wal.Options{FS: disk.FS(), SegmentSize: 64 << 10}})
	require.NoError(t, err)
	defer m.Close()
	write := func(int) error {
		_, err := m.Do(t.Context(), nil)
		return err
	}
	written := beside(t, 0, 100, write, func() error {
		return m.Checkpoint("backup/log", func(string) (err error) {
			viewErr := m.View(func(s mirror) { err = copyFiles(disk, s.dir, "backup/store") })
			return errors.Join(viewErr, err)
		})
	})
	disk = disk.State().Oldest().Disk()
	restored, err := machine.OpenStore("backup/log", mirror{disk, "backup/store"}, &machine.Options{Log: wal.Options{FS: disk.FS(), MustExist: true}})
	require.NoError(t, err)
	assert.GreaterOrEqual(t, restored.Stats().Applied, wal.LSN(written))
	require.NoError(t, restored.Close())
}

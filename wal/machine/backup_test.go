package machine_test

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// banks is a program with stores. It has its log in dir/log, and the store of each machine in dir/stores/NAME.
type banks struct {
	t    *testing.T
	disk *waltest.Disk
	dir  string
	log  wal.Options
	opts machine.Options
	set  *streams.Set // nil: it has one machine
	all  []bankMachine
}

// ownName is the name of a machine with a log of its own.
const ownName = "db/log"

// withBanks runs a test with one store on a log, and with two in a set, each in a bubble. Each call makes a save due.
func withBanks(t *testing.T, test func(*testing.T, *banks)) {
	onBoth(t, func(t *testing.T, s *site) { test(t, startBanks(t, s.disk, "db", s.opts.Log, s.inSet)) })
}

func startBanks(t *testing.T, disk *waltest.Disk, dir string, log wal.Options, inSet bool) *banks {
	t.Helper()
	log.FS = disk.FS()
	return startBanksOnFS(t, disk, dir, log, inSet)
}

// startBanksOnFS is startBanks with log.FS, which must lead to disk.
func startBanksOnFS(t *testing.T, disk *waltest.Disk, dir string, log wal.Options, inSet bool) *banks {
	t.Helper()
	b := &banks{t: t, disk: disk, dir: dir, log: log, opts: machine.Options{SaveAfter: 1, MaxUnsaved: 200}}
	t.Cleanup(b.close)
	if !inSet {
		b.opts.Log = b.log
		b.open(filepath.Join(dir, "log"), ownName)
		return b
	}
	var err error
	b.set, err = streams.Open(filepath.Join(dir, "log"), &streams.Options{Log: b.log})
	require.NoError(t, err)
	b.opts.Set = b.set
	b.open("east", "east")
	b.open("west", "west")
	return b
}

func (b *banks) open(name, storeName string) bankMachine {
	b.t.Helper()
	store := &bank{fs: b.disk, dir: filepath.Join(b.dir, "stores", storeName)}
	require.NoError(b.t, b.disk.MkdirAll(store.dir, 0o700))
	for dir := store.dir; dir != "."; dir = filepath.Dir(dir) {
		require.NoError(b.t, b.disk.SyncDir(filepath.Dir(dir)))
	}
	m, err := machine.OpenStore(name, store, &b.opts)
	require.NoError(b.t, err)
	b.all = append(b.all, bankMachine{m, store})
	return b.last()
}

func (b *banks) close() {
	for _, m := range b.all {
		_ = m.Close() // some tests have closed it
	}
	if b.set != nil {
		_ = b.set.Close()
	}
}

func (b *banks) first() bankMachine { return b.all[0] }
func (b *banks) last() bankMachine  { return b.all[len(b.all)-1] }

// pay makes the writes from to below to in each machine, and lets each save that can run.
func (b *banks) pay(from, to int) {
	for n := from; n < to; n++ {
		for _, m := range b.all {
			assert.NoError(b.t, m.pay(n))
		}
		synctest.Wait()
	}
}

// has checks that each machine has the first n writes.
func (b *banks) has(n int) {
	b.t.Helper()
	b.hasBetween(n, n)
}

// hasBetween checks that each machine has the first least writes, and none from most on.
func (b *banks) hasBetween(least, most int) {
	b.t.Helper()
	var h waltest.History
	for n := range most {
		if n < least {
			h.Acked = append(h.Acked, n)
		} else {
			h.Unsure = append(h.Unsure, n)
		}
	}
	for _, m := range b.all {
		require.NoError(b.t, m.check(h))
	}
}

// afterPowerLoss starts the program on the files that a power loss would leave in dir now.
func (b *banks) afterPowerLoss(dir string) *banks {
	b.t.Helper()
	log := b.log
	log.MustExist = true
	return startBanks(b.t, b.disk.State().Oldest().Disk(), dir, log, b.set != nil)
}

func (b *banks) copyStore(name string) error {
	return copyFiles(b.disk, filepath.Join("db/stores", name), filepath.Join("backup/stores", name))
}

func (b *banks) checkpoint(copyStore func(string) error) error {
	return b.first().Checkpoint("backup/log", copyStore)
}

func (b *banks) hasNoBackup() {
	b.t.Helper()
	_, err := b.disk.Stat("backup/log")
	require.ErrorIs(b.t, err, fs.ErrNotExist)
}

func TestCallsGoOnAndSavesWaitDuringABackup(t *testing.T) {
	withBanks(t, func(t *testing.T, b *banks) {
		b.pay(0, 2)
		paid := 2
		require.NoError(t, b.checkpoint(func(name string) error {
			err := b.copyStore(name)
			b.pay(paid, paid+3) // beyond MaxUnsaved
			paid += 3
			assert.ErrorIs(t, b.last().Save(t.Context()), wal.ErrNotReady)
			assert.ErrorIs(t, b.last().Checkpoint("other", b.copyStore), wal.ErrNotReady)
			return err
		}))
		require.Equal(t, 2+3*len(b.all), paid)
		b.afterPowerLoss("backup").has(paid)
		synctest.Wait()
		require.Zero(t, b.last().Stats().Unsaved, "the saves go on")
	})
}

func TestSavesWaitUntilTheLogIsCopied(t *testing.T) {
	withBanks(t, func(t *testing.T, b *banks) {
		require.NoError(t, b.checkpoint(func(name string) error {
			err := b.copyStore(name)
			if name != "east" {
				b.pay(0, 1)
				b.disk.SetSyncTime(time.Second)
				b.disk.OnChange(func(waltest.Call) { assert.Zero(t, b.first().Stats().Saves) })
			}
			return err
		}))
		b.disk.OnChange(nil)
		b.afterPowerLoss("backup").has(1)
	})
}

func TestBackupWakesACallAtTheBound(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.MaxUnsaved = 100
		s.write = func(io.Writer) error {
			time.Sleep(time.Hour)
			return nil
		}
		s.open()
		s.do(row(1, 100))
		called, copied := make(chan error, 1), make(chan error, 1)
		go func() { called <- s.try("a=1") }()
		time.Sleep(time.Minute)
		require.Empty(t, called)
		go func() { copied <- s.Checkpoint("backup", func(string) error { return nil }) }()
		time.Sleep(time.Minute)
		assert.Len(t, called, 1)
		require.NoError(t, errors.Join(<-called, <-copied))
	})
}

func TestBackupCopiesEachStoreOfTheSet(t *testing.T) {
	onStream(t, "closed, new and replaced ones", func(t *testing.T, s *site) {
		b := startBanks(t, s.disk, "db", s.opts.Log, true)
		inLog, err := machine.Open("in log", newTable, &b.opts)
		require.NoError(t, err)
		defer inLog.Close()
		require.ErrorContains(t, inLog.Checkpoint("backup/log", nil), `the Store "east"`)
		require.NoError(t, b.last().Close())
		var names []string
		require.NoError(t, inLog.Checkpoint("backup/log", func(name string) error {
			names = append(names, name)
			if len(names) == 2 {
				west, err := b.set.Stream("west")
				assert.NoError(t, errors.Join(err, west.Delete()))
				b.open("west", "west")
				b.open("north", "north")
			}
			return nil
		}))
		require.Equal(t, []string{"east", "west", "north", "west"}, names)
	})
}

func TestFailedCopyOfAStoreLeavesNoBackup(t *testing.T) {
	withBanks(t, func(t *testing.T, b *banks) {
		require.ErrorContains(t, b.checkpoint(nil), "pass a function")
		require.ErrorIs(t, b.checkpoint(func(string) error { return errSave }), errSave)
		require.ErrorContains(t, b.checkpoint(func(string) error { panic("a bug") }), "a bug")
		require.ErrorContains(t, b.checkpoint(func(string) error {
			runtime.Goexit()
			return nil
		}), "exited")
		b.hasNoBackup()
		b.pay(0, 1)
		require.NoError(t, errors.Join(b.last().Save(t.Context()), b.checkpoint(b.copyStore)))
		b.afterPowerLoss("backup").has(1)
	})
}

func TestBackupOfAStoreLeavesAnEarlierOneAlone(t *testing.T) {
	withBanks(t, func(t *testing.T, b *banks) {
		b.pay(0, 1)
		require.NoError(t, b.checkpoint(b.copyStore))
		b.pay(1, 2)
		require.ErrorIs(t, b.checkpoint(b.copyStore), fs.ErrExist)
		b.afterPowerLoss("backup").has(1)
		require.NoError(t, backUp(b.first().Machine, b.disk, "new"))
		b.afterPowerLoss("new").has(2)
	})
}

func TestCloseEndsTheCopyOfAStore(t *testing.T) {
	for _, paid := range []int{0, 1} {
		withBanks(t, func(t *testing.T, b *banks) {
			returned := false
			err := b.checkpoint(func(name string) error {
				if name == "west" {
					return nil
				}
				b.pay(0, paid)
				err := b.last().Close()
				time.Sleep(time.Hour)
				returned = true
				return err
			})
			require.True(t, returned)
			require.Zero(t, b.last().Stats().Unsaved, "Close finishes a save that is due")
			if b.set != nil && paid == 0 {
				require.NoError(t, err, "another shard has closed, and needed no save")
				return
			}
			require.ErrorIs(t, err, wal.ErrClosed)
			b.hasNoBackup()
		})
	}
}

func TestCloseEndsTheCopyOfTheLog(t *testing.T) {
	for _, paid := range []int{0, 1} {
		onBoth(t, func(t *testing.T, s *site) {
			resume := make(chan struct{})
			log := s.opts.Log
			log.FS = vfs.Wrap(s.disk.FS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op == vfs.Lock && strings.Contains(c.Name, "backup") {
					<-resume
				}
				return do(int(c.Size))
			})
			b := startBanksOnFS(t, s.disk, "db", log, s.inSet)
			copied, closed := make(chan error, 1), make(chan error, 1)
			go func() { copied <- b.checkpoint(b.copyStore) }()
			synctest.Wait()
			b.pay(0, paid)
			m := b.first()
			if paid > 0 { // its save must not wait, even if the Checkpoint is that of another shard
				m = b.last()
			}
			go func() { closed <- m.Close() }()
			synctest.Wait()
			close(resume)
			require.ErrorIs(t, <-copied, wal.ErrClosed)
			require.NoError(t, <-closed)
			require.Zero(t, m.Stats().Unsaved)
			_, err := s.disk.Stat("backup/log/FRONT")
			require.ErrorIs(t, err, fs.ErrNotExist)
		})
	}
}

func TestFullDiskEndsTheCopyOfAStore(t *testing.T) {
	withBanks(t, func(t *testing.T, b *banks) {
		b.disk.SetLimit(1 << 20)
		err := b.checkpoint(func(string) error {
			for range 200 {
				_, err := b.last().Do(t.Context(), append(deposit(0, 0), make([]byte, 10_000)...))
				assert.NoError(t, err)
			}
			return nil
		})
		require.ErrorIs(t, err, wal.ErrNoSpace)
		b.hasNoBackup()
	})
}

func TestFollowerCopiesNoStore(t *testing.T) {
	onStream(t, "beside a store", func(t *testing.T, s *site) {
		s.open()
		m, err := machine.OpenStore("store", new(cursor), s.mustOptions())
		require.NoError(t, err)
		defer m.Close()
		f := s.follower()
		require.ErrorContains(t, f.Checkpoint("backup", nil), `the Store "store"`)
		require.ErrorIs(t, f.Checkpoint("backup", func(string) error { return nil }), wal.ErrReadOnly)
	})
}

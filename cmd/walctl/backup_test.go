package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

func TestBackupOfARaftNodeHasItsSnapshot(t *testing.T) {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	defer l.Close()
	appendAll(t, l, "one", "two", "three")
	takeSnapshot(t, fsys, l, 1)
	require.Zero(t, walctl(fsys, "", "backup", dir, "copy").exit)
	takeSnapshot(t, fsys, l, 2)
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit, r.errors)
	require.Empty(t, r.errors)
	name, whole := raftSnapshot(2)
	want := []string{"0000000000000001.seg", "FRONT", "LOCK", name}
	require.Equal(t, want, must(fsys.List("copy")))
	require.Equal(t, whole, read(t, fsys, filepath.Join("copy", name)))

	takeSnapshot(t, fsys, l, 3)
	name, _ = raftSnapshot(3)
	zero(t, fsys, filepath.Join(dir, name), 0, 4)
	r = walctl(fsys, "", "backup", dir, "copy")
	require.NotZero(t, r.exit)
	require.Contains(t, r.errors, name+": checksum mismatch")
	require.Equal(t, want, must(fsys.List("copy")))
}

func TestBackupNamesTheFilesThatItLeavesOut(t *testing.T) {
	fsys := threeSegments(t)
	write(t, fsys, filepath.Join(dir, "notes.txt"), []byte("mine"))
	write(t, fsys, filepath.Join(dir, ".repaired-20000101T000000.000000000"), []byte("of repair"))
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit)
	require.Equal(t, "walctl: backup: log/notes.txt is not part of the log, and was not copied\n", withSlashes(r.errors))
}

func TestBackupNamesTheRecordsOfATailThatItLacks(t *testing.T) {
	fsys := crashed(t, "one", "two", "three")
	flip(t, fsys, path(1), "three")
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit)
	require.Contains(t, r.errors, "the backup lacks record 3")
}

// badDirectories returns a file system with a torn, a damaged and a foreign directory.
func badDirectories(t *testing.T) *memfs.Mem {
	fsys := crashed(t, "one", "two", string(make([]byte, 2000)))
	b := read(t, fsys, path(1))
	clear(b[4416:5632]) // sectors of the last group that never reached the disk
	b[6000] = 1
	write(t, fsys, path(1), b)
	require.NoError(t, fsys.Mkdir("torn"))
	for _, name := range must(fsys.List(dir)) {
		require.NoError(t, fsys.Rename(filepath.Join(dir, name), filepath.Join("torn", name)))
	}
	require.NoError(t, fsys.Mkdir("damaged"))
	damaged := threeSegments(t)
	flip(t, damaged, path(3), "five")
	for _, name := range must(damaged.List(dir)) {
		write(t, fsys, filepath.Join("damaged", name), read(t, damaged, filepath.Join(dir, name)))
	}
	require.NoError(t, fsys.Mkdir("foreign"))
	write(t, fsys, "foreign/notes.txt", []byte("notes"))
	return fsys
}

func TestBackup(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, "one", "two")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "three")
		synctest.Wait() // for the seal
		s := session(fsys, "backup log copy", "ls copy", "backup -json log copy")
		appendAll(t, l, "four")
		require.NoError(t, l.Rotate())
		synctest.Wait()
		s += session(fsys, "backup log copy", "verify copy", "dump copy", "backup log log")
		require.NoError(t, l.Close())
		bad := badDirectories(t)
		golden(t, "backup", s+session(bad, "backup torn copy", "verify copy", "backup none other", "backup torn foreign", "backup torn damaged"))
	})
}

// TestBackupOfALogUnderLoad backs up a log on the disk again and again, while a program writes it.
func TestBackupOfALogUnderLoad(t *testing.T) {
	root := t.TempDir()
	from, to := filepath.Join(root, "log"), filepath.Join(root, "copy")
	l, err := wal.Open(from, &wal.Options{SegmentSize: 64 << 10})
	require.NoError(t, err)
	var stop atomic.Bool
	var writers sync.WaitGroup
	for range 8 {
		writers.Go(func() {
			for !stop.Load() {
				lsn, err := l.Append([]byte(strings.Repeat("x", 300)))
				if err == nil && lsn%500 == 0 {
					err = l.TruncateFront(lsn - 400)
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 10 {
		before := l.LastLSN()
		r := walctl(vfs.OS(), "", "backup", from, to)
		require.Zero(t, r.exit, r.errors)
		plan, report, err := recovery.Inspect(to)
		require.NoError(t, err)
		require.NoError(t, plan.Refusal())
		require.GreaterOrEqual(t, report.Last, before)
	}
	stop.Store(true)
	writers.Wait()
	require.NoError(t, l.Close())
	l, err = wal.Open(to, nil)
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestInterruptedBackupLeavesTheEarlierOne(t *testing.T) {
	fsys := threeSegments(t)
	require.Zero(t, walctl(fsys, "", "backup", dir, "copy").exit)
	was := walctl(fsys, "", "dump", "copy").out
	require.Zero(t, walctl(fsys, "new\n", "append", dir).exit)
	for at := 0; ; at += scale.Pick(t, 3, 1, 1, 1) {
		ctx, interrupt := context.WithCancel(context.Background())
		calls := 0
		wrapped := vfs.Wrap(fsys.Clone(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if calls++; calls > at {
				interrupt()
			}
			return do(int(c.Size))
		})
		var out, errs bytes.Buffer
		exit := runOn(ctx, wrapped, []string{"backup", dir, "copy"}, nil, &out, &errs)
		interrupt()
		if calls <= at {
			require.Zero(t, exit)
			break
		}
		now := walctl(wrapped, "", "dump", "copy")
		require.Zero(t, now.exit, now.errors)
		if exit != exitSound && now.out != was {
			require.Contains(t, now.out, "new")
		}
	}
}

func TestInterruptedBackupStaysSound(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, mem)
		appendAll(t, l, "one", "two")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "three")
		require.Zero(t, walctl(mem, "", "backup", dir, "backup").exit)
		appendAll(t, l, "four")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "five")
		require.NoError(t, l.TruncateFront(3))
		require.NoError(t, l.Close())
		surplus := 0
		isSound := func(fsys vfs.FS) {
			r := walctl(fsys, "", "verify", "backup")
			require.Zero(t, r.exit, r.out)
			surplus += strings.Count(r.out, "was interrupted")
		}
		backUp := func(fsys vfs.FS) { walctl(fsys, "", "backup", dir, "backup") }

		for i, state := range statesOf(memfs.NewCrashFrom(mem.Clone(), 512), backUp) {
			state.Each(4, uint64(i), func(picks []int) bool {
				isSound(state.Image(picks))
				return true
			})
		}
		require.NotZero(t, surplus)

		failing := func(fsys vfs.FS, op vfs.Op, name string) vfs.FS {
			return vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op == op && filepath.Base(c.Name) == name {
					return 0, syscall.EIO
				}
				return do(int(c.Size))
			})
		}
		backUp(failing(mem, vfs.Rename, "0000000000000003.tmp"))
		isSound(mem)
		backUp(failing(mem, vfs.Create, "0000000000000003.tmp"))
		isSound(mem)
	})
}

func TestBackupSharesNoFileWithTheLog(t *testing.T) {
	for _, isUpdate := range []bool{false, true} {
		fsys := threeSegments(t)
		if isUpdate {
			l := open(t, fsys)
			require.NoError(t, errors.Join(second(l.Checkpoint("copy")), l.Close()))
		}
		succeeds(t, fsys, "backup", dir, "copy")
		require.Contains(t, succeeds(t, fsys, "backup", dir, "copy"), "new: 0 copied")
		for id := range uint64(3) {
			file := must(fsys.Open(path(id+1), vfs.ReadWrite))
			require.NoError(t, errors.Join(second(file.WriteAt(make([]byte, 100), segment.HeaderSize)), file.Close()))
		}
		r := walctl(fsys, "", "verify", "copy")
		require.Zero(t, r.exit, "the backup has the damage of its log: %s", r.out)
	}
}

func second[T any](_ T, err error) error { return err }

func TestBackupLeavesTheHoldOfAnArchiveOut(t *testing.T) {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	a := must(archive.Start(l, archive.Dir(t.TempDir()), &archive.Options{Logger: slog.New(slog.DiscardHandler)}))
	appendAll(t, l, "one")
	require.NoError(t, errors.Join(a.Close(t.Context()), l.Close()))
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit)
	require.Empty(t, r.errors)
	require.Equal(t, []string{segment.Name(1), "FRONT", "LOCK"}, must(fsys.List("copy")))
}

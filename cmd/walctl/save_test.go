package main

import (
	"bytes"
	"context"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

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

func TestTruncateAndRotate(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := threeSegments(t)
		s := session(fsys, "truncate -n -before 4 log", "truncate log -json -before 4", "truncate -n -after 5 log",
			"truncate -after 5 log", "truncate -after 5 log", "truncate -before 1 log", "truncate -before 7 log", "truncate -after 2 log",
			"truncate log", "truncate -before 1 -after 2 log", "dump log", "rotate log", "rotate log -json", "truncate -before 6 log", "verify log")
		l := open(t, fsys)
		s += session(fsys, "truncate -before 6 log", "rotate log")
		require.NoError(t, l.Close())
		golden(t, "truncate", s)
	})
}

func TestHolds(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		for range 3 {
			appendAll(t, l, "a", "b")
			require.NoError(t, l.Rotate())
		}
		_, err := l.Hold("follower b", 2)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		_, err = l.Hold("backup", 4)
		require.NoError(t, err)
		s := session(fsys, "holds log")
		require.NoError(t, l.TruncateFront(6))
		synctest.Wait() // for the file
		s += session(fsys, "holds log", "holds -json log", "verify log", "ls log")
		write(t, fsys, "log/HOLDS", []byte("hold 7\n"))
		s += session(fsys, "holds log")
		write(t, fsys, "log/HOLDS", nil)
		s += session(fsys, "holds log")
		require.NoError(t, l.Close())
		s += session(fsys, "holds log", "holds -json log")
		golden(t, "holds", s)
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

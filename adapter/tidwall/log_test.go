package wal

import (
	"bytes"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tidemark "github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestBadUseOfALogIsNamed(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, nil)
	write(t, l, 1, 2)
	require.EqualValues(t, 2, l.Log().DurableLSN(), "nil options are safe")
	for _, index := range []uint64{0, 2, 4} {
		require.Same(t, ErrOutOfOrder, l.Write(index, nil))
	}
	_, err := Open(dir, nil)
	require.ErrorIs(t, err, tidemark.ErrLocked)
	require.ErrorContains(t, err, "close it first")
	require.NoError(t, l.Close())
	require.Same(t, ErrClosed, l.Write(3, nil))
	require.ErrorIs(t, l.Sync(), tidemark.ErrClosed)
}

func TestBadUseOfOptionsIsNamed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	for name, o := range map[string]tidemark.Options{
		"Sync": {Sync: tidemark.SyncNone}, "ReadOnly": {ReadOnly: true}, "FirstLSN": {FirstLSN: 2},
		"CoveredLSN": {CoveredLSN: 1}, "Recovery": {Recovery: tidemark.PointInTime}, "PassDamage": {PassDamage: true},
	} {
		opts := Options{Log: o}
		_, err := Open(dir, &opts)
		require.ErrorContains(t, err, "tidwall: Options.Log."+name)
		require.Equal(t, Options{Log: o}, opts)
	}
	_, err := Open(dir, &Options{Log: tidemark.Options{MustExist: true}})
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoDirExists(t, dir)
}

func TestBadUseOfAnotherLogIsNamed(t *testing.T) {
	old := oldLog(t, Binary, 1, 3)
	for meta, want := range map[string]error{"": ErrForeign, "hashiraft/1": ErrForeign, "tidwall/2": tidemark.ErrVersion} {
		opts := onDisk(waltest.New(512))
		other := must(tidemark.Open("log", &opts.Log))
		var b tidemark.Batch
		b.SetMeta([]byte(meta))
		b.Add([]byte("kept"))
		must(other.AppendBatch(&b))
		require.NoError(t, other.Close())

		_, err := Open("log", opts)
		require.ErrorIs(t, err, want)
		require.ErrorContains(t, err, strings.TrimSuffix(meta, "/1"))
		_, err = Import(t.Context(), old, "log", &ImportOptions{Log: opts.Log})
		require.ErrorIs(t, err, fs.ErrExist)

		other = must(tidemark.Open("log", &tidemark.Options{FS: opts.Log.FS, ReadOnly: true}))
		require.Equal(t, meta+"kept", string(other.Meta())+string(must(other.Read(1, nil))))
		require.NoError(t, other.Close())
	}
}

func TestBadUseOfADirectoryIsNamed(t *testing.T) {
	mixed, other := t.TempDir(), t.TempDir()
	require.NoError(t, open(t, mixed, nil).Close())
	put(t, filepath.Join(mixed, nameOf(1)), []byte("\x01a"))
	put(t, filepath.Join(other, "raft.db"), nil)
	for dir, want := range map[string]string{oldLog(t, Binary, 1, 3): "tidwall-import", mixed: "tidwall-import", other: "raft.db"} {
		before := filesIn(dir)
		_, err := Open(dir, nil)
		require.ErrorContains(t, err, want)
		require.Equal(t, before, filesIn(dir))
	}
}

func TestDamageIsErrCorruptAndTheLoggerSaysWhere(t *testing.T) {
	var lines bytes.Buffer
	var l *Log
	callTheLog := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == "err" {
			_, _ = l.LastIndex()
		}
		return a
	}
	l = open(t, t.TempDir(), &Options{Log: tidemark.Options{
		Logger: slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{ReplaceAttr: callTheLog})),
	}})
	write(t, l, 1, 9)
	path := l.Log().Segments()[0].Path
	f := must(os.OpenFile(path, os.O_WRONLY, 0))
	defer f.Close()
	must(f.WriteAt([]byte("?"), int64(bytes.Index(must(os.ReadFile(path)), entry(5)))))
	_, err := l.Read(5)
	require.Same(t, ErrCorrupt, err)
	require.Same(t, ErrCorrupt, l.TruncateBack(5))
	require.NoError(t, l.Close())
	require.Regexp(t, "log corrupt.*"+filepath.Base(path), lines.String())
}

func TestEntriesAndBatchesMayExceedTheDefaultsOfTidemark(t *testing.T) {
	l := open(t, t.TempDir(), &Options{SegmentSize: 1})
	large := bytes.Repeat([]byte("x"), tidemark.DefaultMaxRecordSize+1)
	var b Batch
	b.Write(1, large)
	b.Write(2, large)
	require.NoError(t, l.WriteBatch(&b))
	require.True(t, bytes.Equal(large, must(l.Read(2))))
}

// holdWrite starts the write of entry 2, and stops it in the file system until release is called.
func holdWrite(t *testing.T) (l *Log, release func()) {
	d := waltest.New(512)
	l = open(t, "log", onDisk(d))
	write(t, l, 1, 1)
	held, released := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() { close(held); <-released })
	d.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Write && c.Size >= 1000 && c.Off > 0 {
			hold()
		}
	})
	var writer sync.WaitGroup
	writer.Go(func() { assert.NoError(t, l.Write(2, make([]byte, 1000))) })
	<-held
	release = sync.OnceFunc(func() { close(released); writer.Wait() })
	t.Cleanup(release)
	return l, release
}

func TestOverlappingWritesShareASync(t *testing.T) {
	l, release := holdWrite(t)
	before := l.Log().Stats().Syncs
	var writers sync.WaitGroup
	for i := range uint64(16) {
		queued := l.Log().Stats().QueuedBytes
		writers.Go(func() { assert.NoError(t, l.Write(3+i, []byte("x"))) })
		require.Eventually(t, func() bool { return l.Log().Stats().QueuedBytes > queued }, time.Minute, time.Millisecond)
	}
	release()
	writers.Wait()
	require.Less(t, l.Log().Stats().Syncs-before, uint64(8))
}

func TestCallsWaitForAWriteUnderWay(t *testing.T) {
	for name, call := range map[string]func(*Log) bool{
		"Read":      func(l *Log) bool { _, err := l.Read(2); return err == nil },
		"LastIndex": func(l *Log) bool { return must(l.LastIndex()) == 2 },
		"Write":     func(l *Log) bool { return l.Write(2, nil) == ErrOutOfOrder && l.Log().LastLSN() == 2 },
		"Truncate":  func(l *Log) bool { return l.TruncateFront(2) == nil },
	} {
		l, release := holdWrite(t)
		require.Equal(t, entry(1), must(l.Read(1)), "older entries need no wait")
		sawIt := make(chan bool, 1)
		go func() { sawIt <- call(l) }()
		for len(sawIt) == 0 && l.mu.TryRLock() { // until the call has returned or waits
			l.mu.RUnlock()
			runtime.Gosched()
		}
		release()
		require.True(t, <-sawIt, name)
	}
}

func TestCloseBesideCallsKeepsExactlyTheAcknowledgedWrites(t *testing.T) {
	opts := onDisk(waltest.New(512))
	l := open(t, "log", opts)
	var acked atomic.Uint64
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for err := error(nil); err != ErrClosed; {
				last, _ := l.LastIndex()
				if err = l.Write(last+1, entry(last+1)); err == nil {
					if acked.Add(1) == 300 {
						assert.NoError(t, l.Close())
					}
					_, err = l.Read(last + 1)
				}
				if !assert.Contains(t, []error{nil, ErrOutOfOrder, ErrClosed}, err) {
					return
				}
			}
		})
	}
	callers.Wait()
	require.Equal(t, entries(1, acked.Load()), contentOf(open(t, "log", opts)))
}

func TestWriteGoesOnAfterAFullDisk(t *testing.T) {
	d := waltest.New(512)
	l := open(t, "log", onDisk(d))
	d.SetLimit(100 << 10)
	var b Batch
	b.Write(1, make([]byte, 200<<10))
	require.ErrorIs(t, l.WriteBatch(&b), tidemark.ErrNoSpace)
	require.True(t, must(l.IsEmpty()))
	d.SetLimit(0)
	require.Eventually(t, func() bool { return l.WriteBatch(&b) == nil }, time.Minute, time.Millisecond)
	require.Len(t, must(l.Read(1)), 200<<10)
}

func TestFailedSyncEndsWritesButNotReads(t *testing.T) {
	d := waltest.New(512)
	l := open(t, "log", onDisk(d))
	write(t, l, 1, 3)
	d.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }, Sticky: true})
	require.Error(t, l.Write(4, entry(4)))
	d.Heal()
	require.ErrorIs(t, l.Write(4, entry(4)), tidemark.ErrFailed)
	require.Equal(t, entries(1, 3), contentOf(l))
	require.ErrorIs(t, l.Close(), tidemark.ErrFailed)
	require.Subset(t, contentOf(open(t, "log", onDisk(d))), entries(1, 3))
}

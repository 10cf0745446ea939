package s3store_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	s3store "github.com/tidemark/tidemark/adapter/s3"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// The tests of this file archive a log in SeaweedFS.

// archived is a log with its archiver.
type archived struct {
	*archive.Archiver
	t   *testing.T
	log *wal.Log
}

func start(t *testing.T, dir string, store archive.Store, o archive.Options) archived {
	l := must(wal.Open(dir, &wal.Options{SegmentSize: 64 << 10}))
	o.Interval, o.Logger = 20*time.Millisecond, slog.New(slog.DiscardHandler)
	a := archived{must(archive.Start(l, store, &o)), t, l}
	t.Cleanup(func() {
		_ = a.Close(t.Context()) // the context has ended, so it only stops
		require.NoError(t, l.Close())
	})
	return a
}

// grow appends about 100 KiB, and returns the last LSN.
func (a archived) grow() (last wal.LSN) {
	for range 10 {
		last = must(a.log.Append(bytes.Repeat([]byte(rand.Text()), 400)))
	}
	return last
}

// restores requires that a restore gives the log as it is now, and the snapshot. It returns the
// directory.
func (a archived) restores(store archive.Store, snapshot []byte) string {
	a.t.Helper()
	dir, got := filepath.Join(a.t.TempDir(), "restored"), []byte(nil)
	_, err := archive.Restore(a.t.Context(), store, dir, &archive.RestoreOptions{Snapshot: func(_ wal.LSN, r io.Reader) (err error) {
		got, err = io.ReadAll(r)
		return err
	}})
	require.NoError(a.t, err)
	require.True(a.t, bytes.Equal(snapshot, got), "a snapshot of %d bytes, want another of %d", len(got), len(snapshot))
	restored := must(wal.Open(dir, nil))
	defer restored.Close()
	require.Equal(a.t, records(a.log), records(restored))
	return dir
}

func records(l *wal.Log) map[wal.LSN]string {
	all := map[wal.LSN]string{}
	for lsn := l.FirstLSN(); lsn <= l.LastLSN(); lsn++ {
		all[lsn] = string(must(l.Read(lsn, nil)))
	}
	return all
}

// proxy returns an endpoint that passes each request to handle, with the way to SeaweedFS.
func proxy(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, forward http.Handler)) string {
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(seaweed(t))))
	forward.ErrorHandler = func(w http.ResponseWriter, r *http.Request, _ error) { hangUp(w, r) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, forward) }))
	t.Cleanup(server.Close)
	return server.URL
}

func TestExampleRuns(t *testing.T) {
	t.Parallel()
	url := at(seaweed(t), rand.Text())
	os.Setenv("ARCHIVE", url)
	Example()
	require.EqualValues(t, 1, must(archive.History(t.Context(), open(t, url)))[0].To.Last)
}

func TestAReaderRestoresTheLogAndItsSnapshot(t *testing.T) {
	t.Parallel()
	endpoint, prefix, ctx := seaweed(t), rand.Text(), t.Context()
	reader := s3store.New(client(endpoint, "reader"), bucket, prefix)
	_, err := archive.Restore(ctx, reader, t.TempDir(), nil)
	require.ErrorIs(t, err, fs.ErrNotExist)

	a := start(t, t.TempDir(), open(t, at(endpoint, prefix)+"&checksums=off"), archive.Options{})
	require.NoError(t, a.Wait(ctx, a.grow()))
	a.restores(reader, nil)

	lsn, snapshot := a.grow(), make([]byte, 9<<20) // several objects
	must(rand.Read(snapshot))
	require.NoError(t, a.Snapshot(ctx, lsn, bytes.NewReader(snapshot)))
	a.grow()
	require.NoError(t, a.log.TruncateFront(lsn+1))
	require.NoError(t, a.Close(ctx))
	a.restores(reader, snapshot)
}

func TestASecondWriterFencesTheFirst(t *testing.T) {
	t.Parallel()
	url, ctx := at(seaweed(t), rand.Text()), t.Context()
	first := start(t, t.TempDir(), open(t, url), archive.Options{})
	first.grow()
	require.NoError(t, first.Sync(ctx))

	stranger := start(t, t.TempDir(), open(t, url), archive.Options{})
	require.ErrorIs(t, stranger.Sync(ctx), archive.ErrDiverged)
	require.NoError(t, first.Sync(ctx))

	second := start(t, first.restores(open(t, url), nil), open(t, url), archive.Options{NewTimeline: 2})
	require.NoError(t, second.Wait(ctx, second.grow()))
	require.ErrorIs(t, first.Wait(ctx, first.grow()), archive.ErrFenced)
	require.NoError(t, second.Wait(ctx, second.grow()))
	second.restores(open(t, url), nil)
}

func TestRetentionDeletesAllThatNoPointNeeds(t *testing.T) {
	t.Parallel()
	endpoint, prefix, ctx := seaweed(t), rand.Text(), t.Context()
	store, all := s3store.New(client(endpoint, "writer", pagesOf(2)), bucket, prefix), open(t, at(endpoint, prefix))
	a := start(t, t.TempDir(), store, archive.Options{Keep: time.Nanosecond})
	for n := range 4 {
		lsn := a.grow()
		require.NoError(t, a.Snapshot(ctx, lsn, bytes.NewReader(fmt.Append(nil, "state ", n))))
		require.NoError(t, a.log.TruncateFront(lsn+1))
	}
	require.NoError(t, a.Wait(ctx, a.grow()))
	require.NoError(t, a.Prune(ctx))
	require.NoError(t, a.Close(ctx))

	require.Len(t, must(all.List(ctx, "snapshot-", "")), 1)
	require.NotContains(t, must(all.List(ctx, "piece-", "")), "piece-000000000001")
	_, err := archive.Restore(ctx, store, t.TempDir(), &archive.RestoreOptions{Piece: 1})
	require.ErrorIs(t, err, archive.ErrNoPoint)
	a.restores(store, []byte("state 3"))
}

func TestTheArchiveCatchesUpAfterAnOutage(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	endpoint := proxy(t, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if down.Load() {
			hangUp(w, r)
		}
		forward.ServeHTTP(w, r)
	})
	store, ctx := s3store.New(client(endpoint, "writer"), bucket, rand.Text()), t.Context()
	a := start(t, t.TempDir(), store, archive.Options{})
	before := a.grow()
	require.NoError(t, a.Sync(ctx))

	down.Store(true)
	for range 3 {
		require.NoError(t, a.log.TruncateFront(a.grow()))
		requireOther(t, a.Sync(ctx), "s3://backups/")
	}
	require.Equal(t, before, a.Status().Archived)
	require.Positive(t, a.Status().Behind)

	down.Store(false)
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	require.NoError(t, a.Wait(soon, a.grow()))
	require.Zero(t, a.Status().Gaps)
	point, err := archive.Restore(ctx, store, t.TempDir(), &archive.RestoreOptions{First: 1})
	require.NoError(t, err)
	require.Equal(t, [2]wal.LSN{1, a.log.LastLSN()}, [2]wal.LSN{point.First, point.Last})
}

// The SDK repeats such a put, and gets a conflict with its own first attempt.
func TestALostAnswerToAPutFencesNobody(t *testing.T) {
	t.Parallel()
	var countdown atomic.Int64
	endpoint := proxy(t, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if r.Method == http.MethodPut && countdown.Add(-1) == 0 {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			hangUp(w, r)
		}
		forward.ServeHTTP(w, r)
	})
	store, ctx := s3store.New(client(endpoint, "writer"), bucket, rand.Text()), t.Context()
	a := start(t, t.TempDir(), store, archive.Options{})
	var snapshot []byte
	for lost := int64(1); lost <= 7; lost++ {
		lsn := must(a.log.Append([]byte("record")))
		countdown.Store(lost)
		snapshot = fmt.Append(nil, "state ", lost)
		require.NoError(t, a.Snapshot(ctx, lsn, bytes.NewReader(snapshot)), "the answer to put %d is lost", lost)
	}
	require.NoError(t, a.Close(ctx))
	a.restores(store, snapshot)
}

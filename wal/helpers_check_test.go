package wal

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Errors and results.

func first[T any](v T, _ error) T { return v }

func second[T any](_ T, err error) error { return err }

// isAny reports whether err is one of these errors.
func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// failsWith checks that err is want and says the words.
func failsWith(t testing.TB, err, want error, words ...string) {
	t.Helper()
	require.ErrorIs(t, err, want)
	for _, w := range words {
		require.ErrorContains(t, err, w)
	}
}

// damageOf returns the damage that err reports.
func damageOf(t testing.TB, err error) (damage *CorruptError) {
	t.Helper()
	require.ErrorIs(t, err, ErrCorrupt)
	require.ErrorAs(t, err, &damage)
	return damage
}

// collect returns the records of an iteration and how it ended.
func collect(seq func(func(Record, error) bool)) (texts []string, err error) {
	for r, e := range seq {
		if e != nil {
			return texts, e
		}
		texts = append(texts, string(r.Data))
	}
	return texts, nil
}

// lines collects what a log logs.
type lines struct{ bytes.Buffer }

func (b *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// with returns the lines that have all of the words, once nothing is to be logged.
func (b *lines) with(words ...string) (found []string) {
	synctest.Wait()
	for line := range strings.Lines(b.String()) {
		ok := true
		for _, w := range words {
			ok = ok && strings.Contains(line, w)
		}
		if ok {
			found = append(found, line)
		}
	}
	return found
}

// What a log must hold.

// is checks that the log holds exactly the records from first to last, by every
// way of reading.
func (l *testLog) is(first, last LSN) *testLog {
	l.t.Helper()
	require.Equal(l.t, [2]LSN{first, last}, [2]LSN{l.FirstLSN(), l.LastLSN()}, "FirstLSN, LastLSN")
	l.holds(first, last)
	require.ErrorIs(l.t, second(l.Read(first-1, nil)), ErrTruncated)
	require.ErrorIs(l.t, second(l.Read(last+1, nil)), ErrNotFound)
	return l
}

// holds checks the records from first to last, by every way of reading.
func (l *testLog) holds(first, last LSN) {
	l.t.Helper()
	next := first
	for r, err := range l.Records(first) {
		if err != nil || r.LSN != next || string(r.Data) != l.want[next] { // require is slow, also if it passes
			require.NoError(l.t, err)
			require.Equal(l.t, next, r.LSN)
			require.Equal(l.t, l.want[next], string(r.Data), "LSN %d in Records", next)
		}
		next++
	}
	require.Equal(l.t, last+1, next, "Records ended before")
	for lsn := first; lsn <= last; lsn++ {
		if data, err := l.Read(lsn, nil); err != nil || string(data) != l.want[lsn] {
			require.NoError(l.t, err, "LSN %d in Read", lsn)
			require.Equal(l.t, l.want[lsn], string(data), "LSN %d in Read", lsn)
		}
	}
}

// has checks that the log holds exactly these records, from its first LSN on.
func (l *testLog) has(records ...string) *testLog {
	l.t.Helper()
	got, err := collect(l.Records(l.FirstLSN()))
	require.NoError(l.t, err)
	require.Equal(l.t, records, got)
	return l
}

// exact checks the range now and, twice, after the log was opened again.
func (l *testLog) exact(first, last LSN) *testLog {
	l.t.Helper()
	return l.is(first, last).reopen().is(first, last).reopen().is(first, last)
}

func (l *testLog) read(lsn LSN) []byte {
	l.t.Helper()
	data, err := l.Read(lsn, nil)
	require.NoError(l.t, err)
	return data
}

// reader returns a reader that has stepped over the records from from to last.
func (l *testLog) reader(from, last LSN) *Reader {
	l.t.Helper()
	r, err := l.NewReader(from)
	require.NoError(l.t, err)
	l.steps(r, from, last)
	return r
}

// readerAt returns a reader that steps to lsn next.
func (l *testLog) readerAt(lsn LSN) *Reader { return l.reader(lsn, lsn-1) }

// steps checks that the reader returns the records from to last.
func (l *testLog) steps(r *Reader, from, last LSN) {
	l.t.Helper()
	for lsn := from; lsn <= last; lsn++ {
		more := r.Next()
		if !more || r.Record().LSN != lsn || string(r.Record().Data) != l.want[lsn] { // require is slow, also if it passes
			require.True(l.t, more, "%v", r.Err())
			require.Equal(l.t, lsn, r.Record().LSN)
			require.Equal(l.t, l.want[lsn], string(r.Record().Data))
		}
	}
}

// goesOn checks that the reader returns the records from to last, and then is
// caught up.
func (l *testLog) goesOn(r *Reader, from, last LSN) {
	l.t.Helper()
	l.steps(r, from, last)
	require.False(l.t, r.Next())
	require.NoError(l.t, r.Err())
}

// endsWith checks that the reader has ended, and stays so.
func endsWith(t testing.TB, r *Reader, want error) {
	t.Helper()
	for range 2 {
		require.False(t, r.Next(), "record %d", r.Record().LSN)
		require.ErrorIs(t, r.Err(), want)
		require.ErrorIs(t, r.Wait(ctx), want)
	}
}

// damagedAt fails the test unless the error of each way to read record lsn names it.
func (l *testLog) damagedAt(lsn LSN) {
	l.t.Helper()
	_, err := l.Read(lsn, nil)
	var damage *CorruptError
	require.ErrorAs(l.t, err, &damage)
	require.Equal(l.t, lsn, damage.LSN)
	r, err := l.NewReader(lsn)
	require.NoError(l.t, err)
	require.False(l.t, r.Next())
	require.ErrorAs(l.t, r.Err(), &damage)
	require.Equal(l.t, lsn, damage.LSN)
}

// refused checks that a directory in memory is not opened, in no way, with an
// error that is want and says the words, and that nothing is changed.
func refused(t testing.TB, mem *memfs.Mem, opts Options, want error, words ...string) {
	t.Helper()
	before := mem.Hash()
	for range 2 {
		opts.FS = mem
		l, err := Open("log", &opts)
		if err == nil {
			_ = l.Close()
		}
		require.Error(t, err)
		if want != nil {
			require.ErrorIs(t, err, want)
		}
		for _, w := range words {
			require.ErrorContains(t, err, w)
		}
	}
	if names, err := mem.List("log"); err == nil && !strings.Contains(strings.Join(names, " "), "LOCK") {
		require.Equal(t, before, mem.Hash(), "the directory was changed")
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

var (
	ctx   = context.Background()
	quiet = slog.New(slog.DiscardHandler)
)

func openOn(d *waltest.Disk) (*Store, error) {
	return Open("store", &wal.Options{FS: d.FS(), SegmentSize: wal.MinSegmentSize, Logger: quiet})
}

// Write n changes this key, and every fifth write deletes it. Only a merge keeps the value of the first write.
func keyOf(n int) string {
	if n == 0 {
		return "cold"
	}
	return strconv.Itoa(n % 3)
}

func valueOf(n int) string {
	if n%5 == 4 {
		return ""
	}
	return strings.Repeat(strconv.Itoa(n)+" ", 400)
}

func write(s *Store, n int) error {
	if valueOf(n) == "" {
		return s.Delete(ctx, keyOf(n))
	}
	return s.Put(ctx, keyOf(n), []byte(valueOf(n)))
}

// check wants for each key the value of its last acknowledged write, or of a later write.
func check(s *Store, h waltest.History) error {
	for n := range 4 {
		key, allowed := keyOf(n), []string{""}
		for _, n := range slices.Sorted(slices.Values(slices.Concat(h.Acked, h.Unsure))) {
			if keyOf(n) != key {
				continue
			}
			if slices.Contains(h.Acked, n) {
				allowed = nil
			}
			allowed = append(allowed, valueOf(n))
		}
		value, err := s.Get(key)
		if err != nil && !errors.Is(err, ErrNoKey) {
			return err
		}
		if !slices.Contains(allowed, string(value)) {
			return fmt.Errorf("the key %q has the wrong value %.8q", key, value)
		}
	}
	return nil
}

func TestStoreSurvivesCrashesAndErrors(t *testing.T) {
	waltest.Run(t, waltest.Test[*Store]{
		Open: openOn,
		Work: func(s *Store, w *waltest.Writes) error {
			for range 2 {
				for range 5 {
					if err := w.Do(func(n int) error { return write(s, n) }); err != nil {
						return err
					}
				}
				if err := s.Merge(ctx, 2000); err != nil {
					return err
				}
			}
			return nil
		},
		Check:     check,
		FailCalls: true, FillDisk: true, Kill: true, Resume: true,
		Sample: 4, // remove this to try every call
	})
}

func TestCrashTestFindsAMergeThatTruncatesFirst(t *testing.T) {
	report, err := waltest.Explore(waltest.Test[*Store]{
		Open: openOn,
		Work: func(s *Store, w *waltest.Writes) error {
			if err := w.Do(func(n int) error { return write(s, n) }); err != nil {
				return err
			}
			if err := s.log.TruncateFront(2); err != nil {
				return err
			}
			return write(s, 0) // the copy
		},
		Check:  check,
		Images: 1,
	})
	require.NoError(t, err)
	require.Contains(t, report.String(), `the key "cold" has the wrong value`)
}

func TestMergeKeepsAValueIfTheLogHasLostItsReplacement(t *testing.T) {
	d := waltest.New(512)
	s, err := openOn(d)
	require.NoError(t, err)
	require.NoError(t, s.Put(ctx, "a", []byte("old")))
	d.SetLimit(d.Used())
	require.ErrorIs(t, s.Put(ctx, "a", make([]byte, 100<<10)), wal.ErrNoSpace)
	d.SetLimit(0)
	require.ErrorIs(t, s.Merge(ctx, 1), wal.ErrNotFound)
	require.ErrorIs(t, s.Put(ctx, "b", nil), wal.ErrConflict)
	require.NoError(t, s.Close())

	s, err = openOn(d)
	require.NoError(t, err)
	defer s.Close()
	value, err := s.Get("a")
	require.NoError(t, err)
	require.Equal(t, "old", string(value))
}

func TestMergeInTheKeptSpaceFreesAFullDisk(t *testing.T) {
	const segment, cold = 64 << 10, 400
	d, value := waltest.New(512), make([]byte, 1000)
	d.SetLimit(1 << 20)
	options := &wal.Options{FS: d.FS(), SegmentSize: segment, KeepFree: 4 * segment, Logger: quiet}
	s, err := Open("store", options)
	require.NoError(t, err)
	for n := 0; err == nil; n++ {
		err = s.Put(ctx, strconv.Itoa(min(n, cold)), value)
	}
	require.ErrorIs(t, err, wal.ErrNoSpace)
	require.NoError(t, s.Close())

	withoutKeepFree := *options
	withoutKeepFree.KeepFree = 0
	s, err = Open("store", &withoutKeepFree)
	require.NoError(t, err)
	require.NoError(t, s.Delete(ctx, "0"))
	require.NoError(t, s.Merge(ctx, segment))
	require.NoError(t, s.Close())

	s, err = Open("store", options)
	require.NoError(t, err)
	defer s.Close()
	require.Len(t, s.index, cold)
	for range 100 {
		require.NoError(t, s.Put(ctx, "0", value))
	}
}

func TestReadsAndWritesGoOnDuringMerges(t *testing.T) {
	d := waltest.New(512)
	s, err := openOn(d)
	require.NoError(t, err)
	var all sync.WaitGroup
	for _, key := range []string{"a", "b", "c"} {
		all.Go(func() {
			for n := range 100 {
				assert.NoError(t, s.Put(ctx, key, []byte(strconv.Itoa(n))))
				if n%3 == 0 {
					assert.NoError(t, s.Merge(ctx, 20))
				}
				value, err := s.Get(key)
				assert.NoError(t, err)
				assert.Equal(t, strconv.Itoa(n), string(value))
			}
		})
	}
	all.Wait()
	require.NoError(t, s.Merge(ctx, 20))
	live, total := s.Sizes()
	require.Equal(t, live, total)
	require.NoError(t, s.Close())
}

func TestOpenRefusesTheLogOfAnotherProgram(t *testing.T) {
	for _, record := range []string{"", "order 17: placed", "put ann 100"} {
		d := waltest.New(512)
		log, err := wal.Open("store", &wal.Options{FS: d.FS()})
		require.NoError(t, err)
		_, err = log.Append([]byte(record))
		require.NoError(t, errors.Join(err, log.Close()))
		_, err = openOn(d)
		require.ErrorContains(t, err, "record 1 ")
	}
}

func TestEachRunGoesOnFromTheLast(t *testing.T) {
	var out strings.Builder
	dir := t.TempDir()
	require.NoError(t, run(ctx, dir, &out))
	require.NoError(t, run(ctx, dir, &out))
	require.Equal(t, "run 1: 560 of 2210 bytes are live\nmerged: 560 of 560 bytes are live\n"+
		"run 2: 561 of 2771 bytes are live\nmerged: 561 of 561 bytes are live\n", out.String())
}

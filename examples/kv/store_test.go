package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/tidemark/tidemark/internal/need"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/stretchr/testify/require"
)

// small makes segments so small that a few puts fill many.
var small = options{create: true, segmentSize: 16 << 10}

func open(t *testing.T, dir string) *store {
	t.Helper()
	s, err := openStore(dir, small)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.close() }) // the test may have closed it
	return s
}

// fill makes n puts and deletes, with other values in each call.
func fill(t *testing.T, s *store, n int) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, uint64(s.log.LastLSN())))
	var last wal.Pending
	for range n {
		o := op{kind: opPut, key: fmt.Sprintf("k%03d", random.IntN(200)), value: fmt.Sprint(random.Uint64())}
		if random.IntN(5) == 0 {
			o.kind, o.value = opDelete, ""
		}
		var err error
		last, err = s.write(o)
		require.NoError(t, err)
	}
	require.NoError(t, s.wait(last))
}

// requireReopens closes s and opens it again. It requires the same contents, and returns the
// new store.
func requireReopens(t *testing.T, s *store) *store {
	t.Helper()
	want := s.state()
	require.NoError(t, s.close())
	s = open(t, s.dir)
	require.Equal(t, want, s.state())
	return s
}

func TestReplayGivesTheSameMap(t *testing.T) {
	t.Parallel()
	s := open(t, filepath.Join(t.TempDir(), "a", "b"))
	for range 5 {
		fill(t, s, 500)
		s = requireReopens(t, s)
	}
	require.Equal(t, wal.LSN(2500), s.state().last)
}

func TestSnapshotDropsTheLogItCovers(t *testing.T) {
	s := open(t, t.TempDir())
	for range 3 {
		fill(t, s, 700)
		lsn, err := s.snapshot()
		require.NoError(t, err)
		require.Equal(t, s.state().last, lsn)
		require.Equal(t, lsn+1, s.log.FirstLSN())
		s = requireReopens(t, s)
		require.Equal(t, lsn+1, s.log.FirstLSN())
	}
	again, err := s.snapshot() // nothing has changed
	require.NoError(t, err)
	require.Equal(t, s.state().last, again)
	fill(t, s, 100)
	requireReopens(t, s)
}

func TestSnapshotOfAnEmptyStore(t *testing.T) {
	s := open(t, t.TempDir())
	lsn, err := s.snapshot()
	require.NoError(t, err)
	require.Zero(t, lsn)
	requireReopens(t, s)
}

func TestCrashWhileASnapshotIsMade(t *testing.T) {
	for name, crash := range map[string]func(t *testing.T, s *store, snap snapshot){
		"a part of the temporary file": func(t *testing.T, s *store, snap snapshot) {
			require.NoError(t, os.WriteFile(filepath.Join(s.dir, snapshotTemp), []byte(snapshotMagic+"\x07"), 0o644))
		},
		"an empty temporary file": func(t *testing.T, s *store, snap snapshot) {
			require.NoError(t, os.WriteFile(filepath.Join(s.dir, snapshotTemp), nil, 0o644))
		},
		"the snapshot, and the log not truncated": func(t *testing.T, s *store, snap snapshot) {
			require.NoError(t, writeSnapshot(osStorage, s.dir, snap))
		},
		"the snapshot, and the log truncated": func(t *testing.T, s *store, snap snapshot) {
			require.NoError(t, writeSnapshot(osStorage, s.dir, snap))
			require.NoError(t, s.log.TruncateFront(wal.LSN(snap.lsn)+1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, t.TempDir())
			for range 2 { // without and with a snapshot before
				fill(t, s, 300)
				snap, err := s.copy()
				require.NoError(t, err)
				fill(t, s, 50) // while it is written
				crash(t, s, snap)
				s = requireReopens(t, s)
				require.NoFileExists(t, filepath.Join(s.dir, snapshotTemp))
				_, err = s.snapshot()
				require.NoError(t, err)
				s = requireReopens(t, s)
			}
		})
	}
}

func TestSnapshotReplacesOneThatIsThere(t *testing.T) {
	dir := t.TempDir()
	for lsn := range uint64(3) {
		want := snapshot{lsn: lsn, entries: []entry{{key: "k", value: fmt.Sprint(lsn), lsn: lsn}}}
		require.NoError(t, writeSnapshot(osStorage, dir, want))
		got, err := readSnapshot(osStorage, dir)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	require.NoFileExists(t, filepath.Join(dir, snapshotTemp))
}

func TestSnapshotThatCannotBeWrittenLeavesTheOneBefore(t *testing.T) {
	s := open(t, t.TempDir())
	fill(t, s, 100)
	_, err := s.snapshot()
	require.NoError(t, err)
	fill(t, s, 100)
	require.NoError(t, os.MkdirAll(filepath.Join(s.dir, snapshotTemp, "full"), 0o755))
	_, err = s.snapshot()
	require.ErrorContains(t, err, snapshotTemp)
	require.Equal(t, wal.LSN(101), s.log.FirstLSN(), "nothing covers what would be dropped")
	require.NoError(t, os.RemoveAll(filepath.Join(s.dir, snapshotTemp)))
	requireReopens(t, s)
}

func TestEveryDamagedByteOfASnapshotIsNoticed(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, writeSnapshot(osStorage, dir, snapshot{lsn: 7, entries: []entry{{key: "a", value: "first", lsn: 3}, {key: "b", lsn: 7}}}))
	text, err := os.ReadFile(filepath.Join(dir, snapshotName))
	require.NoError(t, err)
	for i := range text {
		bad := append([]byte{}, text...)
		bad[i] ^= 0x40
		_, err := parseSnapshot(string(bad))
		require.Error(t, err, "byte %d", i)
		_, err = parseSnapshot(string(text[:i]))
		require.Error(t, err, "cut at %d", i)
	}
	_, err = parseSnapshot(string(text) + "x")
	require.Error(t, err)
}

func TestStoreRefuses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		harm func(t *testing.T, dir string)
		want string
	}{
		"a damaged snapshot": {func(t *testing.T, dir string) {
			require.NoError(t, os.WriteFile(filepath.Join(dir, snapshotName), []byte("KVSNAP1\nand no more, which is less than it takes"), 0o644))
		}, "snapshot is damaged"},
		"a lost snapshot": {func(t *testing.T, dir string) {
			require.NoError(t, os.Remove(filepath.Join(dir, snapshotName)))
		}, "begins at LSN 301, and the snapshot covers only up to 0"},
		"an older snapshot": {func(t *testing.T, dir string) {
			require.NoError(t, writeSnapshot(osStorage, dir, snapshot{lsn: 200}))
		}, "begins at LSN 301, and the snapshot covers only up to 200"},
		"a snapshot without a log": {func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, logName)))
		}, "no directory log"},
		"a snapshot and an empty directory of a log": {func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, logName)))
			require.NoError(t, os.Mkdir(filepath.Join(dir, logName), 0o755))
		}, "no log in"},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, t.TempDir())
			fill(t, s, 300)
			_, err := s.snapshot()
			require.NoError(t, err)
			fill(t, s, 50)
			require.NoError(t, s.close())
			c.harm(t, s.dir)
			_, err = openStore(s.dir, small)
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestStoreRefusesRecordsThatAreNoOps(t *testing.T) {
	for _, record := range []string{"", "P", "X\x00\x00\x00\x00", "P\x02\x00\x00\x00k", "D\x01\x00\x00\x00kv", "P\xff\xff\xff\xffk"} {
		s := open(t, t.TempDir())
		_, err := s.log.Append([]byte(record))
		require.NoError(t, err)
		require.NoError(t, s.close())
		_, err = openStore(s.dir, small)
		require.ErrorContains(t, err, "LSN 1", "%q", record)
	}
}

func TestStoreIsOfNoUseOnceItsLogWentBack(t *testing.T) {
	s := open(t, t.TempDir())
	fill(t, s, 10)
	require.NoError(t, s.log.TruncateBack(8))
	_, err := s.put("k", "v")
	require.ErrorContains(t, err, "the append wants LSN 11, and would get 9")
	_, _, err = s.get("k")
	require.ErrorContains(t, err, "must be opened again")
	_, err = s.snapshot()
	require.ErrorContains(t, err, "must be opened again")
	require.NoFileExists(t, filepath.Join(s.dir, snapshotName))
}

func TestPutThatIsTooLargeHarmsNothing(t *testing.T) {
	s := open(t, t.TempDir())
	_, err := s.put("k", string(make([]byte, wal.DefaultMaxRecordSize)))
	require.ErrorIs(t, err, wal.ErrTooLarge)
	_, err = s.put("k", "v")
	require.NoError(t, err)
	requireReopens(t, s)
}

func TestClosedStoreTakesNothing(t *testing.T) {
	s := open(t, t.TempDir())
	require.NoError(t, s.close())
	_, err := s.put("k", "v")
	require.ErrorIs(t, err, wal.ErrClosed)
	_, err = s.snapshot()
	require.ErrorIs(t, err, wal.ErrClosed)
}

// Some writers also delete their keys and make snapshots.
func TestWritersOfOneKeyLeaveWhatTheLogSays(t *testing.T) {
	t.Parallel()
	for _, durableReads := range []bool{false, true} {
		o := small
		o.durableReads = durableReads
		s, err := openStore(t.TempDir(), o)
		require.NoError(t, err)
		var writers sync.WaitGroup
		errs := make(chan error, 8)
		for w := range 8 {
			writers.Go(func() { errs <- writeOften(s, w) })
		}
		writers.Wait()
		for range 8 {
			require.NoError(t, <-errs)
		}
		requireReopens(t, s)
	}
}

func writeOften(s *store, w int) error {
	for i := range 150 {
		key := fmt.Sprintf("k%d", i%7)
		_, err := s.put(key, fmt.Sprintf("%d.%d", w, i))
		if err == nil && i%10 == 9 {
			err = s.delete(key)
		}
		if err == nil && i%50 == 49 {
			_, err = s.snapshot()
		}
		if _, _, gerr := s.get(key); err == nil {
			err = gerr
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func TestDurableReadsSeeAChangeAfterItsWait(t *testing.T) {
	for _, durableReads := range []bool{false, true} {
		s, err := openStore(t.TempDir(), options{create: true, durableReads: durableReads})
		require.NoError(t, err)
		var last wal.Pending
		for _, value := range []string{"a", "b"} {
			last, err = s.write(op{kind: opPut, key: "k", value: value})
			require.NoError(t, err)
			_, ok, err := s.get("k")
			require.NoError(t, err)
			require.Equal(t, !durableReads, ok)
		}
		require.NoError(t, s.wait(last))
		value, _, err := s.get("k")
		require.NoError(t, err)
		require.Equal(t, "b", value)
		require.NoError(t, s.close())
	}
}

// overtaken calls writer, which makes a newer snapshot, after each of the first reads of a
// snapshot.
type overtaken struct {
	files.FS
	reads  int
	writer func()
}

func (o *overtaken) ReadFile(name string) ([]byte, error) {
	text, err := o.FS.ReadFile(name)
	if o.reads > 0 {
		o.reads--
		o.writer()
	}
	return text, err
}

func TestReaderLooksAgainWhileSnapshotsOvertakeIt(t *testing.T) {
	s := open(t, t.TempDir())
	on := &overtaken{FS: files.OS(), reads: 30, writer: func() {
		fill(t, s, 1)
		_, err := s.snapshot()
		require.NoError(t, err)
	}}
	r, err := openStore(s.dir, options{readOnly: true, on: storage{FS: on}})
	require.NoError(t, err)
	require.Zero(t, on.reads)
	require.Equal(t, s.state(), r.state())
	require.NoError(t, r.close())
}

// outrunBy makes a snapshot of s as if n more records had been applied, and lost by the log.
func outrunBy(t *testing.T, s *store, n uint64) wal.LSN {
	t.Helper()
	snap, err := s.copy()
	require.NoError(t, err)
	snap.lsn += n
	require.NoError(t, writeSnapshot(osStorage, s.dir, snap))
	return wal.LSN(snap.lsn)
}

func TestStoreGoesOnAfterASnapshotThatIsAheadOfTheLog(t *testing.T) {
	s := open(t, t.TempDir())
	fill(t, s, 100)
	ahead := outrunBy(t, s, 50)
	require.NoError(t, s.close())
	r, err := openStore(s.dir, options{readOnly: true})
	require.NoError(t, err)
	require.Equal(t, ahead, r.state().last)
	require.NoError(t, r.close())
	s = open(t, s.dir)
	require.Equal(t, r.state(), s.state())
	lsn, err := s.put("k", "v")
	require.NoError(t, err)
	require.Equal(t, ahead+1, lsn)
	requireReopens(t, s)
}

// Another process makes a snapshot and ends, after this one has read the snapshot before.
func TestWriterLooksAgainForANewerSnapshot(t *testing.T) {
	s := open(t, t.TempDir())
	fill(t, s, 100)
	var newest wal.LSN
	on := &overtaken{FS: files.OS(), reads: 1, writer: func() {
		newest = outrunBy(t, s, 50)
		require.NoError(t, s.close())
	}}
	again, err := openStore(s.dir, options{on: storage{FS: on}})
	require.NoError(t, err)
	require.Equal(t, newest, again.state().last)
	require.NoError(t, again.close())
}

func TestLogWithoutItsSnapshotIsRefused(t *testing.T) {
	s := open(t, t.TempDir())
	fill(t, s, 100)
	_, err := s.snapshot()
	require.NoError(t, err)
	require.NoError(t, s.close())
	require.NoError(t, os.Remove(filepath.Join(s.dir, snapshotName)))
	for _, o := range []options{small, {readOnly: true}} {
		_, err = openStore(s.dir, o)
		require.ErrorIs(t, err, wal.ErrTruncated)
	}
}

func TestReaderWorksBesideAWriter(t *testing.T) {
	s := open(t, t.TempDir())
	fill(t, s, 100)
	stop, ended := make(chan struct{}), make(chan error)
	go func() {
		var err error
		for i := 0; err == nil; i++ {
			select {
			case <-stop:
				ended <- nil
				return
			default:
			}
			if _, err = s.put(fmt.Sprintf("k%03d", i%200), fmt.Sprint(i)); err == nil && i%20 == 0 {
				_, err = s.snapshot()
			}
		}
		ended <- err
	}()
	was, rounds := wal.LSN(0), 20
	if need.Wine() { // it opens files so slowly that the writer overtakes most looks
		rounds = 3
	}
	for range rounds {
		r, err := openStore(s.dir, options{readOnly: true})
		require.NoError(t, err)
		now := r.state().last
		require.GreaterOrEqual(t, now, was)
		was = now
		require.NoError(t, r.close())
	}
	close(stop)
	require.NoError(t, <-ended)
	requireReopens(t, s)
}

package machine_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// transcript is a state that shows each record with its LSN.
type transcript struct {
	text   string
	midway func() error // runs in the middle of a snapshot
}

func (s *transcript) Apply(lsn wal.LSN, record []byte) string {
	s.text += fmt.Sprintf("%d %s\n", lsn, record)
	return s.text
}

func (s *transcript) Snapshot() func(io.Writer) error {
	text := s.text
	return func(w io.Writer) error {
		_, before := io.WriteString(w, text[:len(text)/2])
		between := s.midway()
		_, after := io.WriteString(w, text[len(text)/2:])
		return errors.Join(before, between, after)
	}
}

func (s *transcript) Restore(r io.Reader) error {
	text, err := io.ReadAll(r)
	s.text = string(text)
	return err
}

// original is a machine of which a test makes copies.
type original struct {
	*machine.Machine[*transcript, string]
	t      *testing.T
	log    wal.Options
	inSet  bool
	keys   *codectest.Keys
	set    *streams.Set
	midway func() error
	text   string // the newest state

	saveAfter int64
}

// eachOriginal runs test on a log and on a stream, plain and with both codecs. The clock is a fake.
func eachOriginal(t *testing.T, test func(*testing.T, *original)) {
	kinds := []string{"encoded log", "stream", "log", "encoded stream"}
	for _, name := range kinds[:scale.Pick(t, 2, 4, 4, 4)] {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newOriginal(t, name)) })
		})
	}
}

func newOriginal(t *testing.T, kind string) *original {
	o := &original{t: t, inSet: strings.HasSuffix(kind, "stream"), keys: codectest.NewKeys(1), midway: func() error { return nil }}
	o.log = wal.Options{FS: memfs.NewMem(), SegmentSize: 16 << 10, Logger: slog.New(slog.DiscardHandler)}
	if strings.HasPrefix(kind, "encoded") {
		o.useNewCodec()
	}
	o.open("log")
	t.Cleanup(o.close)
	return o
}

func (o *original) useNewCodec() {
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: o.keys.Get, Compressor: codectest.Runs{}})
	require.NoError(o.t, err)
	o.log.Codec = codec
}

func (o *original) open(dir string) {
	var err error
	opts := machine.Options{Log: o.log, ChunkSize: 100, Reserve: -1, SaveAfter: o.saveAfter}
	if o.inSet {
		o.set, err = streams.Open(dir, &streams.Options{Log: o.log})
		require.NoError(o.t, err)
		opts.Set = o.set
		opts.Log = wal.Options{}
		dir = "shard"
	}
	o.Machine, err = machine.Open(dir, func() *transcript { return &transcript{midway: func() error { return o.midway() }} }, &opts)
	require.NoError(o.t, err)
}

func (o *original) close() {
	require.NoError(o.t, o.Close())
	if o.inSet {
		require.NoError(o.t, o.set.Close())
	}
}

func (o *original) write() (err error) {
	o.text, err = o.Do(o.t.Context(), []byte("secret"+strings.Repeat(".", 40)))
	return err
}

// stateIn opens a copy as its program would, and leaves it unchanged.
func (o *original) stateIn(fsys wal.FS, dir string) (text string) {
	c := original{t: o.t, log: o.log, inSet: o.inSet}
	c.log.FS = fsys.(*memfs.Mem).Clone()
	c.log.MustExist = true
	c.open(dir)
	defer c.close()
	require.NoError(o.t, c.View(func(s *transcript) { text = s.text }))
	return text
}

// live writes and saves, and calls visit between the steps. Records lie between the chunks, and one save fails.
func (o *original) live(visit func()) {
	for round := range scale.Pick(o.t, 3, 4, 8, 12) {
		require.NoError(o.t, o.write())
		visit()
		paused, resume, saved := make(chan struct{}), make(chan error), make(chan error, 1)
		defer close(resume)
		o.midway = func() error {
			close(paused)
			return <-resume
		}
		go func() { saved <- o.Save(o.t.Context()) }()
		<-paused
		require.NoError(o.t, o.write())
		visit()
		var failure error
		if round == 1 {
			failure = io.ErrShortWrite
		}
		resume <- failure
		require.ErrorIs(o.t, <-saved, failure)
		visit()
	}
	o.midway = func() error { return nil }
}

// upTo returns the state that the machine had at lsn.
func (o *original) upTo(lsn wal.LSN) (text string) {
	for line := range strings.Lines(o.text) {
		var at wal.LSN
		_, err := fmt.Sscan(line, &at)
		require.NoError(o.t, err)
		if at <= lsn {
			text += line
		}
	}
	return text
}

func (o *original) archive(keep time.Duration) (*archive.Archiver, archive.Store) {
	store := &objects{data: map[string]string{}}
	a, err := archive.Start(o.Log(), store, &archive.Options{Interval: time.Hour, Keep: keep, Logger: o.log.Logger})
	require.NoError(o.t, err)
	o.t.Cleanup(func() { require.NoError(o.t, a.Close(context.Background())) })
	return a, store
}

// restore returns the restored state. It passes no key, and checks that a rehearsal with keys agrees.
func (o *original) restore(store archive.Store, opts archive.RestoreOptions) (string, error) {
	opts.FS = memfs.NewMem()
	p, err := archive.Restore(o.t.Context(), store, "copy", &opts)
	opts.Codec = o.log.Codec
	_, rehearsed := archive.Rehearse(o.t.Context(), store, "rehearsal", &opts)
	require.Equal(o.t, fmt.Sprint(err), fmt.Sprint(rehearsed))
	if err != nil {
		return "", err
	}
	text := o.stateIn(opts.FS, "copy")
	require.True(o.t, strings.HasPrefix(o.text, text), "the machine never had the state %q", text)
	if !o.inSet {
		require.Equal(o.t, o.upTo(p.Last), text)
	}
	return text, nil
}

// restoreAll restores each LSN and each piece, and returns the LSNs that were refused.
func (o *original) restoreAll(store archive.Store) (refused []wal.LSN) {
	isRefused := func(opts archive.RestoreOptions) bool {
		_, err := o.restore(store, opts)
		require.True(o.t, err == nil || errors.Is(err, archive.ErrNoPoint) || errors.Is(err, archive.ErrGap), "%v", err)
		return err != nil
	}
	spans, err := archive.History(o.t.Context(), store)
	require.NoError(o.t, err)
	newest := spans[len(spans)-1].To
	for piece := uint64(1); piece <= newest.Piece; piece++ {
		isPoint := slices.ContainsFunc(spans, func(s archive.Span) bool { return s.From.Piece <= piece && piece <= s.To.Piece })
		require.False(o.t, isRefused(archive.RestoreOptions{Piece: piece}) && isPoint, "piece %d", piece)
	}
	for lsn := wal.LSN(1); lsn <= newest.Last; lsn++ {
		if isRefused(archive.RestoreOptions{LSN: lsn}) {
			refused = append(refused, lsn)
		}
	}
	return refused
}

func TestRestoreGivesTheStateOfEachTimeAndLSN(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		a, store := o.archive(0)
		states := map[time.Time]string{}
		o.live(func() {
			require.NoError(t, a.Sync(t.Context()))
			states[time.Now()] = o.text
			time.Sleep(time.Second)
		})
		for at, want := range states {
			got, err := o.restore(store, archive.RestoreOptions{Time: at})
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		if refused := o.restoreAll(store); !o.inSet { // some positions of a set end no batch
			require.Empty(t, refused)
		}
	})
}

func TestLateArchiveRestoresAWholeStateOrNone(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		o.live(func() {})
		a, store := o.archive(0)
		require.NoError(t, a.Sync(t.Context()))
		if refused := o.restoreAll(store); !o.inSet {
			require.Contains(t, refused, o.Log().FirstLSN(), "the archive has the record, but not the snapshot before it")
			require.NotContains(t, refused, o.Log().LastLSN())
		}
	})
}

func TestPrunedArchiveRestoresAWholeStateOrNone(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		a, store := o.archive(time.Millisecond)
		o.live(func() { require.NoError(t, a.Sync(t.Context())) })
		time.Sleep(time.Second)
		require.NoError(t, a.Prune(t.Context()))
		if refused := o.restoreAll(store); !o.inSet {
			require.Contains(t, refused, o.Log().FirstLSN())
			require.NotContains(t, refused, o.Log().LastLSN())
		}
	})
}

// Unlike Save, a save by size begins no segment.
func TestArchiveOfSavesBySize(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		o.close()
		o.saveAfter = 100
		o.open("log")
		for range 6 {
			require.NoError(t, o.write())
			synctest.Wait()
		}
		a, store := o.archive(0)
		require.NoError(t, a.Sync(t.Context()))
		if refused := o.restoreAll(store); !o.inSet {
			require.Greater(t, o.Log().FirstLSN(), wal.LSN(1))
			require.Empty(t, refused, "the segment has all records")
		}
	})
}

func TestArchiveGoesOnAfterAGap(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		store := &objects{data: map[string]string{}}
		opts := archive.Options{Interval: time.Hour, Keep: time.Second, MaxHeld: 1, AwaitSnapshot: !o.inSet, Logger: o.log.Logger}
		a, err := archive.Start(o.Log(), store, &opts)
		require.NoError(t, err)
		defer a.Close(t.Context())
		require.NoError(t, errors.Join(o.write(), a.Sync(t.Context())))
		synctest.Wait()
		for range 3 {
			require.NoError(t, errors.Join(o.write(), o.Save(t.Context())))
			if o.inSet {
				require.NoError(t, o.set.Rewrite(t.Context()))
			}
		}
		require.NoError(t, a.Sync(t.Context()))
		require.EqualValues(t, 1, a.Status().Gaps)
		o.restoreAll(store)

		time.Sleep(time.Minute)
		require.NoError(t, a.Prune(t.Context()))
		require.NotContains(t, store.data, "piece-000000000001")
		text, err := o.restore(store, archive.RestoreOptions{})
		require.NoError(t, err)
		require.Equal(t, o.text, text)
	})
}

// reopenFindsNoGap closes the machine. Then it opens it, and continues the archive.
func (o *original) reopenFindsNoGap(store archive.Store) {
	o.close()
	o.open("log")
	a, err := archive.Start(o.Log(), store, &archive.Options{Logger: o.log.Logger})
	require.NoError(o.t, err)
	require.NoError(o.t, a.Close(o.t.Context()))
	require.Zero(o.t, a.Status().Gaps)
	text, err := o.restore(store, archive.RestoreOptions{})
	require.NoError(o.t, err)
	require.Equal(o.t, o.text, text)
}

// archiveOnce writes a record, uploads it, and closes the archiver.
func (o *original) archiveOnce() archive.Store {
	store := &objects{data: map[string]string{}}
	a, err := archive.Start(o.Log(), store, &archive.Options{Logger: o.log.Logger})
	require.NoError(o.t, err)
	require.NoError(o.t, errors.Join(o.write(), a.Close(o.t.Context())))
	return store
}

// dropFirstSegment writes and saves until the log has no record of its first segment.
func (o *original) dropFirstSegment() {
	for first := o.Log().FirstLSN(); o.Log().FirstLSN() == first; synctest.Wait() {
		require.NoError(o.t, errors.Join(o.write(), o.Save(o.t.Context())))
	}
}

func TestSaveAfterTheArchiversCloseLeavesNoGap(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		store := o.archiveOnce()
		o.dropFirstSegment()
		time.Sleep(time.Hour)
		o.reopenFindsNoGap(store)
	})
}

func TestSpaceReturnsWithTheEndOfTheArchive(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		o.archiveOnce()
		oldest := o.Log().Segments()[0].ID
		o.dropFirstSegment()
		require.NoError(t, archive.End(o.Log()))
		require.Greater(t, o.Log().Segments()[0].ID, oldest)
	})
}

func TestLongSaveInCloseLeavesNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOriginal(t, "log")
		store := o.archiveOnce()
		require.NoError(t, o.write())
		o.midway = func() error {
			time.Sleep(time.Hour)
			return nil
		}
		saved := make(chan error, 1)
		go func() { saved <- o.Save(t.Context()) }()
		synctest.Wait()
		o.reopenFindsNoGap(store)
		require.NoError(t, <-saved)
	})
}

// tally is a Store that counts its records.
type tally struct{ n wal.LSN }

func (s *tally) Load() (wal.LSN, error)    { return s.n, nil }
func (s *tally) Save(wal.LSN) func() error { return func() error { return nil } }

func (s *tally) Apply(wal.LSN, []byte) (wal.LSN, error) {
	s.n++
	return s.n, nil
}

func TestArchiveContinuesAnOldCopyOfAStore(t *testing.T) {
	o := &machine.Options{Log: wal.Options{FS: memfs.NewMem(), SegmentSize: 16 << 10}}
	m, err := machine.OpenStore("log", new(tally), o)
	require.NoError(t, err)
	store := &objects{data: map[string]string{}}
	a, err := archive.Start(m.Log(), store, &archive.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	for range 3 {
		_, err := m.Do(t.Context(), []byte("one more"))
		require.NoError(t, errors.Join(err, m.Save(t.Context()), a.Sync(t.Context())))
	}
	require.NoError(t, errors.Join(a.Close(t.Context()), m.Close()))

	old := &tally{n: 1}
	_, err = machine.OpenStore("log", old, o)
	require.ErrorIs(t, err, machine.ErrGap)
	_, err = archive.Restore(t.Context(), store, "copy", &archive.RestoreOptions{FS: o.Log.FS, First: old.n + 1})
	require.NoError(t, err)
	m, err = machine.OpenStore("copy", old, o)
	require.NoError(t, err)
	require.NoError(t, m.Close())
	require.EqualValues(t, 3, old.n)
}

// openJournaled opens a machine with a reserve, through a journal. end closes both.
func openJournaled(t *testing.T, disk *waltest.Disk) (m *machine.Machine[*transcript, string], end func()) {
	log := wal.Options{FS: disk.FS(), SegmentSize: 64 << 10}
	j, err := journal.Open("root", &journal.Options{FS: log.FS, Sharing: journal.Always})
	require.NoError(t, err)
	log.FS = j.FS()
	empty := func() *transcript { return &transcript{midway: func() error { return nil }} }
	m, err = machine.Open("root/log", empty, &machine.Options{Log: log, ChunkSize: 64})
	require.NoError(t, err)
	return m, func() { require.NoError(t, errors.Join(m.Close(), j.Close())) }
}

func TestJournaledMachineSurvivesAPowerLossInASave(t *testing.T) {
	disk := waltest.New(512)
	m, end := openJournaled(t, disk)
	want, err := m.Do(t.Context(), []byte(strings.Repeat("x", 60)))
	require.NoError(t, err)
	reserve, err := disk.Stat("root/log/" + segment.ReserveName)
	require.NoError(t, err)
	require.Positive(t, reserve.Size())
	states := make(chan *waltest.State, 1000)
	disk.OnChange(func(waltest.Call) { states <- disk.State() })
	require.NoError(t, m.Save(t.Context()))
	end()
	close(states)
	require.NotEmpty(t, states)
	for state := range states {
		for image := range state.Images(scale.Pick(t, 1, 4, 20, 100), 1) {
			m, end := openJournaled(t, image.Disk())
			require.NoError(t, m.View(func(s *transcript) { require.Equal(t, want, s.text, "%v", image) }))
			end()
		}
	}
}

// dropNeededRecord closes the machine, and opens its log without the first record.
func (o *original) dropNeededRecord() *wal.Log {
	o.close()
	opts := o.log
	owner.Grant(&opts, owner.Machines)
	if o.inSet {
		set, err := streams.Open("log", &streams.Options{Log: opts})
		require.NoError(o.t, err)
		o.t.Cleanup(func() { require.NoError(o.t, set.Close()) })
		st := set.Streams()[0]
		require.NoError(o.t, st.TruncateFront(st.FirstLSN()+1))
		return set.Log()
	}
	opts.VisibleMeta = func(meta []byte) int { return len(meta) }
	l, err := wal.Open("log", &opts)
	require.NoError(o.t, err)
	o.t.Cleanup(func() { require.NoError(o.t, l.Close()) })
	require.NoError(o.t, l.TruncateFront(l.FirstLSN()+1))
	return l
}

func TestNoCopyTakesOverAGap(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		o.live(func() {})
		_, err := o.Log().Checkpoint("copy")
		require.NoError(t, err)
		l := o.dropNeededRecord()
		store := &objects{data: map[string]string{}}
		a, err := archive.Start(l, store, &archive.Options{Logger: o.log.Logger})
		require.NoError(t, err)
		require.NoError(t, a.Close(t.Context()))

		_, err = archive.Restore(t.Context(), store, "restored", &archive.RestoreOptions{FS: o.log.FS, Codec: o.log.Codec})
		if o.inSet {
			require.ErrorContains(t, err, `stream "shard": the state machine lacks`)
			return
		}
		require.NoError(t, err)
		require.Equal(t, o.text, o.stateIn(o.log.FS, "restored"), "the segment still has the record")
		_, err = l.Checkpoint("copy")
		require.ErrorIs(t, err, wal.ErrCorrupt)
		require.Equal(t, o.text, o.stateIn(o.log.FS, "copy"))
	})
}

// reader opens the log as another process would.
func (o *original) reader() *wal.Log {
	opts := o.log
	opts.ReadOnly = true
	l, err := wal.Open("log", &opts)
	require.NoError(o.t, err)
	o.t.Cleanup(func() { require.NoError(o.t, l.Close()) })
	return l
}

func TestCheckpointHasTheStateAtEachStepOfASave(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		sources := []*wal.Log{o.reader(), o.Log()}
		o.live(func() {
			for i, l := range sources {
				dir := fmt.Sprint("copy", i)
				_, err := l.Checkpoint(dir)
				require.NoError(t, err)
				require.Equal(t, o.text, o.stateIn(o.log.FS, dir))
			}
		})
	})
}

func TestCheckpointFollowsASaveThatHasFailed(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		for range 30 { // the chunks of the failed save reach beyond the next one
			require.NoError(t, o.write())
		}
		o.close()
		o.open("log")
		var backupErr error
		o.midway = func() error {
			backupErr = o.Checkpoint("copy", nil)
			return io.ErrShortWrite
		}
		require.ErrorIs(t, o.Save(t.Context()), io.ErrShortWrite)
		require.NoError(t, backupErr)
		o.midway = func() error { return nil }
		require.NoError(t, errors.Join(o.write(), o.Save(t.Context()), o.Checkpoint("copy", nil)))
		require.Equal(t, o.text, o.stateIn(o.log.FS, "copy"))
	})
}

func TestCheckpointsRaceWithSaves(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		sources := []*wal.Log{o.reader(), o.Log()}
		for round := range scale.Pick(t, 6, 20, 100, 300) {
			before := o.text
			saved := make(chan error, 1)
			go func() { saved <- errors.Join(o.Save(t.Context()), o.write(), o.Save(t.Context())) }()
			dir := fmt.Sprint("copy", round%2)
			_, err := sources[round%2].Checkpoint(dir)
			require.NoError(t, errors.Join(err, <-saved))
			require.Contains(t, []string{before, o.text}, o.stateIn(o.log.FS, dir))
		}
	})
}

func TestIdleMachineRetiresAKey(t *testing.T) {
	for _, kind := range []string{"encoded log", "encoded stream"} {
		o := newOriginal(t, kind)
		require.NoError(t, errors.Join(o.write(), o.Save(t.Context())))
		o.keys.Set(1, 2)
		require.NoError(t, o.log.Codec.Reload())
		if o.inSet {
			require.NoError(t, o.set.Rewrite(t.Context()))
		} else {
			require.NoError(t, o.Save(t.Context()))
		}
		o.close()
		o.keys.Set(2)
		o.useNewCodec()
		require.Equal(t, o.text, o.stateIn(o.log.FS, "log"), kind)
	}
}

func TestCodecHidesTheSnapshot(t *testing.T) {
	eachOriginal(t, func(t *testing.T, o *original) {
		a, store := o.archive(0)
		require.NoError(t, errors.Join(o.write(), o.Save(t.Context()), a.Sync(t.Context())))
		synctest.Wait()
		stored := fmt.Sprint(store.(*objects).data)
		require.Equal(t, o.log.Codec == nil, strings.Contains(stored, "1 secret"))
	})
}

// objects is an archive.Store in memory.
type objects struct {
	mu   sync.Mutex
	data map[string]string
}

func (s *objects) version(name string) string {
	if data, ok := s.data[name]; ok {
		return fmt.Sprint(segment.Hash([]byte(data)))
	}
	return ""
}

func (s *objects) Put(_ context.Context, name string, data []byte, replaces string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if replaces != s.version(name) {
		return "", archive.ErrConflict
	}
	s.data[name] = string(data)
	return s.version(name), nil
}

func (s *objects) Get(_ context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, ok := s.data[name]
	if !ok {
		return dst, "", fs.ErrNotExist
	}
	if limit > 0 {
		data = data[:min(limit, len(data))]
	}
	return append(dst, data...), s.version(name), nil
}

func (s *objects) List(_ context.Context, prefix, after string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := slices.Sorted(maps.Keys(s.data))
	return slices.DeleteFunc(names, func(name string) bool { return name <= after || !strings.HasPrefix(name, prefix) }), nil
}

func (s *objects) Delete(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.data, name)
	return nil
}

package partition

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/ondisk"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

var ctx = context.Background()

// manual is a committer that writes at once, and commits when the test says so.
type manual struct {
	*Log
	ondisk.Direct
	sync.Mutex
	t       *testing.T
	onWrite func()
	queued  int
	replica bool // it may drop all entries
}

func (m *manual) Ready() error                 { return nil }
func (m *manual) Queue(*Proposal)              { m.queued++ }
func (m *manual) Settle()                      { m.CommitUpTo(m.WAL().LastLSN()) }
func (m *manual) Describe(l Leadership) Leader { return Leader{Epoch: l.Term, Here: l.Here} }
func (m *manual) Err() error                   { return nil }
func (m *manual) Advise(err error) error       { return err }
func (m *manual) KeepsLastEntry() bool         { return !m.replica }

func (m *manual) Write(f *Proposal, e entry.Entry, _ wal.LSN) (err error) {
	m.onWrite()
	f.Pending.Last, err = m.WAL().Append(e.Append(nil))
	return err
}

func (m *manual) Wait(_ context.Context, f *Proposal) error {
	m.Settle()
	return f.Err()
}

// openOn opens or creates a partition that leads in term 1.
func openOn(t *testing.T, disk *waltest.Disk) *manual {
	files := &storage.Disk{Files: disk, Logs: disk.FS()}
	dir := storage.New(storage.Options{Path: "data", Logger: slog.New(slog.DiscardHandler), Disk: files})
	c := &pb.LogCommand{LogId: 1, Log: "a", Config: &pb.LogConfig{Compact: true}}
	m := &manual{t: t, onWrite: func() {}}
	env := Env{Dir: dir, CheckEpoch: func(entry.Producer) error { return nil }, Admit: dir.Space.Take}
	m.Log = New(env, dir.Locate(c, 0), c.Config, m)
	m.Of = m.Files
	saved, err := m.LoadCheckpoint()
	require.NoError(t, err)
	log, err := dir.OpenPartition(m.Location, c.Config, saved.LSN)
	if err != nil {
		log, err = dir.CreatePartition(m.Location, c.Config)
		require.NoError(t, err)
		err = storage.SetOwner(log, m.Owner)
	}
	require.NoError(t, err)
	m.SetWAL(log)
	require.NoError(t, m.Recover(saved))
	m.SetLeader(Leadership{Term: 1, Here: true})
	t.Cleanup(func() { m.WAL().Close() })
	return m
}

func (m *manual) try(c Conditions) (Ticket, error) {
	b, err := entry.Pack([]*pb.Record{{Key: []byte("k"), Value: []byte("v")}}, entry.None)
	require.NoError(m.t, err)
	return m.Append(b, c)
}

func (m *manual) propose(c Conditions) Ticket {
	ticket, err := m.try(c)
	require.NoError(m.t, err)
	return ticket
}

func (m *manual) fill(n int) {
	for range n {
		require.NoError(m.t, m.propose(Conditions{}).Wait(ctx))
	}
}

func (m *manual) has(start, highWatermark, next uint64) {
	m.t.Helper()
	b, err := m.Bounds()
	require.NoError(m.t, err)
	require.Equal(m.t, []uint64{start, highWatermark, next}, []uint64{b.Start, b.HighWatermark, b.Next})
}

func sequence(n uint32) Conditions { return Conditions{Producer: entry.Producer{ID: 7, Sequence: n}} }

func TestAProposalHasItsOffsetAndNoReader(t *testing.T) {
	m := openOn(t, waltest.New(512))
	first, second := m.propose(Conditions{}), m.propose(Conditions{Expect: new(uint64(1))})
	m.has(0, 0, 2)
	_, err := m.Cursor(1)
	require.Equal(t, reason.BeyondEnd, reason.Of(err))

	changed := m.Changed()
	m.CommitUpTo(1)
	<-changed
	m.has(0, 1, 2)
	require.Equal(t, []bool{true, false}, []bool{first.Done(), second.Done()})
}

func TestARepetitionSharesTheOutcomeOfItsOriginal(t *testing.T) {
	m := openOn(t, waltest.New(512))
	m.propose(sequence(0))
	again := m.propose(sequence(0))
	require.True(t, again.Result().Duplicate)
	require.False(t, again.Done())

	require.Equal(t, 1, m.Abort(func(*Proposal) error { return io.ErrShortWrite }))
	require.ErrorIs(t, again.Wait(ctx), io.ErrShortWrite)
	m.has(0, 0, 0)
	require.False(t, m.propose(sequence(0)).Result().Duplicate, "the sequence is free again")
}

func TestNothingIsQueuedOnceTheLeadershipHasChanged(t *testing.T) {
	for _, next := range []Leadership{{Term: 2}, {Term: 3, Here: true}} {
		m := openOn(t, waltest.New(512))
		m.onWrite = func() { m.SetLeader(next) }
		_, err := m.try(Conditions{})
		require.Equal(t, reason.NotLeader, reason.Of(err))
		require.Zero(t, m.queued)
		m.has(0, 0, 0)
	}
}

func TestOnlyAnEntryOfItsOwnTermCommitsAProposal(t *testing.T) {
	for term, want := range map[uint64]reason.Reason{1: reason.None, 2: reason.NotLeader} {
		m := openOn(t, waltest.New(512))
		m.propose(Conditions{})
		f := m.Newest()
		h := f.entry.Header
		h.Term = term
		require.NoError(t, m.Apply(1, entry.Entry{Header: h}))
		require.True(t, f.Done())
		require.Equal(t, want, reason.Of(f.Err()))
		require.Equal(t, reason.Corrupt, reason.Of(m.Apply(2, entry.Entry{Header: h})), "it repeats an offset")
	}
}

func TestCheckpointOfAnotherLogOrCopyIsIgnored(t *testing.T) {
	for name, forge := range map[string]func(committed.State, string) []byte{
		"log":  func(s committed.State, _ string) []byte { return committed.EncodeCheckpoint(s, "another") },
		"copy": func(s committed.State, owner string) []byte { s.Next++; return committed.EncodeCheckpoint(s, owner) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := waltest.New(512)
			m := openOn(t, disk)
			m.fill(6)
			require.NoError(t, m.WAL().Close())
			other := m.Committed()
			other.Start = 4
			require.NoError(t, m.env.Dir.Replace(m.CheckpointFile(), forge(other, m.Owner)))
			openOn(t, disk).has(0, 6, 6)
		})
	}
}

func TestDropOfAllFreesOlderSegmentsIfNoNewOneFits(t *testing.T) {
	disk := waltest.New(512)
	m := openOn(t, disk)
	m.fill(2)
	require.NoError(t, m.WAL().Rotate())
	m.fill(2)
	require.NoError(t, m.WAL().Close())
	m = openOn(t, disk)
	m.replica = true
	disk.Fail(waltest.Fault{Err: syscall.ENOSPC, Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Create }})
	require.NoError(t, m.DropBelow(4))
	require.Len(t, m.WAL().Segments(), 1)
}

func TestACompactionThatAppendsOutrunGetsMoreTime(t *testing.T) {
	m, cleaner := openOn(t, waltest.New(512)), NewCleaner(0.125, 0)
	m.fill(2)
	pass, err := cleaner.preparePass(t.Context(), m.Log, coverAll, nil)
	require.NoError(t, err)
	pass.Room = func(int64) error { m.fill(3); return nil }
	require.NoError(t, cleaner.runPass(ctx, m.Log, pass))
	require.Equal(t, 0.25, m.passes.nextShare)
	require.NoError(t, cleaner.Compact(ctx, m.Log, nil))
	require.Equal(t, 0.125, m.passes.nextShare)
}

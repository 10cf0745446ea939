package etcdraft_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// termFirst stores the term in one byte, and then the data.
type termFirst struct{}

func (termFirst) Append(dst []byte, e *pb.Entry) []byte {
	return append(append(dst, byte(e.GetTerm())), e.Data...)
}

func (termFirst) Entry(index uint64, record []byte) (*pb.Entry, error) {
	if len(record) == 0 {
		return nil, errors.New("no term")
	}
	return &pb.Entry{Index: &index, Term: new(uint64(record[0])), Data: slices.Clone(record[1:])}, nil
}

// foreign returns a disk with a log of another program, which has a record for each of the terms.
func foreign(t *testing.T, first wal.LSN, terms ...uint64) *waltest.Disk {
	d := waltest.New(512)
	log := must(wal.Open(dir, &wal.Options{FS: d.FS(), FirstLSN: first}))
	var b wal.Batch
	b.SetMeta([]byte("mine"))
	for _, e := range entries(1, terms...) {
		b.Add(termFirst{}.Append(nil, e))
	}
	must(log.AppendBatch(&b))
	require.NoError(t, log.Close())
	return d
}

func adopting(d *waltest.Disk, snap *pb.Snapshot) *etcdraft.Options {
	o := on(d)
	o.Format = termFirst{}
	o.Adopt = func(log *wal.Log) (etcdraft.Adoption, error) {
		return etcdraft.Adoption{AppState: log.Meta(), Snapshot: snap}, nil
	}
	return o
}

func TestFormatDecidesTheRecords(t *testing.T) {
	s := open(t, adopting(waltest.New(512), nil))
	list := entries(1, 1, 2, 2)
	require.NoError(t, s.Save(update{Entries: list}))
	require.Equal(t, "\x02data", string(must(s.Log().Read(2, nil))))
	require.Equal(t, describe(list), describe(must(s.Entries(1, 4, noLimit))))
	require.Len(t, must(s.Entries(1, 4, 19)), 1, "the limit counts protocol buffers of 10 bytes")
}

func TestARecordThatTheFormatRefusesIsCorrupt(t *testing.T) {
	d := foreign(t, 1)
	log := must(wal.Open(dir, &wal.Options{FS: d.FS()}))
	must(log.Append(nil))
	require.NoError(t, log.Close())
	require.ErrorIs(t, errOf(etcdraft.Open(dir, adopting(d, nil))), wal.ErrCorrupt)
}

func TestAdoptedRecordsAreCommittedEntries(t *testing.T) {
	type state struct{ term, compacted, snapshot, last uint64 }
	for want, c := range map[state]struct {
		first wal.LSN
		terms []uint64
		snap  *pb.Snapshot
	}{
		{}:                              {1, nil, nil},
		{term: 3, last: 3}:              {1, []uint64{1, 2, 3}, nil},
		{term: 3, snapshot: 2, last: 3}: {1, []uint64{1, 2, 3}, snapshot(2, 2)},
		{term: 2, compacted: 4, snapshot: 4, last: 4}: {5, nil, snapshot(4, 2)},
		{term: 3, compacted: 4, snapshot: 4, last: 6}: {5, []uint64{2, 3}, snapshot(4, 1)},
		{term: 3, compacted: 5, snapshot: 6, last: 7}: {5, []uint64{2, 3, 3}, snapshot(6, 3)},
	} {
		d := foreign(t, c.first, c.terms...)
		for range 2 {
			s := open(t, adopting(d, c.snap))
			require.Equal(t, etcdraft.Meta{
				Term: want.term, Commit: want.last, Compacted: want.compacted, Snapshot: want.snapshot, Last: want.last, AppState: []byte("mine"),
			}, must(etcdraft.DecodeMeta(s.Log().Meta())))
			require.Equal(t, c.snap.GetData(), must(s.Snapshot()).GetData())
			if c.first == 1 {
				require.Zero(t, must(s.Term(0)))
			}
			for i, term := range c.terms {
				require.Equal(t, term, must(s.Term(uint64(c.first)+uint64(i))))
			}
			require.Equal(t, c.snap.GetMetadata().GetTerm(), must(s.Term(want.snapshot)))
			require.NoError(t, s.Close())
		}
	}
}

func TestBadAdoptionChangesNothing(t *testing.T) {
	noVoters := snapshot(5, 2)
	noVoters.Metadata.ConfState = nil
	d := foreign(t, 5, 2, 2)
	for _, snap := range []*pb.Snapshot{nil, snapshot(3, 2), snapshot(7, 2), snapshot(5, 1), noVoters} {
		require.ErrorIs(t, errOf(etcdraft.Open(dir, adopting(d, snap))), etcdraft.ErrInvalid)
	}
	o := on(d)
	o.Adopt = func(*wal.Log) (etcdraft.Adoption, error) { return etcdraft.Adoption{}, errors.ErrUnsupported }
	require.ErrorIs(t, errOf(etcdraft.Open(dir, o)), errors.ErrUnsupported)
	require.ErrorIs(t, errOf(etcdraft.Open(dir, on(d))), etcdraft.ErrForeign)
	require.Empty(t, snapshotFiles(d))
}

// imagesOf returns disks that a power loss may leave during change, or after it.
func imagesOf(d *waltest.Disk, change func()) (during, after []*waltest.Disk) {
	d.OnChange(func(waltest.Call) {
		for image := range d.State().Images(8, 1) {
			during = append(during, image.Disk())
		}
	})
	change()
	d.OnChange(nil)
	for image := range d.State().Images(8, 1) {
		after = append(after, image.Disk())
	}
	return during, after
}

func TestPowerLossLeavesALogAdoptedOrAsItWas(t *testing.T) {
	d := foreign(t, 5, 2, 3)
	var s *etcdraft.Storage
	during, after := imagesOf(d, func() { s = open(t, adopting(d, snapshot(5, 2))) })
	for _, d := range during {
		require.Equal(t, stateOf(s), stateOf(open(t, adopting(d, snapshot(5, 2)))))
	}
	for _, d := range after {
		require.Equal(t, stateOf(s), stateOf(open(t, adopting(d, nil))), "a second adoption would fail")
	}
}

func TestPowerLossLeavesAllOfARewindOrNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, d := k.filled(t, update{HardState: hard(3, 1, 5), Entries: entries(1, 1, 1, 2, 3, 3), AppState: []byte("old")})
		want, _ := k.filled(t, update{HardState: hard(9, 0, 2), Entries: entries(1, 1, 1, 2), AppState: []byte("new")})
		before := stateOf(s.Storage)
		during, after := imagesOf(d, func() { require.NoError(t, s.Rewind(3, hard(9, 0, 2), []byte("new"))) })
		require.Equal(t, stateOf(want.Storage), stateOf(s.Storage))
		for _, d := range during {
			recovers(t, k, d, []string{before, stateOf(want.Storage)}, "during")
		}
		for _, d := range after {
			recovers(t, k, d, []string{stateOf(want.Storage)}, "after")
		}
	})
}

func TestBadRewindChangesNothing(t *testing.T) {
	s, d := filled(t, update{HardState: hard(3, 1, 5), Snapshot: snapshot(2, 1), Entries: entries(3, 2, 3, 3)})
	before := stateOf(s)
	for _, err := range []error{
		s.Rewind(1, nil, nil), s.Rewind(6, nil, nil), s.Rewind(3, hard(2, 0, 3), nil),
		s.Rewind(3, hard(3, 2, 3), nil), s.Rewind(3, hard(3, 1, 4), nil), s.Rewind(3, hard(3, 1, 1), nil),
	} {
		require.ErrorIs(t, err, etcdraft.ErrInvalid)
	}
	require.Equal(t, before, stateOf(s))

	require.NoError(t, s.Rewind(2, nil, nil))
	want, _ := filled(t, update{HardState: hard(3, 1, 2), Snapshot: snapshot(2, 1)})
	require.Equal(t, stateOf(want), stateOf(s))
	require.Equal(t, "state at 2", string(must(etcdraft.ReadSnapshot(d, dir, 2, nil)).GetData()))
}

func TestAGroupMayKeepItsMembersItself(t *testing.T) {
	s, _ := filled(t, update{HardState: hard(1, 1, 2), Entries: entries(1, 1, 1)})
	require.NoError(t, s.CreateSnapshot(2, voters(1), nil))
	require.NoError(t, s.Compact(2))
	require.NoError(t, s.Save(update{Entries: entries(3, 1)}))
}

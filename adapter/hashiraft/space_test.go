package hashiraft

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

func TestStoreWithoutEntriesStaysSmall(t *testing.T) {
	for _, last := range []uint64{0, 9} {
		s := inLog.create(t, last).delete(1, last)
		var vote []byte
		for n := range byte(100) {
			vote = bytes.Repeat([]byte{n}, 1000)
			require.NoError(t, s.Set(keyVote, vote))
			require.Equal(t, 1, s.Log().Stats().Segments, "segments after Set")
		}
		for range 5 {
			require.Equal(t, 1, s.reopen().Log().Stats().Segments, "segments after Open")
		}
		require.Equal(t, vote, must(s.losePower().Get(keyVote)))
		s.add(last+1, last+3, 2).losePower().has(entries(last+1, last+3, 2))
	}
}

func TestVoteInAStoreWithoutEntriesTakesOneSync(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			s := k.create(t, 0)
			time.Sleep(time.Second) // for the background work of a new set
			syncs := s.Log().Stats().Syncs
			for term := range uint64(5) {
				require.NoError(t, s.SetUint64(keyTerm, term))
			}
			require.Equal(t, syncs+5, s.Log().Stats().Syncs)
		})
	})
}

func TestEntriesLeaveRoomForTerms(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for _, segmentSize := range []int64{wal.MinSegmentSize, wal.DefaultSegmentSize} {
			s := k.create(t, 0, func(o *Options) {
				if o.Log.SegmentSize = segmentSize; k == inStream {
					o.Log.KeepFree = roomForVotes // the default of a set may be larger than this disk
				}
			})
			s.disk.SetLimit(1 << 20)
			term := uint64(0)
			for range 4 {
				for _, size := range []int{20_000, 500, 0} {
					var err error
					for err == nil {
						err = s.StoreLog(&raft.Log{Index: must(s.LastIndex()) + 1, Term: 1, Data: make([]byte, size)})
					}
					require.ErrorIs(t, err, wal.ErrNoSpace)
				}
				for range 20 {
					term++
					require.NoError(t, s.SetUint64(keyTerm, term), "raft would panic")
				}
				s.reopen()
			}
			require.Greater(t, must(s.LastIndex()), uint64(20))
			require.Equal(t, term, must(s.losePower().GetUint64(keyTerm)))
		}
	})
}

package hashiraft_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal/streams"
)

func releasedEntry(index uint64) *raft.Log {
	e := &raft.Log{Index: index, Term: 1 + index/20, Type: raft.LogType(index % 6)}
	if index%5 != 0 {
		e.Data = []byte(strings.Repeat(fmt.Sprintf("entry %d;", index), int(index%7*5)))
	}
	if index%3 == 0 {
		e.Extensions = fmt.Appendf(nil, "extension %d", index)
	}
	if index%4 != 0 {
		e.AppendedAt = time.Unix(1_700_000_000+int64(index), int64(index)*1001)
	}
	return e
}

// Each sample has the entries 15 to 60, after the deletion of a prefix and of a suffix. It also has
// a commit index, a term and a vote. Its writer has closed the store, or got SIGKILL.
func TestReleasedStoresOpenWhole(t *testing.T) {
	for name, checksum := range map[string]string{
		"2797597-closed": "19eb75f31e327588585c6ac810c5403482670dc106520e7c3c92eedb34a2ef6d",
		"2797597-killed": "f66b2d8733b4712c578f422a9ac31c864dd5d800a06ee71118df43d800e1f741",
	} {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			for round := range uint64(2) { // the second round finds the writes of the first
				s, err := hashiraft.Open(dir, nil, nil)
				require.NoError(t, err)
				defer s.Close()
				checkReleased(t, s, round)
				require.NoError(t, s.Close())
			}
		})
	}
}

// The sample has such a store in a set. Its writer got SIGKILL.
func TestReleasedStreamOpensWhole(t *testing.T) {
	dir := sample.Unpack(t, "eea053c-stream", "ab3e8d3eccfac2014d6afd154351f55a1eb88112ced30fe8de0f4615ee592b74")
	for round := range uint64(2) {
		set, err := streams.Open(dir, nil)
		require.NoError(t, err)
		defer set.Close()
		s, err := hashiraft.OpenStream(set, "group", nil, &hashiraft.StreamOptions{MustExist: true})
		require.NoError(t, err)
		checkReleased(t, s, round)
		require.NoError(t, s.Close())
		require.NoError(t, set.Close())
	}
}

// checkReleased compares s with a sample after that many rounds of writes, and makes the next one.
func checkReleased(t *testing.T, s *hashiraft.Store, round uint64) {
	number := func(n uint64, err error) uint64 {
		require.NoError(t, err)
		return n
	}
	last, commit, term := 60+round, 57+round, 4+round
	require.Equal(t, []uint64{15, last, commit}, []uint64{number(s.FirstIndex()), number(s.LastIndex()), number(s.GetCommitIndex())})
	for i := uint64(15); i <= last; i++ {
		got := new(raft.Log)
		require.NoError(t, s.GetLog(i, got))
		require.Equal(t, releasedEntry(i), got)
	}
	require.Equal(t, term, number(s.GetUint64([]byte("CurrentTerm"))))
	require.Equal(t, uint64(3), number(s.GetUint64([]byte("LastVoteTerm"))))
	for key, want := range map[string][]byte{"LastVoteCand": []byte("node-b"), "empty": {}, "removed": nil} {
		got, err := s.Get([]byte(key))
		require.NoError(t, err)
		require.Equal(t, want, got, key)
	}

	require.NoError(t, s.SetUint64([]byte("CurrentTerm"), term+1))
	require.NoError(t, s.StageCommitIndex(commit+1))
	require.NoError(t, s.StoreLog(releasedEntry(last+1)))
}

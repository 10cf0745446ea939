package hashiraft

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
)

func TestEncryptedStoreHidesEntriesAndVotes(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		c := must(wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}}))
		s := k.create(t, 30, func(o *Options) { o.Log.Codec = c })
		require.NoError(t, s.Set(keyVote, []byte("planted")))
		s.delete(1, 9).delete(21, 30).add(21, 25, 2).losePower().has(entries(10, 20, 1), entries(21, 25, 2))
		require.Equal(t, "planted", string(must(s.Get(keyVote))))
		require.NoError(t, s.Close())
		for _, file := range must(s.disk.ReadDir("raft")) {
			data := string(must(s.disk.ReadFile("raft/" + file.Name())))
			require.NotContains(t, data, "planted")
			require.NotContains(t, data, string(entries(25, 25, 2)[0].Data))
		}
		require.ErrorIs(t, second(k.open("raft", nil, on(s.disk))), wal.ErrKey)
	})
}

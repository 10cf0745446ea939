package queue_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
)

// Each sample has a plain and an encrypted queue with six items. The killed ones have their last save in the file LEDGER.
//
// Consumer "a" has acknowledged 1 and 4, has got 2 twice, and has delayed 3 for a century. Consumer "b" has dropped 1 and 2.
func TestReleasedQueuesOpenWhole(t *testing.T) {
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	require.NoError(t, err)
	for name, checksum := range map[string]string{
		"227d60c6-closed": "1fe555c16d5fce4836a3e647f8b2aa475b54a6db40461f5dadcdafbb6cf4c863",
		"227d60c6-killed": "703caf10a20cbe100d6df1889e9996c67dd1fa387bd350b07f7433dc1f86b07e",
	} {
		t.Run(name, func(t *testing.T) {
			dir := sample.Unpack(t, name, checksum)
			continueQueue(t, filepath.Join(dir, "plain"), nil)
			continueQueue(t, filepath.Join(dir, "encrypted"), codec)
		})
	}
}

func continueQueue(t *testing.T, dir string, codec *wal.Codec) {
	open := func() *rig {
		q, err := queue.Open(dir, &queue.Options{Log: wal.Options{Codec: codec}})
		require.NoError(t, err)
		return &rig{Queue: q, t: t}
	}
	r := open()
	r.put(1, 100)
	s := r.stats()
	require.Equal(t, 1, s.Consumers[0].Delayed)
	require.EqualValues(t, 2, s.Consumers[1].Dropped)
	require.Equal(t, "2027-01-04", s.Oldest.UTC().Format(time.DateOnly))
	require.Equal(t, queue.Item{ID: 2, Data: dataOf(2, 100), Time: s.Oldest, Attempts: 3}, r.next("a"))
	require.Equal(t, span(5, 7), r.take("a"))
	require.Equal(t, span(3, 7), r.take("b"))
	require.NoError(t, r.consumer("a").Ack(2, 5, 6))
	require.NoError(t, r.Close())

	r = open()
	require.Equal(t, span(7, 7), r.take("a"))
	require.Equal(t, span(3, 7), r.take("b"))
	require.NoError(t, r.Close())
}

// The queue "lost-end" has lost its newest file from item 4 on. It has put an empty record in the place of item 5, and has
// then got item 6. In "unread", a bad sector has hidden the items 8 to 11, so they are pending without an attempt.
func TestReleasedQueuesGoOnAfterALoss(t *testing.T) {
	dir := sample.Unpack(t, "1a442383-losses", "db7f1d51b0aee4a07852400b8d9087343e03edf3676e23f9d880e0f194f250ee")
	for name, want := range map[string][]queue.ID{"lost-end": {1, 2, 3, 11}, "unread": {8, 9, 10, 11}} { // as in the data
		q, err := queue.Open(filepath.Join(dir, name), nil)
		require.NoError(t, err)
		r := &rig{Queue: q, t: t}
		for _, number := range want {
			item := r.next("a")
			require.Equal(t, dataOf(number, 1000), item.Data, name)
			require.Equal(t, 1, item.Attempts, name)
		}
		id, err := q.Put(t.Context(), []byte("new"))
		require.NoError(t, err)
		require.Equal(t, id, r.next("a").ID, name)
		require.NoError(t, q.Close())
	}
}

// The sample is a restored backup of items 1 and 2. Two more were put after the restore.
func TestAStoredQueueKeepsItsSkip(t *testing.T) {
	const skipped = 322087228218780
	dir := sample.Unpack(t, "91221b69-skipped", "34d89c2c2225f465b7107b03d6523c898de4433116afee9178f8db220786b72c")
	q, err := queue.Open(filepath.Join(dir, "queue"), nil)
	require.NoError(t, err)
	r := &rig{Queue: q, t: t}
	require.Equal(t, queue.ID(skipped+2), r.putOne())
	for n, id := range (ids{1, 2, skipped, skipped + 1}) {
		item := r.next("a")
		require.Equal(t, id, item.ID)
		require.Equal(t, dataOf(queue.ID(n+1), 100), item.Data)
	}
	require.NoError(t, r.Close())
}

package wal

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

func keyIDs(numbers ...byte) (ids []segment.KeyID) {
	for _, n := range numbers {
		ids = append(ids, Key{n}.ID())
	}
	return ids
}

// withOneRecordOfKey2 returns a closed log. Its other records have the key 1.
func withOneRecordOfKey2(t *testing.T, before, after int) *testLog {
	l := open(t, Options{Codec: encrypting(t, 1), SegmentSize: MinSegmentSize}).fill(before)
	l = l.with(encrypting(t, 1, 2)).fill(1).with(encrypting(t, 2, 1)).fill(after)
	l.close()
	return l
}

func TestMissingKeysFindsOneRecordAnywhere(t *testing.T) {
	for before := range 9 {
		l := withOneRecordOfKey2(t, before, 9-before)
		missing, err := encrypting(t, 1).MissingKeys(l.fs, l.dir)
		require.NoError(t, err)
		require.Equal(t, keyIDs(2), missing, "after %d records", before)
	}
}

func TestMissingKeysReadsFewRecords(t *testing.T) {
	l, reads := withOneRecordOfKey2(t, 700, 1300), 0
	counting := vfs.Wrap(l.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.ReadAt {
			reads++
		}
		return do(int(c.Size))
	})
	missing, err := encrypting(t, 1).MissingKeys(counting, l.dir)
	require.NoError(t, err)
	require.Equal(t, keyIDs(2), missing)
	require.Less(t, reads, 200)
}

func TestRefusedReloadChangesNoKey(t *testing.T) {
	keys, refusal := codectest.NewKeys(1, 2), errors.New("refused")
	c := newCodec(t, CodecOptions{Keys: keys.Get})
	keys.Set(2, 3)
	require.Equal(t, refusal, c.ReloadIf(func(next *Codec) error {
		require.Equal(t, keyIDs(2, 3), next.KeyIDs())
		return refusal
	}))
	require.Equal(t, keyIDs(1, 2), c.KeyIDs())
	open(t, Options{Codec: c}).fill(1).with(encrypting(t, 2)).is(1, 1)
}

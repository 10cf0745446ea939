package inner_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/waltest"
)

func open(t *testing.T, disk *waltest.Disk, opts wal.Options) *wal.Log {
	t.Helper()
	opts.FS = disk.FS()
	log, err := wal.Open("db", &opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, log.Close()) })
	return log
}

// put begins an append with the prefix "p:", and waits for it.
func put(t *testing.T, log *wal.Log, records ...[]byte) (wal.LSN, error) {
	var b inner.Begun
	if err := inner.Of(log).Begin(t.Context(), []byte("p:"), records, &b); err != nil {
		return 0, err
	}
	return b.First(), b.Wait(t.Context())
}

// shown returns the records of a log. A plus says that the batch goes on.
func shown(t *testing.T, log *wal.Log) (text string) {
	for r, err := range log.Records(log.FirstLSN()) {
		require.NoError(t, err)
		text += fmt.Sprintf("%d=%s", r.LSN, r.Data)
		if r.More {
			text += "+"
		}
		text += " "
	}
	return text
}

func TestBeginAppendsItsRecordsInOneStep(t *testing.T) {
	encrypting, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get})
	require.NoError(t, err)
	for _, codec := range []*wal.Codec{nil, encrypting} {
		log := open(t, waltest.New(4096), wal.Options{Codec: codec})
		_, err := put(t, log, []byte("a"))
		require.NoError(t, err)
		first, err := put(t, log, []byte("b"), nil, []byte("longer than a word"))
		require.NoError(t, err)
		require.Equal(t, wal.LSN(2), first)
		require.Equal(t, wal.LSN(4), log.DurableLSN())
		require.Equal(t, "1=p:a 2=p:b+ 3=p:+ 4=p:longer than a word ", shown(t, log), "the records of a batch")
	}
}

func TestPrefixCountsForTheLimitOfARecord(t *testing.T) {
	log := open(t, waltest.New(4096), wal.Options{MaxRecordSize: 4})
	for _, records := range [][][]byte{{[]byte("abc")}, {nil, []byte("abc")}} {
		_, err := put(t, log, records...)
		require.ErrorIs(t, err, wal.ErrTooLarge)
	}
	require.Empty(t, shown(t, log))
}

func TestBatchWhoseContextHasEndedIsNotAppended(t *testing.T) {
	log := open(t, waltest.New(4096), wal.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := inner.Of(log).Begin(ctx, nil, [][]byte{nil, nil}, new(inner.Begun))
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, log.Sync())
	require.Empty(t, shown(t, log))
}

func TestLossIsCountedBeforeItsLSNsAreGivenAgain(t *testing.T) {
	disk := waltest.New(4096)
	log := open(t, disk, wal.Options{})
	disk.SetLimit(disk.Used() + 2<<20)
	lost, err := put(t, log, make([]byte, 2<<20), make([]byte, 2<<20))
	require.ErrorIs(t, err, wal.ErrNoSpace)
	require.EqualValues(t, 1, inner.Of(log).Losses())
	require.True(t, inner.Of(log).MayHaveLost(lost+2))
	require.NoError(t, inner.Of(log).Ended())

	again, err := put(t, log, []byte("a"))
	require.NoError(t, err)
	require.Equal(t, lost, again)
	require.False(t, inner.Of(log).MayHaveLost(again+1))
}

func TestLentHandleRefusesOnlyThePublicAppends(t *testing.T) {
	log := open(t, waltest.New(4096), wal.Options{})
	refusal := errors.New("lent")
	lent := owner.Lend(owner.Lend(log, refusal), errors.New("lent again"))
	_, err := lent.Append(nil)
	require.ErrorIs(t, err, refusal)
	_, err = log.Append([]byte("a"))
	require.NoError(t, err)
	_, err = put(t, lent, []byte("b"))
	require.NoError(t, err)
	require.Equal(t, "1=a 2=p:b ", shown(t, lent))
}

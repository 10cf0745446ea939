package wal_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/thindisk"
	"github.com/tidemark/tidemark/wal"
)

// The kernel keeps the record of the failed append in its cache, so the next Open finds it. Open must also put it on the
// disk. Otherwise the restart of the machine leaves a hole before the later records.
func TestRealWriteErrorLosesNoRecord(t *testing.T) {
	thindisk.Each(t, func(t *testing.T, d *thindisk.Disk) {
		dir := filepath.Join(d.Dir, "log")
		record := func(lsn wal.LSN) []byte { return bytes.Repeat([]byte{byte(lsn)}, 10_000) } // has a block of its own
		l, err := wal.Open(dir, nil)
		require.NoError(t, err)
		_, err = l.Append(record(1))
		require.NoError(t, err)

		d.Fail()
		_, err = l.Append(record(2))
		require.ErrorIs(t, err, wal.ErrUnknownOutcome)
		require.ErrorIs(t, l.Close(), wal.ErrFailed)
		d.Heal()

		l, err = wal.Open(dir, nil)
		require.NoError(t, err)
		require.EqualValues(t, 2, l.LastLSN(), "the kernel has dropped the failed pages, so this test proves nothing")
		_, err = l.Append(record(3))
		require.NoError(t, err)
		require.NoError(t, l.Close())

		d.Restart()
		l, err = wal.Open(dir, nil)
		require.NoError(t, err, "a durable record is lost")
		defer l.Close()
		for lsn := wal.LSN(1); lsn <= 3; lsn++ {
			got, err := l.Read(lsn, nil)
			require.NoError(t, err, "a durable record is lost")
			require.True(t, bytes.Equal(record(lsn), got), "record %d", lsn)
		}
	})
}

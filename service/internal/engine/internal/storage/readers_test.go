package storage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

func TestIdleReadersAreFewAndEndWithTheirLog(t *testing.T) {
	var rs Readers
	var logs []*wal.Log
	for i := range maxIdleReaders + 2 {
		log, err := memory{}.openLog("", new(wal.Options))
		require.NoError(t, err)
		defer log.Close()
		for range 2 {
			r, err := rs.Take(log, 1)
			require.NoError(t, err)
			rs.Put(r)
		}
		require.Len(t, rs.idle, min(i+1, maxIdleReaders))
		logs = append(logs, log)
	}
	for _, log := range logs {
		rs.Forget(log)
	}
	require.Empty(t, rs.idle)
}

package engine

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func TestIdleReadersAreFewAndEndWithTheirLog(t *testing.T) {
	r := inMemory(t, &pb.LogConfig{Partitions: maxIdleReaders + 2})
	log, _ := r.Log("a")
	for i, p := range log.partitions {
		_, err := try(p, batchAt(0, 2), Conditions{})
		require.NoError(t, errors.Join(err, checkValues(p, 1, 2), checkValues(p, 0, 2)))
		require.Len(t, r.readers.idle, min(i+1, maxIdleReaders))
	}
	require.NoError(t, r.DeleteLog("a"))
	require.Empty(t, r.readers.idle)
}

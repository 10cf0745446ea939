package client

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal/waltest"
)

// oldStorage is the content of a file of file_storage.
type oldStorage map[string][]byte

// with adds items whose ids are their keys.
func (s oldStorage) with(ids ...int) oldStorage {
	for _, id := range ids {
		s[strconv.Itoa(id)] = payload(id)
	}
	return s
}

func (s oldStorage) source() Source {
	return Source{Keys: slices.Collect(maps.Keys(s)), Get: func(ops []store.Op) error {
		for i, op := range ops {
			ops[i].Value = s[op.Key]
		}
		return nil
	}}
}

func imported(t *testing.T, old Source) (e *exporter, leftovers int) {
	d := waltest.New(512)
	leftovers, err := Import(d, "store", store.Options{FS: d.FS(), SegmentSize: 16 << 10, Counters: new(store.Counters)}, old)
	require.NoError(t, err)
	return start(t, d, 0), leftovers
}

func inBothForms(m metadata) []oldStorage {
	le := binary.LittleEndian
	list := le.AppendUint32(nil, uint32(len(m.dispatched)))
	for _, n := range m.dispatched {
		list = le.AppendUint64(list, n)
	}
	return []oldStorage{{metadataKey: m.encode()}, {"ri": le.AppendUint64(nil, m.read), "wi": le.AppendUint64(nil, m.write), "di": list}}
}

func TestImportTakesExactlyWhatTheOldQueueWouldSend(t *testing.T) {
	for _, backlog := range []int{0, 1, 130} {
		for _, old := range inBothForms(metadata{read: 5000, write: uint64(5000 + backlog), dispatched: []uint64{4999, 7, 2000}}) {
			want := append([]int{7, 2000, 4999}, ids(5000, 5000+backlog)...)
			e, leftovers := imported(t, old.with(want...).with(0, 8, 4998, 5000+backlog, 9000).source())
			require.EqualValues(t, len(want), e.state.write-e.state.read, "the collector counts these keys as queued")
			require.Equal(t, want, e.drain())
			require.Equal(t, 5, leftovers)
		}
	}
}

func TestImportKeepsAllItemsUnlessTheMetadataDecides(t *testing.T) {
	ours := oldStorage{metadataKey: metadata{read: 5000, write: 5001}.encode()}.with(3, 4, 5000).source()
	ours.SendsAll = true
	for _, old := range []Source{ours, oldStorage{}.with(3, 4, 5000).source(), oldStorage{"wi": make([]byte, 8)}.with(3, 4, 5000).source()} {
		e, leftovers := imported(t, old)
		require.Equal(t, []int{3, 4, 5000}, e.drain())
		require.Zero(t, leftovers)
	}
}

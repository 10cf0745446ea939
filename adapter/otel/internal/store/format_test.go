package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

func logWith(t *testing.T, meta []byte, records ...[]byte) Options {
	opts := Options{FS: wal.NewMemFS(), SegmentSize: segmentSize}
	log := must(wal.Open("store", opts.forLog()))
	var b wal.Batch
	if meta != nil {
		b.SetMeta(meta)
	}
	for _, r := range records {
		b.Add(r)
	}
	must(log.AppendBatch(&b))
	require.NoError(t, log.Close())
	return opts
}

func TestOpenRefusesOtherLogs(t *testing.T) {
	_, err := Open("store", logWith(t, []byte("otel/2")))
	require.ErrorIs(t, err, wal.ErrVersion)
	_, err = Open("store", logWith(t, []byte("term 7")))
	require.ErrorIs(t, err, ErrForeign)
	_, err = Open("store", logWith(t, nil, []byte("a record of some engine")))
	require.ErrorIs(t, err, ErrForeign)
}

// Whatever the records are, the store neither panics nor hangs. If it opens, it keeps a new value.
func FuzzOpen(f *testing.F) {
	item := record{kind: itemRecord, after: mark{8, 1, 2}, key: "7"}
	x := newIndex(mark{})
	x.apply(item)
	x.addEntry("a", entry{1, 1})
	snapshot := append(record{kind: snapshotRecord, after: item.after}.appendHead(nil), encodeIndex(x)...)
	for _, last := range []record{{kind: deleteRecord, replaced: x.runs[0], key: "7"}, {kind: valueRecord, key: "b"}} {
		last.after = item.after
		f.Add(item.appendHead(nil), snapshot, last.appendHead(nil))
	}
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		s, err := Open("store", logWith(t, encodeMeta(2), first, second, third))
		if err != nil {
			return
		}
		defer s.Close()
		_, _ = content(s)
		do(t, s, Op{Set, "new", []byte("value")})
		require.NoError(t, s.Sync())
		require.Equal(t, "value", string(get(t, s, "new")))
	})
}

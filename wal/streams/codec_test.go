package streams

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func newCodec(t *testing.T, keys *codectest.Keys, compressor wal.Compressor) *wal.Codec {
	o := wal.CodecOptions{Compressor: compressor}
	if keys != nil {
		o.Keys = keys.Get
	}
	c, err := wal.NewCodec(o)
	require.NoError(t, err)
	return c
}

func TestEncodedSetHidesNamesMetasAndRecordsThroughMovesAndRotations(t *testing.T) {
	keys, long := codectest.NewKeys(1), strings.Repeat("x", 200)
	w := newWorld(t, wal.Options{Codec: newCodec(t, keys, codectest.Runs{})})
	w.byHand()
	st := w.add("planted", "planted", long)
	var b Batch
	b.Stream(st).Add([]byte(long + "1"))
	b.Stream(st).Add([]byte("planted"))
	b.Stream(st).SetMeta([]byte("planted"))
	w.ok(w.AppendBatch(&b))
	require.Less(t, w.Stats().Bytes, int64(50), "the records are not compressed")

	want := "planted[planted] 1: planted " + long + " " + long + "1 planted"
	for key := range byte(2) {
		w.keeps(want)
		keys.Set(1+key, 2+key)
		w.ok(w.opts.Log.Codec.Reload())
		w.compact()
		eachFile(t, w.disk, func(path string, data []byte) { require.NotContains(t, string(data), "planted", path) })
	}
	w.opts.Log.Codec = newCodec(t, codectest.NewKeys(3), codectest.Runs{})
	w.keeps(want)
	var records []string
	for r, err := range st.Records(1) {
		w.ok(err)
		records = append(records, string(r.Data))
	}
	require.Equal(t, []string{"planted", long, long + "1", "planted"}, records)
}

// If the set counted plain bytes, it would take three quarters of these files for live.
func TestCompressedSetGivesItsSpaceBack(t *testing.T) {
	w := newWorld(t, wal.Options{Codec: newCodec(t, nil, codectest.Runs{})})
	for range 40 {
		w.fill("idle", 1, 20*kib)
		w.fill("busy", 8, 20*kib)
	}
	before := w.Stats().LogBytes
	w.ok(w.add("busy").Delete())
	w.ok(w.Reclaim(never))
	require.Less(t, w.Stats().LogBytes, before/3)
}

// If the set left out the bytes that encryption adds, it would take half of these files for dead.
func TestEncryptedSetMovesNoRecordWithoutNeed(t *testing.T) {
	w := newWorld(t, wal.Options{Codec: newCodec(t, codectest.NewKeys(1), nil), SegmentSize: 64 * kib})
	w.fill("small", 6000, 16)
	w.byHand()
	c := w.takeCensus()
	require.Zero(t, c.toLeave(c.live/4))
}

func TestRefusedLogKeepsItsMetaHidden(t *testing.T) {
	disk := waltest.New(512)
	l, err := wal.Open("set", &wal.Options{FS: disk.FS()})
	require.NoError(t, err)
	var b wal.Batch
	b.SetMeta([]byte("planted"))
	require.NoError(t, errors.Join(second(l.AppendBatch(&b)), l.Close()))

	c, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, AcceptPlain: true})
	require.NoError(t, err)
	require.ErrorIs(t, second(Open("set", &Options{Log: wal.Options{FS: disk.FS(), Codec: c}})), ErrForeign)
	data, err := disk.ReadFile("set/0000000000000002.seg")
	require.NoError(t, err)
	require.NotContains(t, string(data), "planted")
}

func TestMissingKeyIsNoDamageToASet(t *testing.T) {
	keys := codectest.NewKeys(1)
	w := newWorld(t, wal.Options{Codec: newCodec(t, keys, nil)})
	w.add("a", "old")
	w.ok(w.Close())
	keys.Set(1, 2)
	w.ok(w.opts.Log.Codec.Reload())
	w.ok(w.on(w.disk).Close())

	w.opts.AcceptLoss, w.opts.Log.Codec = true, newCodec(t, codectest.NewKeys(2, 3), nil)
	require.ErrorIs(t, second(w.tryOn(w.disk)), wal.ErrKey)
	w.opts.Log.Codec = newCodec(t, keys, nil)
	w.on(w.disk).has("a 1: old")
}

package fuzz

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// FuzzStreamOps opens a log of arbitrary records as a set of streams. The bytes "\n" part the
// records. Open must refuse the set as corrupt, or return one that keeps its content through a
// Reclaim and another Open. That does not hold for a recap that no set writes: see outrunsRoot.
func FuzzStreamOps(f *testing.F) {
	const (
		create = "\x08\x01\x01\x01\x00\x01a\n\x01\x01\x01one\n\x81\x01\x02two\n"
		index  = "\x08\x01\x01\x03\x00\x01am\n\x09\x01\x01\x04\x06\x02\x07\n"
	)
	f.Add([]byte("\x01\x00\x01\x01"), []byte(create+"\x02\x01\x01\x02one\n\x03\x01m\n\x04\x01\x02\n\x05\x01\x02\n\x06\x01\x09\n\x07\x01"), false)
	f.Add([]byte("\x04\x00\x04\x02"), []byte(create+index+"\x01\x01\x03three"), false)
	f.Add([]byte("\x01\x00\x01\x01"), []byte(create+"\n\x01\x01\x04four\n\x01\x02\x07other\n\x0c"), true)
	f.Add([]byte("\x01\x04\x03\x02"), []byte("\x08\x01\x01\x01\x00\x01a\n\n\x0b\n~\x01\x00\x08\x01\x01\x01\x03\x00\x01a\x01\x01\x01\x03"), false)
	f.Add([]byte("\x01\x03\x03\x02"), []byte("\x02\x00\x01\x01\x00\x01a\x01\n\x0b\n~\x01\x00\x08\x01\x01\x01\x03\x00\x01a\x01\x01\x01\xff\xffJJJJJ\x03"), false)
	f.Fuzz(func(t *testing.T, root, records []byte, acceptLoss bool) {
		o := streams.Options{Log: wal.Options{FS: wal.NewMemFS(), SegmentSize: wal.MinSegmentSize, Sync: wal.SyncNone, Codec: Codec}}
		if len(root)+len(records) > 4<<10 {
			return
		}
		var b wal.Batch
		meta := append([]byte("tmstream\x01"), root...)
		b.SetMeta(meta)
		outruns := false
		for record := range bytes.SplitSeq(records, []byte("\n")) {
			if rest, ok := bytes.CutPrefix(record, []byte("~")); ok { // the kind of a recap is the byte "\n"
				record = append([]byte{byte(streamop.Recap)}, rest...)
			}
			b.Add(record)
			outruns = outruns || outrunsRoot(record, meta)
		}
		plain := o.Log
		plain.Codec = (*wal.Codec)((*codec.Codec)(Codec).ForSet())
		l, err := wal.Open("set", &plain)
		require.NoError(t, err)
		_, err = l.AppendBatch(&b)
		require.NoError(t, errors.Join(err, l.Close()))

		first := o
		first.AcceptLoss = acceptLoss
		s, err := streams.Open("set", &first)
		if err != nil {
			require.ErrorIs(t, err, wal.ErrCorrupt)
			return
		}
		_, err = s.Create("a stream that the fuzzer does not guess", 1)
		require.NoError(t, err)
		want := contentOfStreams(t, s)
		require.NoError(t, errors.Join(s.Reclaim(context.Background()), s.Close()))
		if outruns {
			return
		}
		s, err = streams.Open("set", &o)
		require.NoError(t, err)
		defer s.Close()
		require.Equal(t, want, contentOfStreams(t, s))
	})
}

// outrunsRoot reports whether record is a recap with more than the ops that the root in meta covers.
// Open ignores the rest until a later root covers it.
func outrunsRoot(record, meta []byte) bool {
	var recap, o streamop.Op
	root, err := streamop.DecodeRoot(meta)
	if err != nil || recap.Decode(record) != nil || recap.Kind != streamop.Recap {
		return false
	}
	rest := recap.Body
	for pos := recap.LSN; pos < root.Covered && len(rest) > 0; pos++ {
		if rest, err = o.DecodeBrief(rest); err != nil {
			return false
		}
	}
	return len(rest) > 0
}

func contentOfStreams(t *testing.T, s *streams.Set) (lines []string) {
	for _, st := range s.Streams() {
		first, last := st.Bounds()
		lines = append(lines, fmt.Sprintf("%q %q %d to %d", st.Name(), st.Meta(), first, last))
		for lsn := first; lsn <= last; lsn++ {
			data, err := st.Read(lsn, nil)
			if err != nil && !errors.Is(err, wal.ErrCodec) { // an op may say that it is compressed
				require.ErrorIs(t, err, wal.ErrCorrupt)
			}
			lines = append(lines, fmt.Sprintf("%q %v", data, err == nil))
		}
	}
	return lines
}

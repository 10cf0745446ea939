package compress_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/wal"
)

var compressors = []wal.Compressor{compress.S2(), compress.Zstd()}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// orders returns size bytes of JSON, one object a line.
func orders(random *rand.Rand, size int) (b []byte) {
	for len(b) < size {
		b = fmt.Appendf(b, `{"order":%d,"customer":"c-%05d","status":%q,"items":%d,"total":%.2f}`+"\n", random.IntN(1e9), random.IntN(1e5),
			[]string{"new", "paid", "shipped"}[random.IntN(3)], 1+random.IntN(9), random.Float64()*500)
	}
	return b[:size]
}

// This test comes first, so that nothing has used the compressors before.
func TestCompressorsWorkInAndAfterABubbleOfSynctest(t *testing.T) {
	roundTrip := func(t *testing.T) {
		for _, c := range compressors {
			require.NoError(t, c.Decompress(c.Method(), make([]byte, 100), c.Compress(nil, make([]byte, 100))))
		}
	}
	synctest.Test(t, roundTrip)
	roundTrip(t)
}

func TestLogReadsAllFormatsWithAnyCompressor(t *testing.T) {
	random, fsys := rand.New(rand.NewPCG(1, 2)), wal.NewMemFS()
	var want [][]byte
	for _, c := range []wal.Compressor{compress.S2(), compress.Zstd(), compress.Off()} {
		l := must(wal.Open("log", &wal.Options{FS: fsys, Codec: must(wal.NewCodec(wal.CodecOptions{Compressor: c}))}))
		plain := 0
		for _, size := range []int{0, 1, 100, 4 << 10, 3 << 20} {
			noise := make([]byte, size/8)
			must(rand.NewChaCha8([32]byte{}).Read(noise))
			for _, record := range [][]byte{orders(random, size), noise} {
				must(l.Append(record))
				want, plain = append(want, record), plain+len(record)
			}
		}
		require.Equal(t, c.Method() != 0, l.Stats().Bytes < uint64(plain)*2/3, "%d of %d bytes", l.Stats().Bytes, plain)
		for r, err := range l.Records(1) {
			require.NoError(t, err)
			require.True(t, bytes.Equal(want[r.LSN-1], r.Data) && bytes.Equal(r.Data, must(l.Read(r.LSN, nil))), "record %d", r.LSN)
		}
		require.NoError(t, l.Close())
	}
}

func TestDataOfAnotherSizeIsRefusedWithoutExpandingIt(t *testing.T) {
	for _, c := range compressors {
		bomb := c.Compress(nil, make([]byte, 32<<20))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.Error(t, c.Decompress(c.Method(), make([]byte, 100), bomb))
		runtime.ReadMemStats(&after)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4<<20), c.Method())
		require.Error(t, c.Decompress(c.Method(), make([]byte, 101), c.Compress(nil, make([]byte, 100))))
	}
}

// FuzzDecompress decompresses arbitrary bytes into the start of a buffer, and compresses them too.
func FuzzDecompress(f *testing.F) {
	for _, c := range compressors {
		f.Add(uint16(300), c.Compress(nil, orders(rand.New(rand.NewPCG(1, 2)), 300)))
	}
	f.Fuzz(func(t *testing.T, size uint16, data []byte) {
		for _, c := range compressors {
			buf := make([]byte, int(size)+64)
			_ = c.Decompress(c.Method(), buf[:size], data)
			require.Equal(t, make([]byte, 64), buf[size:], "it wrote after dst")

			stored, got := c.Compress([]byte("head"), data), make([]byte, len(data))
			require.NoError(t, compress.Off().Decompress(c.Method(), got, bytes.TrimPrefix(stored, []byte("head"))))
			require.True(t, bytes.Equal(data, got))
		}
	})
}

// BenchmarkCodec encodes and decodes JSON, one record at a time, and reports the size of the result.
func BenchmarkCodec(b *testing.B) {
	keys := func() ([]wal.Key, error) { return []wal.Key{{1}}, nil }
	for _, size := range []int{100, 256, 4 << 10} {
		random := rand.New(rand.NewPCG(1, 2))
		var records [256][]byte
		for i := range records {
			records[i] = orders(random, size)
		}
		for i, o := range []wal.CodecOptions{{Keys: keys}, {Compressor: compress.S2()}, {Compressor: compress.Zstd()}} {
			c, name := must(wal.NewCodec(o)), fmt.Sprintf("%d B/%s", size, []string{"encrypted", "s2", "zstd"}[i])
			b.Run(name+"/encode", func(b *testing.B) {
				var buf []byte
				n, stored := 0, 0
				for ; b.Loop(); n++ {
					buf = must(c.EncodeFile(buf[:0], nil, records[n%len(records)]))
					stored += len(buf) - 1 // a frame has the codec in its header
				}
				b.ReportMetric(100*float64(stored)/float64(n*size), "%size")
			})
			b.Run(name+"/read", func(b *testing.B) {
				l := must(wal.Open("log", &wal.Options{FS: wal.NewMemFS(), Codec: c}))
				defer l.Close()
				for _, record := range records {
					must(l.Append(record))
				}
				r := must(l.NewReader(1))
				for b.Loop() {
					if !r.Next() && (r.Err() != nil || r.Seek(1) != nil) {
						b.Fatal(r.Err())
					}
				}
			})
		}
	}
}

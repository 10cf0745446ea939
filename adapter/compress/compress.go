// Package compress compresses the records of a Tidemark log, with github.com/klauspost/compress.
//
//	c, err := wal.NewCodec(wal.CodecOptions{Compressor: compress.Zstd()})
//	log, err := wal.Open(dir, &wal.Options{Codec: c})
//
// Each Compressor reads both formats, so a log may change from one to the other. Each record is
// compressed alone. The file docs/performance.md has sizes and speeds.
package compress

import (
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/tidemark/tidemark/wal"
)

// S2 returns a Compressor that costs little time.
func S2() wal.Compressor { return compressor(wal.S2) }

// Zstd returns a Compressor that saves more space than [S2], and takes several times as long.
func Zstd() wal.Compressor { return compressor(wal.Zstd) }

// Off returns a Compressor that only reads. It is for a log that has compressed records, and is to get
// no more.
func Off() wal.Compressor { return compressor(0) }

type compressor wal.Compression

// window is how many bytes zstd looks back. It limits the memory of an encoder. A decoder needs none
// for it, since it writes to the memory of the record.
const window = 1 << 20

// All logs share these. Each works on as many records at once as there are processors.
var (
	encoder = must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(window),
		zstd.WithEncoderCRC(false))) // the frame of the record has a checksum
	decoder = must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true)))
)

// The encoder makes a channel at its first use. If that was in a bubble of testing/synctest, each later
// use outside the bubble would end the program.
func init() { encoder.EncodeAll(nil, nil) }

func must[T *zstd.Encoder | *zstd.Decoder](made T, err error) T {
	if err != nil {
		panic(err) // the options are constant and valid
	}
	return made
}

// Method implements [wal.Compressor].
func (c compressor) Method() wal.Compression { return wal.Compression(c) }

// Compress implements [wal.Compressor].
func (c compressor) Compress(dst, src []byte) []byte {
	if c.Method() == wal.Zstd {
		return encoder.EncodeAll(src, dst)
	}
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(src)))
	return dst[:len(dst)+len(s2.Encode(dst[len(dst):cap(dst)], src))]
}

// Decompress implements [wal.Compressor]. It allocates no memory for data beyond dst.
func (compressor) Decompress(method wal.Compression, dst, src []byte) (err error) {
	var size int
	switch method {
	case wal.S2:
		if size, err = s2.DecodedLen(src); err == nil && size == len(dst) {
			_, err = s2.Decode(dst, src)
		}
	case wal.Zstd:
		var out []byte
		out, err = decoder.DecodeAll(src, dst[:0:len(dst)])
		size = len(out)
		if size == len(dst) {
			copy(dst, out) // it is dst, unless the decoder has wanted more room for a while
		}
	default:
		return fmt.Errorf("compress: the method %v, want s2 or zstd", method)
	}
	if err == nil && size != len(dst) {
		err = fmt.Errorf("compress: %d bytes, want %d", size, len(dst))
	}
	return err
}

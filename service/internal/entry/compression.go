package entry

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Compression is the algorithm that has compressed a payload. The numbers are those of Kafka.
type Compression uint8

// The algorithms.
const (
	None Compression = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

var compressionNames = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// ParseCompression returns the algorithm with that name. The empty name means None.
func ParseCompression(name string) (Compression, error) {
	i := slices.Index(compressionNames, name)
	if i < 0 && name != "" {
		return None, fmt.Errorf("unknown compression %.40q, want one of %s", name, strings.Join(compressionNames, ", "))
	}
	return Compression(max(i, 0)), nil
}

// String returns the name that ParseCompression accepts.
func (c Compression) String() string {
	if c > Zstd {
		return fmt.Sprintf("compression %d", uint8(c))
	}
	return compressionNames[c]
}

const (
	sizePrefix = 4 // bytes before the compressed data

	// maxWindow is the window of Zstandard's highest level, and the most that consumers accept. The
	// reader allocates no window: the capacity of the caller's buffer is its limit.
	maxWindow = 128 << 20

	// Each of these keeps its memory for good: about 10 MiB for an encoder, and 1 MiB for a decoder.
	maxZstdEncoders = 4
	maxZstdDecoders = 16
)

var (
	gzipWriters pool[gzip.Writer]
	gzipReaders pool[gzip.Reader]

	// The constructors fail only for invalid options.
	zstdWriter = sync.OnceValue(func() *zstd.Encoder {
		w, _ := zstd.NewWriter(nil, zstd.WithWindowSize(MaxPayload), zstd.WithEncoderCRC(false),
			zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxZstdEncoders)))
		return w
	})
	zstdReader = sync.OnceValue(func() *zstd.Decoder {
		r, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxWindow), zstd.WithDecodeAllCapLimit(true),
			zstd.WithDecoderConcurrency(min(runtime.GOMAXPROCS(0), maxZstdDecoders)))
		return r
	})
)

func newGzipReader() *gzip.Reader { return new(gzip.Reader) }
func newGzipWriter() *gzip.Writer { return gzip.NewWriter(nil) }

// compress returns the compressed payload for batch, or nil if that would not be smaller.
func (c Compression) compress(batch []byte) []byte {
	if c == None {
		return nil
	}
	out := le.AppendUint32(make([]byte, 0, sizePrefix+len(batch)), uint32(len(batch)))
	if c == LZ4 {
		size, err := lz4.CompressBlock(batch, out[sizePrefix:cap(out)], nil)
		if size == 0 || err != nil { // the block does not fit
			return nil
		}
		out = out[:sizePrefix+size]
	} else {
		out = c.appendCompressed(out, batch)
	}
	if len(out) >= len(batch) {
		return nil
	}
	return out
}

// appendCompressed serves the algorithms that both codecs frame in the same way.
func (c Compression) appendCompressed(dst, src []byte) []byte {
	switch c {
	case Gzip:
		buffer := bytes.NewBuffer(dst)
		w := gzipWriters.get(newGzipWriter)
		defer gzipWriters.put(w)
		w.Reset(buffer)
		w.Write(src) // a Buffer never fails
		w.Close()
		return buffer.Bytes()
	case Snappy:
		return append(dst, snappy.Encode(nil, src)...)
	case Zstd:
		return zstdWriter().EncodeAll(src, dst)
	}
	panic(fmt.Sprintf("entry: unknown %v", c))
}

// expand undoes compress, by section 3 of the format. The result is valid until close.
func (s *scanner) expand(payload []byte, limit int) ([]byte, error) {
	c := s.header.Compression
	size := uint64(len(payload))
	if c != None {
		if len(payload) < sizePrefix {
			return nil, fmt.Errorf("%v: a payload of %d bytes has no size", c, len(payload))
		}
		size = uint64(le.Uint32(payload))
	}
	if size > uint64(limit) {
		return nil, fmt.Errorf("the batch has %d bytes, more than %d", size, limit)
	}
	if c == None {
		return payload, nil
	}
	s.scratch = newScratch(int(size))
	batch, err := c.expandInto(s.scratch.data[:size:size], payload[sizePrefix:])
	if err != nil {
		return nil, fmt.Errorf("%v: %v", c, err)
	}
	if uint64(len(batch)) != size {
		return nil, fmt.Errorf("%v: the batch has %d bytes, want %d", c, len(batch), size)
	}
	return batch, nil
}

var errLonger = errors.New("the batch is longer than its size says")

// wantEnd returns nil if r has no further byte.
func wantEnd(r io.Reader) error {
	n, err := io.ReadFull(r, make([]byte, 1))
	if n > 0 {
		return errLonger
	} else if err != io.EOF {
		return err
	}
	return nil
}

// expandInto decompresses src into dst, and never allocates a larger buffer.
func (c Compression) expandInto(dst, src []byte) ([]byte, error) {
	switch c {
	case Gzip:
		r := gzipReaders.get(newGzipReader)
		defer gzipReaders.put(r)
		if err := r.Reset(bytes.NewReader(src)); err != nil {
			return nil, err
		}
		if _, err := io.ReadFull(r, dst); err != nil {
			return nil, err
		}
		return dst, wantEnd(r)
	case Snappy:
		if size, err := snappy.DecodedLen(src); err == nil && size > len(dst) {
			return nil, errLonger
		}
		return snappy.DecodeStrict(dst, src)
	case LZ4:
		size, err := lz4.UncompressBlock(src, dst)
		return dst[:max(size, 0)], err
	case Zstd:
		return zstdReader().DecodeAll(src, dst[:0])
	}
	return nil, errors.New("unknown algorithm")
}

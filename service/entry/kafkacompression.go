package entry

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/tidemark/tidemark/service/reason"
)

const (
	maxKafkaRecords = MaxKafkaExpanded - atRecords // bytes, after decompression
	firstScratch    = 64 << 10                     // bytes
	zstdBlock       = 128 << 10                    // bytes; the most that one block expands to

	xerialMagic  = "\x82SNAPPY\x00"
	xerialHeader = len(xerialMagic) + 8 // two versions follow
)

var (
	errExpands = reason.New(reason.TooLarge, "the batch expands to more than the limit of %d bytes",
		MaxKafkaExpanded).WithExpected(MaxKafkaExpanded, MaxKafkaExpanded+1)

	lz4Readers = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	lz4Writers = sync.Pool{New: func() any {
		w := lz4.NewWriter(nil)
		w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)) // what Java writes; both are valid
		return w
	}}
)

// appendKafka compresses records in a form that all Kafka clients read, and appends the result.
func (c Compression) appendKafka(dst, records []byte) []byte {
	switch c {
	case None:
		return append(dst, records...)
	case LZ4:
		buffer := bytes.NewBuffer(dst)
		w := lz4Writers.Get().(*lz4.Writer)
		defer lz4Writers.Put(w)
		w.Reset(buffer)
		w.Write(records) // a Buffer never fails
		w.Close()
		return buffer.Bytes()
	}
	return c.appendCompressed(dst, records)
}

// expandKafka decompresses the records of a Kafka batch, by section 5 of the format. The result is
// valid until the next use of s.
func (s *scratch) expandKafka(c Compression, src []byte) (records []byte, err error) {
	s.data = s.data[:0]
	s.source.Reset(src)
	defer s.source.Reset(nil)
	switch c {
	case Gzip:
		err = s.expandGzip()
	case Snappy:
		err = s.expandSnappy(src)
	case LZ4:
		err = s.expandLZ4(src)
	case Zstd:
		err = s.expandZstd(src)
	default:
		err = errors.New("unknown algorithm")
	}
	if err == errExpands || len(s.data) > maxKafkaRecords {
		return nil, errExpands
	} else if err != nil {
		return nil, fmt.Errorf("%v: %v", c, err)
	}
	return s.data, nil
}

// reserve makes room for size bytes in all. It at least doubles the buffer, but not beyond the most
// that a batch needs.
func (s *scratch) reserve(size int) {
	if size > cap(s.data) {
		size = max(size, firstScratch, min(2*cap(s.data), MaxKafkaExpanded))
		s.data = append(make([]byte, 0, size), s.data...)
	}
}

// fill reads r to its end.
func (s *scratch) fill(r io.Reader) error {
	for len(s.data) <= maxKafkaRecords {
		s.reserve(len(s.data) + 1)
		n, err := r.Read(s.data[len(s.data):cap(s.data)])
		s.data = s.data[:len(s.data)+n]
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
	return errExpands
}

func (s *scratch) expandGzip() error {
	r := gzipReaders.Get().(*gzip.Reader)
	defer gzipReaders.Put(r)
	if err := r.Reset(&s.source); err != nil {
		return err
	}
	r.Multistream(false) // librdkafka reads only one member
	if err := s.fill(r); err != nil || s.source.Len() == 0 {
		return err
	}
	return errors.New("bytes follow the first member")
}

func (s *scratch) expandSnappy(src []byte) error {
	if len(src) < xerialHeader || string(src[:len(xerialMagic)]) != xerialMagic {
		return s.expandSnappyBlock(src)
	}
	if version := int32(be.Uint32(src[len(xerialMagic):])); version < 1 { // Java's consumer would refuse it
		return fmt.Errorf("the framing has version %d, want at least 1", version)
	}
	for src = src[xerialHeader:]; len(src) > 0; {
		if len(src) < 4 || uint64(be.Uint32(src)) > uint64(len(src)-4) {
			return io.ErrUnexpectedEOF
		}
		end := 4 + int(be.Uint32(src))
		if err := s.expandSnappyBlock(src[4:end]); err != nil {
			return err
		}
		src = src[end:]
	}
	return nil
}

func (s *scratch) expandSnappyBlock(block []byte) error {
	size, err := snappy.DecodedLen(block)
	if err != nil {
		return err
	}
	start := len(s.data)
	if size > maxKafkaRecords-start {
		return errExpands
	}
	s.reserve(start + size)
	s.data = s.data[:start+size]
	_, err = snappy.DecodeStrict(s.data[start:], block) // Decode also takes S2, which no other client reads
	return err
}

func (s *scratch) expandLZ4(src []byte) error {
	if err := checkLZ4Frame(src); err != nil {
		return err
	}
	r := lz4Readers.Get().(*lz4.Reader)
	defer lz4Readers.Put(r)
	r.Reset(&s.source)
	defer r.Reset(nil) // frees its two buffers of the frame's block size, which is 4 MiB at most
	return s.fill(r)
}

// checkLZ4Frame checks that src is exactly one frame of independent blocks. The library accepts
// other forms too, but Java's consumer does not.
func checkLZ4Frame(src []byte) error {
	const (
		magic           = 0x184d2204
		contentChecksum = 1 << 2
		contentSize     = 1 << 3
		blockChecksums  = 1 << 4
		independent     = 1 << 5
		stored          = 1 << 31 // in the size of a block
	)
	if len(src) < 5 || le.Uint32(src) != magic || src[4]&independent == 0 {
		return errors.New("want a frame of independent blocks")
	}
	optional := func(flag byte, size uint64) uint64 { return uint64(min(src[4]&flag, 1)) * size }
	end := uint64(len(src))
	for at := 7 + optional(contentSize, 8); at+4 <= end; {
		word := le.Uint32(src[at:])
		if word&^stored == 0 {
			if word != 0 || at+4+optional(contentChecksum, 4) != end {
				return errors.New("the frame does not end where the batch does")
			}
			return nil
		}
		at += 4 + uint64(word&^stored) + optional(blockChecksums, 4)
	}
	return io.ErrUnexpectedEOF
}

// expandZstd decodes straight into the buffer, so the window that a frame declares costs nothing. A
// streamed frame does not say its size. If the buffer is too small for it, the next try uses a
// larger one. An error may not tell that cause from others.
func (s *scratch) expandZstd(src []byte) error {
	const largest = MaxKafkaExpanded + 2*zstdBlock // the block that exceeds the limit still fits
	s.reserve(min(4*len(src), MaxPayload))
	out, err := zstdReader().DecodeAll(src, s.data)
	for _, size := range []int{MaxPayload, largest} {
		if err != nil && cap(s.data) < size {
			s.reserve(size)
			out, err = zstdReader().DecodeAll(src, s.data)
		}
	}
	if len(out) > maxKafkaRecords || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return errExpands
	}
	s.data = out
	return err
}

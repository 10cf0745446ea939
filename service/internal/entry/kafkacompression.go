package entry

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/tidemark/tidemark/service/reason"
)

const (
	maxKafkaRecords = MaxKafkaExpanded - atRecords // bytes, after decompression
	zstdBlock       = 128 << 10                    // bytes; the most that one block expands to
	usualKafkaBatch = 1 << 20                      // bytes; about Kafka's default limit

	xerialMagic  = "\x82SNAPPY\x00"
	xerialHeader = len(xerialMagic) + 8 // two versions follow
)

var (
	errExpands = reason.New(reason.TooLarge, "the batch expands to more than the limit of %d bytes",
		MaxKafkaExpanded).WithExpected(MaxKafkaExpanded, MaxKafkaExpanded+1)

	lz4Readers pool[lz4.Reader]
	lz4Writers pool[lz4.Writer]
)

func newLZ4Reader() *lz4.Reader { return lz4.NewReader(nil) }

func newLZ4Writer() *lz4.Writer {
	w := lz4.NewWriter(nil)
	w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)) // what Java writes; both are valid
	return w
}

// appendKafka compresses records in a form that all Kafka clients read, and appends the result.
func (c Compression) appendKafka(dst, records []byte) []byte {
	switch c {
	case None:
		return append(dst, records...)
	case LZ4:
		buffer := bytes.NewBuffer(dst)
		w := lz4Writers.get(newLZ4Writer)
		defer lz4Writers.put(w)
		w.Reset(buffer)
		w.Write(records) // a Buffer never fails
		w.Close()
		return buffer.Bytes()
	}
	return c.appendCompressed(dst, records)
}

// appendTightZstd is the slowest level of Zstd. A Kafka producer may have used a higher level than the usual one.
func appendTightZstd(dst, records []byte) []byte {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(MaxKafkaExpanded),
		zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(1)) // the options are valid
	return w.EncodeAll(records, dst)
}

// kafkaBound returns the size of a buffer that holds the records of a valid Kafka batch. It reads
// only the framing, and leaves its errors to expandKafka.
func (c Compression) kafkaBound(src []byte) int {
	var bound uint64
	switch c {
	case Gzip:
		if len(src) >= 4 { // a member ends with its size
			bound = uint64(le.Uint32(src[len(src)-4:]))
		}
	case Snappy:
		eachSnappyBlock(src, func(block []byte) error {
			size, err := snappy.DecodedLen(block)
			bound += uint64(size)
			return err
		})
	case LZ4:
		bound, _ = checkLZ4Frame(src)
	case Zstd:
		bound = zstdBound(src) + zstdBlock // the decoder finds a wrong size only after the block
	}
	return int(min(bound, MaxKafkaExpanded))
}

// expandKafka decompresses the records of a Kafka batch, by section 5 of the format. s must be empty,
// with room for kafkaBound.
func (s *scratch) expandKafka(c Compression, src []byte) (records []byte, err error) {
	switch c {
	case Gzip:
		err = s.expandGzip(src)
	case Snappy:
		err = eachSnappyBlock(src, s.expandSnappyBlock)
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

// fill reads r to its end.
func (s *scratch) fill(r io.Reader) error {
	for len(s.data) < cap(s.data) {
		n, err := r.Read(s.data[len(s.data):cap(s.data)])
		s.data = s.data[:len(s.data)+n]
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
	return wantEnd(r)
}

func (s *scratch) expandGzip(src []byte) error {
	source := bytes.NewReader(src)
	r := gzipReaders.get(newGzipReader)
	defer gzipReaders.put(r)
	if err := r.Reset(source); err != nil {
		return err
	}
	r.Multistream(false) // librdkafka reads only one member
	if err := s.fill(r); err != nil || source.Len() == 0 {
		return err
	}
	return errors.New("bytes follow the first member")
}

func eachSnappyBlock(src []byte, visit func(block []byte) error) error {
	if len(src) < xerialHeader || string(src[:len(xerialMagic)]) != xerialMagic {
		return visit(src)
	}
	if version := int32(be.Uint32(src[len(xerialMagic):])); version < 1 { // Java's consumer would refuse it
		return fmt.Errorf("the framing has version %d, want at least 1", version)
	}
	for src = src[xerialHeader:]; len(src) > 0; {
		if len(src) < 4 || uint64(be.Uint32(src)) > uint64(len(src)-4) {
			return io.ErrUnexpectedEOF
		}
		end := 4 + int(be.Uint32(src))
		if err := visit(src[4:end]); err != nil {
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
	s.data = s.data[:start+size]
	_, err = snappy.DecodeStrict(s.data[start:], block) // Decode also takes S2, which no other client reads
	return err
}

func (s *scratch) expandLZ4(src []byte) error {
	if _, err := checkLZ4Frame(src); err != nil {
		return err
	}
	r := lz4Readers.get(newLZ4Reader)
	defer lz4Readers.put(r)
	r.Reset(bytes.NewReader(src))
	defer r.Reset(nil) // frees its two buffers of the frame's block size, which is 4 MiB at most
	return s.fill(r)
}

// lz4BlockSize returns the most that a block of the frame expands to.
func lz4BlockSize(frame []byte) int {
	if len(frame) < 6 {
		return 0
	}
	return 256 << (2 * (frame[5] >> 4 & 7))
}

// checkLZ4Frame checks that src is exactly one frame of independent blocks. The library accepts
// other forms too, but Java's consumer does not. It returns the most that the frame expands to.
func checkLZ4Frame(src []byte) (bound uint64, err error) {
	const (
		magic           = 0x184d2204
		contentChecksum = 1 << 2
		contentSize     = 1 << 3
		blockChecksums  = 1 << 4
		independent     = 1 << 5
		stored          = 1 << 31 // in the size of a block
		bestRatio       = 255
	)
	if len(src) < 5 || le.Uint32(src) != magic || src[4]&independent == 0 {
		return 0, errors.New("want a frame of independent blocks")
	}
	optional := func(flag byte, size uint64) uint64 { return uint64(min(src[4]&flag, 1)) * size }
	end := uint64(len(src))
	for at := 7 + optional(contentSize, 8); at+4 <= end; {
		word := le.Uint32(src[at:])
		if word&^stored == 0 {
			if word != 0 || at+4+optional(contentChecksum, 4) != end {
				return 0, errors.New("the frame does not end where the batch does")
			}
			return bound, nil
		}
		bound += min(bestRatio*uint64(word&^stored), uint64(lz4BlockSize(src)))
		at += 4 + uint64(word&^stored) + optional(blockChecksums, 4)
	}
	return 0, io.ErrUnexpectedEOF
}

// zstdBound returns the most that the frames in src expand to. A streamed frame does not say its
// size, so each of its blocks counts as full. See RFC 8878, section 3.1.
func zstdBound(src []byte) (bound uint64) {
	const blockHeader, checksum, repeatedByte = 3, 4, 1
	skip := func(size uint32) { src = src[min(uint64(size), uint64(len(src))):] }
	var h zstd.Header
	for h.Decode(src) == nil {
		skip(uint32(h.HeaderSize))
		skip(h.SkippableSize)
		var size uint64
		for last := h.Skippable; !last && len(src) >= blockHeader; size += zstdBlock {
			word := uint32(le.Uint16(src)) | uint32(src[2])<<16
			last = word&1 != 0
			if word>>1&3 == repeatedByte {
				skip(blockHeader + 1)
			} else {
				skip(blockHeader + word>>3)
			}
		}
		if h.HasCheckSum {
			skip(checksum)
		}
		if h.HasFCS {
			size = h.FrameContentSize
		}
		bound += min(size, MaxKafkaExpanded)
	}
	return bound
}

// expandZstd decodes straight into the buffer, so the window that a frame declares costs nothing.
func (s *scratch) expandZstd(src []byte) error {
	out, err := zstdReader().DecodeAll(src, s.data)
	if len(out) > maxKafkaRecords || errors.Is(err, zstd.ErrDecoderSizeExceeded) && cap(s.data) == largestScratch {
		return errExpands
	} else if err != nil {
		return err
	}
	s.data = s.data[:len(out)]
	copy(s.data, out) // they are the same bytes, unless the decoder has wanted more room for a while
	return nil
}

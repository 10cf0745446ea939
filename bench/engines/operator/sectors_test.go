package operator

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/wal"
)

// This file lists the places of a bad sector, and knows what each one has. It asks package refdecoder, not the product.

// pageSize is that of a bad sector, in bytes. Linux fails at least a page of its cache.
const pageSize = 4096

// A sector is a page of a fixture's file.
type sector struct {
	off int64

	hasLive bool            // it has a part of a record that the log has not truncated
	records map[record]bool // of the history, in those

	unconfirmed map[record]bool // those of an unsealed segment, if the sector has the opening of the next one

	isAtEnd    bool // nothing after it proves where the log ends
	mayBeMeta  bool // no meta after it proves that it lacks the newest one
	isInBackup bool // the backup has all that the log has there
}

// sectors returns an incident for each page of each file. Of a run of zeros, it takes two pages, and the file's last.
func (f *fixture) sectors(r *rig) (all []incident) {
	labels := f.labels(r)
	for _, name := range f.files.in(f.log) {
		bad := file{f, name}
		content := f.files[name]
		for off := 0; off < len(content); off += pageSize {
			end := min(off+pageSize, len(content))
			if off < 2*pageSize || end == len(content) || strings.Trim(content[off-2*pageSize:end], "\x00") != "" {
				d := damage{name: fmt.Sprint("sector-", off/pageSize), do: func(f file) tree { return f.files.withBadSector(name, off) }}
				all = append(all, incident{file: bad, damage: d, damaged: d.do(bad), sector: bad.sectorAt(int64(off), labels)})
			}
		}
	}
	return all
}

// after returns the records that the sector has in later files. The owner may have written to it, or reused its file.
func (i incident) after(r *rig, files tree) map[record]bool {
	later := &fixture{owner: i.owner, files: files}
	for name := range files.badSectors() {
		return file{later, name}.sectorAt(i.sector.off, later.labels(r)).records
	}
	return nil
}

func (f file) sectorAt(off int64, labels map[uint64][]record) *sector {
	s := &sector{off: off, records: map[record]bool{}, unconfirmed: map[record]bool{}}
	copied := f.files[path.Join(copyDir, path.Base(f.path))]
	from, to := min(int(off), f.used()), min(int(off)+pageSize, f.used())
	s.isInBackup = from < to && to <= len(copied) && copied[from:to] == f.files[f.path][from:to]
	if !isSegment(f.path) {
		return s
	}

	end := off + pageSize
	isNewest := f.path >= f.newestBegun()
	s.mayBeMeta = isNewest && off > 0
	for _, frame := range f.scan() {
		if frame.Type == metaFrame && frame.Off >= end {
			s.mayBeMeta = false
		}
		if frame.LSN >= f.firstLSN() && frame.Off < end && frame.Off+frameHeader+int64(len(frame.Data)) > off {
			s.hasLive = true
			for _, r := range labels[frame.LSN] {
				s.records[r] = true
			}
		}
	}
	before, isSealed := f.predecessor()
	if off == headersSize && !isSealed {
		for _, frame := range before {
			for _, r := range labels[frame.LSN] {
				s.unconfirmed[r] = true
			}
		}
	}
	// The opening says where the log has ended before. So does a seal of the segment before.
	isOnlyHead := !isSealed && off == headersSize && f.ending == killed
	s.isAtEnd = isNewest && (isOnlyHead || !slices.ContainsFunc(f.groups(), func(g int) bool { return int64(g) >= end }))
	return s
}

// newestBegun returns the path of the last segment that has a group.
func (f *fixture) newestBegun() string {
	for _, name := range slices.Backward(f.files.in(f.log)) {
		if isSegment(name) && (file{f, name}).groups() != nil {
			return name
		}
	}
	return ""
}

// predecessor returns the frames of the segment before this one.
func (f file) predecessor() (frames []refdecoder.Frame, isSealed bool) {
	segments := f.files.segments(f.log)
	at := slices.Index(segments, f.path)
	if at == 0 {
		return nil, false
	}
	before := file{f.fixture, segments[at-1]}.bytes()
	h, _ := refdecoder.DecodeHeader(before)
	scan := refdecoder.ScanSegment(before, h)
	return scan.Frames, scan.Sealed
}

func (f *fixture) firstLSN() uint64 {
	front, _, _ := refdecoder.DecodeFront([]byte(f.files[f.log+"/FRONT"]))
	return front.First
}

var label = regexp.MustCompile(`<(\w*)#(\d+)>`)

// labels returns the records of the history by the LSN of the log's record that has them.
func (f *fixture) labels(r *rig) map[uint64][]record {
	decrypt := func(frame refdecoder.Frame) []byte { return frame.Data }
	if f.encrypted && !f.onlyPairs { // a pair has no rules of a bad sector
		f.files.write(r.t, r.dir)
		codec, err := wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(keyFile)})
		require.NoError(r.t, err)
		l, err := wal.Open(filepath.Join(r.dir, f.log), &wal.Options{ReadOnly: true, Codec: codec})
		require.NoError(r.t, err)
		defer l.Close()
		decrypt = func(frame refdecoder.Frame) []byte {
			data, err := l.Read(wal.LSN(frame.LSN), nil)
			require.NoError(r.t, err)
			return data
		}
	}
	labels := map[uint64][]record{}
	for _, name := range f.files.segments(f.log) {
		for _, frame := range (file{f, name}).scan() {
			if frame.LSN < f.firstLSN() {
				continue
			}
			for _, m := range label.FindAllStringSubmatch(string(decrypt(frame)), -1) {
				n, _ := strconv.ParseUint(m[2], 10, 64) // it has only digits
				labels[frame.LSN] = append(labels[frame.LSN], record{m[1], n})
			}
		}
	}
	return labels
}

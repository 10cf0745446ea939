package fuzz_test

import (
	"bytes"
	crand "crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// seeded is a source of random numbers that is the same each time.
type seeded struct {
	mu sync.Mutex
	r  *rand.ChaCha8
}

func (s *seeded) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.r.Read(p)
}

// bubble runs fn, which opens logs, with the same random numbers and at the same time
// each time. It ends when all goroutines have: what is left running is a failure.
func bubble(t *testing.T, seed byte, fn func(t *testing.T)) {
	t.Helper()
	old := crand.Reader
	defer func() { crand.Reader = old }()
	crand.Reader = &seeded{r: rand.NewChaCha8([32]byte{seed})}
	watch(t, func() { synctest.Test(t, fn) })
}

// base is a small log that targets begin with, and what is in it.
type base struct {
	ops   string
	mem   *memfs.Mem
	files map[string][]byte
	names []string // of the files, sorted
	view  oracle.View
	ever  map[string]bool // "LSN data" of every record in the files, also of those that were dropped
	ahead bool            // it ran ahead of its syncs: not every segment but the last is proved
}

// baseScripts are the logs, as operations of a [fuzz.Script]. No truncation is the last
// thing that was done, or damage to it brought back what it dropped.
var baseScripts = []struct {
	ops  string
	sync wal.SyncPolicy
}{
	{"aAm", wal.SyncAlways},                // one segment; nothing proves its last group
	{"aAmyc", wal.SyncAlways},              // closed
	{"aAmyrAAeBmAfarmAam", wal.SyncAlways}, // several segments, cut and truncated
	{"aAmyrAtAAmfaUaAmc", wal.SyncAlways},  // a reset, and closed
	{"aAwrAAmrwAm", wal.SyncNone},          // ran ahead over rotations
	{"aAAAAAykAmka", wal.SyncAlways},       // the process died twice
	{"xFaxm", wal.SyncAlways},              // emptied
	{"", wal.SyncAlways},                   // empty
}

func everKey(lsn wal.LSN, data string) string { return fmt.Sprint(lsn, " ", data) }

// recordIn returns the data of f, decoded if it is a record.
func recordIn(t *testing.T, f refdecoder.Frame) string {
	if f.LSN == 0 {
		return string(f.Data)
	}
	data, err := fuzz.Codec.DecodePiece(recovery.Piece{Data: f.Data, Codec: segment.Codec(f.Codec)})
	require.NoError(t, err)
	return string(data)
}

// forgesCodec reports whether checksums are forged in a log that has a codec, or claims one. Then
// verification, which decodes nothing, cannot say whether the log opens and reads.
func (d *dirImage) forgesCodec() bool {
	if !d.forged {
		return false
	}
	for _, file := range d.files {
		front, _, _ := refdecoder.DecodeFront(file)
		h, v := refdecoder.DecodeHeader(file)
		if front.Codecs != 0 || v == refdecoder.Valid &&
			slices.ContainsFunc(refdecoder.ScanSegment(file, h).Frames, func(f refdecoder.Frame) bool { return f.Codec != 0 }) {
			return true
		}
	}
	return fuzz.Codec != nil
}

// readForgedCodec opens and reads a log for which forgesCodec is true. If the codec refuses it, nothing
// may change.
func readForgedCodec(t *testing.T, d *dirImage, mode wal.RecoveryMode) {
	t.Helper()
	mem := d.mem(t)
	l, left, err := openCopy(t, mem, wal.Options{ReuseLSNs: true, Recovery: mode}, false)
	switch {
	case err == nil:
		scanAll(t, l)
	case isOfCodec(err):
		_, _ = mem.Remove(filepath.Join(corpusDir, segment.LockName)), left.Remove(filepath.Join(corpusDir, segment.LockName))
		require.Equal(t, mem.Hash(), left.Hash(), "refused, and changed: %v", err)
	case len(d.dirs) == 0:
		understood(t, err)
	}
}

func isOfCodec(err error) bool { return errors.Is(err, wal.ErrKey) || errors.Is(err, wal.ErrCodec) }

var builtBases []*base

// bases returns the logs, the same ones each time.
func bases(t *testing.T) []*base {
	t.Helper()
	if builtBases != nil {
		return builtBases
	}
	var list []*base
	for n, s := range baseScripts {
		bubble(t, byte(n+1), func(t *testing.T) {
			script := fuzz.Script{Ops: s.ops, Unit: 512, Seed: uint64(n), From: 1 << 20}
			script.Options.SegmentSize, script.Options.Sync = wal.MinSegmentSize, s.sync
			if n == 3 {
				script.Options.FirstLSN = 1000
			}
			disk := memfs.NewCrash(512)
			r := fuzz.NewRun(script, disk, oracle.NewHistory(oracle.View{First: max(1, script.Options.FirstLSN)}))
			require.NoError(t, r.Go())
			b := &base{ops: s.ops, view: r.History.Now(), ahead: s.sync != wal.SyncAlways, files: map[string][]byte{}}
			state := disk.State()
			b.mem = state.Image(state.Newest())
			r.End()
			names, err := b.mem.List(corpusDir)
			require.NoError(t, err)
			for _, name := range names {
				b.files[name] = readAll(t, b.mem, name)
			}
			b.names, b.ever = names, map[string]bool{}
			for _, file := range b.files {
				if h, v := refdecoder.DecodeHeader(file); v == refdecoder.Valid {
					for _, f := range refdecoder.ScanSegment(file, h).Frames {
						b.ever[everKey(wal.LSN(f.LSN), recordIn(t, f))] = true
					}
				}
			}
			list = append(list, b)
		})
	}
	builtBases = list
	return list
}

// dirImage is a directory in the making: files over those of a base.
type dirImage struct {
	base    *base
	files   map[string][]byte
	changed map[string]bool
	links   map[string]string // a second name, and of what
	dirs    []string
	forged  bool // checksums were made right after a change
}

func newDirImage(b *base) *dirImage {
	d := &dirImage{base: b, files: map[string][]byte{}, changed: map[string]bool{}, links: map[string]string{}}
	for name, data := range b.files {
		d.files[name] = data
	}
	return d
}

// names returns the names of the files, sorted.
func (d *dirImage) names() []string {
	names := make([]string, 0, len(d.files))
	for name := range d.files {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// edit returns the content of a file, to be changed.
func (d *dirImage) edit(name string) []byte {
	if !d.changed[name] {
		d.files[name] = bytes.Clone(d.files[name])
		d.changed[name] = true
	}
	return d.files[name]
}

// set gives a file a copy of data, which may be a base's and is edited in place later.
func (d *dirImage) set(name string, data []byte) {
	d.files[name], d.changed[name] = bytes.Clone(data), true
}

// mem returns the directory. Names that clash are left out.
func (d *dirImage) mem(t *testing.T) *memfs.Mem {
	t.Helper()
	mem := d.base.mem.Clone()
	for name := range d.base.files {
		if _, ok := d.files[name]; !ok {
			require.NoError(t, mem.Remove(filepath.Join(corpusDir, name)))
		}
	}
	for name, data := range d.files {
		if !d.changed[name] {
			continue
		}
		path := filepath.Join(corpusDir, name)
		f, err := mem.Open(path, vfs.ReadWrite)
		if err != nil {
			f, err = mem.Create(path)
		}
		require.NoError(t, err)
		require.NoError(t, f.Truncate(int64(len(data))))
		_, err = f.WriteAt(data, 0)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	for to, from := range d.links {
		_ = mem.Link(filepath.Join(corpusDir, from), filepath.Join(corpusDir, to))
	}
	for _, dir := range d.dirs {
		_ = mem.Mkdir(filepath.Join(corpusDir, dir))
	}
	return mem
}

// explain has t say, if it fails, how the directory differs from the base.
func (d *dirImage) explain(t *testing.T) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		t.Logf("log %v", d.base)
		for name := range d.base.files {
			if _, ok := d.files[name]; !ok {
				t.Logf("%s is gone", name)
			}
		}
		for name := range d.changed {
			data, old := d.files[name], d.base.files[name]
			t.Logf("%q: %d bytes, %d before", name, len(data), len(old))
			for n, off := 0, 0; off < len(data) && n < 12; off++ {
				if off >= len(old) && data[off] != 0 || off < len(old) && data[off] != old[off] {
					end := min(off+16, len(data))
					t.Logf("  %d: % x, before % x", off, data[off:end], old[min(off, len(old)):min(end, len(old))])
					n, off = n+1, off+15
				}
			}
		}
		t.Logf("links %v, directories %q", d.links, d.dirs)
	})
}

// pressed makes all checksums of the file hold.
func (d *dirImage) pressed(name string, keep int) {
	b := d.edit(name)
	d.forged = true
	if name == segment.FrontName {
		for off := 0; off+4096 <= len(b) && off < 8192; off += 4096 {
			sumCopy(b[off:off+4096], int64(off))
		}
		return
	}
	if len(b) >= 2048 {
		sumCopy(b[:2048], -1)
		press(b, le.Uint64(b[56:]), keep)
	}
	if len(b) >= 4096 {
		sumCopy(b[2048:4096], -1)
	}
}

// seen is what a log shows of itself.
type seen struct {
	view   oracle.View // what could be read, from the first record on
	last   wal.LSN
	err    error // why not all could be read
	report wal.Report
}

// cannotBeRead reports whether err is one of what a directory holds: damage, a newer
// version, another codec, or a directory where a segment should be.
func cannotBeRead(err error) bool {
	return errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrVersion) || errors.Is(err, syscall.EISDIR) || isOfCodec(err)
}

// lookAt reads all of l, in more ways than one. What cannot be read is [cannotBeRead]; all
// else fails t.
func lookAt(t *testing.T, l *wal.Log) seen {
	t.Helper()
	s := scanAll(t, l)
	readsAgree(t, l, s)
	return s
}

// scanAll is lookAt without point reads.
func scanAll(t *testing.T, l *wal.Log) seen {
	t.Helper()
	s := seen{view: oracle.View{First: l.FirstLSN()}, last: l.LastLSN(), report: l.Recovery()}
	if meta := l.Meta(); meta != nil {
		s.view.Meta, s.view.HasMeta = string(meta), true
	}
	require.LessOrEqual(t, s.view.First, s.last+1)
	for r, err := range l.Records(s.view.First) {
		if err != nil {
			require.True(t, cannotBeRead(err), "records: %v", err)
			s.err = err
			break
		}
		require.Equal(t, s.view.Last()+1, r.LSN)
		s.view.Records = append(s.view.Records, string(r.Data))
	}
	if s.err == nil {
		require.Equal(t, s.last, s.view.Last())
	}
	return s
}

// readsAgree fails t unless point reads of l return what s has of its records.
func readsAgree(t *testing.T, l *wal.Log, s seen) {
	t.Helper()
	n := wal.LSN(len(s.view.Records))
	for _, lsn := range []wal.LSN{s.view.First, s.view.First + n/2, s.view.Last(), s.view.Last() + 1, s.last, s.last + 1} {
		data, err := l.Read(lsn, nil)
		switch {
		case lsn < s.view.First:
			require.ErrorIs(t, err, wal.ErrTruncated)
		case lsn > s.last:
			require.ErrorIs(t, err, wal.ErrNotFound)
		case lsn-s.view.First < n && (s.err == nil || err == nil): // damage may keep an index from being built
			require.NoError(t, err)
			require.Equal(t, s.view.Records[lsn-s.view.First], string(data), "record %d", lsn)
		case err != nil:
			require.True(t, cannotBeRead(err), "read: %v", err)
		}
	}
}

// isReference fails t unless every record that l showed is in the file of its segment
// as the second decoder reads it: all of them, if the log is whole. Else the last ones
// may be of a group of which only the sum of all does not hold, or an index led past
// what does not verify.
func isReference(t *testing.T, mem *memfs.Mem, l *wal.Log, s seen, whole bool) {
	t.Helper()
	list := l.Segments()
	next := s.view.First
	for i, info := range list {
		if i+1 < len(list) && 0 < list[i+1].First && list[i+1].First <= s.view.First {
			continue // all of its records were dropped, and nobody reads them
		}
		if !hasName(t, mem, filepath.Base(info.Path)) {
			names, _ := mem.List(corpusDir)
			t.Fatalf("the log consists of %v, and there is %q: %s", list, names, s.report)
		}
		file := readAll(t, mem, filepath.Base(info.Path))
		h, v := refdecoder.DecodeHeader(file)
		if v != refdecoder.Valid {
			continue // reading said so, or nothing of it was read
		}
		scan := refdecoder.ScanSegment(file, h)
		if next == s.view.First && int64(scan.X) < info.Size && wal.LSN(scan.Last) < next { // it ends at damage to a dropped record, which the log passes
			if next = s.view.Last() + 1; i+1 < len(list) {
				next = min(next, list[i+1].First)
			}
			continue
		}
		for _, f := range scan.Frames {
			lsn := wal.LSN(f.LSN)
			if lsn != next || next-s.view.First >= wal.LSN(len(s.view.Records)) || f.Off >= info.Size || i+1 < len(list) && list[i+1].First <= lsn && list[i+1].First > 0 {
				continue
			}
			require.Equal(t, s.view.Records[next-s.view.First], recordIn(t, f), "record %d in %s at %d", next, info.Path, f.Off)
			next++
		}
	}
	if whole && s.err == nil {
		require.Equal(t, s.view.Last()+1, next, "records that the second decoder does not find")
	}
}

// openLog opens the log in mem; it is closed when t ends.
func openLog(t *testing.T, mem *memfs.Mem, o wal.Options) (*wal.Log, error) {
	t.Helper()
	o.FS, o.Codec = mem, fuzz.Codec
	if o.SegmentSize == 0 {
		o.SegmentSize = wal.MinSegmentSize
	}
	l, err := wal.Open(corpusDir, &o)
	if err == nil {
		t.Cleanup(func() { _ = l.Close() })
	}
	return l, err
}

// understood fails t unless err is one that bytes on a disk can lead to.
func understood(t *testing.T, err error) {
	t.Helper()
	var e *wal.CorruptError
	switch {
	case errors.As(err, &e):
		require.True(t, e.Path != "" && e.Offset >= 0 && e.Reason != "", "%v", err)
	case errors.Is(err, wal.ErrVersion), errors.Is(err, fs.ErrInvalid), errors.Is(err, fs.ErrNotExist), isOfCodec(err):
	default:
		require.ErrorContains(t, err, "is not a log's directory")
	}
}

// goesOn appends to the log that l is, which showed s, ends it in one of two ways, and
// opens it again, twice.
func goesOn(t *testing.T, mem *memfs.Mem, l *wal.Log, s seen, how byte) {
	t.Helper()
	if s.last >= wal.MaxFirstLSN { // no log begins there
		return
	}
	want := s.view
	if how&1 != 0 {
		var b wal.Batch
		for _, r := range []string{"one", "", "three"} {
			b.Add([]byte(r))
			want = want.Append(r)
		}
		b.SetMeta([]byte("m"))
		want = want.WithMeta("m")
		first, err := l.AppendBatch(&b)
		require.NoError(t, err)
		require.Equal(t, s.last+1, first)
	}
	left := mem
	if how&2 != 0 {
		require.NoError(t, l.Close())
	} else {
		left = mem.Clone()
	}
	for n := range 2 {
		again, err := openLog(t, left, wal.Options{})
		require.NoError(t, err)
		got := lookAt(t, again)
		if got.err != nil && strings.Contains(got.err.Error(), "sum of the group's body") && got.view.Last() == s.last {
			return // a forged frame: a reader finds it only when it goes on after the group
		}
		require.Equal(t, s.err == nil, got.err == nil, "%v, %v", s.err, got.err)
		if s.err == nil {
			require.Equal(t, want, got.view)
		}
		r := got.report
		require.True(t, how&3 == 1 && n == 0 || r.Tail == recovery.TailClean && r.Rewritten == 0, "the next Open still had to repair: %s", r)
		require.False(t, r.FrontDamaged)
		left = left.Clone()
		require.NoError(t, again.Close())
	}
}

func (b *base) String() string {
	return fmt.Sprintf("%q: %v", b.ops, b.view)
}

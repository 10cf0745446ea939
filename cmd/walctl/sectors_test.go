package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

const page = 4096

// sector is bytes of a file that fail each read and write.
type sector struct {
	name      string
	off, size int64
}

func (s sector) String() string { return fmt.Sprintf("%s at %d+%d", s.name, s.off, s.size) }

// on returns base with the sector. The sector stays with its file, under any name.
func (s sector) on(base vfs.FS) vfs.FS {
	var mu sync.Mutex
	names := map[string]bool{filepath.Clean(s.name): true}
	return vfs.Wrap(base, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		isBad := names[filepath.Clean(c.Name)]
		if isBad && (c.Op == vfs.ReadAt || c.Op == vfs.WriteAt) && c.Off < s.off+s.size && s.off < c.Off+c.Size {
			return 0, &fs.PathError{Op: c.Op.String(), Path: c.Name, Err: syscall.EIO}
		}
		n, err := do(int(c.Size))
		if err == nil && (c.Op == vfs.Rename || c.Op == vfs.Link) {
			names[filepath.Clean(c.To)] = isBad
		}
		if err == nil && (c.Op == vfs.Rename || c.Op == vfs.Remove) {
			delete(names, filepath.Clean(c.Name))
		}
		return n, err
	})
}

// sectorsOf returns the sectors of all files in dir.
func sectorsOf(t *testing.T, fsys vfs.FS, size int64) (all []sector) {
	files := filesOf(t, fsys, dir)
	for _, name := range must(fsys.List(dir)) {
		for off := int64(0); off < int64(len(files[name])); off += size {
			all = append(all, sector{filepath.Join(dir, name), off, size})
		}
	}
	return all
}

// sectorWith returns the page with the start of that text.
func sectorWith(t *testing.T, fsys vfs.FS, text string) sector {
	for _, name := range slices.Backward(must(fsys.List(dir))) {
		name = filepath.Join(dir, name)
		if at := bytes.Index(read(t, fsys, name), []byte(text)); at >= 0 {
			return sector{name, int64(at) / page * page, page}
		}
	}
	t.Fatalf("no file has %q", text)
	return sector{}
}

func longRecord(lsn wal.LSN) string { return fmt.Sprintf("<%d>", lsn) + strings.Repeat("x", 900) }

// The records of longLog.
const (
	longFirst wal.LSN = 11
	longLast  wal.LSN = 60
)

// longLog returns a log of two runs, closed and killed. Its segments have several pages, and the last write has several too.
func longLog(t *testing.T, meta string) (closed, killed *memfs.Mem) {
	closed = memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		o := &wal.Options{FS: closed, SegmentSize: 32 << 10}
		l := must(wal.Open(dir, o))
		setMeta(t, l, meta)
		var last wal.Batch
		for lsn := wal.LSN(1); lsn <= longLast; lsn++ {
			if lsn > 50 {
				last.Add([]byte(longRecord(lsn)))
			} else {
				appendAll(t, l, longRecord(lsn))
			}
			switch lsn {
			case 15, 42:
				require.NoError(t, l.Rotate())
			case 30:
				require.NoError(t, l.Close())
				l = must(wal.Open(dir, o))
			case 45:
				require.NoError(t, l.TruncateFront(longFirst))
			}
			pass()
		}
		must(l.AppendBatch(&last))
		killed = closed.Clone()
		require.NoError(t, l.Close())
	})
	return closed, killed
}

// hiddenBy returns the records of longLog that have a byte in the sector.
func hiddenBy(t *testing.T, fsys vfs.FS, s sector) (hidden []wal.LSN) {
	b := read(t, fsys, s.name)
	for lsn := longFirst; lsn <= longLast; lsn++ {
		at := int64(bytes.Index(b, []byte(longRecord(lsn))))
		if at >= 0 && at-segment.FrameHeaderSize < s.off+s.size && s.off < at+int64(len(longRecord(lsn))) {
			hidden = append(hidden, lsn)
		}
	}
	return hidden
}

// lacking opens longLog as its program does, and returns the records that it cannot read. The log takes an append.
func lacking(t *testing.T, fsys vfs.FS, where string) (lacks []wal.LSN) {
	l, err := wal.Open(dir, &wal.Options{FS: fsys})
	require.NoError(t, err, where)
	defer l.Close()
	require.Equal(t, "meta", string(l.Meta()), where)
	for lsn := longFirst; lsn <= longLast; lsn++ {
		data, err := l.Read(lsn, nil)
		require.NotErrorIs(t, err, wal.ErrUnreadable, where)
		if err != nil {
			lacks = append(lacks, lsn)
		} else {
			require.Equal(t, longRecord(lsn), string(data), where)
		}
	}
	appendAll(t, l, "more")
	return lacks
}

// eachSector calls f with a copy of each longLog for each of its sectors.
func eachSector(t *testing.T, prepare func(*memfs.Mem), f func(mem *memfs.Mem, s sector, where string)) {
	inStillTime(t, func(t *testing.T) {
		closed, killed := longLog(t, "meta")
		for ending, sound := range map[string]*memfs.Mem{"closed": closed, "killed": killed} {
			prepare(sound)
			for _, s := range sectorsOf(t, sound, scale.Pick[int64](t, page, page, 512, 512)) {
				f(sound.Clone(), s, fmt.Sprintf("%s, %s\n", ending, s))
			}
		}
	})
}

func TestRepairGivesUpOnlyTheRecordsInABadSectorAndOnlyWhenTold(t *testing.T) {
	eachSector(t, func(*memfs.Mem) {}, func(mem *memfs.Mem, s sector, where string) {
		hidden := hiddenBy(t, mem, s)
		old := read(t, mem, s.name)
		fsys := s.on(mem)
		v := walctl(fsys, "", "verify", dir)
		require.Equal(t, exitError, v.exit, where+v.out)
		require.Contains(t, v.out, "walctl repair log\n", where+v.errors)

		r := walctl(fsys, "", "repair", "-search", "0", dir)
		where += r.out + r.errors
		if r.exit == exitSound {
			require.Empty(t, hidden, where)
		} else {
			require.Equal(t, exitError, r.exit, where)
			require.Equal(t, old, read(t, mem, s.name), where)
			require.NoError(t, startNode(mem.Clone(), dir), where)
			require.True(t, hidden != nil || strings.Contains(r.out, "may hide the end"), where)
			command := printedLoss.FindStringSubmatch(r.out)
			require.NotNil(t, command, where)
			r = walctl(fsys, "", append(strings.Fields(command[1]), "-search", "0")...)
			where += r.out + r.errors
			require.Equal(t, exitSound, r.exit, where)
		}
		require.Equal(t, old, read(t, mem, filepath.Join(dir, ".unreadable-"+filepath.Base(s.name))), where)
		if slices.Contains(hidden, longLast) {
			require.Contains(t, where, "may hide the end")
			require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored, where)
		}
		require.Equal(t, hidden, lacking(t, fsys, where), where)
		require.Subset(t, inRanges(where), hidden, where)
	})
}

var missingRange = regexp.MustCompile(`missing: (?:the )?records? (?:from LSN )?(\d+)(?: to (\d+)|( on))?`)

// inRanges returns the records of longLog that the text calls missing.
func inRanges(text string) (lsns []wal.LSN) {
	for _, m := range missingRange.FindAllStringSubmatch(text, -1) {
		var first, last wal.LSN
		_, _ = fmt.Sscan(m[1], &first)
		if _, err := fmt.Sscan(m[2], &last); err != nil {
			last = first
		}
		for lsn := first; lsn <= last || m[3] != "" && lsn <= longLast; lsn++ {
			lsns = append(lsns, lsn)
		}
	}
	return lsns
}

func TestRepairFillsABadSectorFromABackup(t *testing.T) {
	eachSector(t, func(mem *memfs.Mem) { backUp(t, mem, copyOfLog) }, func(mem *memfs.Mem, s sector, where string) {
		fsys := s.on(mem)
		r := repairFrom(t, fsys, copyOfLog)
		where += r.out + r.errors
		if command := printedLoss.FindStringSubmatch(r.out); command != nil { // the log may have had more than the backup
			require.Contains(t, where, "killed")
			require.Contains(t, r.out, "missing: the records from LSN 61 on", where)
			r = walctl(fsys, "", strings.Fields(command[1])...)
		}
		require.Equal(t, exitSound, r.exit, where+r.errors)
		require.Empty(t, lacking(t, fsys, where), where)
	})
}

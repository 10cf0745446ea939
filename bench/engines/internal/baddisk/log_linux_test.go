package baddisk_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/bench/engines/internal/baddisk"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/wal"
)

const (
	pageSize    = 4096
	segmentSize = 16 << 20
	records     = 20_000 // they fill more than one segment

	// At this offset, readahead has reached folios of up to 2 MiB.
	farOffset = 12<<20 + 70_000
)

func record(lsn wal.LSN) []byte { return fmt.Appendf(nil, "%-1000d", lsn) }

// A site is a closed log on the disk, with a backup on another one.
type site struct {
	*baddisk.Disk
	t           *testing.T
	walctlPath  string
	dir, backup string
}

func TestALogOnARealBadSector(t *testing.T) {
	baddisk.Each(t, func(t *testing.T, d *baddisk.Disk) {
		walctl := filepath.Join(t.TempDir(), "walctl")
		built, err := exec.Command("go", "build", "-C", "../../../../cmd/walctl", "-tags=nos3", "-buildvcs=false", "-o", walctl).CombinedOutput()
		require.NoError(t, err, "%s", built)
		s := &site{Disk: d, t: t, walctlPath: walctl, dir: filepath.Join(d.Dir, "log"), backup: filepath.Join(t.TempDir(), "backup")}
		s.write()
		oldest := filepath.Join(s.dir, "0000000000000001.seg")

		t.Log("FRONT and a header have no records")
		d.Spoil(filepath.Join(s.dir, "FRONT"), 0)
		d.Spoil(oldest, 0)
		require.Empty(t, s.missing(wal.ErrUnreadable))
		s.walctl(0, "repair", s.dir)
		d.Restart()
		s.walctl(0, "verify", s.dir)

		t.Log("a sector costs the records of its page, and a backup brings them back")
		own := s.recordsAt(oldest, farOffset)
		d.Spoil(oldest, farOffset)
		require.Equal(t, own, s.missing(syscall.EIO), "the records that cannot be read")
		s.walctl(0, "repair", "-from", s.backup, s.dir)
		require.Empty(t, s.missing(nil))
		s.walctl(0, "verify", s.dir)

		t.Log("without a backup, the repair gives up only those")
		d.Spoil(oldest, farOffset)
		advice := regexp.MustCompile(`walctl (repair -accept-loss .*)`).FindStringSubmatch(s.walctl(1, "repair", s.dir))
		require.NotNil(t, advice)
		require.Equal(t, own, s.missing(wal.ErrUnreadable), "before the operator agrees")
		require.Contains(t, s.walctl(2, strings.Fields(advice[1])...), "corrupt: the program starts, but cannot read records")
		require.Equal(t, own, s.missing(wal.ErrCorrupt))
	})
}

func (s *site) write() {
	l, err := wal.Open(s.dir, &wal.Options{SegmentSize: segmentSize, FirstSegmentSize: segmentSize})
	require.NoError(s.t, err)
	for lsn := wal.LSN(1); lsn <= records; lsn++ {
		_, err := l.AppendAsync(record(lsn))
		require.NoError(s.t, err)
	}
	require.NoError(s.t, l.Close())
	s.walctl(0, "backup", s.dir, s.backup)
}

// recordsAt returns the records that have a part in the page of that byte.
func (s *site) recordsAt(name string, off int64) (lsns []wal.LSN) {
	file, err := os.ReadFile(name)
	require.NoError(s.t, err)
	header, _ := refdecoder.DecodeHeader(file)
	page := off / pageSize * pageSize
	for _, f := range refdecoder.ScanSegment(file, header).Frames {
		if f.LSN != 0 && f.Off < page+pageSize && page < f.Off+16+int64(len(f.Data)) {
			lsns = append(lsns, wal.LSN(f.LSN))
		}
	}
	require.NotEmpty(s.t, lsns)
	return lsns
}

// missing opens the log with an empty page cache, and reads it in order. It returns the records that fail with want.
func (s *site) missing(want error) (lsns []wal.LSN) {
	s.Restart()
	l, err := wal.Open(s.dir, nil)
	require.NoError(s.t, err)
	defer func() { require.NoError(s.t, l.Close()) }()
	for lsn := wal.LSN(1); lsn <= records; lsn++ {
		data, err := l.Read(lsn, nil)
		if err != nil && errors.Is(err, want) {
			lsns = append(lsns, lsn)
			continue
		}
		require.NoError(s.t, err)
		require.Equal(s.t, record(lsn), data)
	}
	return lsns
}

// walctl runs with an empty page cache, and must exit with that code.
func (s *site) walctl(exit int, args ...string) string {
	s.Restart()
	cmd := exec.Command(s.walctlPath, args...)
	out, err := cmd.CombinedOutput()
	s.t.Logf("$ walctl %s\n%s", strings.Join(args, " "), out)
	require.Equal(s.t, exit, cmd.ProcessState.ExitCode(), err)
	return string(out)
}

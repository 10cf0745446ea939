package backup_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func numbered(lsn wal.LSN) []byte { return fmt.Appendf(nil, "<%d>%400s", lsn, "") }

func openOn(disk *waltest.Disk, dir string, readOnly bool) (*wal.Log, error) {
	return wal.Open(dir, &wal.Options{FS: disk.FS(), SegmentSize: 32 << 10, ReadOnly: readOnly})
}

// paged returns an open log with the records from first to 150, in three segments.
func paged(t *testing.T, first wal.LSN) (*wal.Log, *waltest.Disk) {
	disk := waltest.New(512)
	l, err := openOn(disk, "log", false)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	for lsn := wal.LSN(1); lsn <= 150; lsn++ {
		_, err := l.Append(numbered(lsn))
		require.NoError(t, err)
	}
	require.NoError(t, l.TruncateFront(first))
	return l, disk
}

// restoresFrom checks that the backup has the records from first to 150, and takes appends.
func restoresFrom(t *testing.T, disk *waltest.Disk, first wal.LSN) {
	t.Helper()
	l, err := openOn(disk, "copy", false)
	require.NoError(t, err, "the backup is not whole")
	defer l.Close()
	_, err = l.Append(numbered(151))
	require.NoError(t, err)
	for r, err := range l.Records(first) {
		require.NoError(t, err, "the backup is not whole")
		require.Equal(t, numbered(first), r.Data)
		first++
	}
	require.Equal(t, wal.LSN(152), first, "the backup is not whole")
}

func TestBackupNeedsOnlyThePagesOfItsRecords(t *testing.T) {
	const first = 40
	l, disk := paged(t, first)
	require.NoError(t, l.Close())
	passed := 0
	for _, page := range badpage.All(t, disk, "log") {
		isNeeded := page.Off == segment.HeaderSize && strings.HasSuffix(page.Path, segment.Ext)
		for lsn := wal.LSN(1); lsn <= 150; lsn++ { // dropped ones too, or the copy would not verify
			isNeeded = isNeeded || page.Hides(numbered(lsn))
		}
		for _, readOnly := range []bool{false, true} {
			bad := page.Copy(disk)
			l, err := openOn(bad, "log", readOnly)
			if err == nil {
				_, err = l.Checkpoint("copy")
				if err == nil {
					_, err = l.Checkpoint("copy")
				}
				require.NoError(t, l.Close())
			}
			if err != nil && isNeeded {
				page.IsBlamed(t, err)
				continue
			}
			require.NoError(t, err, "read-only: %v", readOnly)
			restoresFrom(t, bad, first)
			passed++
		}
	}
	require.NotZero(t, passed)
}

func TestBackupGoesOnOnceTheSegmentOfABadPageIsDropped(t *testing.T) {
	l, disk := paged(t, 1)
	page := badpage.With(t, disk, "log", "<25>")
	_, err := l.Checkpoint("copy") // its links share the page
	require.NoError(t, err)
	page.Path = strings.Replace(page.Path, "log", "copy", 1)
	page.Fail(disk)
	_, err = l.Checkpoint("copy")
	require.NoError(t, err, "the log still has the records")

	page = badpage.With(t, disk, "log", "<25>")
	page.Fail(disk)
	_, err = l.Checkpoint("other")
	page.IsBlamed(t, err)
	require.NoError(t, errors.Join(l.TruncateFront(100), disk.RemoveAll("copy")))
	_, err = l.Checkpoint("copy")
	require.NoError(t, err)
	restoresFrom(t, disk.State().Oldest().Disk(), 100)

	require.NoError(t, l.Reset(1)) // the comparison reads all segments of the backup
	_, err = l.Checkpoint("copy")
	require.NoError(t, err)
}

func TestBackupTakesNoSegmentThatOnlyAnArchiveKeeps(t *testing.T) {
	for _, text := range []string{"<1>", "<25>"} { // the first one shares its page with the opening
		l, disk := paged(t, 1)
		require.NoError(t, l.Close())
		l, err := wal.Open("log", &wal.Options{FS: disk.FS(), AwaitArchive: true})
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, l.TruncateFront(100))
		badpage.With(t, disk, "log", text).Fail(disk)
		beside, err := openOn(disk, "log", true)
		require.NoError(t, err)
		defer beside.Close()
		for _, from := range []*wal.Log{l, beside} {
			require.NoError(t, disk.RemoveAll("copy"))
			_, err = from.Checkpoint("copy")
			require.NoError(t, err, "a dropped segment fails the backup")
			restoresFrom(t, disk, 100)
		}
	}
}

func TestUnreadableSidecarIsNotBlamedOnTheLog(t *testing.T) {
	l, disk := paged(t, 1)
	f, err := disk.OpenFile("log/state", os.O_CREATE|os.O_RDWR, 0o600)
	require.NoError(t, err)
	_, err = f.Write([]byte("<state>"))
	require.NoError(t, errors.Join(err, f.Close()))
	page := badpage.With(t, disk, "log", "<state>")
	page.Fail(disk)
	_, err = l.CheckpointWith("copy", wal.Sidecar{
		Named:  func([]byte) (string, bool) { return "state", true },
		Is:     func(name string) bool { return name == "state" },
		Verify: func(_ string, r io.Reader) error { _, err := io.ReadAll(r); return err },
	})
	page.IsBlamed(t, err)
	require.ErrorIs(t, err, syscall.EIO)
	require.NotContains(t, err.Error(), "walctl repair")
}

package journal_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/sampledisk"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The sample has two logs with ten records each. The writer ended without closing them, and only the
// journal has their records.
func TestAReleasedJournalCompletesItsLogs(t *testing.T) {
	root := killedSample(t)
	for _, last := range []wal.LSN{10, 11} { // the second round finds the append of the first
		j, err := journal.Open(root, &journal.Options{MustExist: true})
		require.NoError(t, err)
		for _, name := range []string{"east", "west"} {
			l, err := wal.Open(filepath.Join(root, name), &wal.Options{FS: j.FS(), MustExist: true})
			require.NoError(t, err)
			require.Equal(t, last, l.LastLSN())
			for lsn := wal.LSN(1); lsn <= last; lsn++ {
				data, err := l.Read(lsn, nil)
				require.NoError(t, err)
				require.Equal(t, fmt.Sprintf("%s %d", name, lsn), string(data))
			}
			_, err = l.Append(fmt.Appendf(nil, "%s %d", name, last+1))
			require.NoError(t, err)
			require.NoError(t, l.Close())
		}
		require.NoError(t, j.Close())
	}
}

func killedSample(t *testing.T) string {
	return sample.Unpack(t, "c99afd1c-killed", "5653448649f61bfd93e16e144121f4c250b6b4fa24d8ecf9425ac528ab639de0")
}

// requireTen requires that a log of a sample opens with its ten records.
func requireTen(t *testing.T, name string, o wal.Options) {
	l, err := wal.Open(filepath.Join("root", name), &o)
	require.NoError(t, err)
	require.EqualValues(t, 10, l.LastLSN())
	for r, err := range l.Records(1) {
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%s %d", name, r.LSN), string(r.Data))
	}
	require.NoError(t, l.Close())
}

func TestAReleasedJournalSurvivesAPowerLossInItsFirstOpen(t *testing.T) {
	open := func(disk *waltest.Disk) {
		j, err := journal.Open("root", &journal.Options{FS: disk.FS(), Sharing: journal.Always})
		require.NoError(t, err)
		requireTen(t, "east", wal.Options{FS: j.FS()})
		requireTen(t, "west", wal.Options{FS: j.FS()})
		require.NoError(t, j.Close())
	}
	sampledisk.AfterEachPowerLoss(t, killedSample(t), "root", open, open)
}

func TestLogsOfAReleasedJournalAreSafeWithoutMarks(t *testing.T) {
	disk := sampledisk.OnDisk(t, killedSample(t), "root")
	requireTen(t, "east", wal.Options{FS: disk.FS(), ReadOnly: true})
	_, err := wal.Open("root/east", &wal.Options{FS: disk.FS()})
	require.ErrorIs(t, err, wal.ErrNeedsJournal)

	require.NoError(t, disk.Rename("root/west", "root/renamed"))
	_, err = wal.Open("root/renamed", &wal.Options{FS: disk.FS()})
	require.ErrorIs(t, err, wal.ErrNeedsJournal)

	above, err := journal.Open(".", &journal.Options{FS: disk.FS()})
	require.NoError(t, err)
	_, err = wal.Open("root/east", &wal.Options{FS: above.FS()})
	require.ErrorIs(t, err, wal.ErrNeedsJournal, "the journal of a wrong root")
	require.NoError(t, above.Close())

	require.NoError(t, errors.Join(disk.RemoveAll("root/journal"), disk.Mkdir("root/journal", 0o700)))
	_, err = journal.Open("root", &journal.Options{FS: disk.FS()})
	require.ErrorIs(t, err, wal.ErrCorrupt)
}

// The sample has one log with ten records, and its mark.
func TestAStoredMarkTiesItsLogToItsJournal(t *testing.T) {
	dir := sample.Unpack(t, "6647afb3-marked", "6f90870d10622b7d0dcba8e8f33515c86d38c84efd0f37635e1e13dd7b2eae42")
	_, err := wal.Open("east", &wal.Options{FS: sampledisk.OnDisk(t, filepath.Join(dir, "east"), "east").FS()})
	require.ErrorIs(t, err, wal.ErrNeedsJournal)

	j, err := journal.Open("root", &journal.Options{FS: sampledisk.OnDisk(t, dir, "root").FS()})
	require.NoError(t, err)
	requireTen(t, "east", wal.Options{FS: j.FS()})
	require.NoError(t, j.Close())
}

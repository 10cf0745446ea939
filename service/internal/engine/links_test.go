//go:build unix

package engine

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/reason"
)

// These tests are about directories that an operator has moved to another disk, and linked back.

// moveAway closes the server, and returns the new place of a directory.
func (r *rig) moveAway(dir string) string {
	require.NoError(r.t, r.Close())
	target := filepath.Join(r.t.TempDir(), "other disk")
	require.NoError(r.t, os.Rename(dir, target))
	require.NoError(r.t, os.Symlink(target, dir))
	return target
}

func TestDeletionRemovesTheRecordsBehindALink(t *testing.T) {
	for _, moved := range []string{".", ".."} {
		r := onFiles(t, withPartitions(filelessFrom))
		r.takesFirst(0)
		target := r.moveAway(r.path(moved))
		foreign := filepath.Join(target, "2024", "0", "wal")
		require.NoError(t, os.MkdirAll(foreign, 0o700))
		r.open()
		r.holds(0, 1)
		require.NoError(t, r.DeleteLog("a"))

		left, err := filepath.Glob(filepath.Join(target, "*"))
		require.NoError(t, err)
		require.Equal(t, []string{filepath.Join(target, "2024")}, left)
		require.DirExists(t, foreign)
		require.NoFileExists(t, r.path(".."))
	}
}

func TestDeletionLeavesTheFilesOfOthersBehindALink(t *testing.T) {
	r := onFiles(t, small())
	target := r.moveAway(r.path(".."))
	neighbor := onFiles(t, small())
	neighbor.fill(1, 1)
	require.NoError(t, neighbor.Close())
	require.NoError(t, os.Rename(neighbor.path("."), filepath.Join(target, "7")))
	require.NoError(t, os.Symlink(filepath.Join(target, "7"), neighbor.path(".")))
	foreign := []string{filepath.Join(target, "20240131"), filepath.Join(target, "1", "runs", "result"), filepath.Join(target, "2", "wal", "data")}
	for _, path := range foreign {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, nil, 0o600))
	}
	r.open()
	require.NoError(t, r.DeleteLog("a"))

	require.NoDirExists(t, filepath.Join(target, "0"))
	for _, path := range foreign {
		require.FileExists(t, path)
	}
	neighbor.open()
	neighbor.holds(0, 1)
}

func TestSingleServerNamesALinkToAMissingDisk(t *testing.T) {
	r := onFiles(t, small())
	target := r.moveAway(r.path(".."))
	require.NoError(t, os.Rename(target, target+" unmounted"))
	require.Contains(t, r.verifyPartition(0).Findings[0].Advice, "Mount its disk")
	var lines bytes.Buffer
	r.options.Logger = slog.New(slog.NewTextHandler(&lines, nil))
	r.open()
	_, err := r.a().Bounds()
	require.Contains(t, requireReason(t, reason.Corrupt, err).Message, "is a link to "+target)
	require.NoError(t, r.DeleteLog("a"))
	require.NoError(t, r.Close())
	require.Contains(t, lines.String(), "stay on a disk that is missing")
}

func TestMemberWaitsForTheDiskOfALinkedLog(t *testing.T) {
	r := onFiles(t, small())
	r.fill(1, 1)
	require.NoError(t, r.Close())
	r.options.Name = "a"
	r.options.Cluster = &Cluster{Network: link{newFleet(t), "a"}, PeerAddress: "a", ClientAddress: "http://a", Bootstrap: true}
	r.open()
	target := r.moveAway(r.path(".."))

	require.NoError(t, os.Rename(target, target+" unmounted"))
	_, err := Open(r.options)
	require.ErrorContains(t, err, "is a link to "+target)
	require.Contains(t, r.verifyPartition(0).Findings[0].Advice, "remove the link")
	require.NoError(t, os.Rename(target+" unmounted", target))
	r.open()
	require.NoError(t, checkValues(r.a(), 0, 1))

	require.NoError(t, r.Close())
	require.NoError(t, os.Remove(r.path("..")))
	r.open()
	require.Len(t, r.member.Damages.All(), 1) // a repair follows, as for any lost directory
}

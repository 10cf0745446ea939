package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
)

// olderKV returns a directory with stores and an archive of a kv that had a plain log, and its snapshot in a file.
func olderKV(t *testing.T) string {
	return sample.Unpack(t, "c99afd1c-kv", "8a03a3d204753a8af3355acd99568ee25074d272d34f558c5d929eb6224dc572")
}

// contents returns the files below dir, by name.
func contents(t *testing.T, dir string) map[string]string {
	found := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(name)
		found[name] = string(text)
		return err
	}))
	return found
}

func TestStoreOfAnOlderKVIsRefusedAndKept(t *testing.T) {
	root := olderKV(t)
	before := contents(t, root)
	// "plain" has no snapshot. In "lost" the log is empty, and only the snapshot has keys.
	for _, name := range []string{"store", "killed", "plain", "ahead", "lost"} {
		for _, args := range [][]string{{"scan"}, {"put", "k", "v"}, {"snapshot"}} {
			code, out, errs := kv(filepath.Join(root, name), args...)
			require.Equal(t, 1, code, "%s %s", name, args)
			require.Contains(t, errs, errForeign.Error())
			require.Empty(t, out)
		}
	}
	require.Equal(t, before, contents(t, root))
}

func TestEmptyStoreOfAnOlderKVIsANewOne(t *testing.T) {
	dir := filepath.Join(olderKV(t), "empty")
	requirePrints(t, "", dir, "put", "k", "v")
	requirePrints(t, "k\tv\n", dir, "scan")
}

func TestArchiveOfAnOlderKVMakesNoStore(t *testing.T) {
	s := site{t, t.TempDir(), filepath.Join(olderKV(t), "archive")}
	for _, command := range []string{"restore", "restore -lsn 2", "restore -lsn 4"} {
		s.exits(1, errForeign.Error(), command)
		require.NoDirExists(t, filepath.Join(s.dir, logName))
	}
}

func TestSnapshotFileOfVersion2IsIgnored(t *testing.T) {
	dir := t.TempDir()
	requirePrints(t, "", dir, "put", "k", "v")
	const marker = "KVSNAP2\nThis store has its snapshots in its log. This file keeps older versions of kv out.\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "snapshot"), []byte(marker), 0o644))
	requirePrints(t, "v\n", dir, "get", "k")
}

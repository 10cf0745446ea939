package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
)

// The sample has a plain and an encrypted backup of two runs each, with a compaction and a trim between
// them. It also has the encrypted member, its two keys, and a file *.diverged.
func TestStoredBackupsAndAnEncryptedMemberOpenWhole(t *testing.T) {
	t.Chdir(sample.Unpack(t, "bf9d180f-backups", "7f5d0dd31b4350b90f547591bb4f06f9c93b5a9fd5d63170d0f4f0642ac42af1"))
	tidemark("restore", "plain", "--data", "from-plain").ok(t)
	tidemark("restore", "encrypted", "--data", "from-encrypted", "--keys", "keys").ok(t)
	for dir, c := range map[string]struct {
		flags         []string
		kv, partition string
	}{
		"from-plain":     {nil, "1\n2\n4\n", ""},
		"from-encrypted": {[]string{"--keys=keys"}, "1\n2\n4\n", "5\n"},
		"member":         {[]string{"--keys=keys", "--name=a", "--peer-listen=127.0.0.1:0"}, "2\n4\n", "5\n"},
	} {
		tidemark("verify", dir, "--keys", "keys").ok(t)
		_, url, stop := serve(t, append(c.flags, "--data", dir)...)
		t.Setenv("TIDEMARK_SERVER", url)
		tidemark("append", "--expect=3", "four").ok(t)
		require.Equal(t, "two\nthree\nfour\n", tidemark("read", "--values").ok(t), dir)
		require.Equal(t, c.kv, tidemark("read", "--log=kv", "--partition=0", "--values").ok(t), dir)
		require.Equal(t, c.partition, tidemark("read", "--log=kv", "--partition=1", "--values").ok(t), dir)
		require.Contains(t, tidemark("groups", "describe", "g", "--json").ok(t), `"offset":2`, dir)
		require.Contains(t, tidemark("producers", "--json").ok(t), `"name":"p"`, dir)
		stop()
	}
	require.Equal(t, `{"offset":7,"value":"lost"}`+"\n", tidemark("dump", "saved.diverged", "--keys", "keys").ok(t))
}

// The sample has the values 1, 3 and 4 of one key, and 2 of another. Its log has a limit on its size, and was compacted before the 4.
func TestAStoredBackupSaysHowFarItsLogWasCompacted(t *testing.T) {
	from, dir := sample.Unpack(t, "df6d7d7e-compacted-backup", "af1cf815f5f5ed293447e364dfa4bc8a89d020e69749f6bf9c9f2b68d349164c"), t.TempDir()
	tidemark("restore", from, "--data", dir).ok(t)
	tidemark("verify", dir).ok(t)
	require.Equal(t, "2\n3\n4\n", tidemark("dump", dir, "--log=kv", "--values").ok(t))
}

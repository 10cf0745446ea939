package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// The tests of adapter/compress run walctl on compressed logs.

func withKeys(numbers ...byte) *wal.Codec {
	return must(wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(numbers...).Get, AcceptPlain: true}))
}

// keyFile returns the path of a new file with these keys.
func keyFile(t *testing.T, numbers ...byte) string {
	var text []byte
	for _, n := range numbers {
		text = fmt.Appendf(text, "%02x%062d\n", n, 0)
	}
	path := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path
}

// encrypted returns a closed log. Record 1 is plain, 2 and 3 have key 1, and 4 has key 2.
func encrypted(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		appendAll(t, l, "one")
		require.NoError(t, l.Close())
		l = must(wal.Open(dir, &wal.Options{FS: fsys, Codec: withKeys(1)}))
		appendAll(t, l, "secret two", "secret three")
		appendMeta(l, "secret meta")
		require.NoError(t, l.Close())
		l = must(wal.Open(dir, &wal.Options{FS: fsys, Codec: withKeys(1, 2)}))
		appendAll(t, l, "secret four")
		require.NoError(t, l.Close())
	})
	return fsys
}

func TestLookAtAnEncryptedLog(t *testing.T) {
	fsys, names := encrypted(t), map[string]string{"ALL": keyFile(t, 1, 2, 3), "NEW": keyFile(t, 2), "OTHER": keyFile(t, 3)}
	var got strings.Builder
	for _, line := range []string{
		"keys log", "keys -json log", "keys -keys ALL log", "keys -keys NEW log",
		"dump log", "dump -keys ALL log", "dump -keys NEW -from 4 log", "dump -keys OTHER -from 2 log",
		"cat log 2", "cat -keys ALL log 2", "cat -keys NEW log 2", "diff log log", "diff -keys ALL log log",
		"dump -json log", "append log", "append -keys OTHER log", "cat -keys none log 2",
	} {
		args := strings.Fields(line)
		for i, arg := range args {
			if path, ok := names[arg]; ok {
				args[i] = path
			}
		}
		r := walctl(fsys, typed, args...)
		fmt.Fprintf(&got, "$ walctl %s\n%s\nexit %d\n", line, strings.TrimSpace(r.out+r.errors), r.exit)
	}
	golden(t, "encrypted", regexp.MustCompile(`open none: .*`).ReplaceAllString(got.String(), "open none: …"))
	require.Contains(t, succeeds(t, fsys, "verify", "-keys", names["OTHER"], "log"), "verify has not used the keys")
}

// CockroachDB #59771: encryption locked the tools out.
func TestCockroach59771ToolsNeedNoKey(t *testing.T) {
	fsys, keys := encrypted(t), keyFile(t, 1, 2)
	want := succeeds(t, fsys, "dump", "-keys", keys, "log")
	b := read(t, fsys, path(2))
	b[segment.HeaderSize+segment.GroupHeaderSize+144+segment.FrameHeaderSize+30] ^= 4 // in record 2
	write(t, fsys, path(2), b)
	require.Equal(t, exitCorrupt, walctl(fsys, "", "verify", "log").exit)

	var printed string
	for _, line := range []string{"repair log", "verify log", "ls log", "stats log", "map log", "dump -groups log", "dump log/FRONT", "rotate log",
		"backup log copy", "recover log saved", "import saved binary", "export -json log lines", "import lines json", "truncate -keys " + keys + " -before 2 log"} {
		printed += succeeds(t, fsys, strings.Fields(line)...)
	}
	require.NotContains(t, printed+string(read(t, fsys, "saved")), "secret")
	require.Contains(t, printed, "the one in force is encrypted")
	require.Contains(t, printed, "record 2, encrypted, 50 bytes")
	for _, made := range []string{"copy", "binary", "json"} {
		require.Equal(t, want, succeeds(t, fsys, "dump", "-keys", keys, made))
		require.Contains(t, succeeds(t, fsys, "keys", made), "1 meta, FRONT\n")
		_, err := wal.Open(made, &wal.Options{FS: fsys})
		require.ErrorContains(t, err, "no keys were given", made)
	}
}

func TestDumpThatLacksAKeyMakesNoShortLog(t *testing.T) {
	fsys := encrypted(t)
	r := walctl(fsys, walctl(fsys, "", "dump", "-json", "-keys", keyFile(t, 1), "log").out, "import", "-", "plain")
	require.Equal(t, exitError, r.exit)
	require.Contains(t, r.errors, "missing or wrong key")

	keys := keyFile(t, 1, 2)
	require.Zero(t, walctl(fsys, succeeds(t, fsys, "dump", "-json", "-keys", keys, "log"), "import", "-", "plain").exit)
	require.Equal(t, "secret four", succeeds(t, fsys, "cat", "plain", "4"))
}

func TestRepairEncryptsNoPlainSet(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, fsys := smallSet(t)
		spoil(t, fsys, "fifth")
		require.Zero(t, walctl(fsys, walctl(fsys, "", "recover", dir, "-").out, "import", "-", "new").exit)
		require.Contains(t, walctl(fsys, "", "repair", "-accept-lost-changes", "-keys", keyFile(t, 1), "new").errors, "is not encrypted")
	})
}

func TestAppendEncryptsOnlyANewOrEncryptedLog(t *testing.T) {
	fsys, keys := threeSegments(t), keyFile(t, 1)
	before := fsys.Hash()
	r := walctl(fsys, typed, "append", "-keys", keys, "log")
	require.Contains(t, r.errors, "only the log's program can turn encryption on")
	require.Equal(t, before, fsys.Hash())
	for range 2 {
		require.Zero(t, walctl(fsys, typed, "append", "-keys", keys, "new").exit)
	}
	require.Equal(t, "key "+wal.Key{1}.ID().String()+": 4 records from LSN 1 to 4, FRONT\n", succeeds(t, fsys, "keys", "new"))
}

func TestForgedRecordIsLostOnlyToACommandWithKeys(t *testing.T) {
	fsys, keys := encrypted(t), keyFile(t, 1, 2)
	forged := regexp.MustCompile(`("lsn":2,"stored":".{32}).{8}`).ReplaceAllString(succeeds(t, fsys, "export", "-json", "log", "-"), "${1}AAAAAAAA")
	require.Zero(t, walctl(fsys, forged, "import", "-", "forged").exit)
	succeeds(t, fsys, "verify", "forged")
	for _, command := range []string{"keys", "dump"} {
		r := walctl(fsys, "", command, "-keys", keys, "forged")
		require.Equal(t, exitCorrupt, r.exit)
		require.Regexp(t, `missing: record 2: .*was changed after the key`, r.out)
	}
}

func TestEncryptedRaftNodeKeepsItsSnapshotWithoutAKey(t *testing.T) {
	fsys, c := memfs.NewMem(), withKeys(1)
	l := must(wal.Open(dir, &wal.Options{FS: fsys, Codec: c, VisibleMeta: func([]byte) int { return len(raftMeta(0)) }}))
	appendAll(t, l, "one", "two", "three")
	head := []byte("etcdraft snapshot/2\n\x04\x10\x02\x18\x01")
	file := must(withKeys(2).EncodeFile(head, head, []byte("state")))
	name, _ := raftSnapshot(2)
	write(t, fsys, dir+"/"+name, binary.LittleEndian.AppendUint32(file, crc32.Checksum(file, crc32.MakeTable(crc32.Castagnoli))))
	appendMeta(l, raftMeta(2)+"secret")
	require.NoError(t, l.Close())

	for _, line := range []string{"verify log", "backup log copy", "export log saved", "import saved new"} {
		succeeds(t, fsys, strings.Fields(line)...)
	}
	for _, made := range []string{"copy", "new"} {
		require.Contains(t, succeeds(t, fsys, "keys", "-keys", keyFile(t, 2, 1), made), wal.Key{2}.ID().String()+", number 1 in the file: "+name)
	}
	require.NoError(t, fsys.Remove(dir+"/"+name))
	require.Equal(t, exitCorrupt, walctl(fsys, "", "verify", "log").exit)
}

func TestEncryptedSetIsKnownWithoutAKey(t *testing.T) {
	fsys, keys := memfs.NewMem(), keyFile(t, 1)
	o := &streams.Options{Log: wal.Options{FS: fsys, Codec: must(wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(keys)}))}}
	set := must(streams.Open(dir, o))
	appendTo(must(set.Create("orders", 1)), strings.Repeat("long", 2000), "second")
	require.NoError(t, set.Close())

	require.Contains(t, walctl(fsys, "", "truncate", "-before", "2", "log").errors, "has a set of streams")
	require.Contains(t, succeeds(t, fsys, "ls", "log"), "pass -keys FILE")
	require.Contains(t, succeeds(t, fsys, "verify", "log"), "but not the streams in it")
	require.Contains(t, succeeds(t, fsys, "repair", "log"), "but not the streams in it")
	require.Contains(t, succeeds(t, fsys, "verify", "-keys", keys, "log"), "The set has 1 stream with 2 records")
	require.Equal(t, exitError, walctl(fsys, "", "verify", "-keys", keyFile(t, 2), "log").exit)
	require.Equal(t, "second", succeeds(t, fsys, "cat", "-keys", keys, "-stream", "orders", "log", "2"))

	zero(t, fsys, path(1), 8000, 8100) // in the long record
	require.Equal(t, exitCorrupt, walctl(fsys, "", "repair", "-search", "1", "log").exit)
	require.Equal(t, exitCorrupt, walctl(fsys, "", "recover", "log", "saved").exit)
	require.Contains(t, succeeds(t, fsys, "import", "saved", "new"), "1 empty record")
	set = must(streams.Open("new", o))
	defer set.Close()
	require.Equal(t, "second", string(must(must(set.Stream("orders")).Read(2, nil))))
}

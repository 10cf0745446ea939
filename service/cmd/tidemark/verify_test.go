package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// stopped returns a data directory. Its log "default" has three batches of two records, and the log
// "other" has one record.
func stopped(t *testing.T) (dir string) {
	s := connect(t)
	tidemark("logs", "create", "other").ok(t)
	tidemark("append", "-l", "other", "elsewhere").ok(t)
	for i := 0; i < 6; i += 2 {
		tidemark("append", fmt.Sprint("value-", i), fmt.Sprint("value-", i+1)).ok(t)
	}
	s.Stop()
	return s.Options.Engine.Dir
}

// flip flips a bit of text, in the first file that matches the pattern and has the text.
func flip(t *testing.T, pattern, text string) {
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		if i := bytes.Index(data, []byte(text)); i >= 0 {
			data[i] ^= 4
			write(t, path, string(data))
			return
		}
	}
	t.Fatalf("no file of %s has %q", pattern, text)
}

func TestVerifyAndDumpReadASoundDirectoryAndChangeNothing(t *testing.T) {
	s := connect(t)
	tidemark("append", "a", "b").ok(t)
	tidemark("append", "c", "d").ok(t)
	tidemark("trim", "--before=3").ok(t)
	want := tidemark("read", "--json").ok(t)
	s.Stop()
	t.Chdir(s.Options.Engine.Dir)
	before := snapshot(t, ".")
	require.Equal(t, result{stdout: `LOG         PARTITION  START  END  VERDICT
(meta log)                         sound
default     0          3      4    sound

. is sound.
`}, tidemark("verify", "."))
	require.Equal(t, want, tidemark("dump", ".", "--json").ok(t))
	require.Regexp(t, `^LSN 2 .* offsets 2 to 3, .*\nLSN 3 .* trim before offset 3\n$`, tidemark("dump", ".", "--entries").ok(t))
	tidemark("dump", ".", "-p", "1").fails(t, exitError, "no partition 1")
	tidemark("verify", "logs").fails(t, exitError, "not a data directory")
	require.Equal(t, before, snapshot(t, "."))
}

func TestAFlippedBitCostsOnlyItsBatch(t *testing.T) {
	for value, c := range map[string]struct{ affects, left string }{
		"value-1": {"offsets 0 to 1", "2345"},
		"value-2": {"offsets 2 to 3", "0145"},
		"value-5": {"offsets 4 to 5", "0123"},
	} {
		dir := stopped(t)
		flip(t, dir+"/logs/1/0/wal/*", value)
		r := tidemark("verify", dir)
		r.fails(t, exitDamaged, "Log default is damaged", c.affects, "walctl repair "+quote(filepath.Join(dir, "logs/1/0/wal")))
		require.Regexp(t, `other +0 +0 +1 +sound`, r.stdout)
		tidemark("verify", dir, "--json").fails(t, exitDamaged, `"verdict":"damaged"`, `"offsets":{"from":`)

		r = tidemark("dump", dir, "--values")
		r.fails(t, exitDamaged, c.affects)
		require.Equal(t, c.left, strings.NewReplacer("value-", "", "\n", "").Replace(r.stdout))
	}
}

// forge appends an entry with a good checksum to the log "default".
func forge(t *testing.T, dir string, base uint64, payload string) {
	log, err := wal.Open(dir+"/logs/1/0/wal", nil)
	require.NoError(t, err)
	header := entry.Header{Kind: entry.KindRecords, Codec: entry.Protobuf, Count: 1, Term: 1, Base: base, Time: 1 << 50, MaxTime: 1 << 50}
	_, err = log.Append(entry.Entry{Header: header, Payload: []byte(payload)}.Append(nil))
	require.NoError(t, err)
	require.NoError(t, log.Close())
}

func TestVerifyFindsEachKindOfDamage(t *testing.T) {
	original := stopped(t)
	replace := func(dst, src string) {
		require.NoError(t, os.RemoveAll(dst))
		require.NoError(t, os.CopyFS(dst, os.DirFS(src)))
	}
	for name, c := range map[string]struct {
		spoil func(dir string)
		code  int
		want  string
	}{
		"meta log":       {func(d string) { flip(t, d+"/meta/*", "other") }, exitDamaged, "The meta log is damaged"},
		"checkpoint":     {func(d string) { flip(t, d+"/logs/1/0/checkpoint", "tidemark") }, exitDoubtful, "checksum"},
		"no server.json": {func(d string) { os.Remove(d + "/server.json") }, exitDamaged, "no server.json"},
		"newer":          {func(d string) { write(t, d+"/server.json", `{"format": 9}`) }, exitError, "newer tidemark"},
		"no partition":   {func(d string) { os.RemoveAll(d + "/logs/1") }, exitDamaged, "Log default is damaged"},
		"wrong place":    {func(d string) { replace(d+"/logs/1/0/wal", d+"/logs/2/0/wal") }, exitDamaged, "belongs to"},
		"unknown log":    {func(d string) { replace(d+"/logs/3", d+"/logs/2") }, exitDamaged, "is not in the meta log"},
		"gap in offsets": {func(d string) { forge(t, d, 9, "\x0a\x00") }, exitDamaged, "cannot follow offset 6"},
		"bad batch":      {func(d string) { forge(t, d, 6, "\xff") }, exitDamaged, "Affects  offset 6\n"},
		"torn write": {func(d string) {
			path := d + "/logs/1/0/wal/0000000000000001.seg"
			data, err := os.ReadFile(path)
			require.NoError(t, err)
			end := len(bytes.TrimRight(data, "\x00")) - 8 // within the mark of Close; that of a pause may come before it
			write(t, path, string(data[:end])+"torn"+string(data[end+4:]))
		}, exitDoubtful, "interrupted write"},
		"older copy": {func(d string) {
			_, url, stop := serve(t, "--data", d)
			tidemark("append", "-s", url, "6", "7").ok(t)
			stop()
			replace(d+"/logs/1/0/wal", original+"/logs/1/0/wal")
		}, exitDamaged, "Affects  offsets 6 to 7"},
		"checkpoint of another copy": {func(d string) {
			_, url, stop := serve(t, "--data", d)
			tidemark("append", "-s", url, "6", "7").ok(t)
			stop()
			replace(d+"/logs/1/0/wal", original+"/logs/1/0/wal")
			forge(t, d, 6, "\x0a\x00")
		}, exitDoubtful, "another copy"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			replace(dir, original)
			c.spoil(dir)
			tidemark("verify", dir).fails(t, c.code, c.want)
		})
	}
}

func TestDumpWorksWithoutTheMetaLog(t *testing.T) {
	dir := stopped(t)
	require.NoError(t, os.RemoveAll(dir+"/meta"))
	tidemark("verify", dir).fails(t, exitDamaged, "#2")
	require.Contains(t, tidemark("dump", dir).stderr, "#1 is")
	require.Equal(t, "elsewhere\n", tidemark("dump", dir, "--log", "#2", "--values").ok(t))
}

func TestVerifyFindsNothingBesideABusyServer(t *testing.T) {
	dir := connect(t).Options.Engine.Dir
	tidemark("logs", "create", "busy", "--segment-size=64KiB").ok(t)
	rounds := scale.Pick(t, 3, 6, 20, 500)
	ctx, done := context.WithCancel(t.Context())
	go func() {
		defer done()
		value := strings.Repeat("x", 20<<10)
		for i := range rounds {
			for _, line := range []string{"append -l busy " + value, "append -l busy " + value, fmt.Sprint("trim -l busy --before ", i),
				"logs create brief", "append -l brief x", "logs delete brief"} {
				if r := tidemark(strings.Fields(line)...); r.code != exitDone {
					t.Error(r.stderr)
				}
			}
		}
	}()
	defer func() { <-ctx.Done() }()
	for ctx.Err() == nil {
		tidemark("verify", dir).ok(t)
	}
}

func TestDamageShowsInTheStatusAndATrimPassesIt(t *testing.T) {
	s := connect(t)
	for i := range 3 {
		tidemark("append", fmt.Sprint("value-", i)).ok(t)
		s.Restart()
	}
	s.Stop()
	dir := s.Options.Engine.Dir
	flip(t, dir+"/logs/1/0/wal/*", "value-0")
	s.Restart()
	tidemark("read").fails(t, exitDamaged, "CORRUPT")
	tidemark("status").fails(t, exitError, "a request has met damage")

	tidemark("trim", "--before=1").ok(t)
	require.Equal(t, "value-1\nvalue-2\n", tidemark("read", "--values").ok(t))
	require.Eventually(t, func() bool { return tidemark("status").code == 0 }, time.Minute, time.Millisecond, "the file goes in the background")
}

func TestTheWarningOfDamageEndsWithItsLog(t *testing.T) {
	s := connect(t)
	tidemark("logs", "create", "a").ok(t)
	tidemark("logs", "create", "b").ok(t)
	for i := range 2 {
		tidemark("append", "--log", "a", fmt.Sprint("a-value-", i)).ok(t)
		tidemark("append", "--log", "b", fmt.Sprint("b-value-", i)).ok(t)
		s.Restart()
	}
	s.Stop()
	flip(t, s.Options.Engine.Dir+"/logs/*/0/wal/*", "a-value-0")
	flip(t, s.Options.Engine.Dir+"/logs/*/0/wal/*", "b-value-0")
	_, url, _ := serve(t, "--data", s.Options.Engine.Dir) // the command gives its server the engine later
	t.Setenv("TIDEMARK_SERVER", url)
	tidemark("read", "--log", "a").fails(t, exitDamaged, "CORRUPT")
	tidemark("read", "--log", "b").fails(t, exitDamaged, "CORRUPT")

	tidemark("logs", "delete", "b").ok(t)
	tidemark("status").fails(t, exitError, "a request has met damage: log a")
	tidemark("logs", "delete", "a").ok(t)
	tidemark("logs", "create", "a").ok(t)
	tidemark("status").ok(t)
}

func TestSalvageKeepsAllReadableRecords(t *testing.T) {
	s := connect(t)
	for i := range 4 {
		tidemark("append", fmt.Sprint("value-", i)).ok(t)
		s.Restart() // begins a segment
	}
	log, _ := s.Engine.Log("default")
	segments := log.Stats()[0].WAL.Segments()
	s.Stop()
	require.NoError(t, os.Remove(segments[len(segments)-3].Path))
	s.Restart()
	require.Regexp(t, `default +0 +\? +\? +\?(?s:.*)run tidemark verify`, tidemark("logs").ok(t))

	dir, saved := s.Options.Engine.Dir, filepath.Join(t.TempDir(), "saved.json")
	tidemark("verify", dir).fails(t, exitDamaged, "--log default --json > saved.json")
	write(t, saved, tidemark("dump", dir, "--log", "default", "--json").stdout)
	tidemark("logs", "create", "NEW").ok(t)
	tidemark("append", "--log", "NEW", "--records", "-f", saved).ok(t)
	require.Equal(t, "value-0\nvalue-2\nvalue-3\n", tidemark("read", "-l", "NEW", "--values").ok(t))
}

func TestTrimmedDamageIsOnlyDoubtful(t *testing.T) {
	s := connect(t)
	tidemark("append", "value-0").ok(t)
	tidemark("append", "value-1").ok(t)
	tidemark("append", "value-2").ok(t)
	s.Restart()
	tidemark("append", "value-3").ok(t)
	s.Restart()
	tidemark("append", "value-4").ok(t)
	tidemark("trim", "--before=2").ok(t)
	s.Stop()
	flip(t, s.Options.Engine.Dir+"/logs/1/0/wal/*", "value-1")
	tidemark("verify", s.Options.Engine.Dir).fails(t, exitDoubtful, "are trimmed")
}

// The test of package service describes the sample.
func TestVerifyAndDumpOnAMemberWithSomePartitions(t *testing.T) {
	t.Chdir(filepath.Join("..", ".."))
	t.Chdir(sample.Unpack(t, "1b45e356-placed", "d6fd4eb622db037efb3632f688f1811ea10f277d7d3ee5df088158e5c7ad4708"))
	require.Contains(t, tidemark("verify", "b").ok(t), "This covers 4 of the cluster's 13 partitions. To check the rest")
	onD := tidemark("verify", "d").ok(t)
	require.Contains(t, onD, "The member is still copying log moving, partition 7")
	require.Contains(t, onD, "This covers 2 of")

	require.Equal(t, "moved/0/3\n", tidemark("dump", "a", "--log=moved", "--from=3", "--values").ok(t))
	tidemark("dump", "d", "--log=moved").fails(t, exitError, "is not on this member, but on a, b, c")
	require.Contains(t, tidemark("dump", "d", "--log=repairing").stderr, "--generation 0")
	for _, log := range []string{"repairing", "#4"} {
		older := tidemark("dump", "d", "--log", log, "--generation=0", "--values")
		require.Equal(t, "repairing/0/2\nrepairing/0/3\n", older.stdout)
		require.Contains(t, older.stderr, "offsets 0 to 1")
	}
}

func TestLostLogOfARestoreGetsItsAdviceOnce(t *testing.T) {
	connect(t)
	tidemark("logs", "create", "wide", "--partitions", "32").ok(t)
	tidemark("append", "-l", "wide", "-p", "3", "kept").ok(t)
	store, dir := filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "data")
	tidemark("backup", store).ok(t)
	tidemark("restore", store, "--data", dir).ok(t)
	log := filepath.Join(dir, "logs", "2")
	require.NoError(t, os.RemoveAll(log))
	require.NoError(t, os.Mkdir(log, 0o700))

	out := tidemark("verify", dir).stdout
	require.Contains(t, out, "Log wide, in the partitions 0 to 31, is damaged")
	require.Equal(t, 1, strings.Count(out, "To do"))
	require.NotRegexp(t, "list of empty|rebuild", out, "the restore has given partition 3 a record")
}

func TestBackupDoesNotClaimRecordsThatAGroupMayHaveRead(t *testing.T) {
	s := connect(t)
	require.NoError(t, s.Engine.CommitOffsets("g", []*pb.GroupOffset{{Log: "default", Offset: 7}}))
	got := tidemark("backup", filepath.Join(t.TempDir(), "store"))
	require.Contains(t, got.stderr, `group "g" has committed offset 7`)
	require.Contains(t, got.stdout, "The server may have lost records")
}

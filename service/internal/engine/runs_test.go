package engine

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func (r *rig) verify() Report {
	r.t.Helper()
	reports, err := Verify(ctx, r.options.Dir, nil, func(done, total int64) {})
	require.NoError(r.t, err)
	return reports[1]
}

// dump returns the records as words does. It calls each after each entry.
func (r *rig) dump(each func()) (string, Report) {
	r.t.Helper()
	var words []string
	report, err := Dump(ctx, DumpOptions{Dir: r.options.Dir, Log: "a"}, func(start uint64, _ wal.LSN, e entry.Entry) error {
		for record, err := range entry.RecordsFrom(e, start) {
			require.NoError(r.t, err)
			words = append(words, wordOf(record))
		}
		each()
		return nil
	})
	require.NoError(r.t, err)
	return strings.Join(words, " "), report
}

// flipInRun flips a bit in the record at offset, in whichever run has it.
func (r *rig) flipInRun(offset uint64) { r.flipIn(r.path("runs", "*"), offset) }

func TestAStalledReaderDelaysNothingAndGoesOnAfterTheSwap(t *testing.T) {
	t.Parallel()
	r := simulated(t, compacting())
	r.setMany("k", 200)
	c, err := r.a().Cursor(0)
	require.NoError(t, err)
	var words []string
	require.NoError(t, scan(c, func(record *pb.Record) {
		if words = append(words, wordOf(record)); record.Offset%50 == 1 {
			require.NoError(t, r.CompactLog(ctx, "a"))
		}
	}))
	require.Equal(t, r.words(), strings.Join(words, " "))
}

func TestAReaderInTheRunsLearnsOfATrim(t *testing.T) {
	r := simulated(t, compacting())
	r.setMany("k", 200)
	require.NoError(t, r.CompactLog(ctx, "a"))
	c, err := r.a().Cursor(0)
	require.NoError(t, err)
	requireReason(t, reason.Trimmed, scan(c, func(*pb.Record) { r.trim(150) }))
}

func TestAReaderInTheRunsResumesWithoutASearch(t *testing.T) {
	r := simulated(t, &pb.LogConfig{Compact: true})
	r.setMany("k", 200)
	require.NoError(t, r.CompactLog(ctx, "a"))
	reads := func(from uint64) int {
		r.disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool { return c.Op == waltest.Read }})
		require.NoError(t, checkValues(r.a(), from, from+1))
		return r.disk.Matched()
	}
	reads(0) // opens the files
	search := reads(100)
	require.Less(t, 2*reads(101), search)
}

func TestVerifyAndDumpCoverTheRuns(t *testing.T) {
	r := onFiles(t, compacting())
	r.set("a b a c d c")
	r.trim(1)
	r.compactTo("1b 2a 4d 5c")
	r.set("b")
	r.trim(2)
	r.restart()
	words, report := r.dump(func() {})
	require.Equal(t, "2a 4d 5c 6b", words)
	require.Equal(t, Report{Log: "a", Dir: r.path("wal"), Start: 2, Next: 7}, report)
}

func TestDumpGoesOnWhileAServerCompacts(t *testing.T) {
	t.Parallel()
	r := start(t, Options{Dir: t.TempDir(), CompactionShare: 1}, compacting())
	r.setMany("k", 120)
	entries := 0
	words, report := r.dump(func() {
		if entries++; entries%50 == 1 {
			require.NoError(t, r.CompactLog(ctx, "a"))
		}
	})
	require.Equal(t, r.words(), words)
	require.Equal(t, Report{Log: "a", Dir: r.path("wal"), Next: 120}, report)
}

func TestDumpGoesOnWhileAServerDropsSomeSegments(t *testing.T) {
	t.Parallel()
	r := start(t, Options{Dir: t.TempDir(), CompactionShare: 1}, compacting())
	r.setMany("k", 120)
	words, report := r.dump(sync.OnceFunc(func() {
		r.logs.Clean(ctx) // it leaves the last segment
		require.InDelta(t, 100, r.a().Stats().Compaction.Clean, 19)
	}))
	require.Equal(t, Report{Log: "a", Dir: r.path("wal"), Next: 120}, report)
	require.Equal(t, r.words(), words)
}

func TestATrimPastDamageInARunLetsCompactionGoOn(t *testing.T) {
	t.Parallel()
	r := onFiles(t, &pb.LogConfig{Compact: true})
	r.set("a b c d e")
	r.compactTo("0a 1b 2c 3d 4e")
	require.NoError(t, r.Close())
	r.flipInRun(2)
	r.open()
	r.trim(3)
	r.compactTo("3d 4e")
	require.Equal(t, Sound, r.verify().Verdict)
}

func TestLostOrMixedFilesAreDamageAndNoTrim(t *testing.T) {
	t.Parallel()
	r, copies := onFiles(t, compacting()), t.TempDir()
	save := func(name string) {
		require.NoError(t, r.Close())
		require.NoError(t, os.CopyFS(filepath.Join(copies, name), os.DirFS(r.path())))
		r.open()
	}
	restore := func(name, part string) {
		require.NoError(t, os.RemoveAll(r.path(part)))
		require.NoError(t, os.CopyFS(r.path(part), os.DirFS(filepath.Join(copies, name, part))))
	}
	r.set("a a b")
	save("never compacted")
	r.compactTo("1a 2b")
	save("older")
	r.set("c b")
	r.compactTo("1a 3c 4b")
	save("newest")
	run := r.path("runs", r.log().Manifest().Runs[0].Name)

	for name, damage := range map[string]func(){
		"no directory":      func() { os.RemoveAll(r.path("runs")) },
		"no manifest":       func() { os.Remove(r.path("runs", "manifest")) },
		"an empty manifest": func() { os.Truncate(r.path("runs", "manifest"), 0) },
		"no run":            func() { os.RemoveAll(run) },
		"no segment":        func() { os.Remove(filepath.Join(run, "0000000000000001.seg")) },
		"older runs":        func() { restore("older", "runs") },
		"an older tail":     func() { restore("older", "wal") },
		"the first tail":    func() { restore("never compacted", "wal") },
		"another run": func() {
			others, _ := filepath.Glob(filepath.Join(copies, "older", "runs", "0*"))
			os.RemoveAll(run)
			os.CopyFS(run, os.DirFS(others[0]))
		},
	} {
		require.NoError(t, r.Close())
		restore("newest", "")
		require.NoError(t, os.Remove(r.path("checkpoint")))
		damage()
		require.Equal(t, Damaged, r.verify().Verdict, name)
		r.open()
		require.Equal(t, reason.Corrupt, reason.Of(r.a().Stats().Err), name)
	}
}

func TestDamageStopsCompactionAndDropsNothing(t *testing.T) {
	t.Parallel()
	for name, flip := range map[string]func(*rig){
		"in a run":    func(r *rig) { r.flipInRun(10) },
		"in the tail": func(r *rig) { r.flip(70) },
	} {
		t.Run(name, func(t *testing.T) {
			r := onFiles(t, compacting())
			r.setMany("k", 60)
			require.NoError(t, r.CompactLog(ctx, "a"))
			r.setMany("k", 60)
			require.NoError(t, r.Close())
			flip(r)
			before, report := r.dump(func() {})
			require.Len(t, strings.Fields(before), 119)
			require.Len(t, report.Findings, 1)
			lost := report.Findings[0].Offsets
			require.Equal(t, lost.From+1, *lost.Before)

			r.open()
			require.NoError(t, r.a().Stats().Err)
			requireReason(t, reason.Corrupt, r.CompactLog(ctx, "a"))
			requireReason(t, reason.Corrupt, r.a().Stats().Compaction.Err)
			requireReason(t, reason.Corrupt, checkValues(r.a(), lost.From, lost.From+1))
			require.NoError(t, checkValues(r.a(), 0, lost.From))
			require.NoError(t, checkValues(r.a(), *lost.Before, 120))
			after, _ := r.dump(func() {})
			require.Equal(t, before, after)
		})
	}
}

package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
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

// longLog returns a log of two runs, closed and killed. Its segments have several pages, and so has a batch near its end.
func longLog(t *testing.T, meta string) (closed, killed *memfs.Mem) {
	closed = memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		o := asAdapter(wal.Options{FS: closed, SegmentSize: 32 << 10, KeepReady: true})
		l := must(wal.Open(dir, o))
		setMeta(t, l, meta)
		var last wal.Batch
		for lsn := wal.LSN(1); lsn < longLast; lsn++ {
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
		appendAll(t, l, longRecord(longLast))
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
	var skipped []wal.LSN
	for r, next := must(l.NewReader(longFirst)), longFirst; next <= min(l.LastLSN(), longLast); {
		if r.Next() {
			next++
			continue
		}
		var damage *wal.CorruptError
		require.ErrorAs(t, r.Err(), &damage, where)
		for ; next < damage.Next; next++ {
			skipped = append(skipped, next)
		}
		require.NoError(t, r.Seek(next))
	}
	require.Subset(t, lacks, skipped, where)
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
		endsAsVerify(t, fsys, dir, r)
		if r.exit != exitError {
			require.Empty(t, hidden, where)
		} else {
			require.Equal(t, old, read(t, mem, s.name), where)
			require.NoError(t, startNode(mem.Clone(), dir), where)
			require.True(t, hidden != nil || strings.Contains(r.out, "may hide the end"), where)
			where += choose(t, fsys, dir, verify.Gaps)
		}
		require.Equal(t, old, read(t, mem, filepath.Join(dir, ".unreadable-"+filepath.Base(s.name))), where)
		if plan := must(recovery.Examine(recovery.Config{FS: fsys, Dir: dir})); plan.Report.Last < longLast {
			require.Contains(t, where, "may hide the end")
			require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored, where)
		}
		require.Equal(t, hidden, lacking(t, fsys, where), where)
		require.Subset(t, inRanges(where), hidden, where)
	})
}

// replay reads longLog from its start, as the engine of the manual does. It returns the last record that it got.
func replay(t *testing.T, fsys vfs.FS, where string) (last wal.LSN, err error) {
	l, err := wal.Open(dir, &wal.Options{FS: fsys})
	require.NoError(t, err, where)
	defer l.Close()
	last = longFirst - 1
	for r, err := range l.Records(longFirst) {
		if err != nil {
			return last, err
		}
		require.Equal(t, longRecord(r.LSN), string(r.Data), where)
		last = r.LSN
	}
	return last, nil
}

func TestAdviceForABadSectorStartsAProgramThatReplays(t *testing.T) {
	stopped := 0
	eachSector(t, func(*memfs.Mem) {}, func(mem *memfs.Mem, s sector, where string) {
		if hiddenBy(t, mem, s) == nil {
			return
		}
		fsys := s.on(mem)
		warnings := obey(t, fsys, dir)
		before, err := replay(t, mem.Clone(), where)
		if err == nil {
			return
		}
		stopped++
		require.Contains(t, warnings, "A replay may fail at the gap", where)
		choose(t, fsys, dir, verify.ReuseLSNs)
		last, err := replay(t, fsys, where)
		require.NoError(t, err, where)
		require.Contains(t, []wal.LSN{before, min(before, 50)}, last, where) // 51 begins the batch
	})
	require.NotZero(t, stopped)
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
			require.Contains(t, r.out, "Loses:   all records from LSN 61 on", where)
			r = walctl(fsys, "", strings.Fields(command[1])...)
		}
		require.NotEqual(t, exitError, r.exit, where+r.errors)
		require.Empty(t, lacking(t, fsys, where), where)
	})
}

// A dump shows the meta later if its first copy lies between dropped records. Other files are no part of the log.
var mayDiffer = regexp.MustCompile(`(?m)^(other |meta, |."meta").*\n`)

func TestNoCommandSucceedsWithLessAtABadSector(t *testing.T) {
	lines := []string{"cat log", "dump log", "export -json log -", "recover -json log -", "stats log", "diff log copy"}
	eachSector(t, func(mem *memfs.Mem) { backUp(t, mem, copyOfLog) }, func(mem *memfs.Mem, s sector, where string) {
		for _, line := range lines {
			want := walctl(mem, "", strings.Fields(line)...)
			if got := walctl(s.on(mem), "", strings.Fields(line)...); got.exit == exitSound {
				require.Equal(t, mayDiffer.ReplaceAllString(want.out, ""), mayDiffer.ReplaceAllString(got.out, ""), where+line)
			}
		}
		if walctl(s.on(mem), "", "backup", dir, "new").exit == exitSound {
			require.Equal(t, walctl(mem, "", "cat", dir), walctl(mem, "", "cat", "new"), where)
		}
	})
}

func TestRecoverSavesAllRecordsBesideABadSector(t *testing.T) {
	eachSector(t, func(*memfs.Mem) {}, func(mem *memfs.Mem, s sector, where string) {
		hidden := hiddenBy(t, mem, s)
		r := walctl(s.on(mem), "", "recover", dir, "-")
		for lsn := longFirst; lsn <= longLast; lsn++ {
			require.Equal(t, !slices.Contains(hidden, lsn), strings.Contains(r.out, longRecord(lsn)), "%sLSN %d: %s", where, lsn, r.errors)
		}
		require.Subset(t, inRanges(r.errors), hidden, where+r.errors)
	})
}

func TestRepairOfABadSectorWantsItsExactRecords(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem, _ := longLog(t, "meta")
		before := filesOf(t, mem, dir)
		fsys := sectorWith(t, mem, "<20>").on(mem)
		answers(t, fsys, "repair -n log", exitError, "walctl repair -accept-loss 19-23 log")
		answers(t, fsys, "repair -accept-loss 19-24 log", exitError, "it would give up 19-23")
		answers(t, fsys, "repair -accept-loss 19-23 -reuse-lsns log", exitError, "would give up 19-60")
		answers(t, sector{"log/FRONT", 0, page}.on(mem), "repair -n log", exitError, "would repair: log/FRONT at 0")
		answers(t, sector{path(2), 0, page}.on(mem), "repair -n log", exitError, "would repair: log/0000000000000002.seg at 0")
		require.Equal(t, before, filesOf(t, mem, dir))
		require.NoError(t, startNode(mem, dir))
	})
}

func TestRepairGivesNothingUpIfNoReadSucceeds(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, mem := longLog(t, "meta")
		before := filesOf(t, mem, dir)
		fsys := memfs.NewFaulty(mem)
		fsys.Set(memfs.Fault{Sticky: true, Match: func(c vfs.Call) bool { return c.Op == vfs.ReadAt }})
		require.Equal(t, exitError, walctl(fsys, "", "repair", dir).exit)
		require.True(t, maps.EqualFunc(before, filesOf(t, mem, dir), bytes.Equal))
	})
}

func TestCrashDuringTheRepairOfABadSectorHidesNoLoss(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, sound := longLog(t, "meta")
		end := sectorWith(t, sound, "<60>")
		hidden := hiddenBy(t, sound, end)
		old := read(t, sound, end.name)
		command := printedLoss.FindStringSubmatch(walctl(end.on(sound.Clone()), "", "repair", "-search", "0", dir).out)[1]
		giveUp := func(fsys vfs.FS) { answers(t, fsys, command+" -search 0", exitCorrupt, "the program starts") }
		for call, state := range statesOf(memfs.NewCrashFrom(sound, page), func(fsys vfs.FS) { giveUp(end.on(fsys)) }) {
			state.Each(scale.Pick(t, 2, 4, 20, 100), uint64(call), func(picks []int) bool {
				where := fmt.Sprintf("call %d:\n%s", call, state.Describe(picks))
				image := state.Image(picks)
				var fsys vfs.FS = image
				for _, name := range []string{end.name, filepath.Join(dir, ".replaced-1", filepath.Base(end.name))} {
					if vfs.HasFile(image, name) && bytes.Equal(old, read(t, image, name)) {
						fsys = sector{name, end.off, end.size}.on(image)
					}
				}
				require.NotEqual(t, vfs.FS(image), fsys, "the old file is gone: "+where)
				require.Error(t, startNode(fsys, dir), where)
				giveUp(fsys)
				require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored, where)
				require.Equal(t, hidden, lacking(t, fsys, where), where)
				return true
			})
		}
	})
}

func TestCrashDuringTheRepairOfAHarmlessSectorLosesNothing(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		sound, _ := longLog(t, "meta")
		header := sector{path(2), 0, page}
		repair := func(fsys vfs.FS) { answers(t, header.on(fsys), "repair -search 0 log", exitSound, "replace the file") }
		for call, state := range statesOf(memfs.NewCrashFrom(sound, page), repair) {
			state.Each(4, uint64(call), func(picks []int) bool {
				require.Empty(t, lacking(t, state.Image(picks), state.Describe(picks)))
				return true
			})
		}
	})
}

// The first sector makes the segment damaged. The second one must still not look like a torn write.
func TestRepairKeepsTheRecordsAfterASecondSectorInTheLastWrite(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := must(wal.Open(dir, &wal.Options{FS: mem}))
		defer l.Close()
		setMeta(t, l, "meta")
		var last wal.Batch
		for lsn := wal.LSN(1); lsn <= longLast; lsn++ {
			if lsn > 40 {
				last.Add([]byte(longRecord(lsn)))
			} else {
				appendAll(t, l, longRecord(lsn))
			}
		}
		must(l.AppendBatch(&last))
		killed := mem.Clone()
		first, second := sectorWith(t, killed, "<20>"), sectorWith(t, killed, "<50>")
		hidden := append(hiddenBy(t, killed, first), hiddenBy(t, killed, second)...)
		fsys := first.on(second.on(killed))
		out := obey(t, fsys, dir)
		require.Equal(t, hidden, lacking(t, fsys, out), out)
		answers(t, fsys, "backup log new", exitCorrupt, "is damaged")
	})
}

// A crash may come before the owner has seen the zeros. They must look like damage by themselves.
func TestZerosAtTheEndOfAQueueAreNoCleanEnd(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := memfs.NewMem()
		q := must(queue.Open(dir, outboxOptions(mem, nil)))
		defer q.Close()
		must(q.Consumer("mail"))
		must(q.Put(t.Context(), []byte("first")))
		pass()
		must(q.Put(t.Context(), bytes.Repeat([]byte("x"), 4000)))
		pass()
		must(q.Put(t.Context(), []byte("hidden")))
		killed := mem.Clone()
		fsys := sectorWith(t, killed, "hidden").on(killed)
		require.Contains(t, obey(t, fsys, dir), "may hide the end")
		require.True(t, must(recovery.Examine(recovery.Config{FS: fsys, Dir: dir, PassDamage: true})).Report.EndUnknown)
		require.Regexp(t, "^(damaged2 )?first (damaged. )+new$", mailed(t, fsys, dir, nil))
	})
}

func TestRepairReplacesTheLedgerOfAQueue(t *testing.T) {
	withOutbox(t, func(t *testing.T, mem vfs.FS, c *wal.Codec, _ string) {
		fsys := sector{"log/LEDGER", 0, page}.on(mem)
		answers(t, fsys, "verify log", exitError, "log/LEDGER at 0: the disk cannot read it")
		answers(t, fsys, "repair log", exitSound, "items may come again")
		answers(t, fsys, "verify log", exitSound, "")
		require.Contains(t, mailed(t, fsys, dir, c), "item4 item5 new")
	})
}

func TestRepairNamesTheStreamsInABadSector(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := memfs.NewMem()
		set := openSetIn(t, mem, dir)
		a, b := must(set.Create("a", 1)), must(set.Create("b", 1))
		appendTo(a, strings.Repeat("x", 2*page))
		appendTo(b, strings.Repeat("y", page)+"hidden"+strings.Repeat("y", page))
		appendTo(a, "last")
		require.NoError(t, a.TruncateFront(2))
		require.NoError(t, set.Close())

		dead := sector{path(1), 2 * page, page}.on(mem.Clone())
		answers(t, dead, "repair log", exitCorrupt, "all records that the streams still have can be read; the program starts\n")
		require.Contains(t, streamsIn(t, dead, dir), "hidden")

		fsys := sectorWith(t, mem, "hidden").on(mem)
		require.Contains(t, obey(t, fsys, dir), `Loses:   record 1 in stream "b"`)
		require.Equal(t, "a() 2: last; b() 1: ?; ", streamsIn(t, fsys, dir))
	})
}

func TestAKindThatNeedsAllRecordsEndsAtABadSector(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, mem := longLog(t, metaOf["hashiraft"])
		fsys := sectorWith(t, mem, "<48>").on(mem)
		answers(t, fsys, "repair -accept-loss 46-50 log", exitError, "cannot go on after a gap")
		require.Contains(t, obey(t, fsys, dir), "walctl accept")
		require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored)
		answers(t, fsys, "verify log", exitSound, "records 11 to 45")
	})
}

// A reader passes such a sector, but ends at zeros.
func TestRepairOfASectorBetweenRecordsWantsConsent(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := must(wal.Open(dir, &wal.Options{FS: mem}))
		appendAll(t, l, "one")
		setMeta(t, l, strings.Repeat("m", 3*page))
		setMeta(t, l, "meta")
		appendAll(t, l, "two")
		require.NoError(t, l.Close())
		fsys := sector{path(1), 2 * page, page}.on(mem)
		require.Contains(t, obey(t, fsys, dir), "A replay may fail at the gap")
		require.NoError(t, startNode(fsys, dir))
		answers(t, fsys, "cat log 2", exitSound, "two")
	})
}

func TestRaftNodeThatStartsBesideABadSectorKeepsItsLaterEntries(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem, _ := longLog(t, metaOf["hashiraft"])
		for _, record := range []string{"<20>", "<48>"} {
			fsys := sectorWith(t, mem, record).on(mem.Clone())
			choose(t, fsys, dir, verify.Gaps)
			require.NoError(t, startNode(fsys, dir))
			answers(t, fsys, "cat log 60", exitSound, "<60>")
		}
	})
}

func TestRepairRebuildsTheHeaderOfTheOnlySegment(t *testing.T) {
	mem := crashed(t, "one", "two")
	fsys := sector{path(1), 0, page}.on(mem)
	answers(t, fsys, "recover log -", exitSound, "two")
	answers(t, fsys, "repair log", exitSound, "sound: nothing is damaged")
	answers(t, fsys, "verify log", exitSound, "records 1 to 2")
}

func TestRepairOfABadSectorOnAFullDiskSaysWhatItNeeds(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem, _ := longLog(t, "meta")
		names := must(mem.List(dir))
		s := sectorWith(t, mem, "<20>")
		disk := memfs.NewCrashFrom(mem, 512)
		disk.SetLimit(disk.Used() + page)
		fsys := s.on(disk)
		answers(t, fsys, "repair -accept-loss 19-23 log", exitError, "needs 20112 bytes")
		require.Equal(t, names, must(disk.List(dir)))
		disk.SetLimit(disk.Used() + 20112 + 3*page)
		answers(t, fsys, "repair -accept-loss 19-23 log", exitCorrupt, "done: ")
	})
}

func TestReplacedFileKeepsItsModeAndLeavesItsOtherNamesAlone(t *testing.T) {
	t.Chdir(t.TempDir())
	l := open(t, vfs.OS())
	appendAll(t, l, "one")
	require.NoError(t, l.Rotate())
	require.NoError(t, l.Close())
	for _, name := range []string{"log/FRONT", path(1)} {
		require.NoError(t, os.Chmod(name, 0o640))
		mode := must(os.Stat(name)).Mode() // Windows has fewer
		require.NoError(t, os.Link(name, "link"))
		answers(t, sector{name, 0, page}.on(vfs.OS()), "repair log", exitSound, "sound: nothing is damaged")
		now := must(os.Stat(name))
		require.Equal(t, mode, now.Mode())
		require.False(t, os.SameFile(now, must(os.Stat("link"))))
		require.NoError(t, os.Remove("link"))
	}
}

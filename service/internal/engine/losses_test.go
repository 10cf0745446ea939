package engine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/internal/testkit/need"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/inspect"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about losses that only the journal or the meta log shows, and about the advice for them.

// crashedAfter is like crashedCopy. Log "a" has so many partitions, and partition 0 has 3 records in its files and
// 3 more in the journal. older is a copy of the log's directory after early of these records. Up to one record, it is from a stop.
func crashedAfter(t *testing.T, partitions uint32, early int) (r *rig, older string) {
	dir := filepath.Join(t.TempDir(), "ann's $HOME") // the commands in the advice must quote it
	r, older = &rig{t: t, options: Options{Dir: dir, Reserve: -1}}, t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		running := startTuned(t, Options{Dir: "data", Disk: diskOf(d), Reserve: -1}, tuning{sharing: journal.Always}, &pb.LogConfig{Partitions: partitions})
		for n := range 6 {
			if n == early && early <= 1 {
				require.NoError(t, running.Close())
				copyOut(t, d, dirOfA, older)
				running.open()
			} else if n == early {
				time.Sleep(time.Minute)
				copyOut(t, d, dirOfA, older)
			}
			if n == 3 {
				time.Sleep(time.Minute) // for a checkpoint of the journal
			}
			running.fill(1, 1)
		}
		synctest.Wait()
		copyOut(t, d, "data", r.options.Dir)
	})
	return r, older
}

func (r *rig) verifyAll() []Report {
	reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
	require.NoError(r.t, err)
	return reports
}

// giveUpJournal is "walctl drop".
func (r *rig) giveUpJournal() {
	outside := journal.NewOutside(nil)
	defer outside.Close()
	dropped, err := outside.Drop(r.options.Dir)
	require.NoError(r.t, err)
	require.True(r.t, dropped)
}

// obey runs the shell command that pattern finds in text.
func (r *rig) obey(text, pattern string) {
	r.t.Helper()
	need.Programs(r.t, "sh")
	command := regexp.MustCompile(pattern).FindString(text)
	require.NotEmpty(r.t, command, text)
	out, err := exec.Command("sh", "-c", command).CombinedOutput()
	require.NoError(r.t, err, "%s: %s", command, out)
}

func (r *rig) commitOffset(partition uint32, offset uint64) {
	require.NoError(r.t, r.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Partition: partition, Offset: offset}}))
}

func TestOlderCopyOfALogIsNotWholeWhileTheJournalHasItsRecords(t *testing.T) {
	for _, partitions := range []uint32{1, filelessFrom} {
		for _, early := range []int{0, 1, 2} {
			t.Run(fmt.Sprint(partitions, " partitions, ", early, " records"), func(t *testing.T) {
				r, older := crashedAfter(t, partitions, early)
				require.NoError(t, os.RemoveAll(r.path("..")))
				require.NoError(t, os.CopyFS(r.path(".."), os.DirFS(older)))
				for range 2 { // a start must not use the proof up
					require.Equal(t, Damaged, r.verifyPartition(0).Verdict, "an older copy passes for whole")
					r.open()
					_, err := r.a().Bounds()
					require.Equal(t, reason.Corrupt, reason.Of(err), "an older copy passes for whole")
					r.Close() // it reports the records that the journal keeps
				}
			})
		}
	}
}

func TestRebuildExcusesNoPartitionWithRecordsInTheJournal(t *testing.T) {
	r, _ := crashedAfter(t, filelessFrom, 0)
	require.NoError(t, os.RemoveAll(r.path("..")))
	require.NoError(t, os.Mkdir(r.path(".."), 0o700))
	require.NotContains(t, fmt.Sprint(r.verifyAll()), "rebuild")

	require.NoError(t, os.WriteFile(r.path("..", "fileless"), []byte("rebuild\n"), 0o600))
	require.Equal(t, Damaged, r.verifyPartition(0).Verdict)
	r.open()
	r.hasLost(0)
	r.takesFirst(1)
	require.NoError(t, r.DeleteLog("a"))
}

func TestRebuildExcusesNoPartitionThatAGroupHasRead(t *testing.T) {
	r := onFiles(t, withPartitions(filelessFrom))
	r.takesFirst(0)
	r.commitOffset(0, 1)
	require.NoError(t, r.Close())
	require.NoError(t, os.RemoveAll(r.path("..")))
	require.NoError(t, os.Mkdir(r.path(".."), 0o700))
	require.NotContains(t, fmt.Sprint(r.verifyAll()), "echo rebuild")

	require.NoError(t, os.WriteFile(r.path("..", "fileless"), []byte("rebuild\n"), 0o600))
	require.Equal(t, Damaged, r.verifyPartition(0).Verdict)
	r.open()
	r.hasLost(0)
	r.takesFirst(1)
}

func TestPartitionIsNotEmptyOnceAGroupHasReadIt(t *testing.T) {
	for name, commit := range map[string]func(*rig){
		"plain":         func(r *rig) { r.commitOffset(0, 1) },
		"transactional": func(r *rig) { r.app("x").offer("a/0=1").commit() },
	} {
		for _, partitions := range []uint32{1, filelessFrom} {
			t.Run(fmt.Sprint(name, " ", partitions), func(t *testing.T) {
				r, older := onFiles(t, withPartitions(partitions)), t.TempDir()
				require.NoError(t, r.Close())
				require.NoError(t, os.CopyFS(older, os.DirFS(r.path(".."))))
				r.open()
				r.takesFirst(0)
				commit(r)
				require.NoError(t, r.Close())
				require.NoError(t, os.RemoveAll(r.path("..")))
				require.NoError(t, os.CopyFS(r.path(".."), os.DirFS(older)))

				for range 2 {
					require.Equal(t, Damaged, r.verifyPartition(0).Verdict, "an older copy passes for empty")
					r.open()
					r.hasLost(0)
					commit(r)
					r.commitOffset(0, 2)
					require.NoError(t, r.Close())
				}
				r.open()
				require.NoError(t, r.DeleteGroup("g"))
				r.restart()
				r.takesFirst(0)
			})
		}
	}
}

func TestOffsetBeyondTheEndIsNamedAndStopsNothing(t *testing.T) {
	r := onFiles(t, withPartitions(filelessFrom))
	r.commitOffset(1, 1)
	r.restart()
	const doubt = `log a, partition 1 ends at offset 0, but group "g" has committed offset 1`
	report := r.verifyPartition(1)
	require.Equal(t, Doubtful, report.Verdict)
	require.Contains(t, report.Findings[0].Problem, doubt)
	require.Empty(t, report.Dir, "it has no files")
	require.Contains(t, fmt.Sprint(r.Status(ctx).Notices), doubt)
	require.Empty(t, r.Status(ctx).Warnings)
	piece, err := r.ReadBackup(ctx, new(pb.ReadBackupRequest))
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(piece.Problems), doubt)

	r.takesFirst(1)
	require.Equal(t, Sound, r.verifyPartition(1).Verdict)
	require.Empty(t, r.Status(ctx).Notices)
}

func TestOffsetOnALostPartitionProvesNothing(t *testing.T) {
	r := onFiles(t, small())
	require.NoError(t, r.Close())
	aside := filepath.Join(t.TempDir(), "unmounted")
	require.NoError(t, os.Rename(r.path("."), aside))
	r.open()
	r.hasLost(0)
	r.commitOffset(0, 1)
	require.NoError(t, r.Close())
	require.NoError(t, os.RemoveAll(r.path(".")))
	require.NoError(t, os.Rename(aside, r.path(".")))
	r.open()
	r.takesFirst(0)
}

func TestVerifyTakesNoTrimForALoss(t *testing.T) {
	const batches, size, end = 40, 20, 40 * 20
	r := onFiles(t, small())
	r.fill(batches, size)
	r.commitOffset(0, end)
	isTrimmed := false
	reports, err := Verify(ctx, r.options.Dir, nil, func(done, _ int64) {
		if done > 0 && !isTrimmed {
			isTrimmed = true
			r.fill(batches, size)
			r.trim(2 * end)
			r.restart() // so the segments are gone
		}
	})
	require.NoError(t, err)
	require.Less(t, reports[1].Next, uint64(end), "the trim has not overtaken the check")
	require.Empty(t, reports[1].Findings)
}

func TestServerGoesOnWithoutItsJournalOnlyOnCommand(t *testing.T) {
	for name, damage := range map[string]func(r *rig, dir string){
		"missing": func(r *rig, dir string) { require.NoError(t, os.RemoveAll(dir)) },
		"damaged": func(r *rig, dir string) { r.flipIn(dir, 3) },
	} {
		r, _ := crashedAfter(t, filelessFrom, 0)
		damage(r, filepath.Join(r.options.Dir, journalName))
		_, err := Open(r.options)
		requireReason(t, reason.Corrupt, err)
		reports := r.verifyAll()
		require.Contains(t, fmt.Sprint(reports[1].Findings), "may lack records from offset 3 on", name)
		require.Equal(t, Sound, reports[2].Verdict, "it has never had files")
		advice := fmt.Sprint(reports[0].Findings)
		require.Contains(t, advice, "Never put back only a part")
		require.Contains(t, advice, "walctl drop "+shellquote.Word(r.options.Dir))
		if name == "damaged" {
			r.obey(advice, `mv [^&]*`)
		}
		r.giveUpJournal()

		const loss = "log a may have lost the records that it had from offset 3 on"
		r.open()
		r.fill(1, 1)
		r.restart()
		r.holds(0, 4)
		require.Equal(t, Sound, r.verifyPartition(0).Verdict)
		require.Contains(t, fmt.Sprint(r.verifyPartition(0).Notes), loss)
		notice := r.Status(ctx).Notices[0]
		require.Contains(t, notice, loss)
		piece, err := r.ReadBackup(ctx, new(pb.ReadBackupRequest))
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(piece.Problems), loss)
		r.obey(notice, `find .*`)
		require.Empty(t, r.Status(ctx).Notices)
	}
}

func TestStoppedServerLosesNothingWithItsJournal(t *testing.T) {
	r := onFiles(t, nil)
	r.fill(1, 1)
	require.NoError(t, r.Close())
	require.NoError(t, os.RemoveAll(filepath.Join(r.options.Dir, journalName)))
	_, err := Open(r.options)
	requireReason(t, reason.Corrupt, err)
	require.Equal(t, Sound, r.verifyPartition(0).Verdict)
	r.giveUpJournal()
	r.open()
	r.holds(0, 1)
	require.Empty(t, r.Status(ctx).Notices)
}

func TestMemberThatHasGivenUpItsJournalMustBeReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newFleet(t).grow(1, nil).nodes[0]
		a.fill(1, 1)
		a.crash()
		require.NoError(t, a.disk.RemoveAll("data/"+journalName))
		outside := journal.NewOutside(a.disk.FS())
		defer outside.Close()
		_, err := outside.Drop("data")
		require.NoError(t, err)
		for range 2 {
			message := requireReason(t, reason.Corrupt, a.tryStart()).Message
			require.Contains(t, message, "tidemark members replace")
			require.NotContains(t, message, "AcceptRestored")
		}
	})
}

func TestLostIdentityOfASingleServerCostsNoRecord(t *testing.T) {
	r := crashedCopy(t)
	require.NoError(t, os.Remove(filepath.Join(r.options.Dir, identityName)))
	_, err := Open(r.options)
	requireReason(t, reason.Corrupt, err)
	r.obey(err.Error(), `echo .*`)
	r.open()
	r.holds(0, 3)
}

func TestVerifyFindsAPartitionThatAnOlderMetaLogLacks(t *testing.T) {
	r := onFiles(t, nil)
	meta, older := filepath.Join(r.options.Dir, metaDirName), t.TempDir()
	require.NoError(t, r.Close())
	require.NoError(t, os.CopyFS(older, os.DirFS(meta)))
	r.open()
	_, err := r.UpdateLog("a", &pb.LogConfig{Partitions: 2})
	require.NoError(t, err)
	r.takesFirst(1)
	require.NoError(t, r.Close())
	require.NoError(t, os.RemoveAll(meta))
	require.NoError(t, os.CopyFS(meta, os.DirFS(older)))
	require.Contains(t, fmt.Sprint(r.verifyAll()[0].Findings), r.path("..", "1")+" is not in the meta log")
}

func TestMemberCopiesAReplicaWhoseRecordsOnlyTheJournalHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.tuning.sharing = journal.Always
		a := f.grow(3, nil).leader()
		a.fill(1, 1)
		a.fill(1, 1)
		a.crash()
		for _, name := range a.names(a.path("wal")) {
			if filepath.Ext(name) == ".seg" {
				require.NoError(t, a.disk.Remove(a.path("wal", name)))
			}
		}
		a.start()
		time.Sleep(time.Minute)
		f.hold(0, 2)
		require.Empty(t, a.Status(ctx).Warnings)
	})
}

func TestBadSectorCostsOnlyTheOffsetsThatVerifyNames(t *testing.T) {
	const records = 60
	r := simulated(t, nil)
	for range records {
		r.fill(1, 1)
	}
	require.NoError(t, r.Close())
	t.Chdir(t.TempDir())
	copyOut(t, r.disk, "data", "data") // inspect reads the small files from the operating system
	hidden := 0
	for _, page := range badpage.All(t, r.disk, r.path("wal")) {
		on := page.Copy(r.disk).FS()
		var dumped []uint64
		report, err := inspect.Dump(ctx, on, "data", nil, "a", 0, nil, func(_ uint64, _ wal.LSN, e entry.Entry) error {
			dumped = append(dumped, e.Base)
			return nil
		})
		require.NoError(t, err)
		reports, err := inspect.Verify(ctx, on, "data", nil, func(_, _ int64) {})
		require.NoError(t, err)
		require.Equal(t, report, reports[1])
		require.Greater(t, len(dumped), records/2, "%s at %d: %+v", page.Path, page.Off, report)
		for offset := range uint64(records) {
			isNamed := slices.ContainsFunc(report.Findings, func(f Finding) bool {
				return f.Offsets != nil && f.Offsets.From <= offset && (f.Offsets.Before == nil || offset < *f.Offsets.Before)
			})
			require.True(t, isNamed || slices.Contains(dumped, offset), "offset %d, with %s at %d: %+v", offset, page.Path, page.Off, report)
		}
		for _, f := range report.Findings {
			require.Equal(t, Unreadable, f.Verdict, f.Problem)
			require.Contains(t, f.Problem, "walctl repair "+r.path("wal"))
		}
		hidden += records - len(dumped)
	}
	require.GreaterOrEqual(t, hidden, records)
}

// dropAsAdvised is the "walctl drop" in the advice of a finding.
func (r *rig) dropAsAdvised(f Finding, dir string) {
	require.True(r.t, strings.HasSuffix(f.Advice, "walctl drop "+shellquote.Word(dir)), f.Advice)
	outside := journal.NewOutside(nil)
	defer outside.Close()
	_, err := outside.Drop(dir)
	require.NoError(r.t, err)
}

func TestVerifyBlamesOnlyTheLogThatHasMissedTheDropOfItsJournal(t *testing.T) {
	need.Programs(t, "sh", "find")
	r, _ := crashedAfter(t, 1, 0)
	far := filepath.Join(t.TempDir(), "far")
	require.NoError(t, os.Rename(r.path(".."), far+".unmounted"))
	require.NoError(t, os.Symlink(far, r.path("..")))
	require.NoError(t, os.RemoveAll(filepath.Join(r.options.Dir, journalName)))
	r.giveUpJournal()
	require.NoError(t, os.Rename(far+".unmounted", far))
	r.open()
	r.create("near", nil)
	_, err := try(partitionOf(t, r.Engine, "near"), batchAt(0, 1), Conditions{})
	require.NoError(t, err)

	reports := r.verifyAll() // the logs are open, as after a crash
	require.Empty(t, reports[0].Findings, "the journal is sound")
	require.Empty(t, reports[2].Findings)
	require.Equal(t, Damaged, reports[1].Verdict)
	require.NoError(t, r.Close())
	r.dropAsAdvised(reports[1].Findings[0], r.path("wal"))
	r.open()
	r.holds(0, 3)
	require.NoError(t, checkValues(partitionOf(t, r.Engine, "near"), 0, 1))
	require.Equal(t, Sound, r.verifyPartition(0).Verdict)

	r.obey(r.Status(ctx).Notices[0], `find .*`)
	require.Empty(t, r.Status(ctx).Notices, "the command has missed the linked log")
}

func TestVerifyAdvisesNoRepairWhileTheJournalIsLost(t *testing.T) {
	r, _ := crashedAfter(t, 1, 0)
	r.flip(0)
	require.NoError(t, os.RemoveAll(filepath.Join(r.options.Dir, journalName)))
	reports := r.verifyAll()
	require.NotContains(t, fmt.Sprint(reports), "walctl repair")
	r.dropAsAdvised(reports[0].Findings[0], r.options.Dir)
	require.Contains(t, r.verifyPartition(0).Findings[0].Advice, "walctl repair "+shellquote.Word(r.path("wal")))
}

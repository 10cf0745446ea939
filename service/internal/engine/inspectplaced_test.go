package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// files stops a node, and returns its directory as real files.
func (n *node) files() *rig {
	require.NoError(n.t, n.stop())
	return n.export()
}

// lacksA requires that Verify finds nothing wrong and checks no partition. It returns the notes, and the message of Dump.
func (r *rig) lacksA() (notes []string, refusal string) {
	r.t.Helper()
	reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
	require.NoError(r.t, err)
	require.Len(r.t, reports, 1)
	require.Equal(r.t, Sound, reports[0].Verdict, "%+v", reports)
	require.Equal(r.t, 1, reports[0].Partitions)
	require.NoError(r.t, CheckDirectory(r.options))
	_, err = Dump(ctx, DumpOptions{Dir: r.options.Dir, Log: "a"}, nil)
	return reports[0].Notes, requireReason(r.t, reason.NoSuchLog, err).Message
}

func TestVerifyAndDumpFindAMovedReplica(t *testing.T) {
	withPlaced(t, 3, []uint64{1, 2}, func(f *fleet) {
		f.leader().fill(20, 1)
		f.assign(2, 3)
		f.rest()
		notes, refusal := f.nodes[0].files().lacksA()
		require.Empty(t, notes)
		require.Equal(t, "log a is not on this member, but on b, c.", refusal)

		c := f.nodes[2].files()
		_, onA := c.verdicts(Sound, Sound)
		require.NotZero(t, onA.Generation)
		require.Empty(t, onA.Notes)
		require.Len(t, c.dumped(), 20)

		meta := filepath.Join(c.options.Dir, metaDirName)
		require.NoError(t, os.Rename(meta, meta+"-away"))
		_, byFiles := c.verdicts(Damaged, Sound)
		require.Equal(t, onA.Dir, byFiles.Dir)
		require.NoError(t, os.Rename(meta+"-away", meta))

		require.NoError(t, os.RemoveAll(filepath.Dir(onA.Dir)))
		c.verdicts(Sound, Damaged)
	})
}

func TestVerifyIsCalmAboutAMoveUnderWay(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		a.fill(20, 1)
		f.drop(func(_ string, m Message) bool { return m.Group != 0 })
		f.assign(2, 3)
		time.Sleep(5 * time.Second)
		_, onA := b.files().verdicts(Sound, Sound)
		require.Equal(t, []string{"The member is still copying log a, so later records may be missing."}, onA.Notes)
		_, onA = a.files().verdicts(Sound, Sound)
		require.Equal(t, []string{"The copy of log a is leaving this member."}, onA.Notes)
	})
}

func TestVerifyIsCalmAboutAReplicaThatIsNotCreatedYet(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		b := f.nodes[1]
		require.NoError(t, b.stop())
		b.options.Disk = diskOf(b.disk)
		b.options.Disk.Files = noLogs{b.options.Disk.Files}
		e, err := open(b.options, b.limits())
		require.NoError(t, err)
		b.Engine = e
		f.update(func(f *fleet) { f.running["b"] = e })
		f.settle()
		f.assign(1, 2)
		time.Sleep(5 * time.Second)
		notes, refusal := b.files().lacksA()
		require.Equal(t, []string{"The member has not opened its copy of log a yet. It does so when it runs."}, notes)
		require.Equal(t, "log a has not been copied to this member yet.", refusal)
	})
}

// noLogs is a disk without room for a new partition.
type noLogs struct{ files.FS }

func (d noLogs) MkdirAll(path string, perm os.FileMode) error {
	if strings.Contains(path, "logs") {
		return syscall.ENOSPC
	}
	return d.FS.MkdirAll(path, perm)
}

func TestVerifyAndDumpDuringARepair(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		b := f.nodes[1]
		f.leader().fill(100, 1)
		f.settle()
		b.isolate()
		b.flipBit(3)
		f.await("the mark", func() bool { return len(f.copies()["b"]) == 2 })
		_, onA := b.files().verdicts(Sound, Damaged)
		require.Len(t, onA.Findings, 2, "the damage, and the mark")
		for _, finding := range onA.Findings {
			require.Contains(t, finding.Advice, "sound majority, it then copies the partition again by itself")
			require.Contains(t, finding.Advice, fmt.Sprintf("walctl repair %s (for a large batch with -search 1048576, and never with -accept-loss), remove %q", shellquote.Word(onA.Dir), filepath.Dir(onA.Dir)+".damaged"))
		}
		b.flipBit(3)
		marked := b.export()
		marked.verdicts(Sound, Damaged)
		require.NoError(t, CheckDirectory(marked.options), "the member starts")
		b.flipBit(3)

		f.drop(func(to string, m Message) bool { return to == "b" && m.Group != 0 })
		b.connect()
		b.start()
		f.await("a new replica", func() bool { return len(f.copies()["b"]) == 3 })
		copying := b.files()
		onMeta, onA := copying.verdicts(Sound, Sound)
		require.Contains(t, onMeta.Notes[0], "0 is another copy of log a")
		require.Contains(t, onA.Notes[0], "reads another copy here with --generation 0.")
		require.Empty(t, copying.dumped())
		records := 0
		older, err := Dump(ctx, DumpOptions{Dir: copying.options.Dir, Log: "a", Generation: new(uint64(0))}, func(_ uint64, _ wal.LSN, e entry.Entry) error {
			records += int(e.Count)
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 99, records)
		require.Contains(t, older.Notes[0], "is not the present copy")
		_, err = Dump(ctx, DumpOptions{Dir: copying.options.Dir, Log: "a", Generation: new(uint64(1))}, nil)
		require.ErrorContains(t, err, "has no copy of generation 1 here")
	})
}

func TestTheKeysOfAMovedReplicaAreChecked(t *testing.T) {
	withPlaced(t, 2, []uint64{1}, func(f *fleet) {
		b := f.nodes[1]
		f.leader().fill(20, 1)
		require.NoError(t, b.stop())
		b.options.Codec = codecOf(t, wal.Key{1})
		b.start()
		f.assign(2)
		f.rest()
		moved := b.files()
		reports, err := Verify(ctx, moved.options.Dir, nil, func(_, _ int64) {})
		require.NoError(t, err)
		require.Len(t, reports, 2)
		require.Equal(t, Sound, reports[1].Verdict, "%+v", reports)
		require.True(t, reports[1].Encrypted)

		moved.options.Codec = codecOf(t, wal.Key{2})
		require.ErrorContains(t, CheckDirectory(moved.options), "log #1")
	})
}

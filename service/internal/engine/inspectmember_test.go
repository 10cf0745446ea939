package engine

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// export copies the data directory of a stopped node to real files, and returns a rig for them.
func (n *node) export() *rig {
	root := n.t.TempDir()
	var walk func(dir string)
	walk = func(dir string) {
		require.NoError(n.t, os.Mkdir(filepath.Join(root, dir), 0o700))
		list, err := n.disk.ReadDir(dir)
		require.NoError(n.t, err)
		for _, file := range list {
			if path := filepath.Join(dir, file.Name()); file.IsDir() {
				walk(path)
			} else {
				data, err := n.disk.ReadFile(path)
				require.NoError(n.t, err)
				require.NoError(n.t, os.WriteFile(filepath.Join(root, path), data, 0o600))
			}
		}
	}
	walk(n.options.Dir)
	return &rig{t: n.t, options: Options{Dir: filepath.Join(root, n.options.Dir), Name: n.name, Cluster: &Cluster{}}}
}

// verdicts verifies the files of a member, and returns the reports on the meta log and on log "a".
func (r *rig) verdicts(onMeta, onA Verdict) (Report, Report) {
	r.t.Helper()
	reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
	require.NoError(r.t, err)
	require.Len(r.t, reports, 2)
	require.Equal(r.t, []Verdict{onMeta, onA}, []Verdict{reports[0].Verdict, reports[1].Verdict}, "%+v", reports)
	return reports[0], reports[1]
}

// dumped returns the offsets of the records that Dump finds in log "a".
func (r *rig) dumped() (offsets []uint64) {
	r.t.Helper()
	_, err := Dump(ctx, DumpOptions{Dir: r.options.Dir, Log: "a"}, func(start uint64, _ wal.LSN, e entry.Entry) error {
		for record, err := range entry.RecordsFrom(e, start) {
			require.NoError(r.t, err)
			offsets = append(offsets, record.Offset)
		}
		return nil
	})
	require.NoError(r.t, err)
	return offsets
}

func TestVerifyReadsTheSnapshotsOfMembers(t *testing.T) {
	withTunedFleet(t, 3, tuning{snapshotEvery: 1}, small(), func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		c.isolate()
		a.fill(100, 1)
		a.trim(98)
		require.NoError(t, a.Maintain(ctx))
		c.connect()
		f.hold(98, 100)
		for _, n := range f.nodes {
			require.NoError(t, n.stop())
			files := n.export()
			_, got := files.verdicts(Sound, Sound)
			require.Equal(t, Report{Log: "a", Dir: got.Dir, Start: 98, Next: 100, Member: n.name}, got)
			require.Equal(t, []uint64{98, 99}, files.dumped())
			require.NoError(t, CheckDirectory(files.options))
			require.ErrorIs(t, CheckDirectory(Options{Dir: files.options.Dir}), ErrMember)
		}

		files := a.export()
		for _, dir := range []string{files.path("wal"), filepath.Join(files.options.Dir, metaDirName)} {
			snapshots, _ := filepath.Glob(filepath.Join(dir, "snapshot-*"))
			require.Len(t, snapshots, 1)
			require.NoError(t, os.Remove(snapshots[0]))
		}
		files.verdicts(Damaged, Damaged)
	})
}

func TestVerifyNamesTheEndThatIsNotCommitted(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		a.fill(2, 1)
		a.isolate()
		go a.a().(*replica.Replica).AppendTrim(ctx, 2)
		a.refuses(reason.UnknownOutcome, batchAt(2, 1), Conditions{})
		require.NoError(t, a.stop())
		_, got := a.export().verdicts(Sound, Sound)
		require.Equal(t, []uint64{0, 2, 3}, []uint64{got.Start, got.Uncommitted.Offset, got.Next})
	})
}

func TestVerifyAdvisesToReplaceADamagedMember(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		a.fill(100, 1)
		require.NoError(t, a.stop())
		files := a.export()
		require.NoError(t, os.WriteFile(filepath.Join(files.options.Dir, "a-0.1"+divergedSuffix), nil, 0o600))
		files.verdicts(Sound, Sound)

		files.flip(10)
		require.NoError(t, os.WriteFile(filepath.Join(files.options.Dir, damagedName), []byte("a bad block\n"), 0o600))
		onMeta, onA := files.verdicts(Damaged, Damaged)
		require.Contains(t, onMeta.Findings[0].Problem, "a bad block")
		require.Contains(t, onMeta.Findings[0].Advice, "tidemark members replace a")
		require.NotContains(t, onA.Findings[0].Advice, "members replace")
		require.ErrorContains(t, CheckDirectory(files.options), "members replace a")
	})
}

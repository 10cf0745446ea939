package wal

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
)

// checkpoint makes a checkpoint in dir, which must have all appends so far.
func (l *testLog) checkpoint(dir string) view.View {
	l.t.Helper()
	want, err := viewOf(l.Log)
	require.NoError(l.t, err)
	last, err := l.Checkpoint(dir)
	require.NoError(l.t, err)
	require.Equal(l.t, want.Last(), last)
	return want
}

// checkpointAnd makes a checkpoint in a bubble, and calls do when that waits for something.
func (l *testLog) checkpointAnd(do func()) {
	l.t.Helper()
	done := begin(func() error { return second(l.Checkpoint("copy")) })
	do()
	require.NoError(l.t, <-done)
}

// isCheckpoint checks that dir has exactly the log want, and that nothing is to be repaired there.
func (l *testLog) isCheckpoint(dir string, want view.View) {
	l.t.Helper()
	p, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: dir, Full: true, Live: true})
	require.NoError(l.t, err)
	require.NoError(l.t, p.Refusal())
	r := p.Report
	require.Equal(l.t, recovery.TailClean, r.Tail)
	require.True(l.t, r.Closed)
	require.False(l.t, r.FrontDamaged)
	require.Empty(l.t, r.Corruptions)
	require.Empty(l.t, r.Removed)
	require.Zero(l.t, r.Rewritten)
	require.Equal(l.t, []LSN{want.First, want.Last(), want.Last()}, []LSN{r.First, r.Last, r.Durable})
	require.Equal(l.t, want, viewAt(l.t, l.fs, dir, Options{ReadOnly: true}))
}

// viewAt returns the log in dir.
func viewAt(t testing.TB, fsys FS, dir string, o Options) view.View {
	t.Helper()
	o.FS = fsys
	l, err := Open(dir, &o)
	require.NoError(t, err)
	v, err := viewOf(l)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	return v
}

func TestCheckpointIsACopyThatOpensAsALog(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		everywhere(t, Options{Sync: policy, SegmentSize: small}, func(t *testing.T, l *testLog) {
			copied := filepath.Join(filepath.Dir(l.dir), "a copy", "log")
			l.fillSegments(3)
			l.setMeta("term 7")
			l.truncateFront(10)
			l.isCheckpoint(copied, l.checkpoint(copied))
			l.fillSegments(5)
			want := l.checkpoint(copied)
			l.fill(3)
			l.isCheckpoint(copied, want)
			opened := openAt(t, copied, Options{FS: l.fs, SegmentSize: small, Recovery: Paranoid})
			opened.want = l.want
			opened.fill(10).exact(want.First, want.Last()+10)
			require.Equal(t, "term 7", string(opened.Meta()))
			l.exact(want.First, want.Last()+3)
		})
	}
}

// viewOf returns the contents of a log, as its readers see them.
func viewOf(l *Log) (view.View, error) {
	v := view.View{First: l.FirstLSN()}
	if m := l.Meta(); m != nil {
		v = v.WithMeta(string(m))
	}
	for r, err := range l.Records(v.First) {
		if err != nil {
			return v, err
		}
		if want := v.Last() + 1; r.LSN != want {
			return v, fmt.Errorf("record %d, want %d", r.LSN, want)
		}
		v.Records = append(v.Records, string(r.Data))
	}
	if v.Last() != l.LastLSN() {
		return v, fmt.Errorf("records end at %d, LastLSN is %d", v.Last(), l.LastLSN())
	}
	return v, nil
}

// The newer checkpoint may be the only copy of the lost records.
func TestRestoredLogKeepsItsNewerCheckpoint(t *testing.T) {
	for _, more := range []int{5, 500} { // with 5, the restored log has another segment with the name of the newest one
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem, SegmentSize: small}).fill(5)
		l.checkpoint("older")
		l.fill(more)
		l.truncateFront(l.LastLSN())
		want := l.checkpoint("newer")
		l.close()
		restored := openAt(t, "older", Options{FS: mem, SegmentSize: small})
		failsWith(t, second(restored.Checkpoint("newer")), fs.ErrExist, "newer than the log")
		l.isCheckpoint("newer", want)
	}
}

// A copied file ends where the log ended in that segment. After a restore the log may end later in
// it.
func TestCheckpointCompletesAShortSegment(t *testing.T) {
	mem := memfs.NewMem()
	o := Options{FS: withoutLinks(mem), SegmentSize: small}
	l := open(t, o).fill(20)
	l.checkpoint("older")
	l.truncateBack(3)
	l.checkpoint("newer")
	l.close()
	for _, name := range []string{"FRONT", lastSegment(t, mem, "newer")} { // as if it had been interrupted
		require.NoError(t, mem.Remove("newer/"+name))
	}
	restored := openAt(t, "older", o)
	restored.isCheckpoint("newer", restored.checkpoint("newer"))
}

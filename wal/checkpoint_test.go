package wal

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/view"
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

package wal

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	tidemark "github.com/tidemark/tidemark/wal"
)

var ourError = map[error]error{
	nil: nil, original.ErrClosed: ErrClosed, original.ErrCorrupt: ErrCorrupt, original.ErrEmptyLog: ErrEmptyLog,
	original.ErrNotFound: ErrNotFound, original.ErrOutOfOrder: ErrOutOfOrder, original.ErrOutOfRange: ErrOutOfRange,
}

// pair is a log of each implementation. Both get the same calls.
type pair struct {
	t    *testing.T
	rand *rand.Rand
	seen map[error]int
	dir  string
	fs   tidemark.FS

	ours       *Log
	theirs     *original.Log
	ourBatch   Batch
	theirBatch original.Batch
}

func TestRandomStepsHaveTheResultsOfTheOriginal(t *testing.T) {
	seeds, steps, seen := scale.Pick(t, 12, 12, 100, 3000), 400, map[error]int{}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := pair{t: t, rand: rand.New(rand.NewPCG(seed, 0)), seen: seen, dir: t.TempDir(), fs: tidemark.NewMemFS()}
			p.open()
			for range steps {
				p.step()
			}
			require.Equal(t, contentOf(p.theirs), contentOf(p.ours))
			p.call(anyLog.Close)
		})
	}
	require.Len(t, seen, len(ourError)-1, "every result except for ErrCorrupt")
	t.Logf("%d seeds of %d steps; results: %v", seeds, steps, seen)
}

func (p *pair) open() {
	noSync, allowEmpty, size := p.rand.IntN(4) > 0, p.rand.IntN(2) > 0, 1000*p.rand.IntN(10)-1000
	var want, got error
	p.theirs, want = original.Open(p.dir, &original.Options{NoSync: noSync, AllowEmpty: allowEmpty, SegmentSize: size})
	p.ours, got = Open("log", &Options{NoSync: noSync, AllowEmpty: allowEmpty, SegmentSize: size, Log: tidemark.Options{FS: p.fs}})
	if p.same(want, got); got != nil {
		p.open()
	}
}

func (p *pair) step() {
	first, last := must(p.theirs.FirstIndex()), must(p.theirs.LastIndex())
	if p.rand.IntN(25) == 0 { // the step meets closed logs
		p.call(anyLog.Close)
		defer p.open()
		defer p.call(anyLog.Close)
	}
	indexes := []uint64{0, first - 2, first - 1, first, first + 1, (first + last) / 2, last - 1, last, last + 1, last + 2, math.MaxUint64}
	index, data := indexes[p.rand.IntN(len(indexes))], entry(p.rand.Uint64())
	switch p.rand.IntN(10) {
	case 0:
		p.call(func(l anyLog) error { return l.TruncateFront(index) })
	case 1:
		p.call(func(l anyLog) error { return l.TruncateBack(index) })
	case 2:
		p.call(anyLog.Sync)
		p.call(anyLog.ClearCache)
	case 3, 4:
		p.call(func(l anyLog) error { return l.Write(index, data) })
	case 5, 6, 7:
		p.writeBatch(last+1, index)
	default:
		p.call(func(l anyLog) error { return l.Write(last+1, data) })
	}
	ask(p, anyLog.FirstIndex)
	ask(p, anyLog.LastIndex)
	ask(p, anyLog.IsEmpty)
	ask(p, func(l anyLog) ([]byte, error) { return l.Read(index) })
}

func (p *pair) writeBatch(next, wrong uint64) {
	if p.rand.IntN(2) == 0 {
		p.ourBatch.Clear()
		p.theirBatch.Clear()
	}
	for i := range p.rand.Uint64N(6) {
		index, data := next+i, entry(p.rand.Uint64())
		if p.rand.IntN(12) == 0 {
			index = wrong
		}
		p.ourBatch.Write(index, data)
		p.theirBatch.Write(index, data)
		clear(data)
	}
	p.same(p.theirs.WriteBatch(&p.theirBatch), p.ours.WriteBatch(&p.ourBatch))
}

func (p *pair) call(f func(anyLog) error) { p.same(f(p.theirs), f(p.ours)) }

func ask[T any](p *pair, f func(anyLog) (T, error)) {
	want, wantErr := f(p.theirs)
	got, err := f(p.ours)
	p.same(wantErr, err)
	require.Equal(p.t, want, got)
}

func (p *pair) same(want, got error) {
	require.Equal(p.t, fmt.Sprint(want), fmt.Sprint(got))
	require.True(p.t, got == ourError[want], "%v is wrapped", got)
	p.seen[got]++
}

func TestDefaultsAndMethodsAreThoseOfTheOriginal(t *testing.T) {
	theirs, ours := reflect.ValueOf(*original.DefaultOptions), reflect.ValueOf(*DefaultOptions)
	for _, f := range reflect.VisibleFields(theirs.Type()) {
		require.EqualValues(t, theirs.FieldByName(f.Name).Interface(), ours.FieldByName(f.Name).Interface(), f.Name)
	}
	for theirs, ours := range map[any]any{new(original.Log): new(Log), new(original.Batch): new(Batch)} {
		for i := range reflect.TypeOf(theirs).NumMethod() {
			want := reflect.TypeOf(theirs).Method(i)
			got, _ := reflect.TypeOf(ours).MethodByName(want.Name)
			require.Equal(t, fmt.Sprint(want.Type), fmt.Sprint(got.Type), want.Name)
		}
	}
}

func TestPermissionsAreThoseOfTheOriginal(t *testing.T) {
	modes := func(dir string) map[os.FileMode]bool {
		set := map[os.FileMode]bool{}
		for _, path := range append(pathsIn(dir), dir, filepath.Dir(dir)) {
			set[must(os.Stat(path)).Mode()] = true
		}
		if guard, err := os.Stat(filepath.Join(dir, guardDir)); err == nil {
			set[guard.Mode()] = true
		}
		return set
	}
	for _, p := range [][2]os.FileMode{{0, 0}, {0o755, 0o600}, {0o700, 0o644}, {0o777, 0o666}} {
		dir := t.TempDir()
		theirs, ours, imported := dir+"/a/log", dir+"/b/log", dir+"/c/log"
		for _, l := range []anyLog{
			must(original.Open(theirs, &original.Options{DirPerms: p[0], FilePerms: p[1]})),
			open(t, ours, &Options{DirPerms: p[0], FilePerms: p[1]}),
		} {
			write(t, l, 1, 1)
			require.NoError(t, l.Close())
		}
		must(Import(t.Context(), theirs, imported, nil))
		require.Equal(t, modes(theirs), modes(ours))
		require.Equal(t, modes(theirs), modes(imported))
	}
}

func TestImportIntoAnOpenDirectoryStaysPrivate(t *testing.T) {
	old, to := filepath.Join(t.TempDir(), "old"), t.TempDir()
	l := must(original.Open(old, &original.Options{DirPerms: 0o700, FilePerms: 0o644}))
	write(t, l, 1, 1)
	require.NoError(t, l.Close())
	must(Import(t.Context(), old, to, nil))
	for _, path := range pathsIn(to) {
		mode := must(os.Stat(path)).Mode()
		require.True(t, mode == 0o600 || mode.IsDir() || runtime.GOOS == "windows", "%s: %v", path, mode)
	}
}

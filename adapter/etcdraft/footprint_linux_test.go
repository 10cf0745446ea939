package etcdraft_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
)

// usage is what the process has, and how many bytes it has read.
type usage struct{ heap, descriptors, goroutines, read int }

func used() usage {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	u := usage{int(m.HeapAlloc), len(must(os.ReadDir("/proc/self/fd"))), runtime.NumGoroutine(), 0}
	must(fmt.Sscanf(string(must(os.ReadFile("/proc/self/io"))), "rchar: %d", &u.read))
	return u
}

func (u usage) minus(v usage) usage {
	return usage{u.heap - v.heap, u.descriptors - v.descriptors, u.goroutines - v.goroutines, u.read - v.read}
}

func TestFootprintOfIdleGroups(t *testing.T) {
	const each = 300 // entries: so many that each log has its next segment ready
	groups, root, before := scale.Pick(t, 50, 50, 1000, 1000), t.TempDir(), used()
	var appenders []*etcdraft.Appender
	for i := range groups {
		s := must(etcdraft.Open(filepath.Join(root, fmt.Sprint(i)), nil))
		defer s.Close()
		list := entries(1, slices.Repeat([]uint64{1}, each)...)
		for _, e := range list {
			e.Data = make([]byte, 256)
		}
		a := etcdraft.NewAppender(s)
		for part := range slices.Chunk(list, 100) {
			require.NoError(t, a.Append(message("a", update{Entries: part, HardState: hard(1, 1, part[0].GetIndex())})))
			<-a.Done()
			must(a.Responses())
		}
		must(s.Entries(1, each+1, noLimit))
		appenders = append(appenders, a)
	}
	var u usage
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		const others = 5 // of the test and the runtime
		u = used().minus(before)
		assert.LessOrEqual(t, u.heap, groups*(32<<10))
		assert.LessOrEqual(t, u.descriptors, 4*groups+others)
		assert.LessOrEqual(t, u.goroutines, groups+others)
	}, time.Minute, 1100*time.Millisecond)
	t.Logf("%d groups: %d KiB of heap, %d descriptors, %d goroutines", groups, u.heap>>10, u.descriptors, u.goroutines)
	runtime.KeepAlive(appenders)
}

func TestFootprintOfIdleGroupsInASet(t *testing.T) {
	const groups = 2000
	before := used()
	g := openMany(t, t.TempDir(), nil)
	for i := range groups / 100 {
		names, b := make([]string, 100), batch{}
		for j := range names {
			names[j] = fmt.Sprint(i, "/", j)
		}
		require.NoError(t, g.Create(names...))
		for _, name := range names {
			u := etcdraft.NewGroup(voters(1, 2, 3), nil)
			u.Entries = sized(2, 256).Entries
			b[g.of(name)] = u
		}
		require.NoError(t, g.Save(b))
	}
	u := used().minus(before)
	t.Logf("%d groups: %d KiB of heap, %d descriptors, %d goroutines", groups, u.heap>>10, u.descriptors, u.goroutines)
	require.LessOrEqual(t, u.heap, groups*(3<<10))
	require.LessOrEqual(t, u.descriptors, 12)
	require.LessOrEqual(t, u.goroutines, 12)
}

func TestFootprintOfALongLog(t *testing.T) {
	const each = 10_000 // entries of a term
	terms, path := scale.Pick[uint64](t, 10, 50, 1000, 1000), t.TempDir()
	o := &etcdraft.Options{Log: wal.Options{SegmentSize: scale.Pick[int64](t, 1<<19, 1<<20, 0, 0)}}
	s := must(etcdraft.Open(path, o))
	for i := range terms {
		require.NoError(t, s.Save(update{Entries: entries(i*each+1, slices.Repeat([]uint64{i + 1}, each)...)}))
	}
	written := int(s.Log().Stats().Bytes)
	require.NoError(t, s.Close())

	before, began := used(), time.Now()
	s = must(etcdraft.Open(path, o))
	defer s.Close()
	took, u := time.Since(began), used().minus(before)
	t.Logf("%d entries, %d MiB: Open takes %v, reads %d KiB and keeps %d KiB",
		terms*each, written>>20, took, u.read>>10, u.heap>>10)
	require.Less(t, u.read, written/4)
	require.Less(t, u.heap, 1<<20)
	for i := range terms {
		require.Equal(t, i+1, must(s.Term(i*each+1)))
	}
}

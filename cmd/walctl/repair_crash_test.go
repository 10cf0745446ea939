package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/damage"
	"github.com/tidemark/tidemark/internal/testkit/refdecoder"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// TestCrashDuringARepairLosesNothing cuts the power after each call of "walctl repair". The log has
// every record that it had before the repair, and a second repair makes of it what the first one
// would have made.
func TestCrashDuringARepairLosesNothing(t *testing.T) {
	images := 0
	inStillTime(t, func(t *testing.T) {
		sound := crashedLog(t, 160, 40)
		for i, k := range damage.Kinds {
			l := sound.Clone()
			if k.Do(l); len(l.Denied) > 0 || scale.Of(t) == scale.Quick && i%8 != 0 {
				continue
			}
			mem, err := l.Write(dir)
			require.NoError(t, err)
			before, after := l.Salvage(), repaired(t, mem.Clone())
			for i, state := range statesOf(memfs.NewCrashFrom(mem, 512), func(fsys vfs.FS) { walctl(fsys, "", "repair", dir) }) {
				state.Each(scale.Pick(t, 2, 4, 50, 500), uint64(i), func(picks []int) bool {
					images++
					image := state.Image(picks)
					now, err := damage.Read(image, dir)
					require.NoError(t, err)
					where := fmt.Sprintf("%s, call %d:\n%s", k.Name, i, state.Describe(picks))
					require.Subset(t, listed(now.Salvage()), listed(before), where)
					pass() // the time is in the name of a file
					require.Equal(t, after, repaired(t, image), where)
					return true
				})
			}
		}
	})
	t.Logf("%d images", images)
}

// statesOf returns what a power loss can leave after each call of do that changes something.
func statesOf(disk *memfs.Crash, do func(vfs.FS)) (states []*memfs.State) {
	var mu sync.Mutex // the log seals segments in the background
	do(vfs.Wrap(disk, func(c vfs.Call, fn func(int) (int, error)) (int, error) {
		n, err := fn(int(c.Size))
		if c.Op.Mutates() {
			mu.Lock()
			defer mu.Unlock()
			states = append(states, disk.State())
		}
		return n, err
	}))
	return states
}

// repaired repairs the log and returns its files, without those that only repair uses.
func repaired(t *testing.T, fsys vfs.FS) map[string][]byte {
	r := walctl(fsys, "", "repair", dir)
	require.NotEqual(t, exitError, r.exit, r.errors)
	l, err := damage.Read(fsys, dir)
	require.NoError(t, err)
	for name := range l.Files {
		if strings.HasPrefix(name, ".") || name == "LOCK" {
			delete(l.Files, name)
		}
	}
	return l.Files
}

// listed returns the LSN and the data of each record.
func listed(records []refdecoder.Record) (list []string) {
	for _, r := range slices.DeleteFunc(slices.Clone(records), func(r refdecoder.Record) bool { return r.Meta }) {
		list = append(list, fmt.Sprintf("%d %s", r.LSN, r.Data))
	}
	return list
}

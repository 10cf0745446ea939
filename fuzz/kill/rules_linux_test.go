package main

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// This file compares the rules of the simulated disk with a kernel. history_linux_test.go makes the calls.

var firstSeed = flag.Uint64("firstseed", 1, "of the histories that are compared with the kernel")

// block is the size of a block of the real file systems, and of a unit of the simulation, in bytes.
// Smaller units allow all that these do.
const block = 4096

// comparisons has the file systems, with the rules that must hold for each.
var comparisons = []struct {
	fileSystem
	ordered   bool // the rules are those of waltest.Ext4, and files are synced with fsync instead of fdatasync
	histories uint64
}{
	{fileSystem{"ext4", "mkfs.ext4 -q -F -b 4096", "", ext4Size, true}, true, 300},
	{fileSystem{"ext4-fdatasync", "mkfs.ext4 -q -F -b 4096", "", ext4Size, true}, false, 100},
	{fileSystem{"xfs", "mkfs.xfs -q -f", "", xfsSize, true}, false, 100},
	{fileSystem{"btrfs", "mkfs.btrfs -q -f -s 4096", "", btrfsSize, true}, false, 100},
}

func TestSimulationAllowsWhatTheKernelLeaves(t *testing.T) {
	needMounts(t)
	for _, c := range comparisons {
		t.Run(c.name, func(t *testing.T) {
			d := newDisk(t, c.fileSystem)
			seen := map[string]int{}
			for i := range c.histories {
				seed := *firstSeed + i
				h := newHistory(t, filepath.Join(d.dir, "history"), c.ordered, seed)
				h.play()
				d.cutNow()
				left, state := readTree(t, h.dir), h.simulated.State()
				picks := explain(state, left)
				if picks == nil {
					t.Fatalf("-firstseed %d: the rules forbid what the kernel has left.\ncalls:\n%s\nleft:\n%v\nwithout a crash:\n%v",
						seed, strings.Join(h.calls, "\n"), left, treeOf(state, state.Newest()))
				}
				for _, loss := range losses(state, picks) {
					seen[loss]++
				}
				require.NoError(t, os.RemoveAll(h.dir))
			}
			t.Logf("%d histories; with a loss of each kind: %v", c.histories, seen)
			require.Positive(t, seen[lostName], "the cuts took no name")
			require.Positive(t, seen[lostBytes], "the cuts took no content")
			if c.kind() != "btrfs" { // which stores the size of the last call, and leaves holes
				require.Positive(t, seen[endsWithin], "no file ended within a call")
			}
		})
	}
}

// The judge of the comparison needs no kernel.
func TestExplainAcceptsOnlyWhatTheRulesAllow(t *testing.T) {
	for seed := range uint64(5) {
		h := newHistory(t, "", seed%2 == 0, seed)
		h.play()
		state := h.simulated.State()
		state.Each(10, seed, func(picks []int) bool {
			left := treeOf(state, picks)
			require.NotNil(t, explain(state, left), "%v", left)
			for name, data := range left {
				require.Nil(t, explain(state, left.with(name+"x", data)), "another name")
				require.Nil(t, explain(state, left.with(name, make([]byte, 1<<17))), "another size")
				if len(data) > 0 {
					require.Nil(t, explain(state, left.with(name, bytes.Repeat([]byte{0xff}, len(data)))), "other bytes")
				}
				break
			}
			return true
		})
	}
}

// tree has the content of each file by its path. The path of a directory ends with a slash.
type tree map[string][]byte

func treeOf(state *memfs.State, picks []int) tree {
	dump := state.Image(picks).Dump()
	all := tree(dump.Files)
	for name, first := range dump.Links {
		all[name] = all[first]
	}
	for _, dir := range dump.Dirs {
		all[dir+"/"] = nil
	}
	return all
}

func readTree(t *testing.T, dir string) tree {
	all, root := tree{}, os.DirFS(dir)
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil, name == ".":
		case entry.IsDir():
			all[name+"/"] = nil
		default:
			all[name], err = fs.ReadFile(root, name)
		}
		return err
	}))
	return all
}

func (tr tree) names() []string { return slices.Sorted(maps.Keys(tr)) }

func (tr tree) with(name string, data []byte) tree {
	changed := maps.Clone(tr)
	changed[name] = data
	return changed
}

// String has a line for each name. The content is in runs of equal bytes: 3x100 is 100 bytes of call 3.
func (tr tree) String() string {
	var b strings.Builder
	for _, name := range tr.names() {
		fmt.Fprintf(&b, "%s %d:", name, len(tr[name]))
		for data := tr[name]; len(data) > 0; {
			run := 1
			for run < len(data) && data[run] == data[0] {
				run++
			}
			fmt.Fprintf(&b, " %dx%d", data[0], run)
			data = data[run:]
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// distance counts the differences between two trees with the same names. One wrong size outweighs all blocks.
func (tr tree) distance(other tree) (n int) {
	for name, a := range tr {
		b := other[name]
		if len(a) != len(b) {
			n += 1 << 20
			continue
		}
		for off := 0; off < len(a); off += block {
			end := min(off+block, len(a))
			if !bytes.Equal(a[off:end], b[off:end]) {
				n++
			}
		}
	}
	return n
}

// explain returns picks that leave exactly this tree, or nil if there are none. It tries each subset
// of the changes of names.
func explain(state *memfs.State, left tree) []int {
	entries := choicesOf(state, "entry")
	for lost := range 1 << len(entries) {
		picks := state.Newest()
		for bit, i := range entries {
			picks[i] = 1 - lost>>bit&1
		}
		if slices.Equal(treeOf(state, picks).names(), left.names()) && fitFiles(state, picks, left) {
			return picks
		}
	}
	return nil
}

// fitFiles sets the picks for sizes and blocks, and reports whether they then leave this tree. These
// choices are independent, so the best pick of each is the best for all.
func fitFiles(state *memfs.State, picks []int, left tree) bool {
	choices := state.Choices()
	least := treeOf(state, picks).distance(left)
	for _, i := range append(choicesOf(state, "size"), choicesOf(state, "block")...) {
		best := picks[i]
		for pick := 0; pick < choices[i].N && least > 0; pick++ {
			picks[i] = pick
			if distance := treeOf(state, picks).distance(left); distance < least {
				best, least = pick, distance
			}
		}
		picks[i] = best
	}
	return least == 0
}

func choicesOf(state *memfs.State, what string) (indexes []int) {
	for i, c := range state.Choices() {
		if c.What == what {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// The kinds of loss.
const (
	lostName   = "a name"
	lostBytes  = "content"
	endsWithin = "the end of a call"
)

// losses returns the kinds of loss in an image, each once.
func losses(state *memfs.State, picks []int) (kinds []string) {
	for _, p := range state.Parts() {
		_, within := state.EndsWithin(p, picks)
		switch {
		case within:
			kinds = append(kinds, endsWithin)
		case !p.Differs(picks, state.Newest()):
		case p.Op == vfs.WriteAt:
			kinds = append(kinds, lostBytes)
		default:
			kinds = append(kinds, lostName)
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

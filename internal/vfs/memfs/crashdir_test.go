package memfs_test

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// mover moves one file between directories, which it also makes, renames and removes. No name is
// used twice.
type mover struct {
	*rand.Rand
	names int
	dirs  []string // in the root and below it
	file  string
}

func (m *mover) name(dir string) string {
	m.names++
	return path.Join(dir, fmt.Sprint("n", m.names))
}

// step returns a line of a script, or "" if there is nothing to do.
func (m *mover) step() string {
	dir := m.dirs[m.IntN(len(m.dirs))]
	switch m.IntN(8) {
	case 0, 1:
		m.dirs = append(m.dirs, m.name(dir))
		return "mkdir " + m.dirs[len(m.dirs)-1]
	case 2:
		return "syncdir " + dir
	case 3:
		if dir == "." {
			return ""
		}
		to := m.name(path.Dir(dir))
		moved := func(name string) string {
			if name == dir || strings.HasPrefix(name, dir+"/") {
				return to + name[len(dir):]
			}
			return name
		}
		for i := range m.dirs {
			m.dirs[i] = moved(m.dirs[i])
		}
		m.file = moved(m.file)
		return "rename " + dir + " " + to
	case 4, 5:
		full := func(name string) bool { return name != "." && path.Dir(name) == dir }
		if dir == "." || full(m.file) || slices.ContainsFunc(m.dirs, full) {
			return ""
		}
		m.dirs = slices.DeleteFunc(m.dirs, func(name string) bool { return name == dir })
		return "remove " + dir
	}
	from := m.file
	m.file = m.name(dir)
	return "rename " + from + " " + m.file
}

// A file that is durable and only renamed is somewhere after every crash. After a SyncDir of the
// directory that has it, it is there alone.
func TestMovedFileIsNeverLost(t *testing.T) {
	images, twice := 0, 0
	seeds := scale.Pick(t, 20, 100, 100, 100)
	for seed := range uint64(seeds) {
		m := &mover{Rand: rand.New(rand.NewPCG(seed, 0)), dirs: []string{"."}, file: "f"}
		c := memfs.NewCrash(4)
		play(t, c, "create f", "syncdir .")
		var script []string
		for range 25 {
			line := m.step()
			if line == "" {
				continue
			}
			script = append(script, line)
			play(t, c, line)
			s := c.State()
			s.Each(30, seed, func(picks []int) bool {
				images++
				n := strings.Count(show(t, s.Image(picks), "."), "=")
				if n > 1 && line != "syncdir "+path.Dir(m.file) {
					twice++
					n = 1
				}
				if n != 1 {
					t.Fatalf("the file is in %d places after\n%s\n%s", n, strings.Join(script, "\n"), s.Describe(picks))
				}
				return true
			})
		}
	}
	t.Logf("%d images, the file has two names in %d", images, twice)
	require.Greater(t, images, 200*seeds)
}

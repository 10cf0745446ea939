package memfs

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
)

// State is everything that a crash at one moment may leave. It is a list of independent choices.
// Picks describe one outcome, with a number for each choice: 0 is the durable version, and later
// versions have higher numbers. A State does not change. Its methods may be called concurrently.
type State struct {
	unit  int64
	roots map[string]*entries
	dirs  map[*entries]entries // copies
	files map[*inode]*snapshot
	stale []byte // the source of garbage; see Crash

	once    sync.Once
	choices []choice
	byFile  map[*inode][]int   // indexes of the choices for a file
	byDir   map[*entries][]int // for each change of a directory its choice; -1: it is durable

	hasher hasher
}

// Choice is one part of the file system that a crash may leave in several versions.
type Choice struct {
	What    string // "entry", "size" or "block"
	Op      vfs.Op // of an entry: the call that changed it; pick 1 keeps the change
	Name    string // path of the entry or of the file
	N       int    // the picks are 0 to N-1
	Off     int64  // of a block: its offset in the file
	Garbage bool   // pick N-1 is garbage
}

// newest returns the pick for the version that a program would read without a crash.
func (ch *Choice) newest() int {
	if ch.Garbage {
		return ch.N - 2
	}
	return ch.N - 1
}

// choice is a Choice and its versions.
type choice struct {
	Choice
	seq    uint64
	change change     // of an entry
	needs  []int      // other choices that must have pick 1, or this one counts as 0
	sizes  []fileSize // of a size
	unit   unitState  // of a block
}

// init makes the choices, in the order of their first changes.
func (s *State) init() {
	s.once.Do(func() {
		about := map[uint64]*inode{} // the file, by seq
		for of, e := range s.dirs {
			for _, ch := range e.changes {
				if _, both := s.dirs[ch.target]; ch.kept || of != ch.target && both {
					continue // the target has the choice too
				}
				name := filepath.Join(e.path, cmp.Or(ch.to, ch.from))
				c := Choice{What: "entry", Op: ch.op, Name: name, N: 2}
				s.choices = append(s.choices, choice{Choice: c, seq: ch.seq, change: ch})
			}
		}
		for ino, f := range s.files {
			if len(f.sizes) > 1 {
				c := Choice{What: "size", Name: f.name, N: len(f.sizes)}
				s.choices = append(s.choices, choice{Choice: c, seq: f.sizeSeq, sizes: f.sizes})
				about[f.sizeSeq] = ino
			}
			for _, u := range f.units {
				c := Choice{What: "block", Name: f.name, N: u.picks(), Off: u.n * s.unit, Garbage: u.fresh}
				s.choices = append(s.choices, choice{Choice: c, seq: u.seq, unit: u})
				about[u.seq] = ino
			}
		}
		slices.SortFunc(s.choices, func(a, b choice) int { return cmp.Compare(a.seq, b.seq) })
		s.byFile = map[*inode][]int{}
		entry := map[uint64]int{} // the choice, by seq
		for i, c := range s.choices {
			if ino := about[c.seq]; ino != nil {
				s.byFile[ino] = append(s.byFile[ino], i)
			} else {
				entry[c.seq] = i
			}
		}
		s.initNames(entry)
	})
}

// initNames sets the fields about names. entry has the choices for them, by seq.
func (s *State) initNames(entry map[uint64]int) {
	s.byDir = map[*entries][]int{}
	for e, now := range s.dirs {
		for _, ch := range now.changes {
			i, ok := entry[ch.seq]
			if !ok {
				i = -1
			}
			s.byDir[e] = append(s.byDir[e], i)
		}
	}
	for i := range s.choices {
		for _, seq := range s.choices[i].change.needs {
			if need, ok := entry[seq]; ok {
				s.choices[i].needs = append(s.choices[i].needs, need)
			}
		}
	}
}

// keeps reports whether a crash with these picks keeps the change of choice i.
func (s *State) keeps(i int, picks []int) bool {
	if i < 0 {
		return true
	}
	for _, need := range s.choices[i].needs {
		if picks[need] == 0 {
			return false
		}
	}
	return picks[i] == 1
}

// Choices returns all choices, in the order of their first changes. The caller owns the slice.
func (s *State) Choices() []Choice {
	s.init()
	list := make([]Choice, len(s.choices))
	for i, c := range s.choices {
		list[i] = c.Choice
	}
	return list
}

// Oldest returns the picks that leave only durable versions.
func (s *State) Oldest() []int {
	s.init()
	return make([]int, len(s.choices))
}

// Newest returns the picks that lose nothing, as if only the process had ended.
func (s *State) Newest() []int {
	picks := s.Oldest()
	for i := range picks {
		picks[i] = s.choices[i].newest()
	}
	return picks
}

// Describe returns picks as lines of text, one for each choice.
func (s *State) Describe(picks []int) string {
	s.init()
	s.check(picks)
	var b strings.Builder
	for i, c := range s.choices {
		fmt.Fprintf(&b, "%d/%d %s %s", picks[i], c.N, c.What, c.Name)
		switch {
		case c.What == "entry" && c.change.op == vfs.Rename:
			from := c.change.from
			if c.change.source != c.change.target {
				from = filepath.Join(s.dirs[c.change.source].path, from)
			}
			fmt.Fprintf(&b, " %v from %s", c.Op, from)
		case c.What == "entry":
			fmt.Fprintf(&b, " %v", c.Op)
		case c.What == "size":
			fmt.Fprintf(&b, " %d", c.sizes[picks[i]].bytes)
		case c.Garbage && picks[i] == c.N-1:
			fmt.Fprintf(&b, " at %d garbage", c.Off)
		default:
			fmt.Fprintf(&b, " at %d", c.Off)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (s *State) check(picks []int) {
	if len(picks) != len(s.choices) {
		panic(fmt.Sprintf("vfs: %d picks for %d choices", len(picks), len(s.choices)))
	}
}

// Image returns the file system after a crash with these picks. The caller owns it.
func (s *State) Image(picks []int) *Mem {
	s.init()
	s.check(picks)
	im := image{State: s, picks: picks, mem: NewMem(), copies: map[*inode]*inode{}}
	for path, e := range s.roots {
		im.dir(path, e)
	}
	return im.mem
}

// image builds a Mem.
type image struct {
	*State
	picks  []int
	mem    *Mem
	copies map[*inode]*inode
}

// dir adds a directory and everything below it.
func (im *image) dir(path string, e *entries) {
	d := memDir{}
	im.mem.dirs[path] = d
	for name, n := range im.namesLeft(e, im.picks) {
		if n.dir != nil {
			d[name] = nil
			im.dir(filepath.Join(path, name), n.dir)
			continue
		}
		ino := n.file
		if im.copies[ino] == nil {
			im.copies[ino] = im.file(ino)
		}
		im.copies[ino].links++
		d[name] = im.copies[ino]
	}
}

// file returns a file after the crash.
func (im *image) file(of *inode) *inode {
	ino := &inode{disk: &im.mem.disk, id: of.id}
	if len(im.byFile[of]) == 0 {
		ino.data, ino.sum = im.files[of].content()
		ino.shared, ino.summed = true, true
	} else {
		base, _ := im.files[of].content()
		ino.data = im.fileLeft(of, im.picks, make([]byte, 0, len(base)))
	}
	ino.blocks.held = int64(len(ino.data))
	im.mem.disk.used += ino.blocks.held
	return ino
}

// fill sets the block to the version of that pick.
func (c *choice) fill(block []byte, pick int, stale []byte) {
	c.unit.fill(block, c.Off, pick, stale)
}

// fill sets the block at off to the version of that pick.
func (u *unitState) fill(block []byte, off int64, pick int, stale []byte) {
	if pick < len(u.versions) {
		n := copy(block, u.versions[pick])
		clear(block[n:])
		return
	}
	if off < int64(len(stale)) {
		old := stale[off:min(off+int64(len(block)), int64(len(stale)))]
		if !equal(old, nil) {
			clear(block[copy(block, old):])
			return
		}
	}
	x := mix(uint64(off)^hashKey0, hashKey1)
	for len(block) > 0 {
		x = mix(x^hashKey2, hashKey3) + hashKey
		var word [8]byte
		binary.LittleEndian.PutUint64(word[:], x|1)
		block = block[copy(block, word[:]):]
	}
}

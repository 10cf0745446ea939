package memfs

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file has the names of a [Crash].

// entries is a directory: the history of the names in it. It keeps its identity when it is renamed,
// and also when it is removed, since a crash may bring it back.
type entries struct {
	path    string   // the present path, or the last one
	durable names    // as of the last SyncDir; replaced, never changed
	changes []change // since then, in order; appended to or replaced
}

// names maps base names to files and directories.
type names map[string]node

// node is a file or a directory. The other pointer is nil.
type node struct {
	file *inode
	dir  *entries
}

// change is a change of the names in a directory, or in two. All names are base names.
type change struct {
	seq    uint64
	op     vfs.Op
	from   string   // the name that goes away, if any
	to     string   // the name that comes, if any
	node   node     // of the name to, or the directory that was removed
	source *entries // has the name from
	target *entries // has the name to; another one only if a file was renamed into it

	// needs are the earlier changes without which a crash does not keep this one. It includes
	// those that they need.
	needs []uint64

	kept bool // it is durable, although an earlier one in the directory may not be
}

// apply changes d, the names in the directory e.
func (ch *change) apply(e *entries, d names) {
	if ch.from != "" && e == ch.source {
		delete(d, ch.from)
	}
	if ch.to == "" || e != ch.target {
		return
	}
	if ch.node.dir != nil {
		// A directory has one name, also if the crash lost the change that gave it the name
		// from.
		maps.DeleteFunc(d, func(_ string, n node) bool { return n.dir == ch.node.dir })
	}
	d[ch.to] = ch.node
}

// note adds a change to the directory that holds the cleaned path.
func (c *Crash) note(path string, ch change) {
	e := c.entries(filepath.Dir(path))
	c.noteIn(e, e, ch)
}

// noteIn adds a change to the directories that lose and get a name.
func (c *Crash) noteIn(source, target *entries, ch change) {
	if c.ordered {
		ch.needs = c.pendingNames()
	}
	c.seq++
	ch.seq, ch.source, ch.target = c.seq, source, target
	source.changes = append(source.changes, ch)
	if target != source {
		target.changes = append(target.changes, ch)
	}
}

// keep makes changes, and those that they need, durable in all directories. On ext4 and XFS a
// rename is one transaction, and a sync of one directory writes it for both.
func (c *Crash) keep(changes []change) {
	keep := map[uint64]bool{}
	for _, ch := range changes {
		if ch.source != ch.target || c.ordered {
			keep[ch.seq] = true
		}
		for _, seq := range ch.needs {
			keep[seq] = true
		}
	}
	if len(keep) == 0 {
		return
	}
	dirs, _ := c.survivors()
	for e := range dirs {
		e.changes = slices.Clone(e.changes) // states use the old slice
		for i := range e.changes {
			e.changes[i].kept = e.changes[i].kept || keep[e.changes[i].seq]
		}
	}
}

// left returns the changes that moved something out of the directory, and that are not durable.
func (e *entries) left() (seqs []uint64) {
	for _, ch := range e.changes {
		if e == ch.source && (e != ch.target || ch.op == vfs.Remove && ch.node.dir != nil) {
			seqs = ch.and(seqs)
		}
	}
	return seqs
}

// and appends the change, and those that it needs, unless it is durable. It appends none twice.
func (ch *change) and(seqs []uint64) []uint64 {
	if ch.kept {
		return seqs
	}
	for _, seq := range append(slices.Clip(ch.needs), ch.seq) {
		if !slices.Contains(seqs, seq) {
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

// gave appends the changes that gave n its names in the directory, and that are not durable.
func (e *entries) gave(seqs []uint64, n node) []uint64 {
	for _, ch := range e.changes {
		if ch.to != "" && ch.target == e && ch.node == n {
			seqs = ch.and(seqs)
		}
	}
	return seqs
}

// entries returns an existing directory, whose path is cleaned.
func (c *Crash) entries(path string) *entries {
	if c.home != nil && path == c.home.path {
		return c.home.dir
	}
	e := c.dirs[path]
	if e == nil { // a root
		e = &entries{path: path, durable: names{}}
		c.dirs[path] = e
	}
	return e
}

func (c *Crash) rename(from, to string, rename func(from, to string) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	from, to = filepath.Clean(from), filepath.Clean(to)
	if c.isDir(from) {
		return c.renameDir(from, to, rename)
	}
	ino, old := c.find(from), c.find(to)
	freed := c.content(old)
	if err := rename(from, to); err != nil {
		return err
	}
	if ino == old {
		return nil // two names of one file stay as they are
	}
	c.free(old, freed)
	c.files[ino].name = to
	c.files[ino].snap = nil
	ch := change{op: vfs.Rename, from: filepath.Base(from), to: filepath.Base(to), node: node{file: ino}}
	source, target := c.entries(filepath.Dir(from)), c.entries(filepath.Dir(to))
	if source != target {
		ch.needs = source.gave(nil, ch.node) // or the file could keep a name before from
		for path := target.path; !isRoot(path); path = filepath.Dir(path) {
			ch.needs = c.dirs[filepath.Dir(path)].gave(ch.needs, node{dir: c.dirs[path]})
		}
	}
	c.noteIn(source, target, ch)
	return nil
}

// renameDir is rename for a directory. Requires mu.
func (c *Crash) renameDir(from, to string, rename func(from, to string) error) error {
	if dir := filepath.Dir(to); dir != filepath.Dir(from) && c.isDir(dir) {
		return vfs.LinkError("rename", from, to, errors.ErrUnsupported)
	}
	e := c.entries(from)
	if err := rename(from, to); err != nil {
		return err
	}
	move(c.dirs, from, to)
	for path, e := range c.dirs {
		e.path = path
	}
	for _, h := range c.files {
		h.name, h.snap = vfs.MovedPath(h.name, from, to), nil
	}
	c.note(to, change{op: vfs.Rename, from: filepath.Base(from), to: filepath.Base(to), node: node{dir: e}})
	return nil
}

// survivors returns the directories and files that exist, or may exist after a crash.
func (c *Crash) survivors() (dirs map[*entries]bool, files map[*inode]bool) {
	dirs, files = map[*entries]bool{}, map[*inode]bool{}
	var add func(e *entries)
	addNode := func(n node) {
		if n.dir != nil {
			add(n.dir)
		} else if n.file != nil {
			files[n.file] = true
		}
	}
	add = func(e *entries) {
		if dirs[e] {
			return
		}
		dirs[e] = true
		for _, n := range e.durable {
			addNode(n)
		}
		for _, ch := range e.changes {
			addNode(ch.node)
		}
	}
	for path, e := range c.dirs {
		if isRoot(path) {
			add(e)
		}
	}
	return dirs, files
}

package memfs

// OrderNames makes c treat names as a file system with one journal does. A crash keeps a change of
// a name only with all earlier ones, in any directory. The Sync of a file makes its names durable.
// Call OrderNames before c is used. waltest.Ext4 gives the sources of these rules.
func (c *Crash) OrderNames() { c.ordered = true }

// pendingNames returns the changes of names that are not durable. Requires mu.
func (c *Crash) pendingNames() (seqs []uint64) {
	dirs, _ := c.survivors()
	for e := range dirs {
		for _, ch := range e.changes {
			if !ch.kept {
				seqs = append(seqs, ch.seq)
			}
		}
	}
	return seqs
}

// keepNamesOf makes the names of a synced file durable, if names are ordered. Requires mu.
func (c *Crash) keepNamesOf(ino *inode) {
	if !c.ordered {
		return
	}
	var named []change
	for _, e := range c.dirs {
		for _, ch := range e.changes {
			if !ch.kept && ch.node.file == ino {
				named = append(named, ch)
			}
		}
	}
	c.keep(named)
}

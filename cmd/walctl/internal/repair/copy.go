package repair

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// copier repairs a log from a copy of it. It goes through the segments of the log, and a [pair] repairs each.
//
// The bytes of a group never change, and each checksum contains the salt and the offset. So a group
// that verifies in the copy with the log's salt is the log's own. Only the log says which segments
// it has, and where they end. The copy may be older than a truncation.
type copier struct {
	target *target
	source logdir.Dir // it is only read; its file system is that of the target, without the lock

	// Of the last pass.
	left  []Left
	taken map[string]bool // paths of the files that got bytes of the copy
}

// checkCopy refuses a source that is no copy of the log.
func checkCopy(log, source logdir.Dir) error {
	c, err := source.Survey()
	if err != nil {
		return fmt.Errorf("repair: -from: %w", err)
	}
	dir, dirErr := source.FS.Abs(log.Path)
	if from, err := source.FS.Abs(source.Path); err != nil || dirErr != nil || from == dir {
		return cmp.Or(err, dirErr, fmt.Errorf("repair: -from: want two directories, got %s twice", log.Path))
	}
	if front, _, err := log.ReadFront(); err == nil && c.FrontErr == nil && c.Front.Log != front.Log {
		return fmt.Errorf("repair: -from: %s is a copy of another log: its id is %s, want %s", source.Path, c.Front.Log, front.Log)
	}
	return nil
}

// repair makes one pass, from the newest segment to the oldest. A repaired opening names the segment before it.
func (c *copier) repair(ctx context.Context) error {
	c.left = nil
	c.taken = map[string]bool{}
	others, err := recovery.FindRepairs(c.target.config(), 0)
	if err != nil || len(others) > 0 && isRename(others[0]) {
		return err // a file with a wrong name looks damaged, so the renames come first
	}
	s, err := c.target.Survey()
	if err != nil {
		return err
	}
	if s.FrontErr != nil {
		c.left = []Left{{Path: filepath.Join(c.target.Path, segment.FrontName),
			Why: "only this file says which records were dropped, so repair takes nothing from the copy"}}
		return nil
	}
	ids := []uint64{s.Front.Newest} // its file may be missing
	for _, h := range s.Segments {
		ids = append(ids, h.ID)
	}
	isNewest := true
	lineage.Walk(s.Front, slices.Values(ids), func(link lineage.Link) *segment.Pin {
		p := &pair{ctx: ctx, target: c.target, front: s.Front, link: link, isNewest: isNewest}
		err = p.repair(c.source)
		if err != nil {
			return &segment.Pin{} // ends the walk
		}
		c.taken[p.log.Path] = p.hasTaken
		if p.left != nil {
			c.left = append(c.left, *p.left)
		}
		isNewest = isNewest && p.isUnused
		if p.log.First.Base == 0 {
			return nil
		}
		return &p.log.First.Prev
	})
	if err != nil {
		return fmt.Errorf("repair: -from: %w", err)
	}
	return nil
}

// rulesOut reports whether r must be left out. In a dry run, the copy would have repaired the file. And a write
// to a hard link would change the copy: rulesOut notes that this damage is left.
func (c *copier) rulesOut(r recovery.Repair) bool {
	if c.target.dryRun && c.taken[r.Path] && !c.target.drafts.Has(r.Path) {
		return true
	}
	if filepath.Ext(r.Path) != segment.Ext || isRename(r) || c.target.drafts.Has(r.Path) {
		return false
	}
	log := openPairFile(c.source.FS, r.Path)
	defer log.close()
	twin := openPairFile(c.source.FS, filepath.Join(c.source.Path, filepath.Base(r.Path)))
	defer twin.close()
	err := log.refuseLink(twin)
	if err != nil && !slices.ContainsFunc(c.left, func(l Left) bool { return l.Path == r.Path }) {
		c.left = append(c.left, Left{Path: r.Path, Offset: r.Offset, Why: err.Error()})
	}
	return err != nil
}

func isRename(r recovery.Repair) bool { return strings.HasPrefix(r.Action, "rename") }

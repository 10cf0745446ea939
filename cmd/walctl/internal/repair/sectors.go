package repair

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file replaces the files that have bad sectors. The repairs before it have changed their drafts.

// replaceFiles replaces the files whose drafts lack nothing. It notes what the others lack.
func (t *target) replaceFiles(ctx context.Context, log content.Log, from string) error {
	if err := t.replaceSnapshots(from); err != nil || len(t.drafts.Paths()) == 0 {
		return err
	}
	cost, err := t.drafts.Finish(ctx, t.dryRun)
	if err != nil {
		return err
	}
	_, _, frontErr := t.ReadFront() // without it, nothing says which records the log should have
	lacks := false
	for _, path := range t.drafts.Paths() {
		if cost.IsIn(path) || frontErr != nil {
			lacks = true
		} else if err := t.replace(path); err != nil {
			return err
		}
	}
	if !lacks {
		return nil
	}
	log.FS = t.drafts.FS
	t.sectors, err = verify.FindUnreadable(ctx, log, t.drafts, cost, t.dryRun)
	if err == nil && t.dryRun && t.sectors.IsHarmless() {
		return t.replaceAll()
	}
	return err
}

// dropHarmless gets rid of bad sectors that hide nothing which the owner needs.
func (r *repairer) dropHarmless(t *target) error {
	if !t.sectors.NeedsSegment() {
		return t.replaceAll()
	}
	var changes []Change
	for _, path := range t.drafts.Paths() {
		changes = append(changes, t.changesOf(path)...)
	}
	aside, err := r.stage.Replace(stage.Plan{Leaves: stage.IsOfLog, Build: func(w *stage.Workshop) error {
		if err := r.edit(t, t.sectors.Kind, &verify.Choice{Step: verify.Gaps}, w); err != nil {
			return err
		}
		return t.keepBadFiles(w)
	}})
	if err == nil {
		err = t.report(changes...)
	}
	if err != nil {
		return fmt.Errorf("repair: %w", err)
	}
	return r.opts.OnKept(Kept{Aside: aside})
}

func (t *target) replaceAll() error {
	for _, path := range t.drafts.Paths() {
		if err := t.replace(path); err != nil {
			return err
		}
	}
	return nil
}

// keepBadFiles gives the files with bad sectors a name in the new log. So they outlast the directory of the old files.
func (t *target) keepBadFiles(w *stage.Workshop) error {
	for _, path := range t.drafts.Paths() {
		err := t.FS.Link(path, filepath.Join(w.Path, filepath.Base(t.drafts.KeptPath(path))))
		if vfs.IsNoSpace(err) { // any other error: there are no hard links
			return err
		}
	}
	return nil
}

// replaceSnapshots replaces the snapshot files that verify with the bytes of the copy in from. A part of one is of no
// use, so the others stay, and verify names those that the node needs.
func (t *target) replaceSnapshots(from string) error {
	for _, path := range t.drafts.Paths() {
		if !draft.IsSnapshot(path) {
			continue
		}
		name := filepath.Base(path)
		if from != "" {
			_ = t.drafts.Fill(path, filepath.Join(from, name)) // the checksum decides
		}
		file := content.OpenSnapshot(t.config(), name)
		err := file.Verify(io.Discard)
		file.Close()
		if err != nil {
			t.drafts.Discard(path)
		} else if err := t.replace(path); err != nil {
			return err
		}
	}
	return nil
}

// replace puts the draft of a file in its place, and announces the repairs that it has.
func (t *target) replace(path string) error {
	changes := t.changesOf(path)
	if !t.dryRun {
		if err := t.drafts.Replace(path); err != nil {
			return fmt.Errorf("repair: %w", err)
		}
	}
	return t.report(changes...)
}

// changesOf returns the repairs that a draft has, and last the one that replaces its file.
func (t *target) changesOf(path string) []Change {
	bad := t.drafts.Error(path)
	c := Change{Path: path, Offset: bad.Offset, Damage: words.Reason(bad),
		Action: "replace the file by a new one, and keep the old one as " + filepath.Base(t.drafts.KeptPath(path))}
	if filepath.Base(path) == segment.LedgerName {
		c.Action += "; if its newest save is lost, items may come again"
	}
	return append(t.drafted[path], c)
}

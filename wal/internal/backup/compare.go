package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file decides whether a new checkpoint may take the place of the earlier one.
//
// A restored log has the ids and the LSNs of the original, but new segments get new salts. The bytes
// of a group never change. So two files with one id and one salt are equal as far as both go.
//
// If the source lacks records of the target, it has dropped them or lost them. Only a proof counts:
//
//	TruncateFront  the source begins after the last record of the target
//	TruncateBack   the last segment that both have still has the target's bytes, after its end. A
//	               recovery clears those bytes, and an older copy never had them
//	Reset          the oldest segment of the source began with it, or names a dropped one that did.
//	               That also holds for a TruncateBack whose earlier segments are dropped. No shared
//	               segment shows a restore then, so both must have the same [segment.Past.History]
//
// In each case the next segment of the source must be newer than all of the target. After a
// TruncateBack or a Reset its opening must also note that, since a restored log may skip ids too.

// foreign returns the error for a target that the source must not replace.
func foreign(format string, args ...any) error {
	return fmt.Errorf("the directory has "+format+": %w", append(args, fs.ErrExist)...)
}

// newer returns the error for an earlier checkpoint that has more than the source.
func newer(old frontfile.Front) error {
	return foreign("a checkpoint that is newer than the log, up to LSN %d in %s. The log shows no truncation that explains this, "+
		"so it may have been restored or have lost records. Keep that checkpoint, and use another directory", old.End.Last, segment.Name(old.End.ID))
}

// readFront reads the FRONT of the earlier checkpoint, if there is one.
func (t *target) readFront() error {
	path := t.path(segment.FrontName)
	file, err := t.lock.Open(path, vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	t.old, _, err = frontfile.Read(file, path)
	return err
}

// find returns the index of segment id in img.parts.
func (img *image) find(id uint64) (at int, found bool) {
	return slices.BinarySearchFunc(img.parts, id, func(p part, id uint64) int { return cmp.Compare(p.end.ID, id) })
}

// compare returns an error unless the source has, or has dropped, all that the target has.
func (t *target) compare(img *image) (err error) {
	old := t.old
	switch {
	case !slices.Contains(t.had, segment.FrontName):
		old, err = t.guessFront(img.front.Log)
	case old.Log != img.front.Log:
		return foreign("the log %s, not a checkpoint of the log %s", old.Log, img.front.Log)
	case !old.Ended:
		return foreign("a log that was opened for writing")
	}
	switch {
	case err != nil || old.End.ID == 0:
		return err
	case len(img.parts) == 0:
		return newer(old)
	case img.live()[0].end.ID > old.End.ID && old.End.Last < max(img.front.First, old.First):
		return nil
	}
	return t.compareSegments(img, old)
}

// guessFront returns a FRONT for the segments of a target that has none. A first checkpoint was
// interrupted there, or the file was lost.
func (t *target) guessFront(log segment.LogID) (old frontfile.Front, err error) {
	for _, name := range t.had {
		id, ok := segment.ParseName(name)
		if !ok {
			continue
		}
		c, err := t.scanFile(t.lock, t.dir, segment.Pin{ID: id}, t.front.First)
		if err != nil {
			return old, err
		}
		if c.log != log {
			return old, foreign("%s, which is no segment of this log", name)
		}
		old.Oldest = cmp.Or(old.Oldest, id)
		old.First = cmp.Or(old.First, c.first.Base)
		old.End = c.end
	}
	return old, nil
}

// compareSegments goes back from the end of old to the last segment that the source has too.
func (t *target) compareSegments(img *image, old frontfile.Front) error {
	var past segment.Past // of old
	more := false         // the segments that the source lacks have a record or a meta
	for end := old.End; end.ID >= max(old.Oldest, 1); {
		if at, found := img.find(end.ID); found {
			return t.compareShared(img.parts[at:], old, end, more)
		}
		c, err := t.scanFile(t.lock, t.dir, end, old.First)
		if err != nil {
			return err
		}
		if end.ID == old.End.ID {
			past = c.first.Past(end.ID)
		}
		more, end = more || c.newest > 0, c.first.Prev
	}
	oldest := img.live()[0]
	now := oldest.opening.Past(oldest.end.ID)
	if now.Truncation > old.End.ID && now.History == past.History { // a Reset, or a TruncateBack and then a TruncateFront
		return nil
	}
	return newer(old)
}

// truncates reports whether p began with a truncation, and is newer than old.
func (p part) truncates(old frontfile.Front) bool {
	return p.end.ID > old.End.ID && p.opening.Compat&segment.CompatTruncates != 0
}

// compareShared compares the segment parts[0], which the target has up to end. more says that the
// later segments of the target have a record or a meta.
func (t *target) compareShared(parts []part, old frontfile.Front, end segment.Pin, more bool) error {
	ours := parts[0].end
	if ours.Salt != end.Salt {
		return newer(old)
	}
	if ours.Length < end.Length {
		c, err := t.scanFile(t.lock, t.dir, end, old.First)
		if err != nil && !errors.Is(err, segment.ErrCorrupt) {
			return err
		}
		more = more || err != nil || c.newest >= ours.Length // damage may hide a record
	}
	switch {
	case !more:
		return nil
	case len(parts) == 1 || !parts[1].truncates(old) || ours.Length > end.Length:
		return newer(old)
	}
	parts[0].end = end // the earlier checkpoint needs that much until the new one counts
	_, err := t.scanFile(t.src.FS, t.src.Dir, end, t.front.First)
	if errors.Is(err, segment.ErrCorrupt) { // the source has lost bytes before it was truncated
		return newer(old)
	}
	return err
}

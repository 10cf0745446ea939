// Package backup writes the directory of a checkpoint, the target, from that of a log, the source.
//
// It keeps one rule. After a call, the target has every record that it had and the source has not
// dropped. If the call fails, the target has the earlier checkpoint. So a call has four steps, and
// only the last two touch the earlier checkpoint:
//
//	compare  the source must have the records of the target, or prove that it has dropped them
//	stage    each file of the new checkpoint is verified. If the target has no sound one, the
//	         source's is linked or copied to a temporary name, and verified there
//	commit   the staged files get their names. Once those are durable, FRONT gets its name
//	sweep    once FRONT is durable, the files that it does not need are removed
//
// FRONT says where a checkpoint begins and ends. So a new segment does no harm before FRONT counts
// it. A segment that replaces a file has all that the earlier checkpoint needs of that file. Until FRONT counts
// the new records, the staged FRONT shows "walctl verify" where they come from.
package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Source is the log that is copied.
type Source struct {
	FS  vfs.FS
	Dir string

	// Image returns the FRONT of a checkpoint of the log as it is now.
	Image func() (frontfile.Front, error)

	// Live says that another process may write the log, and that nothing keeps its files in place.
	// Otherwise the segments of an image are durable, and stay as they are until Write returns.
	Live bool

	// MayLink allows hard links. Without it the target shares no block with the source.
	MayLink bool

	Sidecar kind.Sidecar
	Codec   *codec.Codec // decodes the meta for Sidecar; may be nil
	Stopped func() error // an error ends Write
	Logger  *slog.Logger
}

// target is the directory of a checkpoint during one Write.
type target struct {
	src  Source
	lock vfs.LockedDir
	dir  string
	had  []string        // names of the files that were there before, sorted
	old  frontfile.Front // of the earlier checkpoint; zero: there is none

	front frontfile.Front // of the newest image of the source

	staged   map[string]bool        // names whose files wait under their temporary names
	verified map[string]segment.Pin // how far a kept or staged segment was verified
	metas    map[string][]byte      // the visible meta at that place, unless the log is a plain one
	scanner  segment.Scanner

	linked, copied int // files, for the logger
}

// image is the source at one moment.
type image struct {
	front   frontfile.Front
	parts   []part // oldest first
	sidecar string // "": the meta names none
}

// part is a segment of the source.
type part struct {
	end     segment.Pin // how much the checkpoint needs of it
	base    segment.LSN // of its first record
	opening segment.Opening
}

func (img *image) last() segment.LSN { return max(img.front.End.Last, img.front.First-1) }

// live returns the parts without those that the source has dropped, and keeps only for an archive.
func (img *image) live() []part {
	parts := img.parts
	for len(parts) > 1 && parts[1].base <= img.front.First {
		parts = parts[1:]
	}
	return parts
}

// needs reports whether the file with that name is a segment or the sidecar of img.
func (img *image) needs(name string) bool {
	id, _ := segment.ParseName(name)
	_, found := img.find(id)
	return found || name == img.sidecar
}

// tries limits how often Write begins again because the log has changed.
const tries = 100

// Write makes dir a checkpoint of src, and returns its last LSN. lock is the lock of dir.
func Write(src Source, lock vfs.LockedDir, dir string) (last segment.LSN, err error) {
	t := &target{src: src, lock: lock, dir: dir,
		staged: map[string]bool{}, verified: map[string]segment.Pin{}, metas: map[string][]byte{}}
	t.had, err = lock.List(dir)
	if err != nil {
		return 0, err
	}
	if err := t.readFront(); err != nil {
		return 0, err
	}
	if slices.ContainsFunc(t.had, isOfLog) && !unfinished.Among(t.had) {
		return t.write()
	}
	return t.writeFirst()
}

func isOfLog(name string) bool { return name == segment.FrontName || filepath.Ext(name) == segment.Ext }

// writeFirst is write for a target that has never had a log. Its mark keeps a part of the files from counting as a log.
func (t *target) writeFirst() (last segment.LSN, err error) {
	err = restoremark.Create(t.lock, t.dir, unfinished.Name)
	if err == nil {
		last, err = t.write()
	}
	if err == nil {
		return last, restoremark.Remove(t.lock, t.dir, unfinished.Name)
	}
	if names, listErr := t.lock.List(t.dir); listErr == nil && !unfinished.Among(t.had) && len(names) == len(t.had)+1 {
		t.remove(t.path(unfinished.Name)) // it is the only new file
	}
	return 0, err
}

func (t *target) write() (last segment.LSN, err error) {
	defer t.unstage(&image{})
	img, err := t.prepareSteadily()
	if err != nil {
		return 0, err
	}
	if err := t.commit(img.front); err != nil {
		return 0, err
	}
	t.sweep(img)
	if err := kind.Of(t.metas[segment.Name(img.front.End.ID)]).Guard(t.lock, t.dir); err != nil {
		return 0, err
	}
	last = img.last()
	t.src.Logger.Info("wal: checkpoint", "dir", t.dir, "last", last, "linked", t.linked, "copied", t.copied)
	return last, nil
}

// prepareSteadily repeats prepare if the writer may have removed or reused a file meanwhile. Staged
// files stay, so each try has less to do. An error counts if the next try returns the same one.
func (t *target) prepareSteadily() (img *image, err error) {
	before := ""
	for range tries {
		if err := t.src.Stopped(); err != nil {
			return nil, err
		}
		img, err = t.prepare()
		mayPass := t.src.Live && !vfs.IsFull(err) || errors.Is(err, errNoSidecar)
		if err == nil || !mayPass || err.Error() == before {
			return img, err
		}
		before = err.Error()
	}
	return nil, fmt.Errorf("%w; the writer changes the log faster than it can be copied", err)
}

// prepare takes an image of the source, compares it with the target, and stages its files.
func (t *target) prepare() (img *image, err error) {
	img = new(image)
	img.front, err = t.src.Image()
	if err != nil {
		return nil, err
	}
	t.front = img.front
	img.parts, err = t.readParts(img.front)
	if err != nil {
		return nil, err
	}
	if err := t.compare(img); err != nil {
		return nil, err
	}
	img.parts = img.live() // the others have only served as a proof
	if len(img.parts) > 0 {
		img.front.Oldest = img.parts[0].end.ID
	}
	t.had = slices.DeleteFunc(t.had, t.removeTemp)
	if err := t.stageSidecar(img); err != nil { // first, since even the writer cannot keep that file
		return nil, err
	}
	t.unstage(img)
	for _, p := range img.parts {
		if err := t.stageSegment(p.end); err != nil {
			return nil, err
		}
	}
	if err := kind.Check(t.metas[segment.Name(img.front.End.ID)], img.front.First, img.last()); err != nil {
		return nil, fmt.Errorf("%w. Keep the earlier copies", err)
	}
	return img, nil
}

// commit makes the staged files count. FRONT is staged too, so that the renames need no space.
func (t *target) commit(front frontfile.Front) error {
	names := slices.Sorted(maps.Keys(t.staged))
	t.staged[segment.FrontName] = true
	if err := frontfile.Create(t.lock, t.dir, t.temp(segment.FrontName), front); err != nil {
		return err
	}
	if t.old.Ended { // after an error it explains the records that the target has gained
		delete(t.staged, segment.FrontName)
	}
	if err := t.name(names...); err != nil {
		for _, name := range names {
			if !slices.Contains(t.had, name) {
				t.remove(t.path(name))
			}
		}
		return err
	}
	err := t.name(segment.FrontName) // the new checkpoint counts from here on
	if err != nil && t.old.Ended {
		// A crash may leave either FRONT, so the files of both stay.
		err = errors.Join(err, frontfile.Create(t.lock, t.dir, t.path(segment.FrontName), t.old))
	}
	return err
}

// name gives staged files their names, and makes these durable.
func (t *target) name(names ...string) error {
	if err := t.lock.Check(); err != nil { // a link goes to the path, even if the directory was moved
		return err
	}
	for _, name := range names {
		if err := t.lock.Rename(t.temp(name), t.path(name)); err != nil {
			return err
		}
		delete(t.staged, name)
	}
	return t.lock.SyncDir(t.dir)
}

// unstage removes the staged files that img does not need.
func (t *target) unstage(img *image) {
	for _, name := range slices.Sorted(maps.Keys(t.staged)) {
		if !img.needs(name) {
			t.drop(name)
		}
	}
}

// drop removes the staged file for name.
func (t *target) drop(name string) {
	t.remove(t.temp(name))
	delete(t.staged, name)
	delete(t.verified, name)
}

// removeTemp removes the file with that name if an interrupted call has left it, and reports that.
func (t *target) removeTemp(name string) bool {
	base, isTemp := strings.CutSuffix(name, segment.TempExt)
	_, isSegment := segment.ParseName(base + segment.Ext)
	isFront := base == segment.FrontName+segment.TempExt // the staged FRONT itself stays until commit replaces it
	isTemp = isTemp && (isSegment || isFront || t.src.Sidecar.Is != nil && t.src.Sidecar.Is(base))
	if isTemp {
		t.remove(t.path(name))
	}
	return isTemp
}

// sweep removes the files of earlier checkpoints that img does not need.
func (t *target) sweep(img *image) {
	for _, name := range t.had {
		_, isSegment := segment.ParseName(name)
		if (isSegment || img.sidecar != "" && t.src.Sidecar.Is(name)) && !img.needs(name) {
			t.remove(t.path(name))
		}
	}
}

// remove removes a file that no checkpoint needs. If that fails, the next Write or Open removes it.
func (t *target) remove(path string) {
	if err := t.lock.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.src.Logger.Warn("wal: a file that the checkpoint does not need could not be deleted", "path", path, "err", err)
	}
}

func (t *target) path(name string) string { return filepath.Join(t.dir, name) }

// temp returns the path of the staged file for name.
func (t *target) temp(name string) string {
	return t.path(strings.TrimSuffix(name, segment.Ext) + segment.TempExt)
}

package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file ties a log to its archive. Start marks the log's directory. Once the archive has accepted the log, the mark gets
// the id in HEAD. That order lets a first start go on after a crash at any step.

// End makes a log forget its archive, durably. The log drops the segments that it has kept for the archive, and may then
// begin another one. The archive itself stays as it is. End does nothing to a log without an archive.
//
// Close the log's [Archiver] first. The other errors are those of [wal.Log.TruncateFront], and of the file system.
func End(log *wal.Log) error {
	l := inner.Of(log)
	if l.IsReadOnly() {
		return wal.ErrReadOnly
	}
	err := l.EndCopy()
	if err != nil {
		return fmt.Errorf("archive: end the archive of %s: %w", l.Dir, err)
	}
	return nil
}

// checkStore returns an error unless the store has the archive that the log remembers. A read-only log may go to any store.
func (a *Archiver) checkStore() error {
	w := &a.writer
	mark := w.site.mark
	switch {
	case !w.inside || mark.ID == "" || mark.ID == w.head.ID:
		return nil
	case w.version == "":
		return fmt.Errorf("archive: the log in %s has an archive, and the store is empty (%w). Mount the archive's disk, or correct its name. "+
			"To begin a new archive, first %s", a.log.Dir, fs.ErrNotExist, holdmark.HowToEnd)
	case w.head.ID == "" && w.tip.End.ID >= mark.From: // an older release has written HEAD, and has left out the id
		return nil
	}
	return a.otherArchive()
}

func (a *Archiver) otherArchive() error {
	return fmt.Errorf("%w: the log in %s has another archive than this store. Use that one. To change to this one, first %s",
		ErrDiverged, a.log.Dir, holdmark.HowToEnd)
}

// claim writes HEAD for the log with that id, and binds the log to the archive. The mark's version rises when a run begins
// and when it ends. So HEAD tells each copy of the closed directory from the directory that has gone on.
func (a *Archiver) claim(ctx context.Context, log string) error {
	w := &a.writer
	h := w.head
	h.Log = log
	switch {
	case h.ID != "":
	case w.inside:
		h.ID = cmp.Or(w.site.mark.ID, rand.Text())
	case w.version == "":
		h.ID = rand.Text()
	}
	isBound := w.site.isBoundTo(h)
	if !isBound && !w.claimed {
		h.Hold++ // no mark of an earlier writer is up to date any more
	}
	if isBound && (!w.claimed || w.closing.Load()) {
		a.log.Bind(h.ID, h.Hold)
		a.storeMark()
	}
	err := w.claim(ctx, h)
	if err != nil || isBound || !w.inside {
		return err
	}
	if !a.log.Bind(h.ID, h.Hold) { // a second archiver of this log was faster
		return a.otherArchive()
	}
	a.storeMark()
	w.site.mark, err = a.log.Mark()
	return err
}

// storeMark lets uploads go on after an error, since they may free the space that the mark needs. Each round tries again.
func (a *Archiver) storeMark() {
	w := &a.writer
	if !w.inside {
		return
	}
	stored, err := a.log.StoreMark()
	w.markErr = nil
	if stored.ID == w.head.ID {
		w.holdVersion = stored.Version
	} else if err != nil {
		w.markErr = fmt.Errorf("archive: the log in %s cannot store its hold, so a restart would forget the archive: %w", a.log.Dir, err)
	}
}

// noteRefusal frees a log that the archive has never accepted, such as a copy for tests. It keeps its segments until Close.
func (a *Archiver) noteRefusal(err error) {
	if errors.Is(err, errBusy) || errors.Is(err, ErrDiverged) || errors.Is(err, errors.ErrUnsupported) {
		a.log.Refused()
		a.storeMark()
	}
}

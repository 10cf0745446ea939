package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// This file is about records that are lost: what proves it, what an operator may do, and how an accepted loss stays visible.

// RestoreAdvice is the only way back for a single server. Each file fits only the others of the same moment, and no
// check notices every older one.
const RestoreAdvice = "Run tidemark restore with a backup, or replace the whole data directory by a copy. " +
	"Either loses all later records, and new ones reuse their offsets. " +
	"Never put back only a part of the directory, such as the journal, the meta log or a partition"

// A Witness knows which partitions of a log have had records, from other sources than their files. It returns a
// clause with the proof for each.
type Witness func(logID uint64) map[int]string

// checkNotAwaited returns an error if the journal has records that the files of a partition lack.
func (d *Dir) checkNotAwaited(at Location) error {
	if d.journal == nil {
		return nil
	}
	err := d.journal.Awaits(at.WALDir)
	if errors.Is(err, fs.ErrNotExist) {
		return reason.New(reason.Corrupt, "%s: %w", at.Name, err)
	}
	return Translate(at.Name, err)
}

// givingUpName is the mark that walctl leaves in a log whose records it gives up. It is part of the stored format.
const givingUpName = ".giving-up"

// lossName is in the directory of a write-ahead log that has given up records. It says where the server has gone on.
// Only the operator removes it.
const lossName = ".gave-up"

// losses has the logs that had a lossName when they were opened.
type losses struct {
	mu  sync.Mutex
	all []Location
}

func (l *losses) add(at Location) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, at)
}

func (l *losses) sorted() []Location {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(slices.Values(l.all), func(a, b Location) int { return strings.Compare(a.WALDir, b.WALDir) })
}

// keepLossMark renames the mark that walctl leaves, since wal.Open would remove it. That needs no space.
// The file of an earlier loss stays, and covers this one too.
func (d *Dir) keepLossMark(at Location) error {
	mark := filepath.Join(at.WALDir, givingUpName)
	if _, err := d.Read(mark); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if _, err := d.Read(at.lossFile()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.disk.Files.Rename(mark, at.lossFile())
}

func (p Location) lossFile() string { return filepath.Join(p.WALDir, lossName) }

// NoteLoss does nothing unless the open log of a single server has given up records. next is its end, as in "offset 7".
func (d *Dir) NoteLoss(at Location, log *wal.Log, next string) {
	if !slices.Contains(log.Recovery().Strays, lossName) {
		return
	}
	d.losses.add(at)
	if text, err := d.Read(at.lossFile()); err != nil || len(text) > 0 {
		return
	}
	d.Logger.Warn("an operator has accepted a loss: acknowledged records may be missing, and new ones take their places", "in", at.Name, "from", next)
	if err := d.Replace(at.lossFile(), []byte(next+"\n")); err != nil {
		d.Logger.Warn("the place of that loss is not saved", "in", at.Name, "error", err)
	}
}

// AcceptedLoss describes the loss that an operator has accepted at p, or returns "".
func (d *Dir) AcceptedLoss(p Location) string {
	text, err := d.Read(p.lossFile())
	if err != nil && !d.HasGivenUp(p) {
		return ""
	}
	from := "its newest records"
	if next := strings.TrimSpace(string(text)); next != "" {
		from = "the records that it had from " + next + " on"
	}
	return fmt.Sprintf("%s may have lost %s, and an operator has accepted that", p.Name, from)
}

// HasGivenUp reports whether walctl has given up records at p, and no server has opened that log since.
func (d *Dir) HasGivenUp(p Location) bool {
	_, err := d.Read(filepath.Join(p.WALDir, givingUpName))
	return err == nil
}

// LossNotice names the first accepted loss of a running server, or returns "".
func (d *Dir) LossNotice() string {
	for _, at := range d.losses.sorted() {
		if loss := d.AcceptedLoss(at); loss != "" {
			root, err := filepath.Abs(d.Path) // the operator's shell has another working directory
			if err != nil {
				root = d.Path
			}
			return fmt.Sprintf("%s; tidemark verify lists all such losses. Once the clients are reset, end this notice with: find -L %s -name %s -exec rm {} +",
				loss, shellquote.Word(root), lossName)
		}
	}
	return ""
}

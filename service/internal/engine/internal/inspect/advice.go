package inspect

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
)

// This file has the advice for a single server, one step a line. No step may lead to an older copy of a part of the directory.
// For a member, forMember replaces it.

var (
	wayBack = strings.ReplaceAll(storage.RestoreAdvice, ". Never", ".\nNever") + "."

	restoreAdvice = "Stop the server. If a disk is not mounted, or files were moved by mistake, undo that, and verify again. Otherwise:\n" + wayBack

	// The problem names the directory to repair.
	sectorAdvice = "Check the disk and the kernel's log, and verify again. If the error stays, stop the server, and run the walctl repair above.\n" +
		"It replaces the file if the sector hides no record. Do not add -accept-loss. If the error still stays:\n" + wayBack
)

func repairAdvice(dir string) string {
	return fmt.Sprintf("Stop the server, and run: walctl repair %s\n"+
		"That undoes a flipped bit. Do not add -accept-loss: it drops all later records too. If the damage stays:\n%s", shellquote.Word(dir), wayBack)
}

// repairAdvice offers no repair of a log for which the journal waits, since walctl refuses to change that log.
func (d *directory) repairAdvice(dir string) string {
	if d.awaited[dir] != "" {
		return restoreAdvice
	}
	return repairAdvice(dir)
}

func rebuildAdvice(list *storage.Fileless) string {
	return fmt.Sprintf("%s\nOnly if you know that no partition of this log without files has ever had a record, run instead: %s",
		restoreAdvice, list.RebuildCommand())
}

// withoutJournalAdvice returns the explicit way to a start without the journal. Its remains must make room for a new one.
func (d *directory) withoutJournalAdvice() string {
	command := "walctl drop " + shellquote.Word(d.Path)
	names, _ := d.List(d.JournalDir()) // the problem has that error
	if slices.ContainsFunc(names, func(name string) bool { return name == segment.FrontName || filepath.Ext(name) == segment.Ext }) {
		aside := d.JournalDir() + ".old"
		for exists(aside) {
			aside += ".old"
		}
		command = fmt.Sprintf("mv %s %s && %s", shellquote.Word(d.JournalDir()), shellquote.Word(aside), command)
	}
	return "Or go on without the journal. Only the logs that this report names as not closed may lose records. New records\n" +
		"reuse their offsets, and transactions may be torn.\n" +
		"As the server's user, run this, and verify again: " + command
}

// dropAdvice is for one log that is separated from records in a journal.
func dropAdvice(dir string) string {
	return fmt.Sprintf("%s\nOr give up those records: walctl drop %s", restoreAdvice, shellquote.Word(dir))
}

// unknownAdvice is for the files of a log or a partition that the meta log lacks.
func unknownAdvice(logID uint64, dir string) string {
	return fmt.Sprintf("%s\nOr give up those files, and all else that a newer meta log had. First save each of their partitions with "+
		"tidemark dump --log '#%d'.\nThen move %q out of the data directory, and verify again.", restoreAdvice, logID, dir)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

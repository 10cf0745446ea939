package kind

import (
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file finds the logs of a journal.

// The names by which a journal is known. It gets its meta only with its first record, and has the empty file until then.
const (
	JournalPrefix = "tmjournal/"
	JournalFile   = segment.JournalMarkPrefix + "self"
)

// MostSearched is the number of names at which a search for all logs of a journal looks.
const MostSearched = 1_000_000

// openBeside returns the logs that were left open with the journal in dir.
func openBeside(fsys vfs.FS, dir string) (logs []string) {
	isMark := func(name string) bool {
		return strings.HasPrefix(name, segment.JournalMarkPrefix) && name != JournalFile
	}
	for log, names := range LogsBelow(fsys, filepath.Dir(dir), MostSearched) {
		if slices.ContainsFunc(names, isMark) {
			logs = append(logs, log)
		}
	}
	return logs
}

// LogsBelow returns an iterator over the directories of the logs in and below root, nearest first, with
// the names in each. It looks at most at so many names.
func LogsBelow(fsys vfs.FS, root string, most int) iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		queue := []string{root}
		for i := 0; i < len(queue); i++ {
			if vfs.HasFile(fsys, queue[i]) {
				continue
			}
			names, _ := fsys.List(queue[i]) // a directory that cannot be read has no log that could be opened
			if slices.Contains(names, segment.FrontName) && !yield(queue[i], names) {
				return
			}
			names = slices.DeleteFunc(names, func(name string) bool {
				return segment.IsHidden(name) || filepath.Ext(name) == segment.Ext // hidden are the snapshots of a file system
			})
			for _, name := range names[:min(len(names), most-len(queue))] {
				queue = append(queue, filepath.Join(queue[i], name))
			}
		}
	}
}

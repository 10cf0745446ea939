package verify

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file is about the records that a backup's directory has outside of the backup, and that Open sets aside.

// hidesNewer implements [Result.HidesRecords].
// The records that a backup has dropped at its front, or that an interrupted one has added, do not count.
func hidesNewer(cfg recovery.Config, plan *recovery.Plan) bool {
	newer := newerSurplus(plan)
	if len(newer) == 0 {
		return false
	}
	next := stagedFront(cfg)
	if !next.Ended || next.Log != plan.Front.Log {
		return true
	}
	last := segment.Name(next.End.ID)
	return slices.ContainsFunc(newer, func(s recovery.Surplus) bool {
		return isUnreadable(s) || s.Name > last || s.Name == last && s.Last > next.End.Last
	})
}

// newerSurplus returns the surplus that is not known to be older than the end of the backup.
func newerSurplus(plan *recovery.Plan) []recovery.Surplus {
	return slices.DeleteFunc(slices.Clone(plan.Surplus), func(s recovery.Surplus) bool {
		return s.Name < segment.Name(plan.Front.End.ID) && !isUnreadable(s)
	})
}

func isUnreadable(s recovery.Surplus) bool { return s.First == 0 && !s.Meta }

// stagedFront returns the FRONT that a backup makes durable before it adds segments. It is zero if there is none.
func stagedFront(cfg recovery.Config) (front frontfile.Front) {
	path := filepath.Join(cfg.Dir, segment.FrontName+segment.TempExt)
	file, err := cfg.FS.Open(path, vfs.ReadOnly)
	if err != nil {
		return front
	}
	defer file.Close() // it was only read
	front, _, _ = frontfile.Read(file, path)
	return front
}

// surplusSummary says in a sentence what hidesNewer has found.
func surplusSummary(plan *recovery.Plan) string {
	return fmt.Sprintf("FRONT is that of a backup, and ends the log at LSN %d, but the directory also has %s",
		plan.Report.Last, describe(newerSurplus(plan)))
}

// noteSurplus names the records that Open would set aside.
func (v *Result) noteSurplus(n *Notes) {
	if v.Plan == nil {
		return
	}
	for _, s := range v.Plan.Surplus {
		n.addf("Not part of the log: %s in %s. Open keeps such a file as *%s.", describe([]recovery.Surplus{s}), s.Name, segment.QuarantinedExt)
	}
	switch {
	case v.hidesRecords:
		n.addf("If files of a backup were copied into a log, do not start the program.")
	case len(v.Plan.Surplus) > 0:
		n.addf("A backup to this directory runs, or was interrupted. The next one completes it.")
	}
}

// noteKept names the files in which the log has kept damaged bytes. It returns the other names.
func noteKept(n *Notes, dir string, names []string) (others []string) {
	var kept []string
	for _, name := range names {
		if strings.Contains(name, segment.Ext+segment.DamagedMark) && filepath.Ext(name) == segment.QuarantinedExt {
			kept = append(kept, name)
		} else {
			others = append(others, name)
		}
	}
	if len(kept) == 0 {
		return others
	}
	original, _, _ := strings.Cut(kept[0], segment.DamagedMark)
	n.addf("The program has met damaged records, and kept their bytes in these files: %s", strings.Join(kept, " "))
	n.addf("The log and its backups do without them, so you may delete them at any time. To repair a flipped bit in one, and print "+
		"that record: mkdir KEPT && cp %s KEPT/%s; walctl repair -search %d KEPT; walctl cat KEPT LSN",
		shellquote.Word(filepath.Join(dir, kept[0])), original, segment.MaxData)
	n.addf("That repair exits with 2, since such a file has only a part of a log. Ignore its choices. The program has logged the LSN. " +
		"If it prints no line \"repaired\" about a flipped bit, only a backup has that record.")
	return others
}

// noteAside names the files that a recovery has set aside.
func noteAside(n *Notes, names []string) {
	replaced := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, logdir.AsidePrefix) })
	if len(replaced) > 0 {
		n.addf("These directories have earlier states of the log, and may have the only copy of records that were given up: %s", strings.Join(replaced, " "))
		n.addf("To save those records, run \"walctl recover\" on such a directory. Then delete it, since it takes space.")
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return filepath.Ext(name) != segment.QuarantinedExt })
	if len(names) == 0 {
		return
	}
	n.addf("A recovery has set these files aside, and the log does not read them: %s", strings.Join(names, " "))
	n.addf("To save their records, copy them to a new directory without the suffix %s, and use \"walctl recover\" there. "+
		"To make a whole log of that, add the log's segments with lower numbers, but not its FRONT.", segment.QuarantinedExt)
}

// describe says what the files have.
func describe(list []recovery.Surplus) string {
	var all recovery.Surplus
	for _, s := range list {
		all.First = cmp.Or(min(all.First, s.First), all.First, s.First)
		all.Last = max(all.Last, s.Last)
		all.Meta = all.Meta || s.Meta
	}
	var parts []string
	if all.First != 0 {
		parts = append(parts, words.Span(all.First, all.Last))
	}
	if all.Meta {
		parts = append(parts, "a newer meta")
	}
	if slices.ContainsFunc(list, isUnreadable) {
		parts = append(parts, "data that is damaged or of another log")
	}
	return strings.Join(parts, " and ")
}

package transfer

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// PutBack durably gives the target a verified copy of a backup, with the other files that the backup has. It returns the
// directory with the files of the old log, or "".
func PutBack(ctx context.Context, backup content.Log, to stage.Target, show progress.Display) (done BackedUp, aside string, err error) {
	warnings, err := checkPair(backup.Dir, to)
	if err != nil {
		return done, "", err
	}
	aside, err = to.Fill(func(w *stage.Workshop) error {
		backup.FS = w.FS
		done, err = Backup(ctx, backup, w.Path, w.FS, show)
		if err != nil {
			return err
		}
		plan, err := recovery.Examine(backup.Config())
		if err != nil {
			return err
		}
		for _, name := range plan.Report.Strays {
			isOfProgram := !segment.IsHidden(name) && !stage.IsOfLog(name) && !kind.IsGuard(name) || name == restoremark.Restored
			switch {
			case !isOfProgram || w.Has(name):
			case !isPlainFile(backup.Dir, name):
				warnings = append(warnings, filepath.Join(backup.Path, name)+" is no regular file, and was not copied")
			default:
				err = w.Copy(backup.Dir, name)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	done.Warnings = warnings
	return done, aside, err
}

// isPlainFile is false for a symbolic link, through which root would read any file for the owner of dir.
func isPlainFile(dir logdir.Dir, name string) bool {
	path := filepath.Join(realPath(dir), name)
	return vfs.IsRegular(dir.FS, path) && vfs.RealPath(dir.FS, path) == path
}

func realPath(dir logdir.Dir) string {
	path, _ := dir.FS.Abs(dir.Path) // the copy reports that error
	return vfs.RealPath(dir.FS, path)
}

// checkPair refuses directories that look as if the operator had swapped them, and warns of a backup of another log.
func checkPair(backup logdir.Dir, to stage.Target) (warnings []string, err error) {
	if realPath(backup) == realPath(to.Dir) {
		return nil, fmt.Errorf("want two directories, got %s twice", to.Path)
	}
	from, _, fromErr := backup.ReadFront()
	old, _, oldErr := to.ReadFront()
	names, _ := to.FS.List(to.Path) // Fill reports that error
	wasRestored := slices.ContainsFunc(names, func(name string) bool {
		return name == restoremark.Restored || name == unfinished.Name || strings.HasPrefix(name, logdir.AsidePrefix)
	})
	switch {
	case fromErr != nil || oldErr != nil || !to.Replace:
	case old.Ended && !from.Ended && !wasRestored:
		return nil, fmt.Errorf("%s looks like a backup, and %s does not: the backup comes first. To update a backup, run walctl backup", to.Path, backup.Path)
	case old.Log != from.Log:
		warnings = append(warnings, fmt.Sprintf("the backup is of the log %s, and %s had the log %s", from.Log, to.Path, old.Log))
	}
	return warnings, nil
}

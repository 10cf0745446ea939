package transfer

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// PutBack durably gives the target a verified copy of a backup, with the other files that the backup has. It returns the
// directory with the files of the old log, or "".
func PutBack(ctx context.Context, backup content.Log, to stage.Target, show progress.Display) (done BackedUp, aside string, err error) {
	from, _ := to.FS.Abs(backup.Path) // Backup reports that error
	if dir, _ := to.FS.Abs(to.Path); vfs.RealPath(to.FS, from) == vfs.RealPath(to.FS, dir) {
		return done, "", fmt.Errorf("restore: want two directories, got %s twice", to.Path)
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
			isOfProgram := !segment.IsHidden(name) && !stage.IsOfLog(name) || name == restoremark.Restored
			if !isOfProgram || w.Has(name) || !vfs.IsRegular(w.FS, filepath.Join(backup.Path, name)) {
				continue
			}
			if err := w.Copy(backup.Dir, name); err != nil {
				return err
			}
		}
		return nil
	})
	return done, aside, err
}

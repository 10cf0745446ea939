package edit

import (
	"errors"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// FreeDropped deletes the segments that have only dropped records, and that no archive holds. On a full disk, a program
// that truncates only after an append would never do so. It refuses an ambiguous tail, which Open would cut off.
func FreeDropped(log logdir.Dir) error {
	s, err := log.Survey()
	followsDropped := func(h *logdir.Head) bool { return h.Begun() && h.First.Base <= s.Front.First }
	if err != nil || len(s.Segments) < 2 || !slices.ContainsFunc(s.Segments[1:], followsDropped) {
		return err
	}
	plan, err := recovery.Examine(log.Config())
	if err != nil {
		return log.Explain(err)
	}
	if plan.Report.Tail == recovery.TailAmbiguous {
		return errors.New(`the end of the log is ambiguous: see "walctl verify"`)
	}
	o := wal.Options{FS: log.FS, MustExist: true, Codec: keyring.AsStored}
	owner.Grant(&o, owner.Tool) // no record goes
	l, err := wal.Open(log.Path, &o)
	if err != nil {
		return log.Explain(err)
	}
	err = l.TruncateFront(l.FirstLSN())
	return errors.Join(err, l.Close())
}

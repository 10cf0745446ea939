package edit

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
)

// Accept ends the marks of package restoremark, and reports whether there were any. It leaves a mark that never
// stops a start, and that the owner must see.
func Accept(ctx context.Context, log logdir.Dir) (accepted bool, err error) {
	if _, err := log.Survey(); err != nil {
		return false, err
	}
	if server := kind.ServerOf(log.FS, log.Path); server != "" {
		return false, fmt.Errorf("accept: %s belongs to the server in %s: see what tidemark verify says", log.Path, server)
	}
	k := kindOf(ctx, content.Log{Dir: log})
	if k.OnCopy == kind.Adapts && !k.HasStreams || !log.IsMarked() && !log.HasMarkedStreams() {
		return false, nil
	}
	o := wal.Options{FS: log.FS, MustExist: true, Codec: keyring.AsStored, PassDamage: k.OnDamage == kind.Passes}
	owner.Grant(&o, owner.Tool)
	l, err := wal.Open(log.Path, &o)
	if err != nil {
		return false, log.Explain(err)
	}
	names := append(restoremark.StreamsAmong(l.Recovery().Strays), restoremark.Mark)
	err = restoremark.Remove(log.FS, log.Path, names...) // the open log keeps the program out
	return true, errors.Join(err, l.Close())
}

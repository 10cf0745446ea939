package content

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// Outside returns the part of the program's state that a copy of the log lacks, or nil. The error says why walctl cannot
// tell, as for an encrypted set without its keys. Outside ignores damage, which the command meets itself.
func (l Log) Outside(ctx context.Context) (*kind.Outside, error) {
	plan, err := recovery.Examine(l.Config())
	if err != nil {
		return nil, nil
	}
	if !l.IsSet(ctx, plan) {
		return kind.OutsideOf(l.TellingMeta(MetaOf(plan))), nil
	}
	if l.hasGroupFiles() {
		return kind.GroupSnapshots, nil
	}
	set, err := l.ReadSet()
	if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrUnreadable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer set.Close()
	var metas [][]byte
	for _, st := range set.Streams() {
		metas = append(metas, st.Meta())
	}
	return kind.OutsideOf(metas...), nil
}

// RefusePart returns an error if a copy of the log would lack a part of the program's state, or may. The command must have
// the flags -log-only and -keys.
func (l Log) RefusePart(ctx context.Context, command string) error {
	outside, err := l.Outside(ctx)
	switch {
	case err != nil:
		return Unchecked(command, err)
	case outside != nil:
		return fmt.Errorf("%s: a copy of %s would lack %s. Let the program call %s. To copy the log alone, pass -log-only",
			command, l.Path, outside.What, outside.Call)
	}
	return nil
}

// RefuseArchivedPart is [Log.RefusePart] for an archive, which also lacks the snapshot file of an etcdraft node.
func (l Log) RefuseArchivedPart(ctx context.Context, command string) error {
	err := l.RefusePart(ctx, command)
	if err == nil && l.RaftUse().NeedsFiles {
		return fmt.Errorf("%s: an archive of %s would lack the snapshot file of the raft node. \"walctl backup\" copies it. "+
			"To copy the log alone, pass -log-only", command, l.Path)
	}
	return err
}

// Unchecked explains an error of [Log.Outside].
func Unchecked(command string, err error) error {
	return fmt.Errorf("%s: cannot see whether the log has the whole state of its streams: %s. To go on without that check, pass -log-only",
		command, words.Undecoded(err))
}

package transfer

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal/streams"
)

// refuseIncompleteSet returns an error if a copy of a set would lack live records.
// The root names lost records too, which needs no key. But that of an older release does not.
func refuseIncompleteSet(ctx context.Context, command string, log content.Log) error {
	if !log.IsSet(ctx, nil) {
		return nil
	}
	set, err := log.ReadSet()
	if err != nil { // the copy meets any damage again
		return nil
	}
	defer set.Close()
	if slices.ContainsFunc(set.Usage(), func(u streams.Usage) bool { return u.Lost > 0 }) {
		return fmt.Errorf("%s: %s: %w", command, log.Path, streamop.ErrLost)
	}
	return nil
}

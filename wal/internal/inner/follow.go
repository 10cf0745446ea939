package inner

import (
	"context"
	"time"
)

// FollowEvery is how often a follower of a read-only log looks for news. The process that writes cannot wake it.
const FollowEvery = 50 * time.Millisecond

type unsyncedKey struct{}

// ShowUnsynced returns a context that gives one Follow or Wait the effect of wal.Options.ShowUnsynced. It is for a layer that
// shares a read-only log or set with other followers.
func ShowUnsynced(ctx context.Context) context.Context {
	return context.WithValue(ctx, unsyncedKey{}, true)
}

// FollowsOnlyDurable reports whether a follower with that context stops at the durable end. A follower of a writable log does
// not: it gets a record when Append returns, so the program's own sync policy decides.
func (l *Log) FollowsOnlyDurable(ctx context.Context) bool {
	return l.viewer != nil && !l.showsUnsynced && ctx.Value(unsyncedKey{}) == nil
}

// Package lookup finds the logs and partitions that a request names.
//
// A lookup by name reports a missing right before a missing log, so a client without the right does not learn what exists.
// Find and NameOf leave the check of that right to their callers.
//
// In a cluster, this server may lag, or a leader may be changing. A lookup then waits, and the lookups of one request
// share their deadlines.
package lookup

import (
	"encoding/base64"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// Logs is the engine's logs, as one caller may reach them.
type Logs struct {
	// Set by New.
	engine   *engine.Engine
	caller   *caller.Caller
	searches *semaphore.Weighted

	// The connection's reader resets this for each request. So the answer to a Produce must not use Logs.
	request requestState
}

// New returns the logs of e for c. Each search for the end of an epoch takes one unit of searches.
func New(e *engine.Engine, c *caller.Caller, searches *semaphore.Weighted) *Logs {
	return &Logs{engine: e, caller: c, searches: searches}
}

// Find returns a log, unless its name is invalid or denied is not nil. If the log or its partition
// n is missing, this server may lag. So Find catches up, and looks again.
func (l *Logs) Find(name string, n int32, denied error) (*engine.Log, error) {
	log, missing := l.engine.Log(name)
	switch {
	case reason.Of(missing) == reason.Invalid:
		return nil, wire.As(kerr.InvalidTopicException, missing)
	case denied != nil:
		return nil, denied
	case !l.engine.Clustered() || missing == nil && uint32(n) < log.Config.Partitions:
		return log, missing
	}
	if err := l.CatchUp(); err != nil {
		return nil, err
	}
	return l.engine.Log(name)
}

// ToChange returns a log for a change of the log itself. A client without the right does not learn
// whether the log exists.
func (l *Logs) ToChange(name string) (*engine.Log, error) {
	denied := l.caller.Allow(auth.Admin, name)
	if denied == nil {
		denied = l.CatchUp() // the change must start from the newest configuration
	}
	return l.Find(name, 0, denied)
}

// Visible returns a log if the client has any right to it.
func (l *Logs) Visible(name string) (*engine.Log, error) {
	var denied error
	if !l.caller.Sees(name) {
		denied = reason.New(reason.Denied, "%s has no right to the log %s", l.caller.Principal(), name)
	}
	return l.Find(name, 0, denied)
}

// AllVisible returns the logs to which the client has any right.
func (l *Logs) AllVisible() []*engine.Log {
	l.CatchUp() // without a majority, the list is the best that this server has
	return slices.DeleteFunc(l.engine.Logs(), func(log *engine.Log) bool { return !l.caller.Sees(log.Name) })
}

// NameOf returns the name of the topic with that id. It checks no right.
func (l *Logs) NameOf(id [16]byte) (string, error) {
	if log := l.engine.LogByUUID(id); log != nil {
		return log.Name, nil
	}
	if err := l.CatchUp(); err != nil {
		return "", err
	}
	if log := l.engine.LogByUUID(id); log != nil {
		return log.Name, nil
	}
	text := base64.RawURLEncoding.EncodeToString(id[:])
	return "", wire.As(kerr.UnknownTopicID, reason.New(reason.NoSuchLog, "there is no topic with the id %s", text))
}

// Newest returns a log as it is now. The partitions of an older value may have moved.
func (l *Logs) Newest(log *engine.Log) *engine.Log {
	now, err := l.engine.Log(log.Name)
	if err == nil && now.ID == log.ID && now.Config.Partitions >= log.Config.Partitions {
		return now
	}
	return log
}

package caller

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// Allow checks a right to a log, a group or a transactional id.
func (c *Caller) Allow(action auth.Action, name string) error {
	return c.shared.Guard.Allow(c.principal, action, name)
}

// AllowSome checks that the caller has a right to at least one log or group.
func (c *Caller) AllowSome(action auth.Action) error {
	return c.shared.Guard.AllowSome(c.principal, action)
}

// AllowGroup checks the name of a group, and the caller's right to it.
func (c *Caller) AllowGroup(name string) error {
	if err := engine.CheckGroupName(name); err != nil {
		return wire.As(kerr.InvalidGroupID, err)
	}
	return wire.As(kerr.GroupAuthorizationFailed, c.Allow(auth.Group, name))
}

// AllowCluster checks the right to manage the cluster, such as to move replicas and leaders.
func (c *Caller) AllowCluster() error {
	return wire.As(kerr.ClusterAuthorizationFailed, c.Allow(auth.Cluster, ""))
}

// Sees reports whether the caller has any right to a log.
func (c *Caller) Sees(name string) bool {
	return c.shared.Guard.Sees(c.principal, name)
}

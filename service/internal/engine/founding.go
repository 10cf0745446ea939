package engine

import (
	"github.com/tidemark/tidemark/service/internal/engine/internal/inspect"
	"github.com/tidemark/tidemark/service/reason"
)

// CheckBootstrap returns an error if options asks to found a cluster, and options.Dir is in one that has had
// other members. [Open] would ignore Cluster.Bootstrap then, and so nobody would notice that it is still set.
// CheckBootstrap changes nothing, and ignores the lock of a running server.
func CheckBootstrap(options Options) error {
	if options.Cluster == nil || !options.Cluster.Bootstrap || !inspect.KnowsOtherMembers(options.Dir, options.Codec) {
		return nil
	}
	return reason.New(reason.Invalid, "got --bootstrap, but %s is in a cluster with other members already", options.Dir)
}

// CheckFounded returns an error with the reason NotLeader while e has founded a cluster that has no other member,
// and has never had a log. A founder that has lost its disk looks just the same, and its real cluster would lack
// the records that it takes. So a server takes no clients until an operator has added a member.
func CheckFounded(e *Engine) error {
	isFounder := e.Clustered() && e.ClusterID() == e.dir.Identity().ServerID
	if !isFounder || !e.IsNew() || len(e.Members()) > 1 {
		return nil
	}
	return reason.New(reason.NotLeader, "this server has founded a new cluster, which takes clients once it has a second member: run tidemark members add")
}

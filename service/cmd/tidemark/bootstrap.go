package main

import (
	"os"

	"github.com/tidemark/tidemark/service/internal/engine"
)

// Two rules keep a restart from founding a cluster that takes records:
//
//  1. The flag --bootstrap cannot stay: a member that knows others refuses it.
//  2. A founder may lose its disk before its first restart. So a cluster that begins on an empty directory
//     takes clients only after "members add". See engine.CheckFounded.

// checkBootstrap refuses a --bootstrap that is left over from the founding of the cluster.
func (s *settings) checkBootstrap() error {
	if err := engine.CheckBootstrap(s.engine); err != nil {
		return advise(err, "Remove --bootstrap, the variable TIDEMARK_BOOTSTRAP or the key \"bootstrap\" of --config. "+
			"If the directory were lost, it would found a second cluster.")
	}
	return nil
}

// makesFirstLog reports whether the server creates the default log at once, if its directory has never had a log.
// A founder does so only under "dev", which has seen that all servers are empty.
func (s *settings) makesFirstLog() bool {
	return s.peers == nil || s.engine.Cluster.Bootstrap && os.Getenv(childVariable) != ""
}

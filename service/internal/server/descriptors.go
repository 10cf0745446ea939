package server

import (
	"cmp"
	"log/slog"

	"github.com/tidemark/tidemark/service/internal/descriptors"
)

const defaultConnections = 16_384

// connectionLimit returns Limits.Connections for a process with limit descriptors. It leaves the
// logs their share, since they could not begin a segment without one.
func connectionLimit(wanted, limit int, logger *slog.Logger) int {
	const accepting = 2 // one for each listener
	share := descriptors.ForClients(limit)
	most := max(share-spareConnections-accepting, share/2)
	if wanted > most {
		logger.Warn("too few file descriptors for --max-connections; raise the hard limit, which ulimit -Hn shows", "wanted", wanted, "connections", most, "ulimit", limit)
	}
	return min(cmp.Or(wanted, defaultConnections), most)
}

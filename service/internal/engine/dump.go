package engine

import (
	"github.com/tidemark/tidemark/service/internal/engine/internal/inspect"
	"github.com/tidemark/tidemark/wal"
)

// CountPartitions returns how many partitions a log has, for [Dump]. A member may lack some of them.
// For a name such as "#2", it counts up to the last partition that has files. The codec may be nil.
func CountPartitions(dir string, codec *wal.Codec, log string) (int, error) {
	return inspect.CountPartitions(dir, codec, log)
}

package load

import (
	"cmp"

	"github.com/tidemark/tidemark/bench/internal/minimal"
	"github.com/tidemark/tidemark/wal"
)

// zeroedSize is the size of the segments that a ceiling fills with zeros. It gets two before its turn, so they are small.
const zeroedSize = 4 << 20

// ceilings returns minimal group commits. Their names begin with first, so they do not count as its rivals.
func ceilings(first string) []Target {
	on := func(files string, open func(dir string, size int64) (Log, error)) Target {
		return Target{
			Name: first + ", ceiling on " + files,
			Gaps: []string{"it is a minimal group commit, and no log"},
			Open: func(dir string, o Options) (Log, error) {
				return open(dir, cmp.Or(o.SegmentSize, wal.DefaultSegmentSize))
			},
		}
	}
	return []Target{
		on("recycled files", func(dir string, size int64) (Log, error) { return minimal.OnSegments(dir, size, minimal.Recycled) }),
		on("new files", func(dir string, size int64) (Log, error) { return minimal.OnSegments(dir, size, minimal.Reserved) }),
		on("new files with zeros", func(dir string, _ int64) (Log, error) { return minimal.OnSegments(dir, zeroedSize, minimal.Zeroed) }),
	}
}

func isCeiling(l Log) bool {
	_, is := l.(*minimal.Commit)
	return is
}

// clientsOf is clients for the appends to l. It tells a ceiling how many of them there are.
func clientsOf(l Log, n int, do func(client int, s *samples) error) ([]*samples, error) {
	ceiling, is := l.(*minimal.Commit)
	if !is {
		return clients(n, do)
	}
	ceiling.Expect(n)
	return clients(n, func(client int, s *samples) error { return cmp.Or(do(client, s), ceiling.Leave()) })
}

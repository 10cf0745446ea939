package census

import (
	"cmp"
	"context"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/wal/streams"
)

// MostListed is how many streams a table for people has, unless the user asks for more.
const MostListed = 20

// Choice chooses some streams, and their order.
type Choice func([]streams.Usage) []streams.Usage

// Holders chooses the n streams that hold the most of the log, or all if n is negative.
func Holders(n int) Choice {
	return func(all []streams.Usage) []streams.Usage {
		if n < 0 {
			return all
		}
		return all[:min(n, len(all))]
	}
}

// Largest chooses the [MostListed] streams with the most bytes.
func Largest(all []streams.Usage) []streams.Usage {
	slices.SortStableFunc(all, func(a, b streams.Usage) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return Holders(MostListed)(all)
}

// Only chooses st.
func Only(st *streams.Stream) Choice {
	return func(all []streams.Usage) []streams.Usage {
		return slices.DeleteFunc(all, func(u streams.Usage) bool { return u.Name != st.Name() })
	}
}

// DescribeSet describes a set and the chosen streams.
func DescribeSet(log content.Log, choose Choice) (picture.Set, []picture.Stream) {
	set, err := log.ReadSet()
	if err != nil {
		return picture.Set{Error: words.Undecoded(err), Undecoded: log.Keys.CannotDecode(err)}, nil
	}
	defer set.Close()
	stats := set.Stats()
	whole := picture.Set{Streams: stats.Streams, Records: stats.Records, Bytes: stats.Bytes, LogBytes: stats.LogBytes}
	return whole, DescribeStreams(set, choose)
}

// DescribeStreams describes the chosen streams of an open set.
func DescribeStreams(set *streams.Set, choose Choice) (list []picture.Stream) {
	for _, u := range choose(set.Usage()) {
		if st, err := set.Stream(u.Name); err == nil { // otherwise the writer has deleted it
			first, last := st.Bounds()
			list = append(list, picture.Stream{Name: picture.NameOf(u.Name), First: uint64(first), Last: uint64(last),
				Records: u.Records, Bytes: u.Bytes, Oldest: uint64(u.Oldest), Holds: u.Holds})
		}
	}
	return list
}

// StreamSizes is the result of [CountStream].
type StreamSizes struct {
	_     struct{} `doc:"with -stream: the sizes of its records"`
	Sizes []Bucket `json:"record_sizes" doc:"as for the log"`
	Lost  uint64   `json:"lost,omitempty" doc:"how many records cannot be read"`
}

// CountStream reads all records of st.
func CountStream(ctx context.Context, st *streams.Stream) (StreamSizes, error) {
	var sizes histogram
	var lost uint64
	for p, err := range content.StreamPieces(ctx, st, logdir.ReadOptions{}) {
		switch {
		case err != nil:
			return StreamSizes{}, err
		case p.Kind == logdir.Record:
			sizes.add(uint64(len(p.Data)))
		case p.Kind == logdir.Lost:
			lost += uint64(p.Last - p.LSN + 1)
		}
	}
	return StreamSizes{Sizes: sizes.buckets(), Lost: lost}, nil
}

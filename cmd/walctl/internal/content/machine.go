package content

import (
	"errors"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/streams"
)

// StreamGap returns an error if st has a machine that lacks records. The writer may save meanwhile. So the
// front must not be newer than the root, and the end must not be older.
func StreamGap(st *streams.Stream) error {
	first := st.FirstLSN()
	meta := st.Meta()
	return machinefmt.Check(meta, first, st.LastLSN())
}

// LastWhole returns the LSN of the newest state that the machine on st can reach. That is the end of a batch.
func LastWhole(st *streams.Stream) (segment.LSN, error) {
	root, err := machinefmt.ParseRoot(st.Meta())
	if err != nil {
		return 0, err
	}
	if err := StreamGap(st); err != nil {
		return 0, err
	}
	end := max(root.Covered, st.FirstLSN()-1)
	endBefore := end
	for record, err := range st.Records(end + 1) {
		var damage *segment.CorruptError
		switch {
		case errors.As(err, &damage) && end < root.Last:
			return 0, errors.New("the damage is before the end of the snapshot")
		case damage != nil && damage.LSN == 0: // the set has also lost whether the record began a batch
			return max(endBefore, root.Last), nil
		case damage != nil:
			return end, nil
		case err != nil:
			return 0, err
		case !record.More:
			endBefore = end
			end = record.LSN
		}
	}
	return end, nil
}

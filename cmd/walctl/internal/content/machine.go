package content

import (
	"errors"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/streams"
)

// RestoreAdvice is for a machine that has no whole state.
const RestoreAdvice = "Restore the machine from a backup or an archive"

// IsMachineRoot reports whether a meta is that of a state machine.
func IsMachineRoot(meta recovery.Piece) bool {
	return machinefmt.IsRoot(codec.Visible(meta.Codec, meta.Data))
}

// MachineGap returns an error if plan has a machine that lacks records.
func MachineGap(plan *recovery.Plan) error {
	return machinefmt.Check(VisibleMeta(plan), plan.Report.First, plan.Report.Last)
}

// CheckMachine returns an error unless a machine can open with what a command leaves of its log.
func CheckMachine(meta []byte, first, last segment.LSN) error {
	if !machinefmt.IsRoot(meta) {
		return errors.New("the state machine lacks its meta")
	}
	return machinefmt.Check(meta, first, last)
}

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

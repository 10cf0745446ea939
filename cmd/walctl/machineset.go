package main

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file is verify and repair for the machines in a set of streams.

// streamGap returns an error if st has a machine that lacks records. The writer may save meanwhile. So the
// front must not be newer than the root, and the end must not be older.
func streamGap(st *streams.Stream) error {
	first := st.FirstLSN()
	meta := st.Meta()
	return machinefmt.Check(meta, first, st.LastLSN())
}

// lastWhole returns the LSN of the newest state that the machine on st can reach. That is the end of a batch.
func lastWhole(st *streams.Stream) (segment.LSN, error) {
	root, err := machinefmt.ParseRoot(st.Meta())
	if err != nil {
		return 0, err
	}
	if err := streamGap(st); err != nil {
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
			endBefore, end = end, record.LSN
		}
	}
	return end, nil
}

// checkMachine adds advice if st has a machine that does not open. lastLost is the last record of st that
// cannot be read, or 0.
func (c *setCheck) checkMachine(dir string, st *streams.Stream, lastLost segment.LSN) {
	root, err := machinefmt.ParseRoot(st.Meta())
	if err != nil || lastLost <= root.Covered && streamGap(st) == nil {
		return
	}
	end, err := lastWhole(st)
	advice := fmt.Sprintf("to keep the machine's state before the damage: "+
		"walctl repair -stream %s -accept-loss %d-%d -reuse-lsns %s",
		quoted(st.Name()), end+1, st.LastLSN(), quoted(dir))
	if err != nil {
		advice = fmt.Sprintf("%s. %s.", plain(err), restoreAdvice)
	}
	if root.Kind == machinefmt.InStore {
		advice = fmt.Sprintf("if its store has saved LSN %d, the machine opens, and nothing is lost. Otherwise, %s",
			lastLost, advice)
	}
	c.machines = append(c.machines, fmt.Sprintf("Stream %q: %s", st.Name(), advice))
}

// giveUpInStream ends the stream of a machine before its damage, if the accepted range is what that costs.
func (r *repairer) giveUpInStream() error {
	var o streams.Options
	owner.Grant(&o.Log, owner.Machines)
	set, err := r.openToRepair(o)
	if err != nil {
		return err
	}
	line, err := r.endMachine(set)
	if err := errors.Join(err, set.Close()); err != nil {
		return fmt.Errorf("repair: %w", err)
	}
	return r.put(line)
}

func (r *repairer) endMachine(set *streams.Set) (line repairedLine, err error) {
	st, err := streamNamed(set, r.dir, r.stream)
	if err != nil {
		return line, err
	}
	if !machinefmt.IsRoot(st.Meta()) {
		return line, fmt.Errorf("stream %q has no state machine: let its program truncate it", st.Name())
	}
	end, err := lastWhole(st)
	cost := loss{first: end + 1, last: st.LastLSN()}
	switch {
	case err != nil:
		return line, fmt.Errorf("%w. %s", err, restoreAdvice)
	case end == cost.last:
		return line, errors.New("the machine has lost no record, so there is nothing to give up")
	case r.accept != cost.String():
		return line, fmt.Errorf("-accept-loss is %s, but the machine would give up %s: no record was given up", r.accept, cost)
	}
	result := fmt.Sprintf("stream %q has %s", st.Name(), span(st.FirstLSN(), end))
	return repairedLine{Whole: true, Result: result, Saved: r.saved.name()}, st.TruncateBack(end)
}

package export

import (
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/reason"
)

// maxLaps is how often a run lets compaction prolong the copy of one partition. The others wait meanwhile.
const maxLaps = 5

// copying adds the part of one partition to a piece. Trims and compactions go on meanwhile.
type copying struct {
	*piece
	source
	at   *pb.BackupPosition
	part *pb.BackupPart
}

// run returns nil once the position has reached its end, and errFull if it goes on in the next piece.
// After any error, the position still matches the parts.
func (c *copying) run(ctx context.Context) error {
	continues, err := c.continuesCopy()
	if err != nil {
		return err
	}
	c.at.CheckedBy = c.set.Dir.StartID
	c.part = &pb.BackupPart{LogId: c.at.LogId, Partition: c.at.Partition}
	defer c.noteCompaction()
	defer c.noteMerged()
	defer func() {
		if c.part.State != nil || len(c.part.Entries) > 0 {
			c.data.Parts, c.room = append(c.data.Parts, c.part), c.room-proto.Size(c.part.State)
			c.noteSeen()
		}
	}()
	if !continues {
		c.restart()
	}
	for {
		now := c.Committed()
		if c.at.Since == 0 && now.Next > 0 || now.Start > c.at.Next { // there is no copy, or a trim has overtaken it
			c.restart()
			continue
		}
		if c.at.Start = now.Start; c.cursor.End == nil {
			c.cursor.End = &now.Next
		}
		var err error
		switch {
		case c.at.Next < *c.cursor.End:
			err = c.copyEntries()
		case c.at.Overtaken:
			err = c.raiseEnd(ctx)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// noteCompaction lets a restore bring the partition back to its size. The offsets never fall, so a run
// through a member that has compacted less finds nothing new.
func (c *copying) noteCompaction() {
	config, m := c.Config(), c.Manifest()
	if partition.SizeLimit(config) > 0 && (config.Compact || m.End > 0) {
		c.at.Compacted = new(max(c.at.GetCompacted(), m.End))
		c.at.Purged = max(c.at.Purged, m.PurgedBelow())
	}
}

// noteMerged lets a restore see whether compaction has dropped records for a transaction that the restore must abort.
func (c *copying) noteMerged() {
	if c.Manifest().End == 0 || c.HighestTransactionNumber() == 0 {
		return
	}
	merged := c.Manifest().End
	if seen := c.seen(); seen >= c.Manifest().Tail { // a pass is under way, or the runs are a copy
		merged = c.Committed().Next
		if h, err := c.Header(seen, new([]byte)); err == nil {
			merged = h.Next()
		}
	}
	c.at.Merged = max(c.at.Merged, merged)
}

// raiseEnd makes the copy reach the records that have replaced the dropped ones.
func (c *copying) raiseEnd(ctx context.Context) error {
	if err := c.barrier(ctx); err != nil {
		return err
	}
	state := c.CommittedState()
	if c.part.State = state; state.NextOffset > c.at.Next {
		if err := c.lap("min_compaction_lag_ms"); err != nil {
			return err
		}
	}
	c.cursor.End, c.at.Overtaken = &state.NextOffset, false
	return nil
}

// lap returns an error if compaction has prolonged the copy too often. A higher setting would help.
func (c *copying) lap(setting string) error {
	if c.cursor.Laps++; c.cursor.Laps > maxLaps {
		return reason.New(reason.Failed, "%s: compaction drops records faster than the backup copies them: raise %s", c.Name, setting)
	}
	return nil
}

// restart begins a new copy of the partition.
func (c *copying) restart() {
	clean, state := c.Manifest().End, c.CommittedState()
	at := c.at
	at.Start, at.Next, at.Since, at.Clean, at.Overtaken = state.StartOffset, state.StartOffset, c.cursor.Number, clean, false
	at.Compacted, at.Purged, at.Merged = nil, 0, 0
	c.part.First, c.part.State, c.part.Entries = &state.StartOffset, state, nil
	if c.cursor.End == nil || *c.cursor.End > state.NextOffset {
		c.cursor.End = &state.NextOffset
	}
}

// copyEntries adds entries up to the end.
func (c *copying) copyEntries() error {
	if c.room <= 0 {
		return errFull
	}
	at := c.at
	at.Clean = min(at.Clean, c.Manifest().End) // another member may have compacted less
	entries, next, overtaken, err := c.read()
	if c.Manifest().PurgedBelow() > max(at.Next, at.Clean) {
		// The copy may have a record, and lack the tombstone that has deleted it.
		if err := c.lap("delete_retention_ms"); err != nil {
			return err
		}
		c.restart()
		return nil
	}
	c.part.Entries = append(c.part.Entries, entries...)
	at.Next = next
	at.Overtaken = at.Overtaken || overtaken
	if reason.Of(err) == reason.Trimmed && c.Committed().Start > at.Next { // run restarts the copy
		return nil
	}
	return err
}

// read returns the entries from the position on, also after an error. It reports whether compaction has changed one.
func (c *copying) read() (entries [][]byte, next uint64, overtaken bool, err error) {
	from, err := c.Cursor(c.at.Next)
	if err != nil {
		return nil, c.at.Next, false, err
	}
	defer from.Close()
	for e, err := range from.Entries() {
		if err != nil {
			return entries, from.Offset(), overtaken, err
		}
		entries, overtaken = append(entries, e.Append(make([]byte, 0, e.Size()))), overtaken || e.Compacted
		from.Advance(e.Next())
		if c.room -= e.Size(); c.room <= 0 || e.Next() >= *c.cursor.End {
			break
		}
	}
	if len(entries) == 0 {
		err = reason.New(reason.Failed, "%s ends at offset %d, and the backup wants %d", c.Name, from.Offset(), *c.cursor.End)
	}
	return entries, from.Offset(), overtaken, err
}

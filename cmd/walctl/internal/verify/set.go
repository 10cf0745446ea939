package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// SetCheck is what opening a set and reading all its records has found.
type SetCheck struct {
	Costs []Cost

	log     content.Log
	stats   streams.Stats
	refusal error       // why Open refuses the set; nil: it does not
	accepts bool        // Open succeeds with AcceptLoss; the other fields then describe that result
	lost    segment.LSN // records in Costs
	hidden  bool        // something is lost, and recover reads records that the log cannot

	bounds   spans            // of each stream
	machines []stoppedMachine // that lack records
	problems []string         // a sentence for each raft group that lacks records or its snapshot
	stopped  []string         // the names of these machines and groups, in quotes
	nameless []string         // the names that the set has given to streams that have lost their own
}

// stoppedMachine is a state machine in a set that cannot read all records after its snapshot.
type stoppedMachine struct {
	lost     Span  // the records from its last whole batch on
	refusal  error // why it has no earlier state; nil: it has
	hasStore bool  // it may have saved the damaged records
}

// Cost is a range of records of a stream that cannot be read.
type Cost struct {
	Stream string
	Lost   [2]segment.LSN // the first and the last one, in the stream
	Why    error          // of the first one
}

// CheckSet opens the set on the file system of cfg, and reads every live record. Damage is in the result.
func CheckSet(ctx context.Context, log content.Log, cfg recovery.Config) (*SetCheck, error) {
	c := &SetCheck{log: log}
	o := streams.Options{Log: wal.Options{FS: cfg.FS, ReadOnly: true, PassDamage: cfg.PassDamage}}
	owner.Grant(&o.Log, owner.Tool)
	set, err := log.OpenSet(o)
	if errors.Is(err, segment.ErrCorrupt) {
		c.refusal = err
		o.AcceptLoss = true
		set, err = log.OpenSet(o)
		if errors.Is(err, segment.ErrCorrupt) {
			return c, nil
		}
		c.accepts = true
	}
	if err != nil {
		return nil, err
	}
	defer set.Close()
	c.stats = set.Stats()
	for _, st := range set.Nameless() {
		c.nameless = append(c.nameless, st.Name())
	}
	for _, st := range set.Streams() {
		first, last := st.Bounds()
		c.bounds = append(c.bounds, Span{st.Name(), first, last})
		if err := c.checkStream(ctx, cfg, st); err != nil {
			return nil, err
		}
	}
	if c.refusal != nil || c.lost > 0 {
		found, err := findReadable(ctx, cfg)
		if err != nil {
			return nil, err
		}
		c.hidden = hiddenIn(ctx, set.Log(), found.runs) != nil
	}
	return c, ctx.Err()
}

// checkStream reads the records of st, and checks its machine or its snapshot file.
func (c *SetCheck) checkStream(ctx context.Context, cfg recovery.Config, st *streams.Stream) error {
	var lastLost segment.LSN
	for p, err := range content.StreamPieces(ctx, st, logdir.ReadOptions{}) {
		if err != nil && !errors.Is(err, streams.ErrDeleted) {
			return err
		}
		if p.Kind == logdir.Lost {
			c.Costs = append(c.Costs, Cost{Stream: st.Name(), Lost: [2]segment.LSN{p.LSN, p.Last}, Why: p.Why})
			c.lost += p.Last - p.LSN + 1
			lastLost = p.Last
		}
	}
	c.checkMachine(st, lastLost)
	c.checkGroup(st)
	var damage *content.SnapshotError
	if err := content.CheckGroupSnapshot(cfg, st); !errors.As(err, &damage) {
		return err
	}
	c.problems = append(c.problems, fmt.Sprintf("Group %q: %v. Restore the file from a backup, "+
		"or let the node join that group again as a new node.", st.Name(), damage))
	return nil
}

// checkMachine notes if st has a machine that does not open. lastLost is the last record of st that
// cannot be read, or 0.
func (c *SetCheck) checkMachine(st *streams.Stream, lastLost segment.LSN) {
	root, err := machinefmt.ParseRoot(st.Meta())
	if err != nil || lastLost <= root.Covered && content.StreamGap(st) == nil {
		return
	}
	end, err := content.LastWhole(st)
	m := stoppedMachine{lost: Span{st.Name(), end + 1, st.LastLSN()}, refusal: err, hasStore: root.Kind == machinefmt.InStore}
	if err == nil && end == 0 && !m.hasStore {
		m.refusal = errors.New("the damage is in the machine's first batch, so no state is left")
	}
	c.stopped = append(c.stopped, strconv.Quote(st.Name()))
	c.machines = append(c.machines, m)
}

// checkGroup notes if st has a raft group that does not open. An accepted loss may leave a part of its batch.
func (c *SetCheck) checkGroup(st *streams.Stream) {
	first := st.FirstLSN()
	meta := st.Meta()
	err := raftfile.CheckEntries(meta, first, st.LastLSN())
	if err == nil || !bytes.Equal(meta, st.Meta()) { // a running node has gone on
		return
	}
	c.stopped = append(c.stopped, strconv.Quote(st.Name()))
	c.problems = append(c.problems, fmt.Sprintf("Group %q: %v. Let the node join that group again as a new node.", st.Name(), err))
}

// IsWhole reports whether the set opens, with the owners of all its streams, and every record and snapshot can be read.
func (c *SetCheck) IsWhole() bool { return c.outlook() == Starts && c.lost == 0 }

func (c *SetCheck) outlook() Outlook {
	switch {
	case c.refusal != nil:
		return Refuses
	case c.problems != nil || c.machines != nil || c.nameless != nil: // the other streams work
		return MayStart
	}
	return Starts
}

// summary says in a sentence what damage has cost.
func (c *SetCheck) summary() string {
	switch {
	case c.accepts && !c.hidden:
		return "a change of the set of streams is lost, and Open refuses the set"
	case c.refusal != nil:
		return "the set of streams is damaged, and Open refuses it"
	case c.lost > 0 && c.stopped != nil:
		return fmt.Sprintf("%s of the streams cannot be read, and the owner of %s may not open", words.Count(c.lost, "record"), words.Count(len(c.stopped), "stream"))
	case c.lost > 0:
		return fmt.Sprintf("%s of the streams cannot be read", words.Count(c.lost, "record"))
	case c.stopped != nil:
		return fmt.Sprintf("the owner of %s cannot be opened", words.Count(len(c.stopped), "stream"))
	case c.problems != nil:
		return fmt.Sprintf("%s of raft groups cannot be read", words.Count(len(c.problems), "snapshot"))
	case c.nameless != nil:
		return fmt.Sprintf("the name of %s is lost", words.Count(len(c.nameless), "stream"))
	}
	return "the log is damaged, but all records that the streams still have can be read"
}

func (c *SetCheck) stoppedNote() string {
	if c.stopped == nil {
		return ""
	}
	return "These streams lack records, so their state machines or raft groups may not open: " + strings.Join(c.stopped, " ")
}

func (c *SetCheck) namelessNote() string {
	if c.nameless == nil {
		return ""
	}
	return fmt.Sprintf("Streams without their names: %s. An empty one stands for streams that may be gone altogether. "+
		"Until the program deletes them, the set gets no new state machine or raft node. See "+
		"\"A shard that has lost its name\" in docs/library/machine.md.", strings.Join(c.nameless, " "))
}

// note says what Open does with a damaged set.
func (c *SetCheck) note(n *Notes) {
	switch {
	case c.accepts && !c.hidden:
		n.addf("Open can read no copy of %s, and one may be a truncation.", words.Count(c.stats.LostChanges, "change"))
		return
	case c.refusal != nil:
		n.addf("Open refuses this set and changes nothing: %s", words.Cause(c.refusal))
		return
	case c.hidden:
		n.addf("Open succeeds, but the damage hides records that are whole.")
	case c.lost > 0:
		n.addf("Open succeeds, and all other records of the streams can be read. The program may truncate the lost ones. " +
			"If the set has dropped their segment, repair cannot help: walctl cat -stream reads them from a backup, " +
			"and walctl restore takes them from an archive.")
	case c.outlook() == Starts:
		n.addf("Open succeeds without the damaged records. No stream needs them, or their loss was accepted.")
	}
	if c.nameless != nil {
		n.addf("%s", c.namelessNote())
	}
	for _, m := range c.machines {
		if m.refusal != nil {
			n.addf("Stream %q: %v.", m.lost.Stream, m.refusal)
		}
	}
	*n = append(*n, c.problems...)
}

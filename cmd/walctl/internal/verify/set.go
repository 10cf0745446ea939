package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/human"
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

	bounds    []string // a line for each stream
	snapshots []string // advice for each snapshot file of a raft group that is damaged or missing
	machines  []string // advice for each machine and raft group that lacks records
	stopped   []string // their names, in quotes
	nameless  []string // the names that the set has given to streams that have lost their own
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
		c.bounds = append(c.bounds, fmt.Sprintf("stream %q has %s", st.Name(), words.Span(st.Bounds())))
		if err := c.checkStream(ctx, cfg, st); err != nil {
			return nil, err
		}
	}
	if c.refusal != nil || c.lost > 0 {
		c.hidden = hidesRecords(ctx, cfg, set.Log())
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
	c.snapshots = append(c.snapshots, fmt.Sprintf("Group %q: %v. Restore the file from a backup, "+
		"or let the node join that group again as a new node.", st.Name(), damage))
	return nil
}

// checkMachine adds advice if st has a machine that does not open. lastLost is the last record of st that
// cannot be read, or 0.
func (c *SetCheck) checkMachine(st *streams.Stream, lastLost segment.LSN) {
	root, err := machinefmt.ParseRoot(st.Meta())
	if err != nil || lastLost <= root.Covered && content.StreamGap(st) == nil {
		return
	}
	end, err := content.LastWhole(st)
	flags := fmt.Sprintf("-stream %s -accept-loss %d-%d -reuse-lsns", human.ShellWord(st.Name()), end+1, st.LastLSN())
	advice := fmt.Sprintf("to keep the machine's state before the damage: walctl repair %s %s", flags, c.log.Operands())
	lastResort := fmt.Sprintf("%s, or repair with the flags %s, which keeps the state before the damage.", kind.Machine.Restore, flags)
	if err == nil && end == 0 && root.Kind != machinefmt.InStore {
		err = errors.New("the damage is in the machine's first batch, so no state is left")
	}
	if err != nil {
		advice = fmt.Sprintf("%s. %s.", words.Plain(err), kind.Machine.Restore)
		lastResort = advice
	}
	if root.Kind == machinefmt.InStore {
		advice = fmt.Sprintf("start the machine first. If its store has saved LSN %d, it opens, and nothing is lost. "+
			"Otherwise: %s", lastLost, lastResort)
	}
	c.stopped = append(c.stopped, strconv.Quote(st.Name()))
	c.machines = append(c.machines, fmt.Sprintf("Stream %q: %s", st.Name(), advice))
}

// checkGroup adds advice if st has a raft group that does not open. An accepted loss may leave a part of its batch.
func (c *SetCheck) checkGroup(st *streams.Stream) {
	first := st.FirstLSN()
	meta := st.Meta()
	err := raftfile.CheckEntries(meta, first, st.LastLSN())
	if err == nil || !bytes.Equal(meta, st.Meta()) { // a running node has gone on
		return
	}
	c.stopped = append(c.stopped, strconv.Quote(st.Name()))
	c.machines = append(c.machines, fmt.Sprintf("Group %q: %v. %s.", st.Name(), err, kind.Of(meta).Restore))
}

// hidesRecords reports whether log cannot read a record that is whole, as after damage to the head of
// its segment.
func hidesRecords(ctx context.Context, cfg recovery.Config, log *wal.Log) bool {
	var buf []byte
	for p, err := range recovery.Rescue(cfg) {
		if err != nil || ctx.Err() != nil {
			break
		}
		if p.Kind != recovery.PieceRecord {
			continue
		}
		buf, err = log.Read(p.LSN, buf[:0])
		if errors.Is(err, segment.ErrCorrupt) {
			return true
		}
	}
	return false
}

// IsWhole reports whether the set opens and every record and snapshot can be read.
func (c *SetCheck) IsWhole() bool { return c.Opens() && c.lost == 0 }

// Opens reports whether the set opens, and the owners of all its streams too.
func (c *SetCheck) Opens() bool {
	return c.refusal == nil && c.snapshots == nil && c.machines == nil && c.nameless == nil
}

// HasLostChanges reports whether the set opens only without some changes, and no rescue would save more.
func (c *SetCheck) HasLostChanges() bool { return c.accepts && !c.hidden }

// Summary says in a sentence what damage has cost.
func (c *SetCheck) Summary() string {
	switch {
	case c.HasLostChanges():
		return "a change of the set of streams is lost, and Open refuses the set"
	case c.refusal != nil:
		return "the set of streams is damaged, and Open refuses it"
	case c.lost > 0:
		return fmt.Sprintf("%s of the streams cannot be read", words.Count(c.lost, "record"))
	case c.machines != nil:
		return fmt.Sprintf("the owner of %s cannot be opened", words.Count(len(c.machines), "stream"))
	case c.snapshots != nil:
		return fmt.Sprintf("%s of raft groups cannot be read", words.Count(len(c.snapshots), "snapshot"))
	case c.nameless != nil:
		return fmt.Sprintf("the name of %s is lost", words.Count(len(c.nameless), "stream"))
	}
	return "the log is damaged, but all records that the streams still have can be read"
}

// Consequences says what it means to go on without the lost changes.
func (c *SetCheck) Consequences() []string {
	lines := append([]string{kind.Set.Loses}, c.namelessAdvice()...)
	if c.stopped != nil {
		lines = append(lines, c.stoppedAdvice())
	}
	return append(lines, kind.Set.Consent)
}

func (c *SetCheck) stoppedAdvice() string {
	return fmt.Sprintf("These streams lack records, so their state machines or raft groups may not open: %s. "+
		"Afterwards, verify says how to restore them, or what more to give up.", strings.Join(c.stopped, " "))
}

func (c *SetCheck) namelessAdvice() []string {
	if c.nameless == nil {
		return nil
	}
	return []string{fmt.Sprintf("Streams without their names: %s. An empty one stands for streams that may be gone altogether. "+
		"Until the program deletes them, the set gets no new state machine or raft node. %s, or see "+
		"\"A shard that has lost its name\" in docs/library/machine.md.", strings.Join(c.nameless, " "), kind.Set.Restore)}
}

// RescueSteps names the commands that keep all that can be read of a set.
func RescueSteps(log content.Log) string {
	return "walctl recover " + human.ShellWord(log.Path) + " OUT, then walctl import OUT NEW. " +
		"Then walctl verify " + log.KeysFlag() + "NEW says what the streams have lost"
}

// Advice says what Open does with the set, and what the operator can do. plan describes the set's log.
func (c *SetCheck) Advice(plan *recovery.Plan) (lines []string) {
	isDamaged := plan.Refusal() != nil
	if isDamaged {
		lines = fromAdvice(c.log, plan)
	}
	if isDamaged || c.refusal != nil || c.lost > 0 {
		lines = append(lines, c.adviceForRecords()...)
	}
	if c.refusal != nil { // the other findings are about a set that does not exist yet
		return lines
	}
	return slices.Concat(lines, c.namelessAdvice(), c.snapshots, c.machines)
}

// mayStop is the warning before the rescue of a set that does not open. Nothing says yet which streams it concerns.
const mayStop = "After a rescue, streams may lack records, so their state machines or raft groups may not open."

func (c *SetCheck) adviceForRecords() []string {
	switch {
	case c.HasLostChanges():
		lost := fmt.Sprintf("Open can read no copy of %s, and one may be a truncation. "+
			"If you have a backup or a replica, restore the set from that.", words.Count(c.stats.LostChanges, "change"))
		return slices.Concat([]string{lost}, c.Consequences(), []string{"To accept that: walctl repair -accept-lost-changes " + c.log.Operands()})
	case c.refusal != nil:
		return []string{
			"Open refuses this set and changes nothing: " + words.Plain(c.refusal),
			mayStop,
			"To keep all that can be read: " + RescueSteps(c.log) + ".",
			"If they have lost too much, restore the set from a backup or a replica.",
		}
	case c.hidden:
		return []string{"Open succeeds, but the damage hides records that are whole. To get them back: " + RescueSteps(c.log) + "."}
	case c.lost > 0:
		return []string{"Open succeeds, and all other records of the streams can be read. " +
			"Restore the lost ones from a backup or a replica, or let the program truncate them. " +
			"If the set has dropped their segment, repair cannot help: walctl cat -stream reads them from a backup, " +
			"and walctl restore takes them from an archive."}
	}
	return []string{"Open succeeds without the damaged records. No stream needs them, or their loss was accepted. " +
		"The damage goes away when the set drops these segments. Until then, a backup fails."}
}

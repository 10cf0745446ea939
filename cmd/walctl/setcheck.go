package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// This file is verify and repair for a set of streams.

// setCheck is what opening a set and reading all its records has found.
type setCheck struct {
	stats   streams.Stats
	refusal error // why Open refuses the set; nil: it does not
	accepts bool  // Open succeeds with AcceptLoss; the other fields then describe that result
	costs   []costLine
	lost    segment.LSN // records in costs
	hidden  bool        // something is lost, and recover reads records that the log cannot

	snapshots []string // advice for each snapshot file of a raft group that is damaged or missing
	machines  []string // advice for each machine that lacks records
}

type costLine struct {
	_ struct{} `doc:"records of a stream that cannot be read"`
	picture.Name
	Lost [2]segment.LSN `json:"lost" doc:"LSNs of the first and the last one, in the stream"`
	Why  string         `json:"cause" doc:"the error of the first one"`
}

func (l costLine) String() string {
	return fmt.Sprintf("lost in stream %q: %s\n", l.Text, lsnRange(l.Lost))
}

// checkSet opens the set of cfg for reading, and reads every live record. Damage is in the result.
func (t *tool) checkSet(cfg recovery.Config) (*setCheck, error) {
	c, o := new(setCheck), readOnly
	o.Log.FS = cfg.FS
	set, err := t.openSet(cfg.Dir, o)
	if errors.Is(err, segment.ErrCorrupt) {
		c.refusal, o.AcceptLoss = err, true
		if set, err = t.openSet(cfg.Dir, o); errors.Is(err, segment.ErrCorrupt) {
			return c, nil
		}
		c.accepts = true
	}
	if err != nil {
		return nil, err
	}
	defer set.Close()
	c.stats = set.Stats()
	for _, st := range set.Streams() {
		r := &streamReader{tool: t, stream: st}
		var lastLost segment.LSN
		for p, err := range r.pieces(0) {
			if err != nil && !errors.Is(err, streams.ErrDeleted) {
				return nil, err
			}
			if p.kind == pieceLost {
				c.costs = append(c.costs, costLine{Name: picture.NameOf(st.Name()), Lost: [2]segment.LSN{p.lsn, p.last}, Why: plain(p.why)})
				c.lost += p.last - p.lsn + 1
				lastLost = p.last
			}
		}
		c.checkMachine(cfg.Dir, st, lastLost)
		var damage *snapshotError
		if err := checkGroupSnapshot(cfg, st); errors.As(err, &damage) {
			c.snapshots = append(c.snapshots, fmt.Sprintf("Group %q: %v. Restore the file from a backup, "+
				"or let the node join that group again as a new node.", st.Name(), damage))
		} else if err != nil {
			return nil, err
		}
	}
	if c.refusal != nil || c.lost > 0 {
		c.hidden = t.hidesRecords(cfg, set.Log())
	}
	return c, t.ctx.Err()
}

// cannotDecode reports whether err only says that walctl has got no keys, or cannot decompress.
func (t *tool) cannotDecode(err error) bool {
	return errors.Is(err, wal.ErrKey) && t.keys == "" || errors.Is(err, wal.ErrCodec)
}

func uncheckedNote(why error) string {
	return "The checksums of the log were checked, but not the streams in it: " + plain(why)
}

// hidesRecords reports whether log cannot read a record that is whole, as after damage to the head of
// its segment.
func (t *tool) hidesRecords(cfg recovery.Config, log *wal.Log) bool {
	var buf []byte
	for p, err := range recovery.Rescue(cfg) {
		if err != nil || t.ctx.Err() != nil {
			break
		}
		if p.Kind != recovery.PieceRecord {
			continue
		}
		if buf, err = log.Read(p.LSN, buf[:0]); errors.Is(err, segment.ErrCorrupt) {
			return true
		}
	}
	return false
}

// isWhole reports whether the set opens and every record and snapshot can be read.
func (c *setCheck) isWhole() bool {
	return c.refusal == nil && c.lost == 0 && c.snapshots == nil && c.machines == nil
}

// verdict says in a sentence what damage has cost.
func (c *setCheck) verdict() string {
	switch {
	case c.accepts && !c.hidden:
		return "a change of the set of streams is lost, and Open refuses the set"
	case c.refusal != nil:
		return "the set of streams is damaged, and Open refuses it"
	case c.lost > 0:
		return fmt.Sprintf("%s of the streams cannot be read", count(c.lost, "record"))
	case c.machines != nil:
		return fmt.Sprintf("%s cannot be opened", count(len(c.machines), "state machine"))
	case c.snapshots != nil:
		return fmt.Sprintf("%s of raft groups cannot be read", count(len(c.snapshots), "snapshot"))
	}
	return "the log is damaged, but no stream has lost anything"
}

const (
	betterWay = "walctl recover %s OUT, then walctl import OUT NEW. Then walctl verify NEW says what the streams have lost"
	lostMeans = "Any stream may lack records or its newest meta, or have truncated records again. A deleted stream may be back. " +
		"A raft node must not go on under its old identity."
)

// advice says what Open does with the damaged set in dir, and what the operator can do.
func (c *setCheck) advice(dir string) []string {
	if c.refusal == nil && c.lost == 0 && !c.isWhole() {
		return slices.Concat(c.snapshots, c.machines)
	}
	return slices.Concat([]string{fromAdvice + quoted(dir)}, c.adviceForRecords(quoted(dir)), c.snapshots, c.machines)
}

func (c *setCheck) adviceForRecords(dir string) []string {
	switch {
	case c.accepts && !c.hidden:
		return []string{
			fmt.Sprintf("Open can read no copy of %s, and one may be a truncation. If you have a backup or a replica, restore the set from that.", count(c.stats.LostChanges, "change")),
			"To go on without: walctl repair -accept-lost-changes " + dir, lostMeans}
	case c.refusal != nil:
		return []string{"Open refuses this set and changes nothing: " + plain(c.refusal), "To keep all that can be read: " + fmt.Sprintf(betterWay, dir) + "."}
	case c.hidden:
		return []string{"Open succeeds, but the damage hides records that are whole. To get them back: " + fmt.Sprintf(betterWay, dir) + "."}
	case c.lost > 0:
		return []string{"Open succeeds, and all other records of the streams can be read. Restore the lost ones from a backup or a replica, or let the program truncate them. " +
			"If their segment is gone, repair cannot help: walctl cat -stream reads them from a backup, and walctl restore takes them from an archive."}
	}
	return []string{"Open succeeds. The damage is in dead records, or in changes that a recap repeats. It goes away when the set drops these segments. Until then, walctl backup fails."}
}

// isDamagedSet reports whether the log is a set of streams with damage. An end before -expect is none.
func (v *verifier) isDamagedSet() bool {
	return v.set != nil && (!v.set.isWhole() || v.isCorrupt() && (v.cfg.ExpectLSN == 0 || len(v.gaps) > 0))
}

// explainSet says what the damage to a set costs, and what can be done.
func (v *verifier) explainSet() error {
	for _, l := range v.set.costs {
		if err := v.put(l); err != nil {
			return err
		}
	}
	if v.isCorrupt() {
		v.note("First, to repair what can be repaired without any loss: walctl repair %s", quoted(v.cfg.Dir))
	}
	for _, line := range v.set.advice(v.cfg.Dir) {
		v.note("%s", line)
	}
	return nil
}

// checkSetFlags refuses the flags of repair that are not for this kind of log.
func (r *repairer) checkSetFlags() error {
	switch {
	case r.stream != "" && (!r.set || !r.reuse):
		return errors.New("repair: -stream is for a state machine in a set of streams, and needs -accept-loss with -reuse-lsns")
	case r.set && r.accept != "" && r.stream == "":
		harm := "would end its log at the damage. That undoes all later truncations and appends of all streams"
		if r.dropAll {
			harm = "with -drop-all would delete all streams, and the set would not open"
		}
		return fmt.Errorf("repair: %s is a set of streams, and -accept-loss %s. Instead: "+betterWay, r.dir, harm, quoted(r.dir))
	case !r.set && r.acceptChanges:
		return fmt.Errorf("repair: -accept-lost-changes is for a set of streams, and %s has a plain log", r.dir)
	}
	return nil
}

// openToRepair opens the set for writing.
func (r *repairer) openToRepair(o streams.Options) (*streams.Set, error) {
	log, err := r.readFiles(r.dir)
	if err != nil {
		return nil, err
	}
	if r.keys != "" && log.front.Codecs&segment.CodecEncrypted == 0 { // Open would encrypt it, and lock its program out
		return nil, fmt.Errorf("repair: %s is not encrypted: leave -keys out", r.dir)
	}
	set, err := r.openSet(r.dir, o)
	return set, r.notOpen(r.dir, err)
}

// reportSet is the end of repair for a set. line is the result for its log.
func (r *repairer) reportSet(cfg recovery.Config, line repairedLine) (int, error) {
	c, err := r.checkSet(cfg)
	if r.cannotDecode(err) && !r.acceptChanges {
		if line.advice = []string{uncheckedNote(err)}; line.Whole {
			return exitSound, r.put(line)
		}
		line.Result = "the log of the set of streams is damaged"
		return exitCorrupt, r.put(line)
	}
	if err != nil {
		return exitError, err
	}
	if line.Whole = line.Whole && c.isWhole(); line.Whole {
		return exitSound, r.put(line)
	}
	if !c.accepts || c.hidden || !r.acceptChanges {
		line.Result, line.advice = c.verdict(), c.advice(r.dir)
		return exitCorrupt, r.put(line)
	}
	set, err := r.openToRepair(streams.Options{AcceptLoss: true})
	if err != nil {
		return exitError, err
	}
	line.Result = fmt.Sprintf("the set opens again, without %s", count(set.Stats().LostChanges, "change"))
	line.advice = []string{lostMeans, "To list the records that cannot be read: walctl verify " + quoted(r.dir)}
	if err := set.Close(); err != nil {
		return exitError, err
	}
	return exitSound, r.put(line)
}

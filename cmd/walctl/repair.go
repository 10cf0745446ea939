package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

var repairCommand = command{
	name: "repair", args: "DIR", min: 1, max: 1,
	short: "repair what can be repaired without any loss",
	long: `
Repairs the damage to the log in DIR that can be repaired without any loss:

  - a damaged copy of a header, slot of FRONT, seal or index: it is written again
  - a single flipped bit: it is flipped back if the checksum is right then
  - files with swapped or wrong names: they get their names back
  - a lost FRONT, if the segments say all that it had

repair changes nothing else, and no program may have the log open. It first saves
the bytes that it writes over in a file .repaired-TIME in DIR, which the log ignores.

With -from, repair also takes damaged groups, the end of a file that was cut short, and
missing segments from COPY. That is a backup, a restored archive or any other copy of the
log. The log gets only its own bytes back, and no record that a truncation has dropped.
So -from is safe for a raft node. It needs no key, and never changes COPY. If COPY does
not help, repair says why. You can then run it again with another copy.
If repair is interrupted, run it again too. -from has these limits:

  - If FRONT is lost, or nothing is left of the newest segment, COPY cannot help.
    Use "walctl recover", or restore the whole backup.
  - If the log was restored, use a copy that was made after the restore.
  - After a crash, nothing says where the newest segment ended. If that file is cut
    short, COPY gives records back. But the log stays damaged until you accept the
    loss of any later records.
  - A backup lacks the mark that ends its newest segment. If the log has gone on and
    then loses that mark, all records come back. But only "walctl recover" and
    "walctl import" make a whole log of them.

If durable records stay lost, repair prints which records a point-in-time recovery
would give up. That recovery ends the log before the first damage. It needs
-accept-loss with exactly the range that was printed, and one of these:

  -reuse-lsns     new records get the LSNs of the lost ones. Use it if no snapshot,
                  replica or consumer refers to the lost records
  -drop-all       the log is empty, and goes on after the last lost LSN. That deletes
                  the records before the damage too. Use it if a snapshot has them all

Run "walctl recover" before that. It saves the records after the damage too.

A state machine keeps its state before the damage. repair refuses -accept-loss if no
whole state would be left, as after damage to the snapshot. For a machine in a set of
streams, also pass -stream.

repair refuses -accept-loss for a queue, which loses only its damaged items without it.

repair refuses -accept-loss for a whole set, because that would undo the later
truncations of all streams. "walctl recover" and "walctl import" keep all that can be
read. If a set has no copy of a change, Open refuses it. -accept-lost-changes then lets
it open again. After that, any stream may lack records or have truncated ones again, and
a raft node must not go on under its old identity. The exit code is then 0. The flag
changes nothing while "walctl recover" would save more.

The exit code is 0 if the log is whole now, or as a crash leaves it, and 2 if not.`,
	examples: []example{
		{"walctl repair -n /var/lib/db/wal", "shows what it would do"},
		{"walctl repair -from /backup/db-wal /var/lib/db/wal", "takes what is damaged from a backup"},
		{"walctl repair -accept-loss 4711-4790 -reuse-lsns /var/lib/db/wal", "gives up these records"},
	},
	keys:   keysForStreams,
	prints: []any{repairLine{}, leftLine{}, repairedLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		r := &repairer{tool: t}
		flags.BoolVar(&r.dry, "n", false, "change nothing; print what repair would do")
		flags.StringVar(&r.from, "from", "", "take damaged groups and missing segments from the copy of the log in the directory `COPY`")
		flags.Int64Var(&r.search, "search", 64<<10, "look for a flipped bit in records of up to `BYTES`; 512 KiB and more take a minute each")
		flags.StringVar(&r.accept, "accept-loss", "", "give up the records `FIRST-LAST`; \"FIRST-\" means all from FIRST on")
		flags.BoolVar(&r.reuse, "reuse-lsns", false, "with -accept-loss: give the lost LSNs to new records")
		flags.BoolVar(&r.dropAll, "drop-all", false, "with -accept-loss: drop all records, and go on after the last lost LSN")
		flags.BoolVar(&r.acceptChanges, "accept-lost-changes", false, "in a set of streams: go on without the changes of which no copy can be read")
		streamFlag(flags, &r.stream, "with -accept-loss, give up records of the state machine with this `NAME`")
		return func(args []string) (int, error) { return r.run(args[0]) }
	},
}

type repairLine struct {
	_      struct{} `doc:"a repair"`
	Damage string   `json:"damage" doc:"what did not verify"`
	Path   string   `json:"path" doc:"the file"`
	Offset int64    `json:"offset" doc:"where, in bytes"`
	Action string   `json:"action" doc:"what repair does about it"`
	Done   bool     `json:"done" doc:"false with -n"`
}

func (l repairLine) String() string {
	what := map[bool]string{true: "repaired", false: "would repair"}[l.Done]
	return fmt.Sprintf("%s: %s at %d: %s: %s\n", what, l.Path, l.Offset, l.Damage, l.Action)
}

type repairedLine struct {
	_      struct{} `doc:"the result, last"`
	Whole  bool     `json:"whole" doc:"Open succeeds, and every record can be read"`
	Result string   `json:"result" doc:"the result in a sentence"`
	Loss   string   `json:"loss,omitempty" doc:"the range for -accept-loss"`
	Saved  string   `json:"saved,omitempty" doc:"file with the bytes that were written over"`

	advice []string // for people
}

func (l repairedLine) String() string {
	lines := append([]string{l.Result}, l.advice...)
	if l.Saved != "" {
		lines = append(lines, "the bytes that were written over are in "+l.Saved)
	}
	return strings.Join(lines, "\n") + "\n"
}

// repairer is one run of repair.
type repairer struct {
	*tool
	dry, reuse, dropAll bool
	acceptChanges       bool
	accept, from        string
	stream              string
	search              int64

	dir   string
	set   bool // the log is a set of streams
	found int  // repairs
	saved *saved

	// With -from, for the last pass.
	left  []leftLine
	taken map[string]bool // paths of the files that got bytes of the copy
}

// repairPasses limits how often repair looks for more to do.
const repairPasses = 16

func (r *repairer) run(dir string) (int, error) {
	r.dir = dir
	if err := r.checkFlags(); err != nil {
		return exitError, err
	}
	s, err := r.look(dir)
	if err != nil {
		return exitError, err
	}
	r.set = r.isSet(dir, s.plan)
	if err := r.checkSetFlags(); err != nil {
		return exitError, err
	}
	if r.from != "" {
		if err := r.checkCopy(s); err != nil {
			return exitError, err
		}
	}
	cfg := recovery.Config{FS: r.fsys, Dir: dir, Full: true, Live: r.dry}
	if !r.dry {
		lock, err := r.fsys.Lock(filepath.Join(dir, segment.LockName))
		if errors.Is(err, vfs.ErrLocked) {
			return exitError, r.notOpen(dir, wal.ErrLocked)
		}
		if err != nil {
			return exitError, err
		}
		cfg.FS, r.saved = lock, &saved{fsys: lock, dir: dir}
		err = r.mend(cfg)
		if err = errors.Join(err, r.saved.close(), lock.Close()); err != nil {
			return exitError, err
		}
		cfg.FS = r.fsys
	} else if err := r.mend(cfg); err != nil {
		return exitError, err
	}
	for _, line := range r.left {
		if err := r.put(line); err != nil {
			return exitError, err
		}
	}
	if r.stream != "" {
		return exitSound, r.giveUpInStream()
	}
	if r.accept != "" {
		return r.giveUp(cfg)
	}
	return r.report(cfg)
}

func (r *repairer) checkFlags() error {
	switch {
	case r.accept == "" && (r.reuse || r.dropAll):
		return errors.New("repair: -reuse-lsns and -drop-all need -accept-loss")
	case r.accept != "" && r.reuse == r.dropAll:
		return errors.New("repair: -accept-loss needs either -reuse-lsns or -drop-all: see \"walctl help repair\"")
	case r.accept != "" && r.dry:
		return errors.New("repair: -n and -accept-loss exclude each other")
	case r.from != "" && (r.accept != "" || r.acceptChanges):
		return errors.New("repair: run -from alone first, and accept a loss only if one is left")
	case r.acceptChanges && r.dry:
		return errors.New("repair: -n and -accept-lost-changes exclude each other")
	}
	return nil
}

// mend applies all repairs, or prints them with -n. A repair may make others possible.
func (r *repairer) mend(cfg recovery.Config) error {
	find := recovery.FindRepairs
	if r.dry { // nothing keeps a program from writing
		find = repairsBeside
	}
	for range repairPasses {
		if r.from != "" {
			if err := r.takeFromCopy(cfg); err != nil {
				return err
			}
		}
		repairs, err := find(cfg, r.search)
		if r.from != "" {
			repairs = slices.DeleteFunc(repairs, r.skips)
		}
		if err != nil || len(repairs) == 0 {
			return err
		}
		r.found += len(repairs)
		for _, m := range repairs {
			if err := r.ctx.Err(); err != nil {
				return err
			}
			if !r.dry {
				if err := m.Apply(cfg, r.saved.save); err != nil {
					return fmt.Errorf("repair: %s: %w", m, err)
				}
			}
			if err := r.put(repairLine{Damage: m.Damage, Path: m.Path, Offset: m.Offset, Action: m.Action, Done: !r.dry}); err != nil {
				return err
			}
		}
		if r.dry {
			return nil
		}
	}
	return fmt.Errorf("repair: %s is still damaged after %d passes: the disk is unreliable", r.dir, repairPasses)
}

// report says what is left to do.
func (r *repairer) report(cfg recovery.Config) (int, error) {
	plan, err := recovery.Examine(cfg)
	if err != nil {
		return exitError, err
	}
	line := repairedLine{Whole: plan.Refusal() == nil, Saved: r.saved.name()}
	remedy, lacks := ownerRefusal(plan)
	switch {
	case !line.Whole && r.dry && r.found > 0:
		line.Result = "the log is damaged; run repair without -n, which then says whether records stay lost"
		return exitCorrupt, r.put(line)
	case !line.Whole && !r.set:
		found, err := rescue(cfg)
		if err != nil {
			return exitError, err
		}
		l, err := r.lossOf(cfg, found)
		if err != nil {
			return exitError, err
		}
		if !found.isQueue {
			line.Loss = l.String()
		}
		line.Result, line.advice = "durable records are lost", l.advice(r.dir, true)
		if l.readable {
			line.Result = "the log is still damaged, although every record can be read"
		}
	case lacks != nil:
		line.Whole = false
		line.Result = lacks.Error()
		line.advice = []string{remedy + "."}
	case plan.Report.Tail == recovery.TailAmbiguous:
		line.Result = "nothing is left to repair here; the next Open will cut off the end, which is an interrupted write or damaged records"
	case plan.Report.Tail != recovery.TailClean:
		line.Result = "nothing is left to repair here; the next Open will cut off an interrupted write"
	default:
		line.Result = "the log is whole"
	}
	if r.set {
		return r.reportSet(cfg, line)
	}
	var snapshot *snapshotError
	if line.Whole && errors.As(checkSnapshot(cfg, plan), &snapshot) {
		line.Whole, line.Result, line.advice = false, snapshot.reason, []string{snapshotAdvice(snapshot.path)}
	}
	exit := exitSound
	if !line.Whole {
		exit = exitCorrupt
	}
	return exit, r.put(line)
}

// giveUp makes a point-in-time recovery if the accepted range is the one that it costs.
func (r *repairer) giveUp(cfg recovery.Config) (int, error) {
	plan, err := recovery.Examine(cfg)
	if err != nil {
		return exitError, err
	}
	if plan.Refusal() == nil {
		return exitError, errors.New("repair: no durable record is lost, so there is nothing to give up")
	}
	first, last, err := parseRange(r.accept)
	if err != nil {
		return exitError, fmt.Errorf("repair: -accept-loss: %w", err)
	}
	found, err := rescue(cfg)
	if err != nil {
		return exitError, err
	}
	l, err := r.lossOf(cfg, found)
	switch {
	case err != nil:
		return exitError, err
	case found.isQueue:
		return exitError, errors.New("repair: in a queue, -accept-loss would give up sound items too: see \"walctl verify\"")
	case first != l.first || last != l.last:
		return exitError, fmt.Errorf("repair: -accept-loss is %s, but the recovery would give up %s: no record was given up", r.accept, l)
	case r.dropAll && last == recovery.Unknown:
		return exitError, errors.New("repair: -drop-all: nothing says which LSN was the last one; use -reuse-lsns")
	case l.ruins(l.plan.Report.First, l.plan.Report.Last):
		return exitError, errors.New("repair: no record was given up. " + l.machineAdvice())
	case r.dropAll && l.ruins(last+1, last):
		return exitError, errors.New("repair: -drop-all would delete the whole state of the machine; use -reuse-lsns")
	}
	o := wal.Options{FS: r.fsys, MustExist: true, Recovery: wal.PointInTime, ReuseLSNs: r.reuse, Codec: asStored}
	if r.dropAll {
		o.CoveredLSN = last
	}
	owner.Grant(&o, owner.Sets|owner.Journals|owner.Machines) // they need repairs too
	log, err := wal.Open(r.dir, &o)
	if err != nil {
		return exitError, err
	}
	line := repairedLine{Whole: true, Saved: r.saved.name(), Result: "the log has " + span(log.FirstLSN(), log.LastLSN())}
	if found.root != nil {
		line.advice = []string{timelineAdvice}
	}
	if old := log.Recovery().Quarantined; len(old) > 0 {
		line.Result += fmt.Sprintf("; %s renamed to *%s, and can be deleted later", count(len(old), "file"), segment.QuarantinedExt)
	}
	if err := log.Close(); err != nil {
		return exitError, err
	}
	return exitSound, r.put(line)
}

// saved is the file with the bytes that repair writes over. It is made when there are any.
type saved struct {
	fsys vfs.FS
	dir  string
	file vfs.File
	path string
	off  int64
}

// savedBytes is a line of the file.
type savedBytes struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Old    []byte `json:"old"`
}

// savedPrefix begins the name of the file.
const savedPrefix = ".repaired-"

// create makes the file, with the time in its name. An earlier repair may have seen the same time: the
// clock of Windows stands still for milliseconds.
func (s *saved) create() error {
	for at := time.Now().UTC(); ; at = at.Add(time.Nanosecond) {
		path := filepath.Join(s.dir, savedPrefix+at.Format("20060102T150405.000000000"))
		file, err := s.fsys.Create(path)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return err
		}
		s.file, s.path = file, path
		return s.fsys.SyncDir(s.dir)
	}
}

// save makes bytes durable in the file.
func (s *saved) save(path string, off int64, old []byte) error {
	if s.file == nil {
		if err := s.create(); err != nil {
			return err
		}
	}
	line, err := json.Marshal(savedBytes{filepath.Base(path), off, old})
	if err != nil {
		return err
	}
	n, err := s.file.WriteAt(append(line, '\n'), s.off)
	if s.off += int64(n); err != nil {
		return err
	}
	return s.file.Sync()
}

func (s *saved) close() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	if s.off == 0 { // the disk was full
		err = errors.Join(err, s.fsys.Remove(s.path))
	}
	return err
}

// name returns the path of the file, or "" if there is none. s may be nil.
func (s *saved) name() string {
	if s == nil {
		return ""
	}
	return s.path
}

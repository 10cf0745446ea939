package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/raftfile"
	"github.com/tidemark/tidemark/internal/archivefile"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

var verifyCommand = command{
	name: "verify", args: "DIR", min: 1, max: 1,
	short: "check everything; say what is damaged and what Open would do",
	long: `
Reads and checks the whole log in DIR. Open itself checks only the part that a crash
can have touched. verify writes nothing, and works while a program uses the log.

The first line is the verdict. It decides the exit code:

  sound      0  nothing is damaged
  degraded   5  all records are whole. A second copy is damaged, or a file has a wrong
                name that Open does not need. "walctl repair" puts it right
  torn       3  a crash interrupted a write. The next Open cuts off that write. No
                acknowledged record is lost
  ambiguous  4  a crash interrupted a write, or the newest records are damaged. The
                files do not say which. The next Open cuts off the end, unless a
                flipped bit explains it
  corrupt    2  durable records are damaged or missing, or files are in disorder
  unknown    1  a file cannot be read

If the log is that of an etcdraft node, verify checks its snapshot file too. If that
is damaged or missing, the verdict is corrupt.

If the log is a set of streams, verify also opens the set and reads every record of
every stream. It lists the records that the streams have lost. The verdict is corrupt
if there are any, or if Open refuses the set. Only this needs -keys. Without them,
verify checks all checksums, and says that it has not checked the streams. In a set of
etcdraft groups, verify checks the snapshot files too.

If the log or a stream has a state machine, the verdict is also corrupt if it lacks a
part of the snapshot, or the records after that.

A queue passes most damage. The verdict is still corrupt, and verify says if it opens.

After that, verify lists all damage in the order of the LSNs, and what Open would do.

An ambiguous log is common after a power loss, and most often nothing is lost. Run
"walctl repair" before the next Open: it may bring back damaged records. If you know
an LSN that was durable, pass it in -expect. Then a log that ends before it is
corrupt.`,
	examples: []example{
		{"walctl verify /var/lib/db/wal", "checks a log"},
		{"walctl verify -json DIR | jq -r 'select(.verdict) | .verdict'", "prints the verdict for a script"},
	},
	keys:   keysForStreams,
	prints: []any{verdictLine{}, damageLine{}, degradedLine{}, costLine{}, noteLine{}},
	setup: func(t *tool, flags *flag.FlagSet) action {
		expect := flags.Uint64("expect", 0, "an `LSN` that was durable; a log that ends before it is corrupt")
		return func(args []string) (int, error) {
			v := &verifier{tool: t, cfg: recovery.Config{FS: t.fsys, Dir: args[0], Full: true, Live: true, ExpectLSN: segment.LSN(*expect)}}
			return v.run()
		}
	},
}

// verifier is one run of verify.
type verifier struct {
	*tool
	cfg recovery.Config

	plan     *recovery.Plan // nil: a file cannot be read
	readErr  error          // why
	repairs  []recovery.Repair
	gaps     []recovery.Piece
	found    readable
	halfCopy bool           // a segment ends in zeros where it had synced records
	snapshot *snapshotError // nil: the meta names no snapshot file, or a sound one
	lacks    error          // nil: the log has no machine or queue, or all that it needs
	remedy   string         // for lacks
	set      *setCheck      // nil: the log is no set of streams, or a file cannot be read

	unchecked error // why the streams of a set were not checked; nil: they were, or it is no set

	visit func(recovery.Piece) // if it is not nil, findGaps passes it all that can be read, and the gaps
}

func (v *verifier) run() (int, error) {
	if err := v.examine("verify"); err != nil {
		return exitError, err
	}
	exit, line := v.judge()
	if err := v.put(line); err != nil {
		return exitError, err
	}
	return exit, v.list()
}

// examine finds out everything that judge and list say. what names the command for the progress.
func (v *verifier) examine(what string) error {
	fsys, end := v.watch(what, v.cfg.Dir)
	v.cfg.FS = fsys
	defer end()
	plan, err := recovery.Examine(v.cfg)
	switch {
	case v.ctx.Err() != nil:
		return v.ctx.Err()
	case errors.Is(err, segment.ErrVersion), errors.Is(err, fs.ErrInvalid):
		return err
	case err != nil:
		if _, lerr := v.cfg.FS.List(v.cfg.Dir); lerr != nil {
			return lerr
		}
		v.readErr = err
	case !plan.Exists && len(plan.Report.Corruptions) == 0:
		return v.notLog(v.cfg.Dir)
	default:
		v.plan = plan
	}
	if v.repairs, err = repairsBeside(v.cfg, 0); err != nil {
		return err
	}
	if v.plan != nil && v.isSet(v.cfg.Dir, v.plan) {
		if v.set, err = v.checkSet(v.cfg); v.cannotDecode(err) {
			v.unchecked = err
		} else if err != nil {
			return err
		}
	}
	if v.isCorrupt() {
		return v.findGaps()
	}
	v.remedy, v.lacks = ownerRefusal(v.plan)
	if err = checkSnapshot(v.cfg, v.plan); err != nil && !errors.As(err, &v.snapshot) {
		v.plan, v.readErr = nil, err
	}
	return v.ctx.Err()
}

// isCorrupt reports whether Open refuses the log, or a file cannot be read.
func (v *verifier) isCorrupt() bool { return v.plan == nil || v.plan.Refusal() != nil }

// repairsBeside is [recovery.FindRepairs] beside a writer, which may change a file while it is read.
// So damage counts if it is there twice.
func repairsBeside(cfg recovery.Config, search int64) ([]recovery.Repair, error) {
	first, err := recovery.FindRepairs(cfg, search)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	again, err := recovery.FindRepairs(cfg, search)
	return slices.DeleteFunc(first, func(r recovery.Repair) bool {
		return !slices.ContainsFunc(again, func(a recovery.Repair) bool { return a.String() == r.String() })
	}), err
}

// findGaps lists all damage to records.
func (v *verifier) findGaps() error {
	for p, err := range recovery.Rescue(v.cfg) {
		if err == nil {
			err = v.ctx.Err()
		}
		if err != nil {
			return err
		}
		if v.visit != nil {
			v.visit(p)
		}
		v.found.add(p)
		if p.Kind != recovery.PieceGap {
			continue
		}
		v.gaps = append(v.gaps, p)
		v.halfCopy = v.halfCopy || errors.Is(p.Why, recovery.ErrUnwritten)
	}
	return v.ctx.Err()
}

// judge returns the exit code and the verdict.
func (v *verifier) judge() (exit int, line verdictLine) {
	line = verdictLine{Dir: v.cfg.Dir}
	if v.plan == nil {
		if slices.ContainsFunc(v.gaps, func(p recovery.Piece) bool { return errors.Is(p.Why, segment.ErrCorrupt) && p.Last >= p.LSN }) {
			line.Verdict, line.Why = "corrupt", "durable records are damaged or missing, and a file cannot be read: "+plain(v.readErr)
			return exitCorrupt, line
		}
		line.Verdict, line.Why = "unknown", "a file cannot be read: "+plain(v.readErr)
		return exitError, line
	}
	r := v.plan.Report
	line.Log = r.Log
	if v.plan.Refusal() == nil {
		line.keptRecords = &keptRecords{r.Segments, r.First, r.Last, r.Durable}
	}
	switch {
	case v.plan.Refusal() != nil && !v.found.any:
		line.Verdict, line.Why = "corrupt", "there are no segments, and FRONT is damaged or belongs to another program"
		return exitCorrupt, line
	case v.isDamagedSet():
		line.Verdict, line.Why, line.keptRecords = "corrupt", v.set.verdict(), nil
		return exitCorrupt, line
	case v.plan.Refusal() != nil && v.found.lost == 0 && len(v.repairs) > 0 && v.cfg.ExpectLSN <= r.Last:
		line.Verdict, line.Why = "corrupt", "files of the log are damaged or in disorder, but no record is lost: see \"walctl repair\""
		return exitCorrupt, line
	case v.plan.Refusal() != nil && v.found.isAll(v.plan.Front, v.cfg.ExpectLSN):
		line.Verdict, line.Why = "corrupt", "files of the log are damaged or in disorder, but every record can be read"
		return exitCorrupt, line
	case v.plan.Refusal() != nil:
		line.Verdict, line.Why = "corrupt", "durable records are damaged or missing"
		return exitCorrupt, line
	case v.lacks != nil:
		line.Verdict = "corrupt"
		line.Why = v.lacks.Error()
		line.keptRecords = nil
		return exitCorrupt, line
	case v.snapshot != nil:
		line.Verdict, line.Why, line.keptRecords = "corrupt", v.snapshot.reason, nil
		return exitCorrupt, line
	case r.Tail == recovery.TailAmbiguous:
		line.Verdict, line.Why = "ambiguous", "the log ends in an interrupted write, or in records that were durable and are damaged"
		return exitAmbiguous, line
	case r.Tail == recovery.TailTorn:
		line.Verdict, line.Why = "torn", "a crash interrupted a write, and no acknowledged record is lost"
		return exitTorn, line
	case len(v.repairs) > 0, r.FrontDamaged:
		line.Verdict, line.Why = "degraded", "all records are whole, but a second copy of something is damaged"
		return exitDegraded, line
	}
	line.Verdict, line.Why = "sound", "nothing is damaged"
	return exitSound, line
}

// list prints all that was found.
func (v *verifier) list() error {
	for _, p := range v.gaps {
		if err := v.put(damageOf(p)); err != nil {
			return err
		}
	}
	for _, r := range v.repairs {
		if err := v.put(degradedLine{Degraded: r.Damage, Path: r.Path, Offset: r.Offset, Repair: r.Action}); err != nil {
			return err
		}
	}
	if v.halfCopy {
		v.note("A segment ends in zeros where it had synced records. A copy that was made file by file, while a program wrote to the log, looks like that: make it again with \"walctl backup\". If this is no copy, the disk has lost writes.")
	}
	if v.keys != "" && v.set == nil && v.unchecked == nil {
		v.note("verify has not used the keys. To check them: walctl keys -keys %s %s", quoted(v.keys), quoted(v.cfg.Dir))
	}
	if v.unchecked != nil {
		v.note("%s", uncheckedNote(v.unchecked))
	}
	if err := v.noteOthers(); err != nil {
		return err
	}
	if v.plan == nil {
		v.note("Open fails too. Make the file readable, or move it out of the directory if it does not belong to the log. Then run verify again.")
		v.note("To save every record that can be read: walctl recover %s OUT", quoted(v.cfg.Dir))
		return nil
	}
	if v.isDamagedSet() {
		return v.explainSet()
	}
	if v.plan.Refusal() != nil {
		return v.explain()
	}
	if v.lacks != nil {
		v.note("%s.", v.remedy)
	}
	if v.snapshot != nil {
		v.note("%s", snapshotAdvice(v.snapshot.path))
	}
	if v.set != nil {
		v.note("The set has %s with %s, and all can be read.", count(v.set.stats.Streams, "stream"), count(v.set.stats.Records, "record"))
	}
	v.noteCut()
	v.noteSteps("Open would", v.plan)
	if v.plan.Report.Tail == recovery.TailAmbiguous {
		v.note("Before Open does that, this may bring damaged records back: walctl repair %s", quoted(v.cfg.Dir))
	}
	return nil
}

func (v *verifier) note(format string, args ...any) {
	_ = v.put(noteLine{Note: fmt.Sprintf(format, args...)}) // the caller sees the error when it flushes
}

// noteCut says what Open would cut off.
func (v *verifier) noteCut() {
	r := v.plan.Report
	if r.CutPath == "" {
		return
	}
	loses := "the interrupted write"
	if r.Tail != recovery.TailTorn {
		loses = fmt.Sprintf("and with them the records from LSN %d on, if there were any", r.LostFrom)
		if r.LostTo >= r.LostFrom {
			loses = fmt.Sprintf("and with them %s", span(r.LostFrom, r.LostTo))
		}
	}
	v.note("Open would: cut off %s of %s at %d, %s", count(r.CutBytes, "byte"), filepath.Base(r.CutPath), r.CutAt, loses)
}

func (v *verifier) noteSteps(prefix string, plan *recovery.Plan) {
	for _, step := range plan.Steps() {
		v.note("%s: %s", prefix, step)
	}
}

// noteOthers mentions the files that are not part of the log.
func (v *verifier) noteOthers() error {
	names, err := v.fsys.List(v.cfg.Dir)
	if err != nil {
		return err
	}
	var old []string
	for _, name := range names {
		if filepath.Ext(name) == segment.QuarantinedExt {
			old = append(old, name)
		}
	}
	if len(old) > 0 {
		v.note("A point-in-time recovery gave up these files, and the log does not read them: %s", strings.Join(old, " "))
	}
	if v.plan == nil {
		return nil
	}
	isSnapshot := func(name string) bool {
		return name == archivefile.Restored || raftfile.IsName(name) || (v.set != nil || v.unchecked != nil) && raftfile.IsGroupName(name)
	}
	if strays := slices.DeleteFunc(slices.Clone(v.plan.Report.Strays), isSnapshot); len(strays) > 0 {
		v.note("Not part of the log: %s", strings.Join(strays, " "))
	}
	return nil
}

// explain says whether Open refuses a corrupt log, and what can be done.
func (v *verifier) explain() error {
	if !v.found.any {
		v.note("Open refuses this directory and changes nothing. If a log was here, nothing is left of it.")
		return nil
	}
	quick := v.cfg
	quick.Full = false
	plan, err := recovery.Examine(quick)
	if err != nil {
		return err
	}
	if v.cfg.ExpectLSN > v.plan.Report.Last {
		whole := v.cfg
		whole.ExpectLSN = 0
		if plan, err := recovery.Examine(whole); err != nil || plan.Refusal() == nil {
			v.note("Open refuses this log if Options.ExpectLSN is above %d, and succeeds otherwise. Only the newest records are lost: restore a backup that has them.", v.plan.Report.Last)
			return err
		}
	}
	switch {
	case v.found.isQueue: // its advice says whether it opens
	case plan.Refusal() != nil:
		v.note("Open refuses this log and changes nothing: %s", plain(plan.Refusal()))
	case v.found.root != nil:
		v.note("The state machine does not open if it needs a damaged record.")
	default:
		v.note("Open succeeds, because the damage is older than the part that it checks. Reading the damaged records fails.")
	}
	loss, err := v.lossOf(v.cfg, v.found)
	if err == nil {
		for _, line := range loss.advice(v.cfg.Dir, false) {
			v.note("%s", line)
		}
	}
	return err
}

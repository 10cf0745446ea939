package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/schollz/progressbar/v3"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/wal"
)

// dataArgument names the directory of the commands that need no server.
type dataArgument struct {
	Dir string `arg:"" optional:"" env:"TIDEMARK_DATA" default:"./tidemark-data" predictor:"dir" help:"The data directory; ${default} by default."`
	keysFlag
}

// arguments returns the words for a command that the output suggests.
func (d dataArgument) arguments(r engine.Report) string {
	if d.Keys == "" && !r.Encrypted {
		return quote(d.Dir)
	}
	return quote(d.Dir) + " --keys " + quote(cmp.Or(d.Keys, "FILE"))
}

var exitOf = map[engine.Verdict]exit{
	engine.Sound: exitDone, engine.Doubtful: exitDoubtful, engine.Unreadable: exitError, engine.Damaged: exitDamaged,
}

type verifyCommand struct{ dataArgument }

func (*verifyCommand) Help() string {
	return `It checks every checksum, that each directory is in its place, that no batch is missing, that every batch decodes, and that the checkpoints match. It changes nothing, and works beside a running server.

A partition is damaged if the journal has records that its files lack. If the journal itself is lost, verify names the partitions that may lack records, and the command that goes on without them. Notes list the losses that were accepted in this way. An older copy of the journal, or of another part of the directory, may go unnoticed: put back only the whole directory.

On a member of a cluster, it checks the partitions that this member has, and says how many of all these are. A copy that may lack records does not count. Notes about copies that arrive or leave do not change the exit code.

A move or a repair gives a member's copy a new generation, in logs/ID/PARTITION.GENERATION. Older generations are not checked. Without the meta log, verify and dump take the newest one. A file *.damaged beside a copy is the member's mark of damage, and keeps that copy from running.

For encrypted data it needs no key to check the checksums. It then names a log by its id, such as #2, and notices no missing log. With --keys it makes all checks, and counts the entries that are still plain.

The worst verdict decides the exit code:

	sound       0  nothing is wrong
	doubtful    3  an interrupted write, damage that costs no record, or a group's offset beyond the end
	unreadable  1  a file cannot be read, or a newer version wrote it
	damaged     2  durable data is damaged, missing or in the wrong place`
}

func (c *verifyCommand) Run(t *tool) error {
	codec, err := loadKeys(c.Keys)
	if err != nil {
		return err
	}
	var bar *progressbar.ProgressBar
	reports, err := engine.VerifyEncrypted(t.ctx, c.Dir, codec, func(done, total int64) {
		if bar == nil {
			bar = t.progress("verify", max(total, 1))
		}
		bar.Set64(done)
	})
	if bar != nil {
		bar.Finish()
	}
	if err != nil {
		return err
	}
	worst, findings := engine.Sound, c.describeAll(reports)
	var notes []string
	rows := []string{"LOG\tPARTITION\tSTART\tEND\tVERDICT"}
	for _, r := range reports {
		worst, findings = max(worst, r.Verdict), findings+describeUncommitted(r)
		if notes = append(notes, r.Notes...); t.json {
			putJSON(t.out, r) // run reports an error of the output
		} else if r.Log == "" {
			rows = append(rows, "(meta log)\t\t\t\t"+r.Verdict.String())
		} else if r.Encrypted {
			rows = append(rows, fmt.Sprintf("%s\t%d\t?\t?\t%s", r.Log, r.Partition, r.Verdict))
		} else {
			rows = append(rows, fmt.Sprintf("%s\t%d\t%d\t%d\t%s", r.Log, r.Partition, r.Start, r.Next, r.Verdict))
		}
	}
	verdict := worst.String()
	if worst == engine.Sound && c.lacksKeys(reports) {
		verdict += ", as far as the checksums tell"
	}
	if !t.json {
		t.put(nil, "%s\n\n%s%s is %s.", columns(rows...), findings+describeNotes(notes)+describeCoverage(reports)+c.describeEncryption(reports), c.Dir, verdict)
	}
	return exitOf[worst]
}

// describeNotes returns a paragraph with an empty line after it, or nothing.
func describeNotes(notes []string) string {
	if n := len(notes); n == 0 {
		return ""
	} else if n > maxListed {
		notes = append(notes[:maxListed:maxListed], fmt.Sprintf("--json has %s.", count(uint64(n-maxListed), "more note")))
	}
	return strings.Join(notes, "\n") + "\n\n"
}

// describeCoverage returns a paragraph with an empty line after it. It returns nothing without a member's meta log.
func describeCoverage(reports []engine.Report) string {
	all, checked := reports[0].Partitions, 0
	if all == 0 {
		return ""
	}
	for _, r := range reports[1:] {
		if !r.Partial {
			checked++
		}
	}
	text := fmt.Sprintf("This covers %d of the cluster's %s.", checked, count(uint64(all), "partition"))
	if checked < all {
		text += " To check the rest, verify the other members."
	}
	return text + "\n\n"
}

func (d dataArgument) lacksKeys(reports []engine.Report) bool {
	return d.Keys == "" && slices.ContainsFunc(reports, func(r engine.Report) bool { return r.Encrypted })
}

// describeEncryption returns a paragraph with an empty line after it, or nothing.
func (d dataArgument) describeEncryption(reports []engine.Report) string {
	if d.lacksKeys(reports) {
		return "The data is encrypted, so only the checksums are checked. With --keys, verify also finds missing and misplaced files.\n\n"
	}
	var entries, partitions uint64
	for _, r := range reports {
		if r.Plain > 0 {
			entries, partitions = entries+r.Plain, partitions+1
		}
	}
	if entries == 0 {
		return ""
	}
	return fmt.Sprintf("Entries from before the first key, which are not encrypted: %d, in %s. To encrypt them, back up and restore.\n\n",
		entries, count(partitions, "partition"))
}

// describeAll returns the paragraphs of describeFindings. The partitions of a log that need the same steps share one.
func (d dataArgument) describeAll(reports []engine.Report) string {
	type steps struct {
		log, advice string
		verdict     engine.Verdict
		generation  uint64
	}
	var paragraphs [][]engine.Report
	shared := map[steps]int{}
	for _, r := range reports {
		if len(r.Findings) != 1 || r.Findings[0].Offsets != nil {
			paragraphs = append(paragraphs, []engine.Report{r})
			continue
		}
		key := steps{r.Log, r.Findings[0].Advice, r.Verdict, r.Generation}
		if _, ok := shared[key]; !ok {
			shared[key] = len(paragraphs)
			paragraphs = append(paragraphs, nil)
		}
		paragraphs[shared[key]] = append(paragraphs[shared[key]], r)
	}
	var text strings.Builder
	for _, alike := range paragraphs {
		text.WriteString(d.describeFindings(alike[0], alike[1:]...))
	}
	return text.String()
}

// partitionRanges returns a text such as "0 to 7, 9". The reports are in order.
func partitionRanges(reports []engine.Report) string {
	var ranges []string
	for len(reports) > 0 {
		n := 1
		for n < len(reports) && reports[n].Partition == reports[0].Partition+n {
			n++
		}
		text := fmt.Sprint(reports[0].Partition)
		if n > 1 {
			text += fmt.Sprint(" to ", reports[n-1].Partition)
		}
		ranges = append(ranges, text)
		reports = reports[n:]
	}
	return strings.Join(ranges, ", ")
}

// describeFindings returns a paragraph with an empty line after it, or nothing for a sound log. Each of the alike
// partitions has one finding, with the same advice as that of r.
func (d dataArgument) describeFindings(r engine.Report, alike ...engine.Report) string {
	if len(r.Findings) == 0 {
		return ""
	}
	name, partition := "Log "+partitionFlags{r.Log, uint32(r.Partition)}.String(), fmt.Sprint(r.Partition)
	if r.Log == "" {
		name = "The meta log"
	} else if len(alike) > 0 {
		name, partition = fmt.Sprintf("Log %s, in the partitions %s,", r.Log, partitionRanges(append([]engine.Report{r}, alike...))), "N"
	}
	text := fmt.Sprintf("%s is %s:\n", name, r.Verdict)
	for i, f := range r.Findings {
		text += "  Problem  " + f.Problem + "\n"
		if len(alike) > 0 {
			text += fmt.Sprintf("           The others are alike. --json has %s.\n", count(uint64(len(alike)), "more problem"))
		}
		switch o := f.Offsets; {
		case o == nil:
		case o.Before == nil:
			text += fmt.Sprintf("  Affects  all offsets from %d on\n", o.From)
		case *o.Before <= o.From:
			text += "  Affects  no record\n"
		default:
			text += "  Affects  " + span("offset", o.From, *o.Before-o.From) + "\n"
		}
		if i+1 == len(r.Findings) || r.Findings[i+1].Advice != f.Advice {
			text += "  To do    " + strings.ReplaceAll(f.Advice, "\n", "\n           ") + "\n"
		}
	}
	if r.Verdict == engine.Damaged && r.Member != "" && r.Log == "" {
		text += "  To keep records that no other member has, dump each log of the table:\n" +
			fmt.Sprintf("    tidemark dump %s --log LOG --partition N --json > saved.json\n", d.arguments(r))
	} else if r.Verdict == engine.Damaged && r.Member != "" {
		text += "  If no other member has this partition, copy the readable records to a new log:\n" +
			fmt.Sprintf("    tidemark dump %s --log %s --partition %s --generation %d --json > saved.json\n    %s\n",
				d.arguments(r), quote(r.Log), partition, r.Generation, loadSaved)
	} else if r.Verdict == engine.Damaged || r.Member == "" && slices.ContainsFunc(r.Findings, hidesRecords) {
		text += "  If it stays damaged, and you have no backup:\n    " + strings.Join(d.salvage(r, partition), "\n    ") + "\n"
	}
	return text + "\n"
}

// hidesRecords reports whether f is about a bad sector with records.
func hidesRecords(f engine.Finding) bool { return f.Verdict == engine.Unreadable && f.Offsets != nil }

// describeUncommitted is like describeFindings, for the records that a member may still lose.
func describeUncommitted(r engine.Report) string {
	u := r.Uncommitted
	if u == nil || u.Offset >= r.Next || r.Verdict == engine.Damaged {
		return ""
	}
	return fmt.Sprintf("Log %s: this member's files do not show %s as committed (from LSN %d on).\n"+
		"That is normal while it runs, and after a crash.\n\n", partitionFlags{r.Log, uint32(r.Partition)}, span("offset", u.Offset, r.Next-u.Offset), u.LSN)
}

const loadSaved = "tidemark append --log NEW --records -f saved.json"

// salvage returns the steps that keep all readable records of a damaged log. They copy them to a new
// log, so that no offset of the old one gets another record.
func (d dataArgument) salvage(r engine.Report, partition string) []string {
	if r.Log == "" {
		return []string{
			"Start a server on a new directory. Then copy each row of the table to a log of its own, as for partition 0 of #1:",
			fmt.Sprintf("  tidemark dump %s --log '#1' --partition 0 --json > saved.json", d.arguments(r)), "  " + loadSaved,
		}
	}
	return []string{
		"If the server still serves this log, read on after the damage, or trim past it.",
		"A trim drops all earlier records. In a compacted log those are the current values of their keys.",
		"A compacted log can give up only the damaged records: tidemark logs compact " + quote(r.Log) + " --drop-damaged",
		"To keep all readable records, copy them to a new log, where they get new offsets:",
		fmt.Sprintf("  tidemark dump %s --log %s --partition %s --json > saved.json", d.arguments(r), quote(r.Log), partition), "  " + loadSaved,
		"Copy its other partitions too, before you delete the old log.",
	}
}

type dumpCommand struct {
	dataArgument
	partitionFlags
	From    uint64 `placeholder:"OFFSET" help:"Skip the records before this offset."`
	Entries bool   `help:"Print a line for each stored entry instead: a batch, a trim, the marker that ends a transaction, or an entry of raft."`

	Uncommitted bool `help:"Also print the records of open and aborted transactions."`

	Generation *uint64 `placeholder:"N" help:"Read another copy than the present one of a member: logs/ID/PARTITION.N, or logs/ID/PARTITION for 0."`
	recordFormat
}

func (*dumpCommand) Help() string {
	return "It needs no server, changes nothing, and works beside a running server. " +
		"It skips damaged records, lists them on stderr, and has the exit codes of verify. " +
		"On a member of a cluster, stderr also names the last records if they may not be committed. " +
		"It leaves out open and aborted transactions, and those whose marker may be damaged. Stderr says if there are any. " +
		"\"tidemark append --records\" reads the output of --json.\n\n" +
		"--log '#ID' reads the log in logs/ID, even if the meta log does not list it. " +
		"Use --generation as a last resort, if no member has a better copy.\n\n" +
		"In place of the directory, it takes a file *.diverged or *.undecided, and prints its lines of JSON. An encrypted directory or file needs --keys."
}

func (c *dumpCommand) Run(t *tool) error {
	codec, err := loadKeys(c.Keys)
	if err != nil {
		return err
	} else if info, err := os.Stat(c.Dir); err == nil && !info.IsDir() && isSavedFile(c.Dir) {
		return c.dumpDiverged(t, codec)
	}
	show := c.printer(t)
	ledger := sync.OnceValues(func() (*outcome.Ledger, error) { return c.readLedger(t, codec) })
	var leftOut uint64 // batches
	report, err := c.pass(t, codec, func(start uint64, lsn wal.LSN, e entry.Entry) error {
		if e.Base < c.From && e.Next() <= c.From {
			return nil
		}
		if c.Entries {
			return t.putEntry(lsn, e)
		}
		if !c.Uncommitted && e.Kind == entry.KindRecords && !outcome.IsSettled(e.Header) {
			outcomes, err := ledger()
			if err != nil {
				return err
			} else if outcomes.Of(e.Header) != outcome.Committed {
				leftOut++
				return nil
			}
		}
		for r, err := range entry.RecordsFrom(e, max(start, c.From)) {
			if err == nil {
				err = show(r)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return explainKeys(err)
	}
	t.out.Flush() // the findings come after the records
	if leftOut > 0 {
		t.warn(fmt.Sprintf("the output lacks %s of open or aborted transactions; --uncommitted prints them", count(leftOut, "append")))
	}
	text := c.describeFindings(report) + describeUncommitted(report) + describeNotes(report.Notes)
	if t.json && text != "" {
		putJSON(t.stderr, report)
	} else {
		fmt.Fprint(t.stderr, harmless(text))
	}
	return exitOf[report.Verdict]
}

// readLedger makes a pass of its own over the partition. Only a partition with transactions needs that.
func (c *dumpCommand) readLedger(t *tool, codec *wal.Codec) (*outcome.Ledger, error) {
	ledger := new(outcome.Ledger)
	_, err := c.pass(t, codec, func(_ uint64, _ wal.LSN, e entry.Entry) error {
		ledger.Note(e)
		return nil
	})
	return ledger, err
}

// A visitor gets the entries of a partition, as in engine.Dump.
type visitor = func(start uint64, lsn wal.LSN, e entry.Entry) error

func (c *dumpCommand) pass(t *tool, codec *wal.Codec, visit visitor) (engine.Report, error) {
	if c.Generation == nil {
		return engine.DumpEncrypted(t.ctx, c.Dir, codec, c.Log, int(c.Partition), visit)
	}
	return engine.DumpGeneration(t.ctx, c.Dir, codec, c.Log, int(c.Partition), *c.Generation, visit)
}

// isSavedFile reports whether a name is that of a file in which a member has saved records.
func isSavedFile(name string) bool {
	return strings.HasSuffix(name, ".diverged") || strings.HasSuffix(name, ".undecided")
}

func (c *dumpCommand) dumpDiverged(t *tool, codec *wal.Codec) error {
	file, err := os.Open(c.Dir)
	if err != nil {
		return err
	}
	defer file.Close()
	return explainKeys(engine.DumpDiverged(t.out, file, codec))
}

func (t *tool) putEntry(lsn wal.LSN, e entry.Entry) error {
	value := map[string]any{"lsn": lsn, "kind": e.Kind.String(), "time_ms": e.Time, "base_offset": e.Base, "count": e.Count}
	text := fmt.Sprintf("LSN %d  %s  ", lsn, formatTime(e.Time))
	if lsn == 0 {
		text = fmt.Sprintf("in a run  %s  ", formatTime(e.Time))
	}
	switch e.Kind {
	case entry.KindTrim:
		value["start_offset"] = e.Start()
		return t.put(value, "%strim before offset %d", text, e.Start())
	case entry.KindNoop:
		value["epoch"] = e.Term
		return t.put(value, "%sa leader begins epoch %d", text, e.Term)
	case entry.KindConf:
		return t.put(value, "%sa change of the members", text)
	case entry.KindMarker:
		m, ending := e.Marker(), "abort"
		if m.Commit {
			ending = "commit"
		}
		value["transaction"], value["outcome"], value["first_offset"] = e.Transaction, ending, m.First
		value["producer"] = map[string]any{"id": e.Producer.ID, "epoch": e.Producer.Epoch}
		return t.put(value, "%soffset %d, %s of transaction %d from offset %d, producer %d, epoch %d",
			text, e.Base, ending, e.Transaction, m.First, e.Producer.ID, e.Producer.Epoch)
	}
	compression := e.Compression
	if e.Codec == entry.Kafka {
		compression = entry.KafkaCompression(e.Payload)
	}
	value["bytes"], value["compression"] = len(e.Payload), compression.String()
	value["codec"], value["compacted"] = e.Codec.String(), e.Compacted
	text += span("offset", e.Base, uint64(e.Count))
	if e.Compacted {
		text += ", compacted"
	}
	if e.Codec == entry.NoCodec {
		text += ", no records"
	} else {
		text += fmt.Sprintf(", %v, %s", e.Codec, count(uint64(len(e.Payload)), "byte"))
	}
	if compression != entry.None {
		text += " of " + compression.String()
	}
	if p := e.Producer; p.ID != 0 {
		value["producer"] = map[string]any{"id": p.ID, "epoch": p.Epoch, "sequence": p.Sequence}
		text += fmt.Sprintf(", producer %d, epoch %d, sequence %d", p.ID, p.Epoch, p.Sequence)
	}
	if e.Transaction != 0 {
		value["transaction"] = e.Transaction
		text += fmt.Sprintf(", transaction %d", e.Transaction)
	}
	return t.put(value, "%s", text)
}

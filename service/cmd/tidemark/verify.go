package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/schollz/progressbar/v3"

	"github.com/tidemark/tidemark/service/internal/engine"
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
	reports, err := engine.Verify(t.ctx, c.Dir, codec, func(done, total int64) {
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
	name, partition := "Log "+partitionName{r.Log, uint32(r.Partition)}.String(), fmt.Sprint(r.Partition)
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
		text += "  If it stays damaged, and you have no backup:\n    " + strings.Join(d.salvage(r), "\n    ") + "\n"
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
		"That is normal while it runs, and after a crash.\n\n", partitionName{r.Log, uint32(r.Partition)}, span("offset", u.Offset, r.Next-u.Offset), u.LSN)
}

const loadSaved = "tidemark append --log NEW --records -f saved.json"

// salvage returns the steps that keep all readable records of a damaged log. They copy them to a new
// log, so that no offset of the old one gets another record.
func (d dataArgument) salvage(r engine.Report) []string {
	if r.Log == "" {
		return []string{
			"Start a server on a new directory. Then copy each log of the table to a new log with as many partitions, as for #1:",
			fmt.Sprintf("  tidemark dump %s --log '#1' --json > saved.json", d.arguments(r)), "  " + loadSaved,
		}
	}
	return []string{
		"If the server still serves this log, read on after the damage, or trim past it.",
		"A trim drops all earlier records. In a compacted log those are the current values of their keys.",
		"A compacted log can give up only the damaged records: tidemark logs compact " + quote(r.Log) + " --drop-damaged",
		"To keep all readable records, copy them to a new log with as many partitions. They get new offsets:",
		fmt.Sprintf("  tidemark dump %s --log %s --json > saved.json", d.arguments(r), quote(r.Log)), "  " + loadSaved,
	}
}

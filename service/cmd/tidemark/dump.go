package main

import (
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

type dumpCommand struct {
	dataArgument
	scopeFlags
	From    uint64 `placeholder:"OFFSET" help:"Skip the records before this offset of one partition."`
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
		"It prints several partitions one after the other, as \"tidemark read\" does. If a member lacks some, it prints the rest, and fails.\n\n" +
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
	partitions, err := c.partitions(codec)
	if err != nil {
		return explainKeys(err)
	}
	worst := engine.Sound
	for _, n := range partitions {
		verdict, err := c.dumpPartition(t, codec, n, label(n, partitions))
		if err != nil && (len(partitions) == 1 || t.ctx.Err() != nil || t.out.Flush() != nil) {
			return err
		}
		if err != nil { // the other partitions may be readable
			t.printError(err)
			verdict = engine.Unreadable
		}
		if reason.Of(err) == reason.Corrupt {
			verdict = engine.Damaged
		}
		worst = max(worst, verdict)
	}
	return exitOf[worst]
}

func (c *dumpCommand) partitions(codec *wal.Codec) ([]uint32, error) {
	if c.Partition != nil {
		return c.numbers(0), nil
	}
	n, err := engine.CountPartitions(c.Dir, codec, c.Log)
	switch {
	case err != nil:
		return nil, err
	case n > 1 && c.From > 0:
		return nil, advise(needsPartition("--from", c.Log, n), adviceOnPartition)
	case n > 1 && c.Generation != nil:
		return nil, advise(needsPartition("--generation", c.Log, n), adviceOnPartition)
	}
	return c.numbers(max(n, 1)), nil
}

func (c *dumpCommand) dumpPartition(t *tool, codec *wal.Codec, n uint32, label *uint32) (engine.Verdict, error) {
	show := c.printer(t, label)
	ledger := sync.OnceValues(func() (*outcome.Ledger, error) { return c.readLedger(t, codec, n) })
	var leftOut uint64 // batches
	report, err := c.pass(t, codec, n, func(start uint64, lsn wal.LSN, e entry.Entry) error {
		if e.Base < c.From && e.Next() <= c.From {
			return nil
		}
		if c.Entries {
			return t.putEntry(label, lsn, e)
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
		return 0, explainKeys(err)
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
	return report.Verdict, nil
}

// readLedger makes a pass of its own over the partition. Only a partition with transactions needs that.
func (c *dumpCommand) readLedger(t *tool, codec *wal.Codec, n uint32) (*outcome.Ledger, error) {
	ledger := new(outcome.Ledger)
	_, err := c.pass(t, codec, n, func(_ uint64, _ wal.LSN, e entry.Entry) error {
		ledger.Note(e)
		return nil
	})
	return ledger, err
}

// A visitor gets the entries of a partition, as in engine.Dump.
type visitor = func(start uint64, lsn wal.LSN, e entry.Entry) error

func (c *dumpCommand) pass(t *tool, codec *wal.Codec, n uint32, visit visitor) (engine.Report, error) {
	return engine.Dump(t.ctx, engine.DumpOptions{Dir: c.Dir, Codec: codec, Log: c.Log, Partition: int(n), Generation: c.Generation}, visit)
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

func (t *tool) putEntry(partition *uint32, lsn wal.LSN, e entry.Entry) error {
	value := map[string]any{"lsn": lsn, "kind": e.Kind.String(), "time_ms": e.Time, "base_offset": e.Base, "count": e.Count}
	text := fmt.Sprintf("LSN %d  %s  ", lsn, formatTime(e.Time))
	if lsn == 0 {
		text = fmt.Sprintf("in a run  %s  ", formatTime(e.Time))
	}
	if partition != nil {
		value["partition"] = *partition
		text = fmt.Sprintf("partition %d  %s", *partition, text)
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

package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/reason"
)

type compactCommand struct {
	logName
	DropDamaged bool `help:"Give up the records that cannot be read, for good. First try the repair that \"tidemark verify\" names."`
	remote
}

func (*compactCommand) Help() string {
	return "In a cluster, it covers only the replicas on the member that answers. The other members compact theirs by themselves.\n\n" +
		"Compaction has covered the offsets below CLEAN BELOW. DIRTY is the size of the later records. " +
		"RECLAIMED counts from the start of the server. \"tidemark logs\" prints the same table.\n\n" +
		"The server also compacts by itself, one partition at a time. It starts at once when the new, full segments are as large as " +
		"the compacted part. With fewer new records, or for expired tombstones, it first waits a minute, plus a second for each 64 KiB " +
		"of the compacted part. The log's settings min_dirty_ratio, segment_ms and max_compaction_lag_ms change that. " +
		"Whatever they say, it starts once the new records take as much as is left for appends on the disk.\n\n" +
		"A compaction works for an eighth of the time, or more if the log grows too fast. It takes up to about 110 MiB of memory. " +
		"If the disk is nearly full, it works without rests, copies one segment at a time, and may use most of the reserve. " +
		"A large partition keeps its compacted records in about 16 pieces, and each takes file descriptors. " +
		"Raise the hard limit, which \"ulimit -Hn\" shows, if you have hundreds of such partitions.\n\n" +
		"A damaged record stops the compaction of its partition, because its key cannot be read. Reads end there with CORRUPT. " +
		"If no repair helps, --drop-damaged lets both go on, and lists the lost offsets. Their keys may then have no value, or an older one, " +
		"so write the current values again. A member of a cluster refuses the flag, since the others have good copies. Repair or replace that member."
}

func (c *compactCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		run := server.CompactLog
		if c.DropDamaged {
			run = server.DropDamaged
		}
		log, err := run(t.ctx, c.Name)
		if reason.Of(err) == reason.Invalid && isUncompacted(t, server, c.Name) {
			return advise(err, "To keep only the newest record of each key from now on, run: tidemark logs update %s --compact", c.Name)
		} else if err != nil {
			return err
		}
		scope := ""
		if isPlaced(log) {
			scope = ", as far as the member that answers has its partitions"
		}
		return t.put(log, "Compacted the log %s%s.\n%s%s", log.Log, scope, compactions(log), describeDropped(log))
	})
}

func describeDropped(log *client.LogInfo) (text string) {
	for _, p := range log.Partitions {
		for _, lost := range p.Compaction.GetDropped() {
			text += fmt.Sprintf("\nLog %s: gave up %s.", partitionName{log.Log, p.Partition}, span("offset", lost.From, lost.Before-lost.From))
		}
	}
	if text == "" {
		return ""
	}
	return "\n" + text + "\nThe keys of these records are unknown. They may have no value now, or an older one."
}

func isUncompacted(t *tool, server *client.Client, name string) bool {
	log, err := server.Log(name).Stale().Info(t.ctx)
	return err == nil && !log.Config.GetCompact()
}

func compactionSettings(c *client.LogConfig) string {
	text := "by key"
	if c.MinCompactionLagMs > 0 {
		text += " after " + periodOf(c.MinCompactionLagMs).String()
	}
	return text + "; tombstones stay for " + cmp.Or(periodOf(c.DeleteRetentionMs), period(compact.DefaultKeepTombstones)).String()
}

// compactions returns a table of the partitions that are compacted, and their errors. It returns "" if
// there is none.
func compactions(logs ...*client.LogInfo) string {
	rows, problems := []string{"LOG\tPARTITION\tCOMPACTION\tCLEAN BELOW\tDIRTY\tRECLAIMED"}, []string{""}
	for _, log := range logs {
		for _, p := range log.Partitions {
			c, state := p.Compaction, "idle"
			switch {
			case c == nil:
				continue
			case c.Running:
				state = fmt.Sprintf("at %.0f %%", 100*c.Progress)
			case !log.Config.GetCompact():
				state = "off"
			case c.Error != "":
				state, problems = "failed", append(problems, c.Error)
			}
			rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%d\t%s\t%s", log.Log, p.Partition, state, c.CleanOffset, size(c.DirtyBytes), size(c.ReclaimedBytes)))
		}
	}
	if len(rows) == 1 {
		return ""
	}
	return columns(rows...) + strings.Join(problems, "\n\n")
}

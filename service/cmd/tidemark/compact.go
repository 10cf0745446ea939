package main

import (
	"cmp"
	"fmt"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/compact"
)

type compactCommand struct {
	logName
	remote
}

func (c *compactCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		log, err := server.CompactLog(t.ctx, c.Name)
		if err != nil {
			return err
		}
		return t.put(log, "Compacted the log %s.\n%s", log.Log, compactions(log))
	})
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
	rows, problems := []string{"LOG\tPARTITION\tCOMPACTION\tCLEAN BELOW\tDIRTY\tRECLAIMED"}, ""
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
				state, problems = "failed", problems+"\n\n"+c.Error
			}
			rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%d\t%s\t%s", log.Log, p.Partition, state, c.CleanOffset, size(c.DirtyBytes), size(c.ReclaimedBytes)))
		}
	}
	if len(rows) == 1 {
		return ""
	}
	return columns(rows...) + problems
}

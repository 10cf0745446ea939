package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/engine"
)

type logsCommand struct {
	List    listCommand    `cmd:"" default:"withargs" help:"List the logs. \"tidemark logs\" does the same."`
	Create  createCommand  `cmd:"" help:"Create a log."`
	Update  updateCommand  `cmd:"" help:"Change the given settings of a log, and keep the others."`
	Compact compactCommand `cmd:"" help:"Compact a log now, and wait until that is done."`
	Delete  deleteCommand  `cmd:"" help:"Delete a log and all its records, for good."`
}

type listCommand struct {
	Prefix string `help:"List only the logs whose names start with this text."`
	Short  bool   `help:"Print one line for each log, with the sums of its partitions. It does not change --json."`
	remote
}

func (c *listCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		logs, err := server.ListLogs(t.ctx, c.Prefix)
		if err != nil {
			return err
		}
		if t.json {
			for _, log := range logs {
				putJSON(t.out, log) // run reports an error of the output
			}
			return nil
		}
		if len(logs) == 0 {
			return t.put(nil, "No logs.")
		} else if c.Short {
			return t.put(nil, "%s", shortTable(logs))
		}
		rows, problems := []string{"LOG\tPARTITION\tSTART\tEND\tSIZE\tRETENTION"}, []string(nil)
		status, _ := server.Status(t.ctx) // the caller may lack the right
		clustered := len(status.GetMembers()) > 0
		if clustered {
			rows[0] += "\tLEADER"
		}
		placed := slices.ContainsFunc(logs, isPlaced)
		if placed {
			rows[0] += "\tREPLICAS"
		}
		for _, log := range logs {
			for _, p := range log.Partitions {
				figures := fmt.Sprintf("%d\t%d\t%s", p.StartOffset, p.HighWatermark, size(p.Bytes))
				if p.Segments == 0 && p.Error != "" { // the server could not open it
					figures = "?\t?\t?"
				}
				rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%s", log.Log, p.Partition, figures, retention(log.Config)))
				if clustered {
					rows[len(rows)-1] += "\t" + cmp.Or(p.Leader, "NONE")
				}
				if placed {
					rows[len(rows)-1] += "\t" + memberList(p.Replicas)
				}
				if p.Error != "" {
					problems = append(problems, p.Error)
				}
			}
		}
		parts := []string{columns(rows...)}
		if table := compactions(logs...); table != "" {
			parts = append(parts, table)
		}
		return t.put(nil, "%s", strings.Join(append(parts, problems...), "\n\n"))
	})
}

// isPlaced reports whether a partition of the log has a list of members.
func isPlaced(log *client.LogInfo) bool {
	return slices.ContainsFunc(log.Partitions, func(p *client.PartitionInfo) bool { return len(p.Replicas) > 0 })
}

// shortTable has a row for each log. OFFSETS includes those whose records compaction has removed.
func shortTable(logs []*client.LogInfo) string {
	rows := []string{"LOG\tPARTITIONS\tFAILED\tOFFSETS\tSIZE\tRETENTION"}
	for _, log := range logs {
		var failed, offsets, bytes uint64
		for _, p := range log.Partitions {
			if offsets, bytes = offsets+p.HighWatermark-p.StartOffset, bytes+p.Bytes; p.Error != "" {
				failed++
			}
		}
		rows = append(rows, fmt.Sprintf("%s\t%d\t%d\t%d\t%s\t%s", log.Log, len(log.Partitions), failed, offsets, size(bytes), retention(log.Config)))
	}
	return columns(rows...)
}

func periodOf(ms uint64) period {
	return period(time.Duration(min(ms, math.MaxInt64/1_000_000)) * time.Millisecond)
}

func retention(c *client.LogConfig) string {
	if !c.GetDelete() {
		return "for ever"
	}
	var limits []string
	if ms := c.GetRetentionMs(); ms > 0 {
		limits = append(limits, periodOf(ms).String())
	}
	if c.GetRetentionBytes() > 0 {
		limits = append(limits, size(c.GetRetentionBytes()).String())
	}
	return cmp.Or(strings.Join(limits, " or "), "for ever")
}

// logFlags are the settings of a log. Those that the user has not given are nil.
type logFlags struct {
	Partitions    *uint32 `placeholder:"N" help:"The number of partitions. It can only rise. The default is 1."`
	Retention     *period `placeholder:"AGE" help:"Drop records that are older, such as 12h or 7d. The default, 0, keeps them."`
	RetentionSize *size   `placeholder:"SIZE" help:"Drop the oldest segments of a partition above this size. The default, 0, keeps them."`
	SegmentSize   *size   `placeholder:"SIZE" help:"The size of a file. A change counts from the next start of the server. The default is 64MiB. A file takes at most 1/40 of the disk."`
	MaxRecord     *size   `placeholder:"SIZE" help:"The limit for one record, up to 16MiB. The default is 1MiB. Only Kafka clients can send more than 4MiB."`
	Compression   *string `enum:"none,gzip,snappy,lz4,zstd" placeholder:"NAME" help:"How to store new batches: ${enum}. The default is none."`
	IgnoreReserve *bool   `negatable:"" help:"Go on appending when only the reserve is left on the disk. A compacted log still leaves room for its compaction."`

	ReplicationFactor *uint32 `placeholder:"N" help:"How many members have each partition; 0 for all. The default is that of the server. A change moves the partitions. A log cannot go back to 0."`

	Compact        *bool   `negatable:"" help:"Keep only the newest record of each key. A record without a value deletes its key."`
	KeepTombstones *period `placeholder:"AGE" help:"How long compaction keeps a record without a value. The default is 1d."`
	CompactAfter   *period `placeholder:"AGE" help:"Compact only records that are older than this. The default is 0."`
}

func (f logFlags) applyTo(c *client.LogConfig) error {
	if f.Partitions != nil {
		c.Partitions = *f.Partitions
	}
	c.ReplicationFactor = cmp.Or(f.ReplicationFactor, c.ReplicationFactor)
	if !c.Delete && (f.Retention != nil || f.RetentionSize != nil) {
		c.RetentionMs, c.RetentionBytes = 0, 0 // one limit must not bring the other into effect
	}
	if f.Retention != nil {
		c.RetentionMs = uint64(time.Duration(*f.Retention).Milliseconds())
	}
	if f.RetentionSize != nil {
		c.RetentionBytes = uint64(*f.RetentionSize)
	}
	if f.Retention != nil || f.RetentionSize != nil {
		c.Delete = c.RetentionMs > 0 || c.RetentionBytes > 0
	}
	if f.KeepTombstones != nil { // the server takes 0 for the default
		c.DeleteRetentionMs = uint64(max(1, time.Duration(*f.KeepTombstones).Milliseconds()))
	}
	if f.CompactAfter != nil {
		c.MinCompactionLagMs = uint64(time.Duration(*f.CompactAfter).Milliseconds())
	}
	if c.Compact = *cmp.Or(f.Compact, &c.Compact); !c.Compact && !c.Delete {
		c.RetentionMs, c.RetentionBytes = 0, 0 // they have no effect, and only a compacted log may have them
	}
	segment := *cmp.Or(f.SegmentSize, new(size(c.SegmentBytes)))
	record := *cmp.Or(f.MaxRecord, new(size(c.MaxRecordBytes)))
	if max(segment, record) > math.MaxUint32 {
		return errors.New("--segment-size and --max-record must be below 4GiB")
	}
	c.SegmentBytes, c.MaxRecordBytes = uint32(segment), uint32(record)
	c.Compression = *cmp.Or(f.Compression, &c.Compression)
	c.IgnoreReserve = *cmp.Or(f.IgnoreReserve, &c.IgnoreReserve)
	return nil
}

func (t *tool) putLog(verb string, log *client.LogInfo, note string) error {
	c := log.Config
	largest := "record"
	if c.GetLimitBatches() {
		largest = "record or Kafka batch"
	}
	rows := []string{
		fmt.Sprintf("  Partitions\t%d", len(log.Partitions)),
		"  Retention\t" + retention(c),
		"  Segment size\t" + size(cmp.Or(c.GetSegmentBytes(), 64<<20)).String(),
		"  Largest " + largest + "\t" + size(cmp.Or(c.GetMaxRecordBytes(), engine.DefaultMaxRecord)).String(),
		"  Compression\t" + cmp.Or(c.GetCompression(), "none"),
	}
	if c.GetCompact() {
		rows = append(rows, "  Compaction\t"+compactionSettings(c))
	}
	if c.GetIgnoreReserve() {
		rows = append(rows, "  Disk reserve\tignored")
	}
	for _, optional := range []struct {
		set bool
		row string
	}{
		{c.GetReplicationFactor() > 0, fmt.Sprint("Replication factor\t", c.GetReplicationFactor())},
		{c.GetRecompress(), "Kafka's batches\tget that compression too"},
		{c.GetAppendTime(), "Timestamps\tthe time of the append"},
		{c.SegmentMs != nil, fmt.Sprintf("Segment age\t%d ms", c.GetSegmentMs())},
		{c.MinDirtyRatio != nil, fmt.Sprintf("Dirty ratio\t%v", c.GetMinDirtyRatio())},
		{c.MaxCompactionLagMs != nil, fmt.Sprintf("Compacted within\t%d ms", c.GetMaxCompactionLagMs())},
	} {
		if optional.set {
			rows = append(rows, "  "+optional.row)
		}
	}
	return t.put(log, "%s the log %s.\n%s%s", verb, log.Log, columns(rows...), note)
}

// logName is the argument of the commands that change a log.
type logName struct {
	Name string `arg:"" help:"The name of the log."`
}

type createCommand struct {
	logName
	logFlags
	remote
}

func (*createCommand) Help() string {
	return "HTTP and gRPC take these settings, and more, as the fields of LogConfig. --retention and --retention-size also set its field \"delete\". " +
		"Without that field, a compacted log ignores retention_ms and retention_bytes, and any other log refuses them."
}

func (c *createCommand) Run(t *tool) error {
	config := new(client.LogConfig)
	if err := c.applyTo(config); err != nil {
		return err
	}
	return c.call(func(server *client.Client) error {
		log, err := server.CreateLog(t.ctx, c.Name, config)
		if err != nil {
			return err
		}
		return t.putLog("Created", log, "")
	})
}

type updateCommand struct {
	logName
	logFlags
	remote
}

func (*updateCommand) Help() string {
	return "It reads the settings, and writes all of them back. So of two updates at the same time, one may be lost."
}

func (c *updateCommand) Run(t *tool) error {
	if c.logFlags == (logFlags{}) {
		return errors.New("logs update: give a setting to change, such as --retention 7d")
	}
	return c.call(func(server *client.Client) error {
		old, err := server.Log(c.Name).Info(t.ctx)
		if err != nil {
			return err
		}
		config := cmp.Or(old.Config, new(client.LogConfig))
		factor, note := config.GetReplicationFactor(), ""
		if err := c.applyTo(config); err != nil {
			return err
		} else if config.GetReplicationFactor() == 0 && (factor > 0 || c.ReplicationFactor != nil && isPlaced(old)) { // the server would keep the number
			return errors.New("--replication-factor is 0, but a log cannot go back to all members: give their number")
		}
		log, err := server.UpdateLog(t.ctx, c.Name, config)
		if err != nil {
			return err
		}
		resized := !slices.EqualFunc(old.Partitions, log.Partitions[:min(len(old.Partitions), len(log.Partitions))],
			func(a, b *client.PartitionInfo) bool { return len(a.Replicas) == len(b.Replicas) })
		if resized || config.GetReplicationFactor() != factor && isPlaced(log) {
			note = "\nThe partitions move now. \"tidemark rebalance --show\" shows how far they are."
		}
		return t.putLog("Updated", log, note)
	})
}

type deleteCommand struct {
	logName
	remote
}

func (c *deleteCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		if err := server.DeleteLog(t.ctx, c.Name); err != nil {
			return err
		}
		return t.put(map[string]string{"deleted": c.Name}, "Deleted the log %s.", c.Name)
	})
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

type groupsCommand struct {
	List     listGroupsCommand    `cmd:"" default:"withargs" help:"List the consumer groups. \"tidemark groups\" does the same."`
	Describe describeGroupCommand `cmd:"" help:"Print the members of a group, its offsets and its lag."`
	Reset    resetGroupCommand    `cmd:"" help:"Set where a group goes on reading a log."`
	Delete   deleteGroupCommand   `cmd:"" help:"Delete groups and their offsets, for good."`
}

func (*groupsCommand) Help() string {
	return "The name of a group has up to 255 bytes, and the metadata of an offset up to 4 KiB.\n\n" +
		"A group takes about 256 bytes and an offset 32 bytes, plus names, metadata and members. Once all groups together take 16 MiB, " +
		"the server refuses new ones. Existing groups may grow until the total is 18 MiB, or 20 MiB if they have members. " +
		"Past the limit, a commit gets TOO_LARGE, and a joining consumer GROUP_MAX_SIZE_REACHED. " +
		"A group can always move the offsets that it has. \"tidemark status\" has a notice from 80 % of the 16 MiB on.\n\n" +
		"A group may have 1,000 members, with 4 MiB of subscriptions and assignments. " +
		"With group.protocol=consumer, a partition counts 32 bytes. The members of all groups may take 12 MiB, in 10,000 groups. " +
		"Beyond that, a consumer gets COORDINATOR_NOT_AVAILABLE, and tries again. A session timeout may be from 1 s to 30 minutes."
}

type listGroupsCommand struct {
	Prefix string `help:"List only the groups whose names start with this text."`
	remote
}

func (c *listGroupsCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		groups, err := server.ListGroups(t.ctx, c.Prefix)
		if err != nil {
			return err
		}
		if t.json {
			for _, g := range groups {
				putJSON(t.out, g) // run reports an error of the output
			}
			return nil
		}
		if len(groups) == 0 {
			return t.put(nil, "No groups.")
		}
		rows := []string{"GROUP\tSTATE\tMEMBERS\tLAG\tLOGS"}
		for _, g := range groups {
			var logs []string
			for _, p := range g.Partitions {
				logs = append(logs, p.Log)
			}
			rows = append(rows, fmt.Sprintf("%s\t%s\t%d\t%s\t%s",
				cell(g.Group), g.State, len(g.Members), number(lag(g.Partitions...)), cell(strings.Join(slices.Compact(logs), ", "))))
		}
		return t.put(nil, "%s", columns(rows...))
	})
}

// lag returns the offsets between the commits and the ends, or nil if it knows none.
func lag(partitions ...*client.GroupPartition) *uint64 {
	var sum *uint64
	for _, p := range partitions {
		if p.Offset != nil && !p.GetEndUnknown() {
			sum = cmp.Or(sum, new(uint64))
			*sum += max(p.HighWatermark, *p.Offset) - *p.Offset
		}
	}
	return sum
}

// cell makes text from a client safe to print in one cell of a table.
func cell(text string) string { return printable([]byte(cmp.Or(text, "-"))) }

func number(n *uint64) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}

// groupName is the argument of the commands for one group.
type groupName struct {
	Name string `arg:"" help:"The name of the group."`
}

type describeGroupCommand struct {
	groupName
	remote
}

func (*describeGroupCommand) Help() string {
	return "COMMITTED is the offset of the next record that the group reads, and LAG is its distance from the end. " +
		"A partition without a commit shows \"-\", and does not count in the group's lag, even if its consumer is stuck. " +
		"Trimmed and compacted offsets do count. So do the offsets of open and aborted transactions, and the one that ends each transaction. " +
		"Only Kafka consumers are members, and TYPE is their group.protocol. The logs that you may not read are left out."
}

func (c *describeGroupCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		g, err := server.DescribeGroup(t.ctx, c.Name)
		if err != nil {
			return err
		}
		return t.put(g, "%s", describeGroup(g))
	})
}

func describeGroup(g *client.GroupInfo) string {
	head := []string{"Group\t" + cell(g.Group), "State\t" + g.State, "Lag\t" + number(lag(g.Partitions...))}
	if len(g.Members) > 0 {
		head = append(head, fmt.Sprintf("Protocol\t%s, %s", cell(g.ProtocolType), cell(g.Protocol)), fmt.Sprint("Generation\t", g.Generation))
	}
	members := []string{"MEMBER\tCLIENT\tHOST\tINSTANCE\tTYPE"}
	for _, m := range g.Members {
		instance := cell(m.InstanceId)
		if m.Away {
			instance += " (away)"
		}
		members = append(members, fmt.Sprintf("%s\t%s\t%s\t%s\t%s", cell(m.Id), cell(m.ClientId), cell(m.Host), instance, cell(m.Type)))
	}
	partitions := []string{"LOG\tPARTITION\tCOMMITTED\tEND\tLAG\tMEMBER\tMETADATA"}
	for _, p := range g.Partitions {
		end := fmt.Sprint(p.HighWatermark)
		if p.GetEndUnknown() {
			end = "?"
		}
		partitions = append(partitions, fmt.Sprintf("%s\t%d\t%s\t%s\t%s\t%s\t%s",
			p.Log, p.Partition, number(p.Offset), end, number(lag(p)), cell(p.MemberId), cell(p.Metadata)))
	}
	text := columns(head...)
	for _, table := range [][]string{members, partitions} {
		if len(table) > 1 {
			text += "\n\n" + columns(table...)
		}
	}
	return text
}

type resetGroupCommand struct {
	groupName
	Log       string      `short:"l" required:"" help:"The log."`
	Partition *uint32     `short:"p" placeholder:"N" help:"Only this partition. The default is all of them."`
	To        destination `required:"" placeholder:"PLACE" help:"\"earliest\", \"latest\", an offset, a time such as 2026-01-31T12:00:00Z, or a duration before now, such as 15m or 2d."`
	DryRun    bool        `help:"Print the old and the new offsets, and change nothing."`
	remote
}

func (*resetGroupCommand) Help() string {
	return "It changes all the offsets or none. It creates the group if there is none. Stop the group's consumers first. " +
		"The server refuses a group with members. A consumer that is not a member would overwrite the offsets with its next commit.\n\n" +
		"--to takes a number as an offset, which needs --partition if the log has several. " +
		"If a transaction is open, \"latest\" is its first record, so the group misses none of it."
}

// move is the reset of one partition.
type move struct {
	Group     string  `json:"group"`
	Log       string  `json:"log"`
	Partition uint32  `json:"partition"`
	Old       *uint64 `json:"old_offset,omitempty"`
	New       uint64  `json:"new_offset"`
	DryRun    bool    `json:"dry_run"`
}

func (c *resetGroupCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		g, err := server.DescribeGroup(t.ctx, c.Name)
		isNew := reason.Of(err) == reason.NoSuchGroup
		if err != nil && !isNew {
			return err
		}
		moves, err := c.plan(t.ctx, server, g)
		if err != nil {
			return adviseOnGroup(err)
		}
		var offsets []*client.GroupOffset
		rows := []string{"LOG\tPARTITION\tOLD\tNEW"}
		for _, m := range moves {
			offsets = append(offsets, &client.GroupOffset{Log: m.Log, Partition: m.Partition, Offset: m.New})
			rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%d", m.Log, m.Partition, number(m.Old), m.New))
		}
		summary := "A dry run: the group %s is unchanged."
		if isNew {
			summary = "A dry run: there is no group %s, and a reset would create it."
		} else if len(g.Members) > 0 {
			summary = "A dry run: the group %s has members. Stop them before the reset."
		}
		if !c.DryRun {
			if err := server.CommitOffsets(t.ctx, c.Name, offsets...); err != nil {
				return adviseOnGroup(err)
			}
			if summary = "Reset the group %s."; isNew {
				summary = "There was no group %s. Created it."
			}
		}
		if !t.json {
			return t.put(nil, summary+"\n%s", c.Name, columns(rows...))
		}
		for _, m := range moves {
			putJSON(t.out, m) // run reports an error of the output
		}
		return nil
	})
}

// plan returns the moves for g, which is nil if the group does not exist.
func (c *resetGroupCommand) plan(ctx context.Context, server *client.Client, g *client.GroupInfo) (moves []move, err error) {
	log := server.Log(c.Log)
	partitions, err := scopeFlags{Partition: c.Partition}.find(ctx, log)
	if err != nil {
		return nil, err
	}
	for _, n := range partitions {
		m := move{Group: c.Name, Log: c.Log, Partition: n, DryRun: c.DryRun}
		if m.New, err = c.To.offsetIn(ctx, log.Partition(n), partitionName{c.Log, n}, len(partitions)); err != nil {
			return nil, err
		}
		for _, p := range g.GetPartitions() {
			if p.Log == c.Log && p.Partition == n {
				m.Old = p.Offset
			}
		}
		moves = append(moves, m)
	}
	return moves, nil
}

// destination is "earliest", "latest", an offset or a moment.
type destination struct {
	word   string
	offset uint64
	moment *moment
}

func (d *destination) UnmarshalText(text []byte) error {
	var at moment
	if word := string(text); word == "earliest" || word == "latest" {
		*d = destination{word: word}
	} else if offset, err := parseOffset(word); err == nil {
		*d = destination{offset: offset}
	} else if err := at.UnmarshalText(text); err == nil {
		*d = destination{moment: &at}
	} else {
		return advise(err, `--to also takes "earliest", "latest" or an offset.`)
	}
	return nil
}

// offsetIn returns the new offset in one of so many partitions that the command resets.
func (d destination) offsetIn(ctx context.Context, log *client.Log, p partitionName, partitions int) (uint64, error) {
	if d.moment != nil {
		return offsetAtPast(ctx, log, d.moment.time)
	}
	o, err := log.Offsets(ctx)
	end := max(o.GetHighWatermark(), o.GetDurableEnd()) // a reader of uncommitted records gets that far
	switch {
	case err != nil:
		return 0, err
	case d.word == "earliest":
		return o.StartOffset, nil
	case d.word == "latest":
		return o.HighWatermark, nil
	}
	if partitions > 1 {
		return 0, needsPartition("an offset in --to", p.log, partitions)
	}
	if o.StartOffset <= d.offset && d.offset <= end {
		return d.offset, nil
	}
	e := reason.New(reason.BeyondEnd, "log %s: got offset %d, want one from %d to %d", p, d.offset, o.StartOffset, end)
	if e.Info.StartOffset, e.Info.HighWatermark = o.StartOffset, end; d.offset < o.StartOffset {
		e.Info.Reason = reason.Trimmed
	}
	return 0, e
}

// offsetAtPast refuses a time in the future, which would skip all records. It allows a minute for a wrong clock.
func offsetAtPast(ctx context.Context, log *client.Log, at time.Time) (uint64, error) {
	if time.Until(at) > time.Minute {
		err := reason.New(reason.Invalid, "--to: %s is in the future", formatTime(at.UnixMilli()))
		return 0, advise(err, `Check its zone. To skip all records, pass "latest".`)
	}
	return log.OffsetAt(ctx, at)
}

func adviseOnGroup(err error) error {
	switch reason.Of(err) {
	case reason.GroupInUse:
		return advise(err, "\"tidemark groups describe\" lists the members. Stop them, and try again. "+
			"A member that has crashed stays until its session times out.")
	case reason.UnknownOutcome:
		return advise(err, "It is safe to run the command again.")
	}
	return err
}

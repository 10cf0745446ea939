package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// planFlags are the flags of the commands that plan moves.
type planFlags struct {
	DryRun bool `help:"Only print the moves and their sizes."`
	Rate   rate `placeholder:"SIZE" help:"The bytes a second that each member takes for new copies. The cluster keeps the value. At first it is 32MiB."`
}

func (f planFlags) request(drain string) *client.RebalanceRequest {
	return &client.RebalanceRequest{DryRun: f.DryRun, BytesPerSecond: uint64(f.Rate), Drain: drain}
}

const movesGoOn = `The cluster goes on with the moves. "tidemark rebalance --show" lists them, and "tidemark rebalance --cancel" ends them.`

type rebalanceCommand struct {
	planFlags
	Show     bool `help:"Only print the moves and repairs that run or wait."`
	Cancel   bool `help:"Send the moving partitions back, and end each drain."`
	RateOnly bool `help:"Only change --rate, and plan no moves."`
	waitFlags
	remote
}

func (*rebalanceCommand) Help() string {
	return "It moves only the partitions of logs with a replication factor. Run it after you have added a member. " +
		"Appends and reads go on meanwhile. The cluster carries out the plan, also if you stop the command.\n\n" +
		"It moves as few replicas as it can, until racks, replicas and preferred leaders are even. " +
		"It first relieves the members that are short of space, and leaves out those that are down. It takes the replicas of learners and drained members away. A second rebalance plans from the end of the first.\n\n" +
		"A member copies at most 8 partitions at a time. --rate also applies to running moves and to repairs, but not to records that arrive during a move. " +
		"The sizes in a plan are estimates, so an accepted move may still wait for room.\n\n" +
		"--cancel stops neither repairs nor the moves away from a removed member. " +
		"A demoted member stays a learner, and the next rebalance empties it. " +
		"A new replication factor stays in the settings of its log: repeat \"tidemark logs update\" later, or set the old factor."
}

func (c *rebalanceCommand) Run(t *tool) error {
	if c.Show && c.Cancel || (c.Show || c.Cancel) && c.planFlags != (planFlags{}) {
		return errors.New("--show and --cancel go neither with each other, nor with --dry-run or --rate")
	}
	if c.RateOnly && (c.Rate == 0 || c.DryRun) {
		return errors.New("--rate-only needs --rate, and does not go with --dry-run")
	}
	return c.call(func(server *client.Client) error {
		switch {
		case c.RateOnly:
			return c.setRate(t, server)
		case c.Cancel:
			return cancelMoves(t, server)
		case !c.Show:
			return c.rebalance(t, server)
		}
		list, err := server.ListMoves(t.ctx)
		if err != nil {
			return err
		}
		return t.put(list, "%s", moveTable(list))
	})
}

func cancelMoves(t *tool, server *client.Client) error {
	list, err := server.CancelMoves(t.ctx)
	if err != nil {
		return err
	}
	return t.put(list, "Cancelled %s. Partitions that have arrived stay where they are.\n\n%s%s",
		sumOfCancelled(list.Cancelled), moveTable(list), afterwards(list))
}

func sumOfCancelled(c *client.Cancelled) string {
	return count(uint64(c.GetMoves()), "move") + " and " + count(uint64(c.GetDrains()), "drain")
}

func (c *rebalanceCommand) setRate(t *tool, server *client.Client) error {
	list, err := server.Rebalance(t.ctx, &client.RebalanceRequest{BytesPerSecond: uint64(c.Rate), RateOnly: true})
	if err != nil {
		return err
	}
	return t.put(list, "Each member takes up to %s a second.", size(list.BytesPerSecond))
}

// afterwards returns a line for each notice of a plan.
func afterwards(plan *client.MoveList) (lines string) {
	for _, notice := range plan.Notices {
		lines += "\nNotice: " + harmless(notice) + "."
	}
	return lines
}

func (c *rebalanceCommand) rebalance(t *tool, server *client.Client) error {
	plan, err := server.Rebalance(t.ctx, c.request(""))
	if err != nil {
		return err
	}
	notes := ""
	if plan.Reordered > 0 {
		notes = "\nWithout a move, the preferred leader changes for " + count(uint64(plan.Reordered), "partition") + "."
	}
	notes += afterwards(plan)
	switch {
	case c.DryRun:
		return t.put(plan, "Nothing has changed. This is the plan:\n\n%s%s", moveTable(plan), notes)
	case len(plan.Moves) == 0:
		return t.put(plan, "No partition has to move.%s", notes)
	case c.NoWait:
		return t.put(plan, "Planned %s.%s\n%s", sumOfMoves(plan.Moves), notes, movesGoOn)
	}
	if _, err := c.awaitMoves(t, server, func(*client.Move) bool { return true }); err != nil {
		return err
	}
	return t.put(plan, "No move is left. The plan had %s.%s", sumOfMoves(plan.Moves), notes)
}

func (f waitFlags) awaitMoves(t *tool, server *client.Client, awaited func(*client.Move) bool) (*client.Status, error) {
	status, err := server.Status(t.ctx)
	if err != nil {
		return nil, advise(err, movesGoOn)
	}
	return wait{moves: awaited, timeout: f.Timeout, advice: movesGoOn}.run(t, server, status)
}

type memberDrainCommand struct {
	memberChange
	planFlags
}

func (*memberDrainCommand) Help() string {
	return "It moves the partitions of logs with a replication factor to other members. The member then gets no new ones, and hands over its leaders. " +
		"It keeps the logs that are on all members, and its vote. " + drainEnds
}

const drainEnds = `The drain ends with "tidemark members remove", or with "tidemark rebalance --cancel".`

func (c *memberDrainCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		before, err := server.Status(t.ctx)
		if err != nil {
			return err
		}
		plan, err := server.Rebalance(t.ctx, c.request(c.Name))
		if err != nil {
			return err
		}
		away := matching(plan.Moves, leaves(c.Name))
		left := int(findMember(before, c.Name).GetReplicas()) - len(away)
		switch {
		case c.DryRun:
			return t.put(plan, "Nothing has changed. This is the plan:\n\n%s%s", moveTable(plan), c.keeps(left)+afterwards(plan))
		case c.NoWait:
			return t.put(plan, "%s is draining, with %s. \"tidemark rebalance --show\" lists them.%s\n%s", c.Name, sumOfMoves(away), c.keeps(left)+afterwards(plan), drainEnds)
		}
		status, err := c.awaitMoves(t, server, leaves(c.Name))
		if err != nil {
			return err
		}
		m := findMember(status, c.Name)
		if !m.GetDraining() {
			return reason.New(reason.Conflict, "the drain was cancelled in the meantime, or %s was removed", c.Name)
		}
		return t.put(plan, "%s is drained, after %s.%s\n%s", c.Name, sumOfMoves(away), c.keeps(int(m.Replicas))+afterwards(plan), drainEnds)
	})
}

func (c *memberDrainCommand) keeps(partitions int) string {
	if partitions <= 0 {
		return ""
	}
	return fmt.Sprintf("\nUntil it is removed, %s keeps %s of the logs that are on all members.", c.Name, count(uint64(partitions), "partition"))
}

// leaves matches the moves that take a partition from a member. An empty list stands for all members.
func leaves(name string) func(*client.Move) bool {
	has := func(list []string) bool { return len(list) == 0 || slices.Contains(list, name) }
	return func(m *client.Move) bool { return has(m.From) && !has(m.To) }
}

func matching(moves []*client.Move, match func(*client.Move) bool) []*client.Move {
	return slices.DeleteFunc(slices.Clone(moves), func(m *client.Move) bool { return !match(m) })
}

// toCopy returns the bytes that the moves still have to copy.
func toCopy(moves []*client.Move) (bytes size) {
	for _, m := range moves {
		bytes += size(m.Bytes - min(m.CopiedBytes, m.Bytes))
	}
	return bytes
}

func sumOfMoves(moves []*client.Move) string {
	return fmt.Sprintf("%s and %s to copy", count(uint64(len(moves)), "move"), toCopy(moves))
}

func memberList(names []string) string { return cmp.Or(strings.Join(names, ","), "all") }

func moveTable(list *client.MoveList) string {
	if len(list.Moves) == 0 {
		return "No moves."
	}
	rows := []string{"LOG\tPARTITION\tFROM\tTO\tCOPY ON\tSIZE\tCOPIED"}
	for _, m := range list.Moves {
		name, copied := fmt.Sprintf("%s\t%d", m.Log, m.Partition), size(m.CopiedBytes).String()
		if m.Log == "" {
			name = "(no right)\t-"
		}
		if m.Waiting {
			copied = "not begun"
		}
		if m.WaitsFor != "" {
			copied += "; waits for " + m.WaitsFor
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s", name, memberList(m.From), memberList(m.To), cell(strings.Join(m.Copying, ",")), size(m.Bytes), copied))
	}
	return fmt.Sprintf("%s\n\nThat is %s. Each member takes up to %s a second.", columns(rows...), sumOfMoves(list.Moves), size(list.BytesPerSecond))
}

package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
)

type transferCommand struct {
	Name string `arg:"" help:"The name of a voter."`
	remote
}

func (*transferCommand) Help() string {
	return "It returns when the member leads all partitions that it has, and loses no record. " +
		"The leaders spread again after an election, a change of the members, or \"tidemark rebalance\". With --elect manual, use \"tidemark promote\"."
}

func (c *transferCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		done := t.waitingFor(c.Name + " to lead")
		status, err := server.TransferLeadership(t.ctx, c.Name)
		if done(); err != nil {
			return err
		}
		if hasPlacedLogs(status) {
			return t.put(status, "%s leads %s: all in which it votes.", c.Name, count(uint64(findMember(status, c.Name).GetLeads()), "partition"))
		}
		return t.put(status, "%s leads all partitions.", c.Name)
	})
}

// waitingFor prints a line on stderr, unless the caller calls done within a second.
func (t *tool) waitingFor(what string) (done func()) {
	printed := make(chan struct{})
	timer := time.AfterFunc(time.Second, func() {
		defer close(printed)
		if !t.json {
			fmt.Fprintf(t.stderr, "Waiting for %s.\n", harmless(what))
		}
	})
	return func() {
		if !timer.Stop() {
			<-printed
		}
	}
}

type promoteCommand struct {
	Name   string `arg:"" help:"The name of the member."`
	Force  bool   `help:"Go on without a majority, with this member as the only voter. That may lose acknowledged records."`
	DryRun bool   `help:"With --force, only print what may be lost."`
	remote
}

func (*promoteCommand) Help() string {
	return "It is for clusters with --elect manual, and returns when the member leads. Without --force it needs a majority of the voters, and loses no record. " +
		"A learner swaps roles with the present leader.\n\n" +
		"Use --force only if a majority is lost. Stop the old leader first if you can: until it hears of the promotion, it may acknowledge records that are then lost. " +
		"It covers only the partitions that the member has, and lists the others."
}

func (c *promoteCommand) Run(t *tool) error {
	if c.DryRun && !c.Force {
		return errors.New("--dry-run needs --force")
	}
	return c.call(func(server *client.Client) error {
		done := t.waitingFor(c.Name + " to lead")
		res, err := server.Promote(t.ctx, &client.PromoteRequest{Id: c.Name, Force: c.Force, DryRun: c.DryRun})
		switch done(); {
		case err != nil:
			return err
		case c.DryRun:
			return t.put(res, "Nothing has changed. If %s took over now:\n\n%s\n\nWithout --dry-run, %[1]s becomes the only voter, and all others become learners.",
				c.Name, c.coverage(res))
		case c.Force && len(res.Uncovered) > 0:
			return t.put(res, "%s leads %s, and is the only voter of those.\n\n%s%s", c.Name, count(uint64(len(res.Losses)), "partition"), c.coverage(res), c.nextSteps(res.Status))
		case c.Force:
			return t.put(res, "%s leads all partitions, and is the only voter.\n\n%s%s", c.Name, losses(res.Losses), c.nextSteps(res.Status))
		}
		return t.put(res, "%s leads all partitions. No record is lost.", c.Name)
	})
}

// coverage lists the losses, and the partitions that a forced promotion leaves as they are.
func (c *promoteCommand) coverage(res *client.PromoteResponse) (text string) {
	if len(res.Uncovered) == 0 {
		return losses(res.Losses)
	} else if len(res.Losses) > 0 {
		text = losses(res.Losses) + "\n\n"
	}
	rows := []string{"LOG\tPARTITION"}
	for _, l := range res.Uncovered {
		rows = append(rows, fmt.Sprintf("%s\t%d", l.Log, l.Partition))
	}
	return fmt.Sprintf("%sThe promotion does not cover these partitions. %s has no whole replica of them, or they still have a leader:\n\n%s\n\n"+
		"They keep their records and their members, which \"tidemark logs\" names. They work while most of those run with --elect raft.\n"+
		"If most are lost, start one that is left with --elect manual. Once it has rejoined, run \"tidemark promote NAME --force\" for it too.\n"+
		"If none is left, delete the log.",
		text, c.Name, columns(rows...))
}

func losses(list []*client.Loss) string {
	if len(list) == 0 {
		return "There are no logs."
	}
	rows, note := []string{"LOG\tPARTITION\tMAY BE LOST"}, ""
	for _, l := range list {
		row := fmt.Sprintf("%s\t%d\toffsets from %d on", l.Log, l.Partition, l.FirstLost)
		if l.FirstDoubtful < l.FirstLost {
			row += fmt.Sprintf(", and %s (*)", span("offset", l.FirstDoubtful, l.FirstLost-l.FirstDoubtful))
			note = "\n\n(*) This member has these records, but has not seen them committed. " +
				"The old leader may have acknowledged others there.\n" +
				"    If it was still copying a compacted log, it may also lack the old value of a key whose new value is lost."
		}
		rows = append(rows, row)
	}
	return columns(rows...) + note + "\n\nNew records reuse the offsets of lost ones. Recent changes of logs and consumer groups may be lost too." +
		doubtfulTransactions(list)
}

func doubtfulTransactions(list []*client.Loss) string {
	rows := []string{"LOG\tPARTITION\tTRANSACTION"}
	for _, l := range list {
		for _, id := range l.DoubtfulTransactions {
			rows = append(rows, fmt.Sprintf("%s\t%d\t%s", l.Log, l.Partition, cell(id)))
		}
	}
	if len(rows) == 1 {
		return ""
	}
	return "\n\nThese transactions are unfinished. Each may get different outcomes in its partitions, or another one than its producer has seen:\n\n" +
		columns(rows...)
}

func (c *promoteCommand) nextSteps(status *client.Status) string {
	var others []string
	for _, m := range status.GetMembers() {
		if m.Id != c.Name && !m.Leaving {
			others = append(others, m.Id)
		}
	}
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("\n\nNew records have only one copy now. For each of the other members (%s):\n\n"+
		"  1. Start it. It saves the records that %s lacks in files *.diverged in its directory, and goes on as a learner.\n"+
		"     If its data is lost, start it on an empty directory, and run \"tidemark members replace NAME\".\n"+
		"  2. Run \"tidemark members promote NAME\" to let it vote.\n"+
		"  3. Look at its files *.diverged. \"tidemark append --records -f FILE\" appends those records again.\n"+
		"     With --keys, the files are encrypted: append the output of \"tidemark dump FILE --keys KEYS\" instead.\n"+
		"     Add --log and --partition: orders-2.*.diverged has partition 2 of orders. Do not append meta.*.diverged.\n"+
		"     For a partition with transactions, append only *.committed.diverged. Another file may have aborted records.\n"+
		"     A file *.undecided has open transactions: append it only if their producers have seen a commit.",
		strings.Join(others, ", "), c.Name)
}

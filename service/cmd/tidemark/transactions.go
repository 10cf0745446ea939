package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

type transactionsCommand struct {
	List  listTransactionsCommand `cmd:"" default:"withargs" help:"List the open transactions. \"tidemark transactions\" does the same."`
	Abort abortTransactionCommand `cmd:"" help:"Abort a transaction, and fence its producer."`
}

func (*transactionsCommand) Help() string {
	return "Readers of committed records wait at the first record of an open transaction. " +
		"These commands need the action \"transaction\" for the transactional id.\n\n" +
		"An id takes about 160 bytes plus its name, and expires seven days after its last use. Once all ids take 6 MiB, " +
		"a new one replaces ids that have been idle for an hour, or is refused. \"tidemark status\" has a notice once the other ids take 80 %."
}

type listTransactionsCommand struct {
	All    bool   `help:"List all transactional ids by name, also those without an open transaction."`
	Prefix string `help:"List only the ids that start with this text."`
	remote
}

func (*listTransactionsCommand) Help() string {
	return "The oldest comes first. The server aborts an Ongoing transaction when its age reaches its timeout. " +
		"One in the state PrepareCommit or PrepareAbort is decided, and ends once all its partitions have stored that. " +
		"The ids, logs and groups to which you have no right are left out."
}

func (c *listTransactionsCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		all, err := server.ListTransactions(t.ctx, &client.TransactionFilter{Prefix: c.Prefix, All: c.All})
		switch {
		case err != nil:
			return err
		case t.json:
			for _, info := range all {
				putJSON(t.out, info) // run reports an error of the output
			}
			return nil
		case len(all) > 0:
			return t.put(nil, "%s", c.table(all))
		}
		return t.put(nil, "%s", c.nothingFound())
	})
}

// nothingFound names the filters, since an operator may have come here from an alert.
func (c *listTransactionsCommand) nothingFound() string {
	text := "No open transactions"
	if c.All {
		text = "No transactional ids"
	}
	if c.Prefix != "" {
		text += fmt.Sprintf(" with the prefix %q", c.Prefix)
	}
	return text + `. An ACL hides the ids for which you lack the action "transaction".`
}

func (c *listTransactionsCommand) table(all []*client.TransactionInfo) string {
	rows := []string{"ID\tSTATE\tAGE\tTIMEOUT\tPARTITIONS\tGROUPS"}
	if c.All {
		rows[0] += "\tLAST USED"
	}
	for _, info := range all {
		age := "-"
		if info.AgeMs != nil {
			age = (time.Duration(*info.AgeMs) * time.Millisecond).Truncate(time.Second).String()
		}
		row := fmt.Sprintf("%s\t%s\t%s\t%v\t%s\t%s", cell(info.TransactionalId), info.State, age,
			period(time.Duration(info.TimeoutMs)*time.Millisecond), partitionsOf(info), abridge(info.Groups))
		if c.All {
			row += "\t" + formatTime(info.UsedMs)
		}
		rows = append(rows, row)
	}
	return columns(rows...)
}

func partitionsOf(info *client.TransactionInfo) string {
	var names []string
	for _, p := range info.Partitions {
		names = append(names, fmt.Sprintf("%s/%d", p.Log, p.Partition))
	}
	return abridge(names)
}

// abridge returns a cell with the first few names. --json has all of them.
func abridge(names []string) string {
	const shown = 4
	text := cell(strings.Join(names[:min(len(names), shown)], ", "))
	if len(names) > shown {
		text += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	return text
}

type abortTransactionCommand struct {
	ID string `arg:"" help:"The transactional id."`
	remote
}

func (*abortTransactionCommand) Help() string {
	return "It aborts the transaction that is ongoing now, in all its partitions, and drops its offsets of groups. Readers then go on. " +
		"The producer's commit fails, so its application must send those records again. A decided transaction cannot be aborted."
}

func (c *abortTransactionCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		info, err := server.AbortTransaction(t.ctx, c.ID)
		switch {
		case reason.Of(err) == reason.UnknownOutcome:
			return advise(err, "\"tidemark transactions list\" shows whether it is still open.")
		case err != nil:
			return err
		case info.State == "PrepareAbort":
			return t.put(info, "Aborted the transaction of %s. A partition has not stored that yet, so its readers still wait: see \"tidemark status\".", c.ID)
		}
		return t.put(info, "Aborted the transaction of %s, and fenced its producer.", c.ID)
	})
}

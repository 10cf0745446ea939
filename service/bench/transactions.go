package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

const (
	threeMembers = "Tidemark, three members"

	leastInTransaction = 4 // records
)

// contender is a running server or cluster of the table "transactions".
type contender struct {
	name  string
	group peer.Group
}

func (p plan) transactionsTable(ctx context.Context, w io.Writer, bin, root string) error {
	p.partitions = p.partitionsOr(1, 12)
	serve := []string{filepath.Join(bin, "tidemark"), "serve"}
	names := []string{ours, threeMembers}
	if p.apache {
		names = append(names, apache)
	}
	var contenders []contender
	for _, name := range names {
		group, err := p.startContender(ctx, name, root, serve)
		defer group.Kill()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		contenders = append(contenders, contender{name, group})
	}

	fmt.Fprintf(w, "Medians of %d rounds of %v. In brackets: the lowest and the highest round.\n\n", p.rounds, p.period)
	fmt.Fprintln(w, "| producers | partitions | server | transactions/s | to Kafka | p50, µs | server CPU a transaction, µs |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|")
	var warmths []warmth
	for _, producers := range []int{64, 1} { // the first load warms Kafka up for both
		c := &contest{name: fmt.Sprint("transactions-", producers), traffic: traffic{clients: producers, size: recordSize}}
		if err := p.holdTransactions(ctx, c, contenders, root); err != nil {
			return fmt.Errorf("%d producers: %w", producers, err)
		}
		p.printTransactions(w, c, contenders)
		warmths = append(warmths, c.warmths...)
	}
	for _, warmth := range warmths {
		fmt.Fprintf(w, "\n%v\n", warmth)
	}
	return nil
}

func (p plan) startContender(ctx context.Context, name, root string, serve []string) (peer.Group, error) {
	switch name {
	case ours:
		return startEmpty(ctx, root, 1, serve...)
	case threeMembers:
		return startEmpty(ctx, root, 3, serve...)
	}
	if p.backoff == 0 {
		return startApache(ctx, root, 1)
	}
	return startApache(ctx, root, 1, fmt.Sprint("add.partitions.to.txn.retry.backoff.ms=", p.backoff.Milliseconds()))
}

// holdTransactions gives each server a topic for each number of partitions, and measures them in turns.
func (p plan) holdTransactions(ctx context.Context, c *contest, contenders []contender, root string) error {
	for _, server := range contenders {
		for _, n := range p.partitions {
			topic, err := createWide(ctx, server.group, fmt.Sprint(c.name, "-", n), n, nil)
			if err != nil {
				return server.group.Explain(err)
			}
			defer topic.close()
			e := &entrant{name: server.name, column: n, topic: topic}
			e.clients, err = topic.connectTransactors(c.clients)
			defer e.clients.disconnect()
			if err != nil {
				return err
			}
			c.entrants = append(c.entrants, e)
		}
	}
	if p.apache && c.clients > 1 {
		if err := p.warmApache(ctx, c, root); err != nil {
			return err
		}
	}
	warmUp := func(e *entrant) error { return p.warm(ctx, c, e) }
	play := func(e *entrant) error {
		t, err := e.play(ctx, c.traffic, p.period)
		e.turns = append(e.turns, t)
		return err
	}
	finish := func(e *entrant) (err error) {
		if p.profile != "" && e.name == ours {
			err = p.record(ctx, c, e)
		}
		return errors.Join(err, e.topic.checkCommitted(ctx, e.clients.records.Load()))
	}
	schedule := rounds.Plan{Contestants: len(c.entrants), Rounds: p.rounds, WarmUp: turnOf(c.entrants, warmUp)}
	if err := schedule.Run(turnOf(c.entrants, play)); err != nil {
		return err
	}
	return schedule.Each(turnOf(c.entrants, finish))
}

func (p plan) printTransactions(w io.Writer, c *contest, contenders []contender) {
	rates := func(e *entrant) []float64 { return rounds.Figures(e.turns, turn.rate) }
	for _, n := range p.partitions {
		for _, server := range contenders {
			e, ratio := c.find(server.name, n), ""
			if p.apache && e.name != apache {
				ratio = spread(rounds.Ratios(rates(e), rates(c.find(apache, n))), "")
			}
			p50 := rounds.Figures(e.turns, func(t turn) float64 { return microseconds(t.p50) })
			cpu := rounds.Figures(e.turns, func(t turn) float64 { return t.result(0).cpu })
			fmt.Fprintf(w, "| %d | %d | %s | %s | %s | %s | %s |\n",
				c.clients, n, e.name, spread(rates(e), ""), ratio, number(rounds.Median(p50)), number(rounds.Median(cpu)))
		}
	}
}

// transactor is a client whose append is a whole transaction. So its trial counts transactions as records.
type transactor struct {
	kafkaConn
	partitions int
}

// connectTransactors returns a trial with n producers. Call its disconnect even after an error.
func (w *wide) connectTransactors(n int) (*trial, error) {
	t := &trial{server: server{Group: w.group}}
	for i := range n {
		c, err := w.newClient(kgo.TransactionalID(fmt.Sprint(w.topic, "-", i)), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			return t, err
		}
		t.conns = append(t.conns, transactor{kafkaConn{client: c, topic: w.topic}, w.partitions})
	}
	return t, nil
}

func (c transactor) append(ctx context.Context, value []byte) error {
	records := make([]*kgo.Record, max(c.partitions, leastInTransaction))
	for i := range records {
		records[i] = &kgo.Record{Partition: int32(i % c.partitions), Value: value}
	}
	if err := c.client.BeginTransaction(); err != nil {
		return err
	}
	if err := c.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return c.client.EndTransaction(ctx, kgo.TryCommit)
}

// checkCommitted returns an error unless the stable offsets cover the records and the markers of that many
// transactions. They may be higher, since a server may repeat a marker.
func (w *wide) checkCommitted(ctx context.Context, transactions int64) error {
	want := transactions * int64(max(w.partitions, leastInTransaction)+w.partitions)
	return awaitFor(ctx, time.Minute, func(ctx context.Context) error {
		stable, err := total(kadm.NewClient(w.client).ListCommittedOffsets(ctx, w.topic))
		if err == nil && stable < want {
			return fmt.Errorf("%d offsets are stable after %d transactions, want at least %d", stable, transactions, want)
		}
		return err
	})
}

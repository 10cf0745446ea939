package server

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// This file shows transactions to an operator. Their producers use package kafka.

func (s *Server) transactions() *engine.Transactions { return engine.TransactionsOf(s.config.Engine) }

func (a api) ListTransactions(ctx context.Context, req *pb.ListTransactionsRequest) (*pb.TransactionList, error) {
	if err := a.transactions().Confirm(ctx); err != nil {
		return nil, err
	}
	return a.knownTransactions(callOf(ctx), req)
}

// knownTransactions lists those in this member's copy of the meta log.
func (a api) knownTransactions(c *call, req *pb.ListTransactionsRequest) (*pb.TransactionList, error) {
	known := a.transactions().Unfinished
	if req.All {
		known = a.transactions().All
	}
	list := new(pb.TransactionList)
	for _, t := range known() {
		if !strings.HasPrefix(t.Name, req.Prefix) || a.config.Guard.Allow(c.principal, auth.Transaction, t.Name) != nil {
			continue
		}
		info := a.describeTransaction(c, t)
		if err := c.bookAnswer(proto.Size(info) + itemCost*(1+len(info.Partitions))); err != nil {
			return nil, err
		}
		list.Transactions = append(list.Transactions, info)
	}
	return list, nil
}

func (x *exchange) listTransactions() error {
	req := &pb.ListTransactionsRequest{Prefix: x.query.Get("prefix"), All: x.flag("all")}
	stale := x.flag("stale")
	if x.err != nil {
		return x.err
	}
	if stale {
		return x.reply(x.api.knownTransactions(x.call, req))
	}
	return x.reply(x.api.ListTransactions(x.r.Context(), req))
}

func (a api) AbortTransaction(ctx context.Context, req *pb.AbortTransactionRequest) (*pb.TransactionInfo, error) {
	c, id := callOf(ctx), req.TransactionalId
	if err := engine.CheckTransactionalID(id); err != nil {
		return nil, err
	}
	if err := c.allow(auth.Transaction, id); err != nil {
		return nil, err
	}
	t, err := a.transactions().Abort(ctx, id)
	if err == nil || reason.Of(err) == reason.UnknownOutcome {
		c.logChange(err, "abort a transaction", "transactional_id", id)
	}
	if err != nil {
		return nil, err
	}
	info := a.describeTransaction(c, t)
	info.State = "CompleteAbort" // its producer may have begun again already
	if after := a.transactions().Find(id); after.GetNumber() == t.Number {
		info.State = engine.TransactionState(after)
	}
	return info, nil
}

// describeTransaction leaves out the logs and the groups to which the caller has no right.
func (a api) describeTransaction(c *call, t *pb.Transactor) *pb.TransactionInfo {
	info := &pb.TransactionInfo{
		TransactionalId: t.Name, ProducerId: strconv.FormatUint(t.Producer.GetId(), 10),
		State: engine.TransactionState(t), TimeoutMs: t.TimeoutMs, UsedMs: t.UsedMs,
	}
	switch t.State {
	case pb.Transactor_ONGOING, pb.Transactor_PREPARE_COMMIT, pb.Transactor_PREPARE_ABORT:
		info.AgeMs = new(uint64(ageOf(t).Milliseconds()))
	}
	for _, p := range a.transactions().PartitionsOf(t) {
		if a.config.Guard.Sees(c.principal, p.Log.Name) {
			info.Partitions = append(info.Partitions, &pb.TransactionPartition{Log: p.Log.Name, Partition: p.N})
		}
	}
	for _, pending := range t.Pending {
		if a.config.Guard.Allow(c.principal, auth.Group, pending.Group) == nil {
			info.Groups = append(info.Groups, pending.Group)
		}
	}
	return info
}

// ageOf is never negative, although the clock of another member may have set the beginning.
func ageOf(t *pb.Transactor) time.Duration { return max(time.Since(time.UnixMilli(t.BeganMs)), 0) }

// stuckAfter is how late the end of a transaction must be for a warning. It covers elections, and clocks that differ a little.
const stuckAfter = 30 * time.Second

// stuckTransactions returns a warning for the transactions that wait for a partition, and one for those that
// the coordinator should have aborted. Each names the oldest.
func stuckTransactions(unfinished []*pb.Transactor, now time.Time) (warnings []error) {
	var waiting, overdue []*pb.Transactor
	since := func(ms int64) time.Duration { return now.Sub(time.UnixMilli(ms)).Truncate(time.Second) }
	for _, t := range unfinished {
		isOngoing := t.State == pb.Transactor_ONGOING
		switch {
		case isOngoing && since(t.BeganMs+int64(t.TimeoutMs)) >= stuckAfter:
			overdue = append(overdue, t)
		case !isOngoing && since(t.UsedMs) >= stuckAfter:
			waiting = append(waiting, t)
		}
	}
	if len(waiting) > 0 {
		t := waiting[0]
		warnings = append(warnings, fmt.Errorf(
			"the transaction of %.200q is decided, and has waited %v for a partition%s; "+
				"find its partitions with tidemark transactions list, and their leaders and errors with tidemark logs",
			t.Name, since(t.UsedMs), andOthers(len(waiting)-1)))
	}
	if len(overdue) > 0 {
		t := overdue[0]
		warnings = append(warnings, fmt.Errorf(
			"the transaction of %.200q is open %v after its timeout%s; check the coordinator's log and clock, and try tidemark transactions abort",
			t.Name, since(t.BeganMs+int64(t.TimeoutMs)), andOthers(len(overdue)-1)))
	}
	return warnings
}

func andOthers(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", n)
}

var (
	transactionCount = prometheus.NewDesc("tidemark_open_transactions", "Transactions that are ongoing, or decided and wait for a partition.", nil, nil)
	transactionAge   = prometheus.NewDesc("tidemark_oldest_transaction_age_seconds", "Since the oldest open transaction began; 0 if there is none.", nil, nil)
)

// openTransactions collects the transactions that may hold readers back. In a cluster only the coordinator reports them.
type openTransactions struct{ engine *engine.Engine }

func (openTransactions) Describe(ch chan<- *prometheus.Desc) {
	ch <- transactionCount
	ch <- transactionAge
}

func (o openTransactions) Collect(ch chan<- prometheus.Metric) {
	if !o.engine.Coordinator().Here {
		return
	}
	unfinished := engine.TransactionsOf(o.engine).Unfinished()
	var oldest time.Duration
	if len(unfinished) > 0 {
		oldest = ageOf(unfinished[0])
	}
	ch <- prometheus.MustNewConstMetric(transactionCount, prometheus.GaugeValue, float64(len(unfinished)))
	ch <- prometheus.MustNewConstMetric(transactionAge, prometheus.GaugeValue, oldest.Seconds())
}

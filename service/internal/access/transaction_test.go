package access

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

const transactionACL = `{"rules": [
  {"principals": ["user:ops"], "actions": ["*"], "logs": ["*"], "effect": "allow"},
  {"principals": ["user:ann"], "actions": ["append", "transaction"], "logs": ["orders"], "transactional_ids": ["shop*"], "effect": "allow"},
  {"principals": ["user:bob"], "actions": ["read", "append", "trim", "admin"], "logs": ["*"], "effect": "allow"}
]}`

var (
	listTransactions = request{"commitlog.v1.TransactionService/ListTransactions", `{}`, "GET /v1/transactions", ""}
	abortShop        = request{method: "commitlog.v1.TransactionService/AbortTransaction", message: `{"transactionalId":"shop"}`}

	transactionOperations = []operation{{request: listTransactions}, {request: abortShop}}
)

// begin gives an id a transaction with the logs orders and secret, and the group billing.
func (s *site) begin(id string) {
	all, ctx := engine.TransactionsOf(s.Engine), s.t.Context()
	p, err := all.Init(ctx, engine.TransactionStart{Producer: engine.TransactionProducer{Name: id}, Timeout: 10 * time.Minute})
	require.NoError(s.t, err)
	require.NoError(s.t, all.AddGroup(ctx, p, "billing"))
	for _, name := range []string{"orders", "secret"} {
		log, err := s.Engine.Log(name)
		require.NoError(s.t, err)
		require.NoError(s.t, all.Add(ctx, p, []engine.TransactionPartition{{Log: log}}))
	}
}

func TestTransactionsNeedTheRightToTheirID(t *testing.T) {
	s := start(t, transactionACL)
	s.reset(existing...)
	s.begin("audit")
	s.begin("shop")
	names := func(answer string) string {
		return strings.Join(regexp.MustCompile(`audit|shop|orders|secret|billing`).FindAllString(answer, -1), " ")
	}
	for token, want := range map[string]string{"ops": "audit orders secret billing shop orders secret billing", "ann": "shop orders", "bob": ""} {
		for _, p := range protocols {
			answer, err := p.send(s.dial(nil, s.tokens[token]), listTransactions).all()
			require.NoError(t, err)
			require.Equal(t, want, names(answer), "%s over %s", token, p.name)
		}
	}

	_, err := s.withToken("bob").overConnect(abortShop).all()
	require.Equal(t, reason.Denied, reason.Of(err))
	answer, err := s.withToken("ann").overConnect(abortShop).all()
	require.NoError(t, err)
	require.Equal(t, "shop orders", names(answer))
}

package kafka

import (
	"context"
	"crypto/tls"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/fetch"
	"github.com/tidemark/tidemark/service/internal/kafka/groups"
	"github.com/tidemark/tidemark/service/internal/kafka/login"
	"github.com/tidemark/tidemark/service/internal/kafka/lookup"
	"github.com/tidemark/tidemark/service/internal/kafka/metadata"
	"github.com/tidemark/tidemark/service/internal/kafka/offsets"
	"github.com/tidemark/tidemark/service/internal/kafka/produce"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
	"github.com/tidemark/tidemark/service/internal/kafka/replicas"
	"github.com/tidemark/tidemark/service/internal/kafka/security"
	"github.com/tidemark/tidemark/service/internal/kafka/settings"
	"github.com/tidemark/tidemark/service/internal/kafka/topics"
	"github.com/tidemark/tidemark/service/internal/kafka/transactions"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// sharedSubjects is the state that the subjects keep for a whole listener.
type sharedSubjects struct {
	produce produce.Shared
	fetch   fetch.Shared
	groups  groups.Shared
	topics  topics.Shared

	// Even for a tiny request, a search reads whole batches outside the budgets. So only a few run at a time.
	searches *semaphore.Weighted
}

func newSharedSubjects(c Config) *sharedSubjects {
	searches := semaphore.NewWeighted(c.Answers.Searches())
	sessions := &budget.Budget{Name: "fetch sessions", Limit: c.Answers.Limit / 4}
	reached := new(recreated.Marks)
	brokerConfigs := &settings.Broker{
		Engine:        c.Engine,
		Groups:        c.Groups,
		Logger:        c.Logger,
		NumPartitions: c.NumPartitions,
		AutoCreate:    c.AutoCreate,
		TLS:           c.Guard.TLSConfig() != nil,
		MaxProduce:    produceLimit(c.Requests),
		Idle:          c.Idle,
	}
	return &sharedSubjects{
		produce:  produce.Shared{Engine: c.Engine, Metrics: c.Metrics, Requests: c.Requests, Rate: c.AppendRate},
		fetch:    fetch.Shared{Metrics: c.Metrics, Rate: c.ReadRate, Sessions: sessions, Searches: searches, Reached: reached},
		groups:   groups.Shared{Engine: c.Engine, Coordinator: c.Groups, Reached: reached},
		topics:   topics.Shared{Engine: c.Engine, Broker: brokerConfigs},
		searches: searches,
	}
}

// subjects answer the requests of one connection.
type subjects struct {
	logs *lookup.Logs // the subjects share it

	produce      *produce.API
	fetch        *fetch.API
	offsets      *offsets.API
	groups       *groups.API
	transactions *transactions.API
	metadata     *metadata.API
	topics       *topics.API
	replicas     *replicas.API
	login        *login.API
	security     *security.API
}

// newSubjects returns the subjects for c, which reaches this server at self. Without TLS, secure is nil.
func (b *broker) newSubjects(c *caller.Caller, self wire.Address, secure *tls.ConnectionState) *subjects {
	logs := lookup.New(b.Engine, c, b.shared.searches)
	fetchAPI := fetch.New(&b.shared.fetch, c, logs)
	topicsAPI := topics.New(&b.shared.topics, c, logs, self)
	return &subjects{
		logs:         logs,
		produce:      produce.New(&b.shared.produce, c, logs),
		fetch:        fetchAPI,
		offsets:      offsets.New(c, logs, b.shared.searches),
		groups:       groups.New(&b.shared.groups, c, logs),
		transactions: transactions.New(b.Engine, c, logs),
		metadata:     metadata.New(b.Engine, c, logs, topicsAPI, self),
		topics:       topicsAPI,
		replicas:     replicas.New(b.Engine, c, logs),
		login:        login.New(b.Guard, c, secure, fetchAPI.EndSession),
		security:     security.New(b.Guard, c, b.AppendRate, b.ReadRate),
	}
}

// initProducerID is the one request that two subjects share.
func (s *subjects) initProducerID(ctx context.Context, req *kmsg.InitProducerIDRequest) kmsg.Response {
	if req.TransactionalID != nil {
		return s.transactions.Init(ctx, req)
	}
	return s.produce.InitProducerID(ctx, req)
}

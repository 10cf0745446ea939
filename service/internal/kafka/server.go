package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/fetch"
	"github.com/tidemark/tidemark/service/internal/kafka/produce"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// Config configures a listener. Only Advertise, AutoCreate and the rates may be zero.
type Config struct {
	Engine  *engine.Engine
	Groups  *group.Coordinator
	Guard   *auth.Guard
	Logger  *slog.Logger
	Metrics Metrics

	// Advertise is the address that clients connect to after their first request. If it is zero, each
	// client gets the address that it has connected to.
	Advertise  wire.Address
	AutoCreate bool // a Metadata request may create a topic

	NumPartitions int // of a topic whose client names none

	Requests, Answers    *budget.Budget
	AppendRate, ReadRate *budget.Rate

	Stall    time.Duration // in which a client must send or take the next 64 KiB of a message
	Idle     time.Duration // after which a connection without a request is closed
	Shutdown time.Duration // for the last answers
}

// Metrics counts what a listener does.
type Metrics interface {
	produce.Metrics
	fetch.Metrics
	caller.Metrics
	KafkaRequest(api string)
	KafkaConnections(delta int)
}

// broker is what the connections of a listener share.
type broker struct {
	Config
	tls         *tls.Config // nil: plain text
	maxElements int         // of a request
	callers     *caller.Shared
	shared      *sharedSubjects
}

func newBroker(config Config) *broker {
	return &broker{
		Config:      config,
		tls:         config.Guard.TLSConfig(),
		maxElements: maxElements(config.Engine.Usage().PartitionLimit),
		callers:     &caller.Shared{Guard: config.Guard, Logger: config.Logger, Metrics: config.Metrics, Answers: config.Answers},
		shared:      newSharedSubjects(config),
	}
}

// Serve serves the connections of listener until ctx ends, and closes the listener. It then answers
// the requests that it has taken, closes all connections, and returns nil.
func Serve(ctx context.Context, listener net.Listener, config Config) error {
	b := newBroker(config)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { listener.Close() })
	defer listener.Close()
	for {
		socket, err := listener.Accept()
		switch {
		case err == nil:
			running.Go(func() { b.serve(ctx, socket) })
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("kafka: %w", err)
		default: // such as a lack of descriptors
			b.Logger.Warn("a Kafka connection cannot be accepted; trying again soon", "error", err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}

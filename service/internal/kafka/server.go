package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/internal/group"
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
	Advertise  Address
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
	Appended(records uint32, size int, r engine.Result, began time.Time)
	Read(records int)
	Rejected(error)
	KafkaRequest(api string)
	KafkaConnections(change int)
}

const maxHost = 255 // bytes

// Address is the address of a broker.
type Address struct {
	Host string
	Port int32
}

// ParseAddress parses host:port. It refuses an address to which no client can connect.
func ParseAddress(s string) (Address, error) {
	host, text, _ := net.SplitHostPort(s)
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 || host == "" || len(host) > maxHost || net.ParseIP(host).IsUnspecified() {
		return Address{}, fmt.Errorf("got %q, want the host and the port that clients reach, such as logs.example.com:9092", s)
	}
	return Address{host, int32(port)}, nil
}

// broker is what the connections of a listener share.
type broker struct {
	Config
	tls         *tls.Config // nil: plain text
	maxElements int         // of a request

	altering gate.Named     // held from reading the configuration of a log until its update
	reached  marks          // how far any consumer has fetched
	sessions *budget.Budget // the memory of all fetch sessions
	refusals refusals
	pacer    pacer

	// Even for a tiny request, a search reads whole batches outside the budgets. So only a few run at a time.
	searching *semaphore.Weighted
}

func newBroker(config Config) *broker {
	return &broker{
		Config: config, tls: config.Guard.TLSConfig(), maxElements: maxElements(config.Engine.Usage().PartitionLimit),
		sessions:  &budget.Budget{Name: "fetch sessions", Limit: config.Answers.Limit / 4},
		searching: semaphore.NewWeighted(config.Answers.Searches()),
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

package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// The messages of the protocol. The files in service/proto describe their fields.
type (
	Record        = pb.Record
	Header        = pb.Header
	Page          = pb.ReadResponse
	Offsets       = pb.GetOffsetsResponse
	LogConfig     = pb.LogConfig
	LogInfo       = pb.LogInfo
	PartitionInfo = pb.PartitionInfo
	Status        = pb.Status
	Member        = pb.Member
	Ack           = pb.Ack
)

// The points at which the server can acknowledge an append.
const (
	AckQuorum = pb.Ack_ACK_QUORUM // durable on a majority of the servers, or on the only one
	AckLeader = pb.Ack_ACK_LEADER // the same as AckQuorum
	AckNone   = pb.Ack_ACK_NONE   // ordered, but not durable: a crash may lose it
)

// The errors that have no reason. Test them with errors.Is.
var (
	// ErrClosed: the Client was closed.
	ErrClosed = errors.New("the client is closed")

	// ErrUnreachable: the connection has failed, or the peer is no Tidemark server.
	ErrUnreachable = errors.New("cannot reach the server")
)

// ErrSeveralPartitions says that a call needs [Log.Partition]. The error also has the reason Invalid.
var ErrSeveralPartitions = errors.New("the call must name one")

// Reach is a set of servers. It also limits the leaders that the client follows.
type Reach int

// The values of Options.PlainToken.
const (
	Nowhere  Reach = iota
	Loopback       // localhost, and the addresses of loopback
	Anywhere       // anyone on the network can read the token
)

// Options configure a Client. The zero value has the defaults.
type Options struct {
	// TLS turns TLS on. An https address turns it on too, and then nil means the system's roots.
	TLS *tls.Config

	// Token is a bearer token. It needs TLS, except for the servers that PlainToken allows.
	Token string

	// PlainToken says which servers may get the token without TLS. The default is none.
	PlainToken Reach

	// Pinned keeps the client at its one address. A call that needs another member then fails with
	// the reason NotLeader, and is not retried.
	Pinned bool

	// Ack says when the server acknowledges an append. The default is AckQuorum.
	Ack Ack

	// BatchBytes bounds a batch of merged appends. The client never splits a larger append. The
	// default is 1 MiB. A value above 4 MiB means 4 MiB.
	BatchBytes int

	// BufferBytes bounds the unfinished appends to one partition. Further appends wait. A larger
	// append waits until the buffer is empty. The default is 16 MiB.
	BufferBytes int

	// RetryFor is how long the client retries without progress. The default is 30 s, and a negative
	// value turns retries off. Until a server has answered, the limit is at most 1 s an address.
	RetryFor time.Duration

	// Producer names the writer. A later Client with the same name and principal fences this one.
	// All further appends of this Client then fail with reason.Fenced. See [Client.InitProducer].
	//
	// A named producer cannot raise its own epoch, because that would fence its successor. So it
	// fences itself on a partition if it gives up a batch that may still reach the server.
	Producer string

	// NoIdempotence turns sequence numbers off. A broken connection then fails the batch in flight
	// with reason.UnknownOutcome, and that batch may land after later ones. To keep all other
	// appends in order, the client has only one batch in flight.
	NoIdempotence bool

	// Gzip compresses requests of 1 KiB or more on the wire. The server does not compress answers.
	Gzip bool
}

// Stats count what a Client has done.
type Stats struct {
	Batches    uint64 // that the server has acknowledged
	Resent     uint64 // batches that were sent again because their answer was missing
	Duplicates uint64 // resent batches that the server had stored already
}

// Client talks to one server, or to the members of one cluster.
type Client struct {
	// Set by New, then read-only.
	options Options
	routes  *routes
	ctx     context.Context // ends at Close
	cancel  context.CancelCauseFunc

	reached                     atomic.Bool // a server has answered once
	batches, resent, duplicates atomic.Uint64
	abandoned                   atomic.Int64 // appends that Close has failed

	// The identity of a named producer, or nil before InitProducer. The channel has one element,
	// and serves as its lock.
	named chan *pb.InitProducerResponse

	running sync.WaitGroup // of the writers
	mu      struct {
		sync.Mutex
		writers map[partition]*writer
		places  map[partition]place
	}
}

// New returns a client of the server at address: "host:port", "http://host:port" or
// "https://host:port". For a cluster, give the addresses of its members with commas between them.
// The options may be nil. New does not connect; the first call does.
func New(address string, options *Options) (*Client, error) {
	o := *cmp.Or(options, &Options{})
	if err := o.check(); err != nil {
		return nil, err
	}
	o.BatchBytes = min(cmp.Or(o.BatchBytes, 1<<20), entry.MaxPayload)
	o.BufferBytes = cmp.Or(o.BufferBytes, 16<<20)
	o.RetryFor = cmp.Or(o.RetryFor, 30*time.Second)
	c := &Client{options: o, named: make(chan *pb.InitProducerResponse, 1)}
	c.named <- nil
	c.mu.writers = make(map[partition]*writer)
	c.mu.places = make(map[partition]place)
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	var err error
	if c.routes, err = newRoutes(c, address); err != nil {
		return nil, err
	}
	return c, nil
}

func (o *Options) check() error {
	switch {
	case o.BatchBytes < 0 || o.BufferBytes < 0:
		return reason.New(reason.Invalid, "BatchBytes is %d and BufferBytes is %d, want 0 or more",
			o.BatchBytes, o.BufferBytes)
	case pb.Ack_name[int32(o.Ack)] == "":
		return reason.New(reason.Invalid, "Ack is %d, want AckQuorum, AckLeader or AckNone", o.Ack)
	case o.Producer != "" && o.NoIdempotence:
		return reason.New(reason.Invalid, "producer %q needs idempotence", o.Producer)
	}
	return nil
}

// Close ends all calls and closes the connections. It does not wait for the server, so call
// [Log.Flush] first. Unfinished appends fail with ErrClosed, and those in flight also have the
// reason UnknownOutcome. If there were any, Close returns an error.
func (c *Client) Close() error {
	c.mu.Lock() // No writer starts after the cancel.
	c.cancel(ErrClosed)
	c.mu.Unlock()
	c.running.Wait()
	if n := c.abandoned.Swap(0); n > 0 {
		return fmt.Errorf("%w, and %d appends had not finished", ErrClosed, n)
	}
	return nil
}

// Stats returns the counters of c.
func (c *Client) Stats() Stats {
	return Stats{c.batches.Load(), c.resent.Load(), c.duplicates.Load()}
}

// InitProducer fences all earlier clients with the name in [Options.Producer]. The first append
// does so too. Call InitProducer if you must read the log before you write to it. It does nothing
// without a name, or after it has succeeded once.
func (c *Client) InitProducer(ctx context.Context) error {
	if c.options.Producer == "" {
		return nil
	}
	_, err := c.namedProducer(ctx)
	return err
}

func (c *Client) namedProducer(ctx context.Context) (named *pb.InitProducerResponse, err error) {
	select {
	case named = <-c.named:
	case <-ctx.Done():
		return nil, ended(ctx)
	}
	if named == nil {
		named, err = query(ctx, c, anyMember, (*server).InitProducer, &pb.InitProducerRequest{Name: c.options.Producer})
	}
	c.named <- named
	return named, err
}

// CreateLog creates a log. A nil config has the defaults. If the name is taken, the reason is
// LogExists. After UnknownOutcome, the log may exist.
func (c *Client) CreateLog(ctx context.Context, name string, config *LogConfig) (*LogInfo, error) {
	return change(ctx, c, anyMember, (*server).CreateLog, &pb.CreateLogRequest{Log: name, Config: config})
}

// UpdateLog replaces the whole configuration of a log. A field that is 0 goes back to its default.
// The exceptions are Partitions and ReplicationFactor: 0 keeps the present number. A nil config has the reason Invalid.
func (c *Client) UpdateLog(ctx context.Context, name string, config *LogConfig) (*LogInfo, error) {
	return change(ctx, c, anyMember, (*server).UpdateLog, &pb.UpdateLogRequest{Log: name, Config: config})
}

// DeleteLog deletes a log and its records. After UnknownOutcome, the log may be gone.
func (c *Client) DeleteLog(ctx context.Context, name string) error {
	_, err := change(ctx, c, anyMember, (*server).DeleteLog, &pb.DeleteLogRequest{Log: name})
	return err
}

// CompactLog compacts a log now, and returns when that is done. The server also compacts by itself.
// In a cluster, the call compacts only the replicas of the member that answers.
//
// If the log is not set to compact, the reason is Invalid. The call is safe to repeat.
func (c *Client) CompactLog(ctx context.Context, name string) (*LogInfo, error) {
	return query(ctx, c, anyMember, (*server).CompactLog, &pb.CompactLogRequest{Log: name})
}

// ListLogs returns the logs whose names start with prefix. Without a majority, a member lists them as it
// last knew them. [Log.Info] does not.
func (c *Client) ListLogs(ctx context.Context, prefix string) ([]*LogInfo, error) {
	list, err := query(ctx, c, anyMember, (*server).ListLogs, &pb.ListLogsRequest{Prefix: prefix})
	return list.GetLogs(), err
}

// Status returns the identity, the version and the health of the server.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	return query(ctx, c, anyMember, (*server).GetStatus, &pb.GetStatusRequest{})
}

package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/reason"
)

// Start says where a tail starts. The zero value is Last(0).
type Start struct{ set func(*pb.TailRequest) }

// From starts a tail at an offset.
func From(offset uint64) Start {
	return Start{func(r *pb.TailRequest) { r.Start = &pb.TailRequest_Offset{Offset: offset} }}
}

// Earliest starts a tail at the oldest record that the log has.
func Earliest() Start {
	return Start{func(r *pb.TailRequest) { r.Start = &pb.TailRequest_Earliest{Earliest: true} }}
}

// Last starts a tail n offsets before the end. If compaction or transactions have left gaps there, the tail
// gets fewer than n old records. With 0, the tail has only new records.
func Last(n uint64) Start {
	return Start{func(r *pb.TailRequest) { r.Start = &pb.TailRequest_Last{Last: n} }}
}

// Since starts a tail at the first record with the time t or a later one.
func Since(t time.Time) Start {
	return Start{func(r *pb.TailRequest) { r.Start = &pb.TailRequest_TimestampMs{TimestampMs: t.UnixMilli()} }}
}

// TailOptions configure a tail. The zero value has the defaults.
type TailOptions struct {
	// StopAt ends the tail before this offset. With nil, the tail does not end by itself.
	StopAt *uint64

	// MaxBytes bounds one message of the server. The default is 1 MiB.
	MaxBytes uint32

	// Heartbeat is how often an idle server sends a message. If three are missing, the client
	// replaces the connection. The time in the body of the loop does not count. The minimum is
	// 100 ms. The default is 5 s, or 1 s if the client knows several members of a cluster.
	Heartbeat time.Duration
}

// Tail returns an iterator over the records from start on. At the end of the log it waits for more.
// The options may be nil. The server fixes the start when the loop begins. In a cluster, only that
// step needs a majority.
//
// After a broken connection or a restart of the server, Tail resumes at the next offset. It neither
// skips nor repeats a record. If that offset was trimmed meanwhile, the reason is Trimmed. If
// another log has taken the name meanwhile, the reason is NoSuchLog, or BeyondEnd if it is shorter.
//
// In a cluster, Tail resumes on another member if its own fails or has lost touch with the leader.
//
// An error is the last step of the iterator. The end of ctx is an error too.
func (l *Log) Tail(ctx context.Context, start Start, options *TailOptions) iter.Seq2[*Record, error] {
	o := *cmp.Or(options, &TailOptions{})
	if o.Heartbeat == 0 && l.client.routes.known() > 1 {
		o.Heartbeat = time.Second
	}
	heartbeat := max(cmp.Or(o.Heartbeat, 5*time.Second), 100*time.Millisecond)
	return func(yield func(*Record, error) bool) {
		if l.name == "" {
			yield(nil, errNoName)
			return
		}
		t := tail{log: l, yield: yield, heartbeat: heartbeat, patience: 3 * heartbeat}
		t.request = &pb.TailRequest{
			Log: l.name, Partition: l.index, StopAt: o.StopAt, MaxBytes: o.MaxBytes, HeartbeatMs: milliseconds(heartbeat),
			ReadUncommitted: l.uncommitted, Consistency: l.consistency,
		}
		if start.set != nil {
			start.set(t.request)
		}
		if from, ok := t.request.Start.(*pb.TailRequest_Offset); ok {
			t.logID = l.idAt(from.Offset)
		}
		if err := t.run(ctx); err != nil {
			yield(nil, err)
		}
	}
}

// tail is one loop over Log.Tail.
type tail struct {
	log       *Log
	heartbeat time.Duration
	yield     func(*Record, error) bool
	request   *pb.TailRequest // starts after the last record that the loop has got
	patience  time.Duration   // for one message
	logID     string          // that the next message must have, or empty
	backoff   backoff
}

var (
	errSilent     = errors.New("no heartbeat")
	errLeaderless = reason.New(reason.NotLeader, "the member is not in touch with a leader")
)

func (t *tail) run(ctx context.Context) error {
	ctx, release := t.log.client.bind(ctx)
	defer release()
	for ctx.Err() == nil {
		s := t.log.client.routes.pick(t.log.partition)
		err := t.stream(ctx, s)
		if err == nil {
			return nil
		}
		if err == errSilent {
			err = fmt.Errorf("%w for %v", err, t.patience)
			t.patience *= 2 // On a slow link, a large message may need longer.
		}
		err = s.explain(ctx, err)
		delay, ok := t.backoff.next(t.log.partition, s, err)
		if !ok && err != errLeaderless {
			return err
		}
		pause(ctx, delay)
	}
	return ended(ctx)
}

// stream follows one stream, and releases s. It returns nil if the loop is over.
func (t *tail) stream(ctx context.Context, s *server) (err error) {
	defer t.log.client.routes.release(s)
	defer s.watch(t.heartbeat, always)()
	var conn atomic.Pointer[net.Conn]
	live, cancel := context.WithCancelCause(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { conn.Store(&info.Conn) },
	}))
	watchdog := time.AfterFunc(t.patience, func() { cancel(errSilent) })
	defer func() {
		watchdog.Stop()
		cancel(nil)
		if err != nil && context.Cause(live) == errSilent {
			err = errSilent
			drop(conn.Load())
		}
	}()
	stream, page, err := t.open(live, s)
	if err != nil {
		return err
	}
	defer stream.Close()
	for first := true; ; first = false {
		watchdog.Stop()
		if err := t.log.accept(page, t.logID); err != nil {
			return err
		}
		t.logID = page.LogId
		for _, r := range page.Records {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !t.yield(r, nil) {
				return nil
			}
		}
		if stop := t.request.StopAt; stop != nil && page.NextOffset >= *stop {
			return nil
		}
		t.request.Start = &pb.TailRequest_Offset{Offset: page.NextOffset}
		t.request.Consistency = pb.Consistency_CONSISTENCY_STALE // the start is fixed, so a member that lags only delays the tail
		t.backoff = backoff{}
		// The first message comes at once, so skip it here. Otherwise the tail would switch members
		// without a pause while none has a leader.
		if !first && page.GetLeaderless() && len(page.Records) == 0 && !t.log.client.options.Pinned {
			return errLeaderless
		}
		watchdog.Reset(t.patience)
		if page, err = stream.Receive(); err != nil {
			return err
		}
	}
}

type tailStream = commitlogv1connect.LogServiceTailClientStream

// open returns a stream and its first message. See older.go for the second try.
func (t *tail) open(ctx context.Context, s *server) (tailStream, *Page, error) {
	stream, page, err := openTail(ctx, s, t.request)
	if !mayBeOlder(err) {
		return stream, page, err
	}
	if t.request.Consistency != pb.Consistency_CONSISTENCY_STALE {
		if err := t.log.catchUp(ctx, s); err != nil {
			return stream, nil, err
		}
	}
	request := proto.CloneOf(t.request)
	request.Consistency = pb.Consistency_CONSISTENCY_UNSPECIFIED
	return openTail(ctx, s, request)
}

func openTail(ctx context.Context, s *server, request *pb.TailRequest) (tailStream, *Page, error) {
	stream, err := s.Tail(ctx, request)
	if err != nil {
		return stream, nil, err
	}
	page, err := stream.Receive()
	if err != nil {
		stream.Close()
	}
	return stream, page, err
}

// drop closes a dead connection. Otherwise the next stream would use it again.
func drop(conn *net.Conn) {
	if conn == nil {
		return
	}
	if secure, ok := (*conn).(*tls.Conn); ok {
		secure.NetConn().Close() // The Close of TLS would wait to write an alert.
	} else {
		(*conn).Close()
	}
}

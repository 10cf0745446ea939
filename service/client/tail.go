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

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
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

// Last starts a tail n offsets before the end. If compaction has removed records there, the tail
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
	// replaces the connection. The time in the body of the loop does not count. The default is 5 s,
	// and the minimum 100 ms.
	Heartbeat time.Duration
}

// Tail returns an iterator over the records from start on. At the end of the log it waits for more.
// The options may be nil. The server fixes the start when the loop begins.
//
// After a broken connection or a restart of the server, Tail resumes at the next offset. It neither
// skips nor repeats a record. If that offset was trimmed meanwhile, the reason is Trimmed. If
// another log has taken the name meanwhile, the reason is NoSuchLog, or BeyondEnd if it is shorter.
//
// An error is the last step of the iterator. The end of ctx is an error too.
func (l *Log) Tail(ctx context.Context, start Start, options *TailOptions) iter.Seq2[*Record, error] {
	o := *cmp.Or(options, &TailOptions{})
	heartbeat := milliseconds(max(cmp.Or(o.Heartbeat, 5*time.Second), 100*time.Millisecond))
	return func(yield func(*Record, error) bool) {
		t := tail{client: l.client, yield: yield, patience: 3 * time.Duration(heartbeat) * time.Millisecond}
		t.request = &pb.TailRequest{
			Log: l.name, Partition: l.index, StopAt: o.StopAt, MaxBytes: o.MaxBytes, HeartbeatMs: heartbeat,
		}
		if start.set != nil {
			start.set(t.request)
		}
		if err := t.run(ctx); err != nil {
			yield(nil, err)
		}
	}
}

// tail is one loop over Log.Tail.
type tail struct {
	client   *Client
	yield    func(*Record, error) bool
	request  *pb.TailRequest // starts after the last record that the loop has got
	patience time.Duration   // for one message
	logID    string          // from the first message
	backoff  backoff
}

var errSilent = errors.New("no heartbeat")

func (t *tail) run(ctx context.Context) error {
	ctx, release := t.client.bind(ctx)
	defer release()
	for ctx.Err() == nil {
		err := t.stream(ctx)
		if err == nil {
			return nil
		}
		if err == errSilent {
			err = fmt.Errorf("%w for %v", err, t.patience)
			t.patience *= 2 // On a slow link, a large message may need longer.
		}
		err = t.client.explain(ctx, err)
		delay, ok := t.backoff.next(t.client, err)
		if !ok {
			return err
		}
		pause(ctx, delay)
	}
	return ended(ctx)
}

// stream follows one stream. It returns nil if the loop is over.
func (t *tail) stream(ctx context.Context) (err error) {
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
	stream, err := t.client.logs.Tail(live, t.request)
	if err != nil {
		return err
	}
	defer stream.Close()
	for {
		page, err := stream.Receive()
		if err != nil {
			return err
		}
		watchdog.Stop()
		if t.logID = cmp.Or(t.logID, page.LogId); page.LogId != t.logID {
			return reason.New(reason.NoSuchLog, "log %s was replaced by another log of that name", t.request.Log)
		}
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
		t.backoff = backoff{}
		watchdog.Reset(t.patience)
	}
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

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"
)

const (
	maxMessage      = 1 << 30 // bytes; it limits the snapshot
	snapshotTimeout = time.Minute
)

// peer sends messages to another node. Each POST has all messages that were waiting. Raft repeats
// the messages that get lost.
type peer struct {
	id    uint64
	url   string
	queue chan *pb.Message
}

// report tells raft that a POST has failed, or had a snapshot.
type report struct {
	peer             uint64
	failed, snapshot bool
}

func startPeer(ctx context.Context, id uint64, address string, reports chan<- report) *peer {
	p := &peer{id: id, url: "http://" + address + "/raft", queue: make(chan *pb.Message, queueLength)}
	go p.run(ctx, reports)
	return p
}

// send reports whether the queue had room for m.
func (p *peer) send(m *pb.Message) bool {
	select {
	case p.queue <- m:
		return true
	default:
		return false
	}
}

func (p *peer) run(ctx context.Context, reports chan<- report) {
	var last report
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-p.queue:
			snapshot, err := p.post(ctx, m)
			if err != nil && !last.failed {
				log.Printf("node %d is unreachable: %v", p.id, err)
			}
			last = report{peer: p.id, failed: err != nil, snapshot: snapshot}
		}
		if last.failed || last.snapshot {
			select {
			case reports <- last:
			case <-ctx.Done():
			}
		}
	}
}

// post sends m and the waiting messages, and reports whether one of them was a snapshot.
func (p *peer) post(ctx context.Context, m *pb.Message) (snapshot bool, err error) {
	var body bytes.Buffer
	timeout := requestTimeout
	for ; ; m = <-p.queue {
		if m.GetType() == pb.MsgSnap {
			snapshot, timeout = true, snapshotTimeout
		}
		if _, err := protodelim.MarshalTo(&body, m); err != nil {
			return snapshot, err
		}
		if len(p.queue) == 0 || body.Len() >= messageSize {
			break
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, &body)
	if err != nil {
		return snapshot, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return snapshot, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 200))
		err = fmt.Errorf("%s: %s", response.Status, reason)
	}
	return snapshot, err
}

func (n *node) serveMessages(w http.ResponseWriter, r *http.Request) {
	body := bufio.NewReader(r.Body)
	for {
		m := new(pb.Message)
		err := protodelim.UnmarshalOptions{MaxSize: maxMessage}.UnmarshalFrom(body, m)
		if err == io.EOF {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		if err == nil && (m.GetTo() != n.id || m.GetFrom() < 1 || m.GetFrom() > uint64(len(n.members))) {
			err = fmt.Errorf("node %d got a message from %d to %d: check -members", n.id, m.GetFrom(), m.GetTo())
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		select {
		case n.inbox <- m:
		case <-r.Context().Done():
			return
		}
	}
}

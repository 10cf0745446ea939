package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/client"
)

const recordSize = 256 // bytes

// appendValue appends the value of a writer's record n to dst. Its first byte names the writer.
func appendValue(dst []byte, writer int, n uint64) []byte {
	dst = append(dst, '0'+byte(writer))
	var random rand.PCG
	random.Seed(uint64(writer), n)
	var bits uint64
	for i := range recordSize - 1 {
		if i%16 == 0 {
			bits = random.Uint64()
		}
		dst, bits = append(dst, 'a'+byte(bits&15)), bits>>4
	}
	return dst
}

// tail checks the records of one follower, across its connections.
type tail struct {
	next atomic.Uint64   // offset; only the follower writes it
	seen [writers]uint64 // records of each writer
	want []byte
}

func (t *tail) check(offset uint64, value []byte) error {
	if next := t.next.Load(); offset != next {
		return fmt.Errorf("got offset %d, want %d", offset, next)
	}
	if len(value) == 0 || value[0]-'0' >= writers {
		return fmt.Errorf("offset %d: the value %q is of no writer", offset, value)
	}
	writer := int(value[0] - '0')
	if t.want = appendValue(t.want[:0], writer, t.seen[writer]); !bytes.Equal(value, t.want) {
		return fmt.Errorf("offset %d: got %q, want record %d of writer %d, %q", offset, value, t.seen[writer], writer, t.want)
	}
	t.seen[writer]++
	t.next.Add(1)
	return nil
}

// follow runs tail i until ctx ends or a check fails.
func (s *soak) follow(ctx context.Context, i int) error {
	stream := s.followRPC
	if i%2 == 1 {
		stream = s.followEvents
	}
	if i < tails/2 {
		return stream(ctx, &s.tails[i])
	}
	for {
		// A deadline would travel to the server, which might then end the stream first.
		connected, hangUp := context.WithCancel(ctx)
		timer := time.AfterFunc(rand.N(max(s.scaled(20*time.Second), time.Second)), hangUp)
		err := stream(connected, &s.tails[i])
		timer.Stop()
		hangUp()
		if ctx.Err() != nil || !errors.Is(err, context.Canceled) {
			return err
		}
		s.reconnects.Add(1)
	}
}

// followRPC follows the log on a new connection, until there is an error.
func (s *soak) followRPC(ctx context.Context, t *tail) error {
	// Without retries, the client cannot hide a stream that the server has ended.
	c, err := client.New(s.server.Address, &client.Options{RetryFor: -1})
	if err != nil {
		return err
	}
	defer c.Close()
	for record, err := range c.Log(logName).Tail(ctx, client.From(t.next.Load()), nil) {
		if err == nil {
			err = t.check(record.Offset, record.Value)
		}
		if err != nil {
			return err
		}
	}
	return io.ErrUnexpectedEOF
}

// followEvents is followRPC with server-sent events. It resumes as a browser does.
func (s *soak) followEvents(ctx context.Context, t *tail) error {
	response, err := s.get(ctx, "/v1/logs/"+logName+"/tail", http.Header{"Last-Event-Id": {fmt.Sprint(t.next.Load() - 1)}})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		data, ok := bytes.CutPrefix(line, []byte("data: "))
		if !ok {
			continue
		}
		var record struct {
			Offset *uint64 `json:"offset"`
			Value  string  `json:"value"`
		}
		if json.Unmarshal(data, &record) != nil || record.Offset == nil {
			return fmt.Errorf("got the event %s, want a record", bytes.TrimSpace(data))
		}
		if err := t.check(*record.Offset, []byte(record.Value)); err != nil {
			return err
		}
	}
}

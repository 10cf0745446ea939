package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
	"github.com/tidemark/tidemark/service/client"
)

// server is a running server or cluster with one empty log.
type server struct {
	peer.Group
	dial func() (conn, error)
}

func alone(p *peer.Process, dial func() (conn, error)) server { return server{peer.Group{p}, dial} }

// starter runs a program from bin, with its files below dir.
type starter func(ctx context.Context, bin, dir string) (server, error)

// conn is a client with a connection of its own.
type conn interface {
	// append returns once the server has acknowledged the value.
	append(ctx context.Context, value []byte) error

	// send starts to append the values, and wait returns once all are acknowledged.
	send(ctx context.Context, values [][]byte) (wait func() error, err error)

	// stored asks the server how many records it has.
	stored(ctx context.Context) (uint64, error)

	close()
}

func startTidemark(_ context.Context, bin, dir string) (server, error) {
	p, err := peer.Serve(bin, dir)
	return alone(p, func() (conn, error) { return overGRPC(p) }), err
}

type tidemarkConn struct {
	client *client.Client
	log    *client.Log
}

func dialTidemark(address string) (*tidemarkConn, error) {
	c, err := client.New(address, nil)
	if err != nil {
		return nil, err
	}
	return &tidemarkConn{c, c.Log("default")}, nil
}

func (c *tidemarkConn) append(ctx context.Context, value []byte) error {
	_, err := c.log.Append(ctx, &client.Record{Value: value})
	return err
}

func (c *tidemarkConn) send(ctx context.Context, values [][]byte) (func() error, error) {
	records := make([]*client.Record, len(values))
	for i, value := range values {
		records[i] = &client.Record{Value: value}
	}
	pending, err := c.log.AppendAsync(ctx, records...)
	return func() error {
		_, err := pending.Wait(ctx)
		return err
	}, err
}

func (c *tidemarkConn) stored(ctx context.Context) (uint64, error) {
	offsets, err := c.log.Offsets(ctx)
	return offsets.GetHighWatermark() - offsets.GetStartOffset(), err
}

func (c *tidemarkConn) close() { c.client.Close() }

// stream names the stream of JetStream and its subject. Each message stores it, so it is short.
const stream = "s"

func startNATS(ctx context.Context, bin, dir string) (server, error) {
	return startJetStream(ctx, bin, dir, "jetstream { store_dir: data }")
}

func startSyncedNATS(ctx context.Context, bin, dir string) (server, error) {
	return startJetStream(ctx, bin, dir, "jetstream { store_dir: data, sync_interval: always }")
}

func startJetStream(ctx context.Context, bin, dir, config string) (server, error) {
	if err := os.WriteFile(filepath.Join(dir, "nats.conf"), []byte(config), 0o600); err != nil {
		return server{}, err
	}
	p, err := peer.Start(dir, filepath.Join(bin, "nats-server"), "--config", "nats.conf", "--addr", "127.0.0.1", "--port", "-1")
	if err != nil {
		return server{}, err
	}
	c, err := dialNATS(p.Address)
	if err == nil {
		defer c.close()
		_, err = c.js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Storage: jetstream.FileStorage})
	}
	if err != nil {
		return server{}, errors.Join(err, p.Stop())
	}
	return alone(p, func() (conn, error) { return dialNATS(p.Address) }), nil
}

type natsConn struct{ js jetstream.JetStream }

func dialNATS(address string) (natsConn, error) {
	c, err := nats.Connect(address)
	if err != nil {
		return natsConn{}, err
	}
	js, err := jetstream.New(c)
	return natsConn{js}, err
}

func (c natsConn) append(ctx context.Context, value []byte) error {
	_, err := c.js.Publish(ctx, stream, value)
	return err
}

func (c natsConn) send(ctx context.Context, values [][]byte) (_ func() error, err error) {
	futures := make([]jetstream.PubAckFuture, len(values))
	for i, value := range values {
		if futures[i], err = c.js.PublishAsync(stream, value); err != nil {
			return nil, err
		}
	}
	return func() error {
		for _, future := range futures {
			select {
			case <-future.Ok():
			case err := <-future.Err():
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	}, nil
}

func (c natsConn) stored(ctx context.Context) (uint64, error) {
	s, err := c.js.Stream(ctx, stream)
	if err != nil {
		return 0, err
	}
	return s.CachedInfo().State.Msgs, nil
}

func (c natsConn) close() { c.js.Conn().Close() }

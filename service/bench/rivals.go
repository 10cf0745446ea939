package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tidemark/tidemark/service/bench/internal/peer"
)

const clusteredNATS = `
server_name: %s
jetstream { store_dir: data, sync_interval: always }
cluster { name: bench, listen: %q, routes: ["nats://%s"] }
`

// startJetStream starts three servers with one stream. The clients talk to the stream's leader.
func (d slowDisk) startJetStream(ctx context.Context, bin, dir string) (server, error) {
	routes, err := freeAddresses(len(members))
	if err != nil {
		return server{}, err
	}
	group, err := startMembers(dir, func(i int, dir string) (*peer.Process, error) {
		config := fmt.Appendf(nil, clusteredNATS, members[i], routes[i], strings.Join(routes, `", "nats://`))
		if err := os.WriteFile(filepath.Join(dir, "nats.conf"), config, 0o600); err != nil {
			return nil, err
		}
		command := d.command(bin, "nats-server", "--config", "nats.conf", "--addr", "127.0.0.1", "--port", "-1")
		return peer.Start(dir, command[0], command[1:]...)
	})
	if err != nil {
		return server{}, err
	}
	var leader int
	err = await(ctx, func(ctx context.Context) (err error) {
		leader, err = createReplicatedStream(ctx, group[0].Address)
		return err
	})
	if err != nil {
		group.Kill()
		return server{}, err
	}
	return server{group, func() (conn, error) { return dialNATS(group[leader].Address) }}, nil
}

// createReplicatedStream returns the index of the leader. It fails until all replicas are current.
func createReplicatedStream(ctx context.Context, address string) (leader int, err error) {
	c, err := dialNATS(address)
	if err != nil {
		return 0, err
	}
	defer c.close()
	s, err := c.js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Storage: jetstream.FileStorage, Replicas: len(members)})
	if err != nil {
		return 0, err
	}
	info, err := s.Info(ctx)
	if err != nil {
		return 0, err
	}
	leader = slices.Index(members, info.Cluster.Leader)
	behind := slices.ContainsFunc(info.Cluster.Replicas, func(p *jetstream.PeerInfo) bool { return !p.Current })
	if leader < 0 || behind || len(info.Cluster.Replicas) != len(members)-1 {
		return 0, fmt.Errorf("the replicas of the stream are not ready: %+v", info.Cluster)
	}
	return leader, nil
}

// startEtcd starts three members. The clients talk to the leader.
func (d slowDisk) startEtcd(ctx context.Context, bin, dir string) (server, error) {
	addresses, err := freeAddresses(2 * len(members))
	if err != nil {
		return server{}, err
	}
	var peers []string
	for i, name := range members {
		peers = append(peers, name+"=http://"+addresses[len(members)+i])
	}
	group, err := startMembers(dir, func(i int, dir string) (*peer.Process, error) {
		command := d.command(bin, "etcd", members[i], "http://"+addresses[i], strings.Join(peers, ","))
		return peer.Start(dir, command[0], command[1:]...)
	})
	if err != nil {
		return server{}, err
	}
	var leader int
	err = await(ctx, func(ctx context.Context) (err error) {
		leader, err = etcdLeader(ctx, group)
		return err
	})
	if err != nil {
		group.Kill()
		return server{}, err
	}
	return server{group, func() (conn, error) { return dialEtcd(group[leader].Address) }}, nil
}

// etcdLeader returns the index of the leader. It fails unless all members answer.
func etcdLeader(ctx context.Context, group peer.Group) (int, error) {
	const header, memberID, leaderID = 1, 2, 4
	leader := -1
	for i, p := range group {
		c, err := dialEtcd(p.Address)
		if err != nil {
			return 0, err
		}
		status, err := c.call(ctx, "Maintenance/Status", nil)
		c.close()
		if err != nil {
			return 0, err
		} else if status.inner(header).number(memberID) == status.number(leaderID) {
			leader = i
		}
	}
	if leader < 0 {
		return 0, errors.New("etcd has no leader")
	}
	return leader, nil
}

// etcdConn calls etcd through grpc-go, as etcd's own client does. It encodes the few messages by
// hand, which keeps etcd out of go.mod.
type etcdConn struct{ *grpc.ClientConn }

func dialEtcd(address string) (etcdConn, error) {
	c, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	return etcdConn{c}, err
}

func (c etcdConn) call(ctx context.Context, method string, request message) (message, error) {
	var in, out emptypb.Empty
	in.ProtoReflect().SetUnknown([]byte(request))
	err := c.Invoke(ctx, "/etcdserverpb."+method, &in, &out)
	return message(out.ProtoReflect().GetUnknown()), err
}

// lastKey gives each record a new key. Rising keys are the cheapest for etcd's B+ tree.
var lastKey atomic.Uint64

func (c etcdConn) append(ctx context.Context, record []byte) error {
	const key, value = 1, 2
	_, err := c.call(ctx, "KV/Put", message{}.with(key, binary.BigEndian.AppendUint64(nil, lastKey.Add(1))).with(value, record))
	return err
}

func (c etcdConn) send(context.Context, [][]byte) (func() error, error) {
	return nil, errors.ErrUnsupported
}

func (c etcdConn) stored(ctx context.Context) (uint64, error) {
	const key, end, countOnly, count = 1, 2, 9, 4
	all := message{}.with(key, []byte{0}).with(end, []byte{0})
	response, err := c.call(ctx, "KV/Range", append(protowire.AppendTag(all, countOnly, protowire.VarintType), 1))
	return response.number(count), err
}

func (c etcdConn) close() { c.Close() }

// message is an encoded message of protobuf.
type message []byte

func (m message) with(field protowire.Number, value []byte) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m message) number(field protowire.Number) uint64 {
	n, _ := protowire.ConsumeVarint(m.find(field))
	return n
}

func (m message) inner(field protowire.Number) message {
	inner, _ := protowire.ConsumeBytes(m.find(field))
	return inner
}

// find returns the encoded value of a field, or nil.
func (m message) find(field protowire.Number) []byte {
	for {
		number, _, size := protowire.ConsumeField(m)
		if size < 0 {
			return nil
		} else if number == field {
			_, _, tag := protowire.ConsumeTag(m)
			return m[tag:size]
		}
		m = m[size:]
	}
}

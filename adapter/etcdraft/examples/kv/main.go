// Kv is a replicated key-value store with linearizable reads. It needs only raft, package etcdraft
// and net/http. Found a group of three nodes, and talk to any of them:
//
//	go build ./examples/kv   # in adapter/etcdraft
//	./kv -id 1 -new & ./kv -id 2 -new & ./kv -id 3 -new &
//	curl --retry 5 --retry-connrefused -X PUT -d blue 127.0.0.1:7001/keys/sky
//	curl 127.0.0.1:7003/keys/sky
//	curl -X DELETE 127.0.0.1:7002/keys/sky
//	curl 127.0.0.1:7002/status
//
// Until the nodes have elected a leader, curl prints "raft proposal dropped" and tries again.
//
// Start a node again without -new. It then refuses to run if its directory is lost.
//
// After status 204 a write is durable on a majority. After status 503 it may take effect or not.
//
// The members are fixed, and all data must fit in memory. There is no authentication, so keep the
// nodes on loopback.
//
// Read node.go first: it has the raft loop. store.go has the state and its snapshots, api.go the
// HTTP handlers, and peer.go the messages between nodes.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
)

type config struct {
	id            uint64
	members       []string // the addresses of nodes 1, 2, 3 and so on
	listen, dir   string
	isNew         bool
	tick          time.Duration
	snapshotEvery uint64
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

// run serves until ctx ends or the node fails.
func run(ctx context.Context, args []string) (err error) {
	c, err := parse(args)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", c.listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	storage, err := etcdraft.Open(c.dir, &etcdraft.Options{
		Log: wal.Options{MustExist: !c.isNew, Logger: slog.Default()},
	})
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: use -new only if this node has never run", err)
	} else if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, storage.Close()) }()
	if err := claim(storage, c); err != nil {
		return err
	}
	n, err := newNode(storage, c)
	if err != nil {
		return err
	}

	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	server := &http.Server{Handler: n.handler(), ReadHeaderTimeout: requestTimeout}
	defer server.Close()
	go func() { stop(server.Serve(listener)) }()
	fmt.Println("listening on", listener.Addr())
	if err := n.run(serving); !errors.Is(err, context.Cause(ctx)) {
		return err
	}
	return nil
}

func parse(args []string) (c config, err error) {
	flags := flag.NewFlagSet("kv", flag.ExitOnError)
	members := flags.String("members", "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003", "the `addresses` of all nodes")
	flags.Uint64Var(&c.id, "id", 0, "the position of this node in -members, from 1")
	flags.StringVar(&c.listen, "listen", "", "the `address` to listen on (default: that in -members)")
	flags.StringVar(&c.dir, "dir", "", "the `directory` of this node (default: kv-ID)")
	flags.BoolVar(&c.isNew, "new", false, "this is the first start of the node")
	flags.DurationVar(&c.tick, "tick", 100*time.Millisecond, "the time between heartbeats")
	flags.Uint64Var(&c.snapshotEvery, "snapshot-every", 10_000, "the `entries` between snapshots")
	_ = flags.Parse(args) // exits after an error
	flags.Visit(func(f *flag.Flag) {
		if f.Value.String() == "" { // the default would be another directory or address
			err = fmt.Errorf("-%s is empty", f.Name)
		}
	})
	if err != nil {
		return c, err
	}
	c.members = strings.Split(*members, ",")
	if c.id < 1 || c.id > uint64(len(c.members)) {
		return c, fmt.Errorf("-id is %d, want 1 to %d", c.id, len(c.members))
	}
	if c.tick <= 0 || c.snapshotEvery == 0 {
		return c, errors.New("-tick and -snapshot-every must be above 0")
	}
	c.listen, c.dir = cmp.Or(c.listen, c.members[c.id-1]), cmp.Or(c.dir, fmt.Sprint("kv-", c.id))
	return c, nil
}

// claim gives a new storage its members and its owner. It refuses the storage of another node.
func claim(storage *etcdraft.Storage, c config) error {
	self := fmt.Sprintf("node %d of %d", c.id, len(c.members))
	owner, err := storage.AppState()
	if err != nil || string(owner) == self {
		return err
	}
	if len(owner) > 0 || !c.isNew {
		return fmt.Errorf("%s belongs to %q, want %q", c.dir, owner, self)
	}
	members := new(pb.ConfState)
	for i := range c.members {
		members.Voters = append(members.Voters, uint64(i+1))
	}
	first := etcdraft.NewGroup(members, []byte("{}")) // a store without keys
	first.AppState = []byte(self)
	return storage.Save(first)
}

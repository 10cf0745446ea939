package hashiraft_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/wal/streams"
)

// A cluster of one node commits a command, restarts, and commits another one.
func Example() {
	dir, err := os.MkdirTemp("", "node")
	check(err)
	defer os.RemoveAll(dir)

	for _, command := range []string{"first", "second"} {
		snapshots, err := raft.NewFileSnapshotStore(dir, 2, io.Discard)
		check(err)
		store, err := hashiraft.Open(filepath.Join(dir, "raft.db"), snapshots, nil)
		check(err)

		config := raft.DefaultConfig()
		config.LocalID, config.LogLevel = "node1", "off"
		config.HeartbeatTimeout, config.LeaderLeaseTimeout = 50*time.Millisecond, 50*time.Millisecond
		address, transport := raft.NewInmemTransport("node1")
		fsm := new(raft.MockFSM) // your state machine
		node, err := raft.NewRaft(config, fsm, store, store, snapshots, transport)
		check(err)
		if node.LastIndex() == 0 {
			check(node.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: address}}}).Error())
		}

		<-node.LeaderCh()
		check(node.Apply([]byte(command), 0).Error())
		fmt.Printf("%s\n", fsm.Logs())
		check(node.Shutdown().Error())
		check(store.Close())
	}
	// Output:
	// [first]
	// [first second]
}

// Two raft groups share one set. Each needs its own snapshot store and its own raft.NewRaft.
func ExampleOpenStream() {
	dir, err := os.MkdirTemp("", "node")
	check(err)
	defer os.RemoveAll(dir)
	set, err := streams.Open(filepath.Join(dir, "log"), nil)
	check(err)
	defer set.Close()

	for _, group := range []string{"orders", "users"} {
		snapshots, err := raft.NewFileSnapshotStore(filepath.Join(dir, "groups", group), 2, io.Discard)
		check(err)
		store, err := hashiraft.OpenStream(set, group, snapshots, nil)
		check(err)
		check(store.Close()) // after raft has used it, and is shut down
	}

	users, err := set.Stream("users")
	check(err)
	check(users.Delete())
	for _, stream := range set.Streams() {
		fmt.Println(stream.Name())
	}
	// Output: orders
}

func ExampleImport() {
	dir, err := os.MkdirTemp("", "node")
	check(err)
	defer os.RemoveAll(dir)
	old := raft.NewInmemStore() // the store that the node has used so far
	check(old.SetUint64([]byte("CurrentTerm"), 2))
	check(old.StoreLogs([]*raft.Log{{Index: 7, Term: 2}, {Index: 8, Term: 2}}))

	imported, err := hashiraft.Import(context.Background(), filepath.Join(dir, "log"), old, nil)
	check(err)
	fmt.Println("entries", imported.First, "to", imported.Last)
	// Output: entries 7 to 8
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

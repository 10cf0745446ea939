package hashiraft

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the tests cause trouble on purpose
	child.Main(m, func(args []string) error { return runNode(args[0], args[1], args[2]) })
}

// history is a state machine with a word "index=command" for each command.
type history struct {
	mu    sync.Mutex
	words []byte
}

func (h *history) Apply(e *raft.Log) any {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.words = fmt.Appendf(h.words, "%d=%s ", e.Index, e.Data)
	return nil
}

func (h *history) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return string(h.words)
}

func (h *history) Snapshot() (raft.FSMSnapshot, error) { return text(h.String()), nil }

func (h *history) Restore(r io.ReadCloser) (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.words, err = io.ReadAll(r)
	return err
}

type text string

func (text) Release() {}
func (s text) Persist(sink raft.SnapshotSink) error {
	return cmp.Or(second(io.WriteString(sink, string(s))), sink.Close())
}

// addresses is a directory with a file for each running node.
type addresses string

func (dir addresses) file(id string) string { return filepath.Join(string(dir), id+".address") }

func (dir addresses) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	b, err := os.ReadFile(dir.file(string(id)))
	return raft.ServerAddress(b), err
}

var (
	nodes = []string{"a", "b", "c"}
	kinds = map[string]kind{"a": inLog, "b": inStream, "c": inStream}
)

// runNode prints "acked WORD" for each command that it has committed as the leader. If run is
// "end", it prints "history WORDS" instead, once it has applied the commands of all earlier runs.
func runNode(dir, id, run string) error {
	snapshots := must(raft.NewFileSnapshotStore(filepath.Join(dir, id), 2, io.Discard))
	s := must(kinds[id].open(filepath.Join(dir, id, "log"), snapshots, Options{Log: wal.Options{SegmentSize: 32 << 10, MustExist: true}}))
	transport := must(raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, &raft.NetworkTransportConfig{
		ServerAddressProvider: addresses(dir), Logger: hclog.NewNullLogger(), MaxPool: 2, Timeout: 5 * time.Second}))
	c, h := configOf(id), new(history)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 100*time.Millisecond, 100*time.Millisecond, 100*time.Millisecond
	c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 20*time.Millisecond, 300, 100
	r := must(raft.NewRaft(c, h, s, s, snapshots, transport))
	if err := files.Replace(files.OS(), addresses(dir).file(id), 0o600, func(w io.Writer) error {
		return second(fmt.Fprint(w, transport.LocalAddr()))
	}); err != nil {
		return err
	}

	for ; run == "end"; time.Sleep(10 * time.Millisecond) {
		_ = r.Apply([]byte("end"), 0).Error() // succeeds on the leader
		if words, _, ok := strings.Cut(h.String(), "=end "); ok {
			fmt.Println("history", words)
		}
	}
	for writer := range 8 {
		go func() {
			for n := 0; ; n++ {
				command := fmt.Appendf(nil, "%s%s.%d.%d", id, run, writer, n)
				if f := r.Apply(command, 0); f.Error() == nil {
					fmt.Printf("acked %d=%s\n", f.Index(), command)
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
		}()
	}
	select {}
}

type cluster struct {
	t       *testing.T
	dir     string
	running map[string]*child.Process

	mu        sync.Mutex
	acked     []string
	leader    string
	histories map[string]string
}

func (c *cluster) start(run string, ids ...string) {
	for _, id := range ids {
		c.running[id] = child.Start(c.t, func(line string) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if kind, rest, _ := strings.Cut(line, " "); kind == "acked" {
				c.acked, c.leader = append(c.acked, rest), id
			} else {
				c.histories[id] = rest
			}
		}, c.dir, id, run)
	}
}

func (c *cluster) kill(ids ...string) {
	var kills sync.WaitGroup
	for _, id := range ids {
		kills.Go(func() {
			c.running[id].Kill()
			_ = os.Remove(addresses(c.dir).file(id))
		})
	}
	kills.Wait()
}

func (c *cluster) await(what string, done func() bool) {
	require.Eventually(c.t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return done() || c.t.Failed()
	}, 2*time.Minute, time.Millisecond, what)
	require.False(c.t, c.t.Failed())
}

// work waits for n more commits, and returns the leader.
func (c *cluster) work(n int) (leader string) {
	goal := 0
	c.await("commits", func() bool {
		goal, leader = cmp.Or(goal, len(c.acked)+n), c.leader
		return len(c.acked) >= goal
	})
	return leader
}

func TestKilledNodesLoseNothing(t *testing.T) {
	c := &cluster{t: t, dir: t.TempDir(), running: map[string]*child.Process{}, histories: map[string]string{}}
	for _, id := range nodes {
		s := must(kinds[id].open(filepath.Join(c.dir, id, "log"), nil, Options{}))
		require.NoError(t, raft.BootstrapCluster(configOf(id), s, s, raft.NewInmemSnapshotStore(), nil, membersOf(nodes...)))
		require.NoError(t, s.Close())
	}
	c.start("0", nodes...)
	rounds := scale.Pick(t, 3, 9, 100, 1000)
	random := rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		victims := [][]string{{c.work(50 + random.IntN(500))}, {nodes[random.IntN(3)]}, nodes}[round%3]
		c.kill(victims...)
		if round%6 == 0 {
			c.work(700) // the victim will need a snapshot
		}
		c.start(fmt.Sprint(round+1), victims...)
	}
	c.kill(nodes...)
	c.start("end", nodes...)
	c.await("three histories", func() bool { return len(c.histories) == len(nodes) })
	c.kill(nodes...)

	require.True(t, c.histories["a"] == c.histories["b"] && c.histories["a"] == c.histories["c"], "the histories differ")
	applied := map[string]bool{}
	for word := range strings.FieldsSeq(c.histories["a"]) {
		applied[word] = true
	}
	for _, word := range c.acked {
		require.True(t, applied[word], "%s is lost", word)
	}
	t.Logf("%d rounds of SIGKILL: all %d acknowledged commands are on each node, at their index", rounds, len(c.acked))
}

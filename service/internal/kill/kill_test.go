package kill

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/server"
)

var rounds = flag.Int("rounds", 0, "how often to kill the server under load; 0 leaves it to -scale")

// manyRounds are enough to be sure that some kill falls between a write and its answer.
const manyRounds = 20

func TestMain(m *testing.M) {
	child.Main(m, func(args []string) error { return serve(args[0], args[1]) })
}

// serve is the child. It prints its address once it has recovered the directory.
func serve(dir, address string) error {
	e, err := engine.Open(engine.Options{
		Dir: dir, Reserve: -1, CheckpointEvery: 256 << 10, MaintainEvery: 20 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	guard, err := auth.Load(auth.Config{})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Println(listener.Addr())
	return server.New(server.Config{Engine: e, Guard: guard}).Serve(context.Background(), listener)
}

// victim is a server that keeps its directory and its address across restarts.
type victim struct {
	dir, address string
	*child.Process
}

func (v *victim) start(t *testing.T) {
	ready := make(chan string, 1)
	v.Process = child.Start(t, func(line string) { ready <- line }, v.dir, v.address)
	select {
	case <-ready:
	case <-v.Done():
		t.FailNow()
	}
}

// startAndKill aims at the recovery.
func (v *victim) startAndKill(t *testing.T, after time.Duration) {
	p := child.Start(t, func(string) {}, v.dir, v.address)
	time.Sleep(after)
	p.Kill()
}

func TestKilledServerLosesAndRepeatsNothing(t *testing.T) {
	v := &victim{dir: t.TempDir(), address: ports.Reserve(t)}
	v.start(t)
	l := startLoad(t, v.address)
	kills := cmp.Or(*rounds, scale.Pick(t, 3, 10, 10, 10))
	random := rand.New(rand.NewPCG(1, 0))
	for round := range kills {
		l.awaitProgress()
		time.Sleep(upTo(150*time.Millisecond, random))
		v.Kill()
		end := l.known.Load()
		if round%5 == 1 {
			v.startAndKill(t, upTo(30*time.Millisecond, random))
		}
		v.start(t)
		l.audit(end)
	}
	l.stopWriters()
	v.Kill()
	v.start(t)
	h, stats := l.finish()

	acked := 0
	for _, a := range h.acked {
		acked += len(a)
	}
	f := h.check()
	fmt.Printf("%d rounds, %d writers: %d appends acknowledged, %d in the log, %d of them trimmed\n",
		kills, writers, acked, len(h.log), l.trimmed.Load())
	fmt.Printf("%d acknowledged lost, %d duplicates, %d out of order, %d readable offsets given out again, %d gaps in tails\n",
		f.lost, f.duplicates, f.reordered, f.reused, f.skipped)
	fmt.Printf("%d batches resent, %d of them answered as duplicates\n", stats.Resent, stats.Duplicates)
	require.Zero(t, f)
	require.Equal(t, acked, len(h.log), "the log has only acknowledged records")
	require.Positive(t, stats.Resent)
	if kills >= manyRounds {
		require.Positive(t, stats.Duplicates)
		require.Positive(t, l.trimmed.Load())
	}
}

func upTo(limit time.Duration, random *rand.Rand) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

func connect(t *testing.T, address string, o client.Options) *client.Client {
	o.RetryFor = time.Minute
	c, err := client.New(address, &o)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	_, err = c.Status(t.Context()) // A client that has never had an answer gives up early.
	require.NoError(t, err)
	return c
}

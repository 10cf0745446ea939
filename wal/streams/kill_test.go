package streams_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/testkit/testheap"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

var killRounds = flag.Int("kill.rounds", 0, "how often TestKilledProcessLosesNothing kills a process; 0: as -scale says")

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the tests cause trouble on purpose
	testheap.Pad(16 << 20)
	child.Main(m, func(args []string) error {
		round, err := strconv.Atoi(args[1])
		if err != nil {
			return err
		}
		return writeUntilKilled(args[0], round)
	})
}

const (
	killedWriters = 8
	mostUnwaited  = 4 // requests that a writer may have sent and not reported
)

func openKilled(dir string, round int) (*streams.Set, error) {
	policy := []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone, wal.SyncInterval}[round%3]
	return streams.Open(dir, &streams.Options{Log: wal.Options{SegmentSize: 32 << 10, Sync: policy}})
}

// script has the requests of one writer, which has streams of its own. The child and the test get the
// same requests from the same round and picture.
type script struct {
	author
	now picture // of its streams, after all requests so far
}

func newScript(round, writer int, all picture) *script {
	s := &script{author: author{Rand: rand.New(rand.NewPCG(uint64(round), uint64(writer))), metaSize: 100, tag: fmt.Sprint(round, "-")}}
	for i := range 8 {
		s.names = append(s.names, fmt.Sprint("w", writer, "s", i))
	}
	s.now = s.partOf(all)
	return s
}

func (s *script) partOf(all picture) picture {
	part := maps.Clone(all)
	maps.DeleteFunc(part, func(name string, _ content) bool { return !slices.Contains(s.names, name) })
	return part
}

// next returns a request that the set must accept.
func (s *script) next() request {
	for {
		q := s.draw(s.now)
		if p := s.now.after(q.edits); p != nil {
			s.now = p
			return q
		}
	}
}

// write sends the requests, and prints "WRITER N MOVED" once the first N are acknowledged. MOVED
// counts the records that the set has moved.
func (s *script) write(set *streams.Set, writer int) error {
	c := client{set, map[string]*streams.Stream{}}
	for sent, acked := 1, 0; ; sent++ {
		q := s.next()
		c.knows(q)
		p, err := c.send(q)
		if err == nil && q.isAsync() {
			creates := slices.ContainsFunc(q.edits, func(e edit) bool { return e.create != 0 }) // the next request may need the stream
			if !creates && sent-acked < mostUnwaited {
				continue
			}
			err = p.Wait(context.Background())
		}
		if err != nil {
			return fmt.Errorf("%v: %w", q, err)
		}
		acked = sent
		fmt.Println(writer, acked, set.Moved())
	}
}

func writeUntilKilled(dir string, round int) error {
	set, err := openKilled(dir, round)
	if err != nil {
		return err
	}
	all, err := pictureOf(set)
	if err != nil {
		return err
	}
	failed := make(chan error)
	for writer := range killedWriters {
		go func() { failed <- newScript(round, writer, all).write(set, writer) }()
	}
	if round%2 == 0 { // in the other rounds the set reclaims by itself
		go func() {
			var err error
			for err == nil {
				err = set.Reclaim(context.Background())
			}
			failed <- err
		}()
	}
	return <-failed
}

// killAfter runs a child, and kills it after that many lines.
func killAfter(t *testing.T, lines int, dir string, round int) (acked [killedWriters]int, moved int) {
	enough := make(chan struct{})
	p := child.Start(t, func(line string) {
		var writer, n, m int
		if _, err := fmt.Sscan(line, &writer, &n, &m); err != nil {
			t.Errorf("the child has printed %q: %v", line, err)
		}
		acked[writer], moved = n, max(moved, m)
		if lines--; lines == 0 {
			close(enough)
		}
	}, dir, strconv.Itoa(round))
	select {
	case <-enough:
	case <-p.Done():
	}
	p.Kill()
	require.False(t, t.Failed())
	return acked, moved
}

// The streams of each writer must be as after one of its requests: the last acknowledged one, or one
// that was under way. The test reads them read-only, so the next child recovers the set.
func TestKilledProcessLosesNothing(t *testing.T) {
	t.Parallel()
	rounds := *killRounds
	if rounds == 0 {
		rounds = scale.Pick(t, 2, 12, 100, 1000)
	}
	dir, all := t.TempDir(), picture{}
	var requests, moves int
	random := rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		acked, moved := killAfter(t, 100+random.IntN(500), dir, round)
		set, err := streams.Open(dir, &streams.Options{Log: wal.Options{ReadOnly: true}})
		require.NoError(t, err)
		left, err := pictureOf(set)
		require.NoError(t, err)
		require.NoError(t, set.Close())
		for writer, n := range acked {
			s := newScript(round, writer, all)
			for range n {
				s.next()
			}
			right := []picture{s.now}
			for range mostUnwaited {
				s.next()
				right = append(right, s.now)
			}
			require.NoError(t, s.partOf(left).isOneOf(right), "round %d, writer %d, after %d requests", round, writer, n)
			requests += n
		}
		all, moves = left, moves+moved
	}
	t.Logf("%d rounds of SIGKILL: %d acknowledged requests, %d moved records", rounds, requests, moves)
}

package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// stepped is a writer without goroutines. The test plays its stream, in a synctest bubble.
type stepped struct {
	*writer
	t *testing.T
}

func withWriter(t *testing.T, test func(stepped)) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{options: Options{BatchBytes: 1 << 20, BufferBytes: 1 << 20}}
		test(stepped{c.newWriter(partition{}), t})
	})
}

func (s stepped) queue(n int, async bool) {
	for range n {
		p, err := encode([]*Record{{}})
		require.NoError(s.t, err)
		p.async = async
		require.NoError(s.t, s.add(context.Background(), p))
	}
}

// commit waits for the next batch, and answers it after took. It returns how long the batch has
// waited, and its number of records.
func (s stepped) commit(took time.Duration) (waited time.Duration, records int) {
	began := time.Now()
	for !s.fill(new(pb.AppendRequest)) {
		<-s.wake
	}
	waited, records = time.Since(began), s.mu.flight[0].count
	time.Sleep(took)
	stored := &pb.AppendStreamResponse_Answer_Appended{Appended: &pb.AppendResponse{Count: uint32(records)}}
	require.NoError(s.t, s.apply([]*answer{{Result: stored}}))
	return waited, records
}

func TestBatchWaitsForTheCallersOfThePreviousOne(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		async        bool
		took         time.Duration // the first batch, of three appends
		late         int           // callers that return 0.1 ms after the first one
		wantWait     time.Duration
		wantTogether int
	}{
		"all return":         {took: 4 * ms, late: 2, wantWait: ms / 10, wantTogether: 3},
		"one stays away":     {took: 4 * ms, late: 1, wantWait: ms, wantTogether: 2},
		"a distant server":   {took: 100 * ms, wantWait: 2 * ms, wantTogether: 1},
		"a fast server":      {took: ms / 2, wantTogether: 1},
		"nobody was waiting": {took: 4 * ms, async: true, wantTogether: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withWriter(t, func(w stepped) {
				w.queue(3, c.async)
				w.commit(c.took)
				w.queue(1, false)
				time.AfterFunc(ms/10, func() { w.queue(c.late, false) })
				waited, records := w.commit(c.took)
				require.Equal(w.t, c.wantWait, waited)
				require.Equal(w.t, c.wantTogether, records)
			})
		})
	}
}

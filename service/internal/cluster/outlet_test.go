package cluster

import (
	"bytes"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

var mebibyte = bytes.Repeat([]byte("0123456"), 1<<18)[:1<<20]

// entryAfter returns a message with one entry of at most 1 MiB.
func entryAfter(group, index uint64, size int) engine.Message {
	return engine.Message{Group: group, Message: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), Index: &index, Entries: []*raftpb.Entry{{Data: mebibyte[:size]}},
	}}
}

func (b *backlog) put(messages ...engine.Message) { b.add(packetOf(helloFrom("a"), messages...)) }

// bytesUntil returns the bytes that leave until a message of the group is complete.
func (b *backlog) bytesUntil(t *testing.T, group uint64, limit int) (size int) {
	for {
		p, err := b.next(limit)
		require.NoError(t, err)
		size += p.size
		if p.last && p.message.Group == group {
			return size
		}
	}
}

// drain returns the indexes of the messages, by group.
func (b *backlog) drain(t *testing.T) map[uint64][]uint64 {
	indexes := map[uint64][]uint64{}
	for !b.isEmpty() {
		p, err := b.next(math.MaxInt)
		require.NoError(t, err)
		indexes[p.message.Group] = append(indexes[p.message.Group], p.message.GetIndex())
	}
	require.Zero(t, b.held)
	require.Empty(t, b.flows)
	return indexes
}

func TestQuietGroupPassesAnyNumberOfLoadedOnes(t *testing.T) {
	for _, groups := range []uint64{12, 120} {
		var b backlog
		for group := range groups {
			b.put(entryAfter(1+group, 0, 1<<20))
		}
		for index := range uint64(20) {
			b.put(entryAfter(0, index, 20_000))
			require.Less(t, b.bytesUntil(t, 0, 10_000), 60_000)
		}
	}
}

func TestQuietGroupsDoNotStarveALargeMessage(t *testing.T) {
	var b backlog
	b.put(entryAfter(0, 0, 100_000))
	for group := range uint64(1000) {
		b.put(entryAfter(1+group, 0, 1000))
	}
	require.Less(t, b.bytesUntil(t, 0, 10_000), 220_000)
}

func TestLoadedGroupsKeepTheirOrder(t *testing.T) {
	var b backlog
	b.put(entryAfter(1, 0, 100_000), entryAfter(2, 0, 90_000))
	require.Less(t, b.bytesUntil(t, 1, 10_000), 101_000)
}

func TestFullBacklogSendsNoEntriesAfterAGap(t *testing.T) {
	var b backlog
	const fit = maxQueuedBytes >> 20
	for index := range uint64(fit + 1) {
		b.put(entryAfter(1, index, 1<<20))
	}
	for range 4 {
		b.bytesUntil(t, 1, math.MaxInt)
	}
	b.put(entryAfter(1, fit+1, 1), entryAfter(1, fit+2, 1))
	b.put(entryAfter(1, fit, 1<<20), entryAfter(1, fit+1, 1)) // raft has noticed the gap
	require.Equal(t, []uint64{fit - 1, fit, fit + 1}, b.drain(t)[1][fit-5:])
}

func TestRepetitionsOfAWaitingMessageAreDropped(t *testing.T) {
	for _, kind := range []raftpb.MessageType{raftpb.MsgSnap, raftpb.MsgApp} {
		var b backlog
		for _, term := range []uint64{1, 1, 1, 2} {
			b.put(engine.Message{Message: &raftpb.Message{Type: &kind, Term: &term}})
		}
		require.Len(t, b.drain(t)[0], 2)
	}
}

func TestSmallMessageOvertakesOneThatIsUnderWay(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		a.Send(b.peer, packetOf(a.hello, entryAfter(1, 1, 1), entryAfter(1, 2, 1<<20), entryAfter(1, 3, 1)))
		synctest.Wait()
		require.Greater(t, a.Queued(b.peer), 1<<20)
		a.Send(b.peer, packetOf(a.hello, entryAfter(2, 9, 1)))
		require.Equal(t, []uint64{1, 9, 2, 3}, b.arrived())
		require.Zero(t, a.Queued(b.peer))

		a.Send(b.peer, packetOf(a.hello, entryAfter(1, 4, 1<<20)))
		require.True(t, bytes.Equal(mebibyte, (<-b.packets).Messages[0].Entries[0].Data))
	})
}

func TestWaitingMessageDoesNotOutliveAForcedPromotion(t *testing.T) {
	o := outlet{frames: packetWriter{to: new(bytes.Buffer), lane: bulk}}
	promoted := helloFrom("a")
	promoted.Takeover = &pb.Takeover{Incarnation: 1}
	_, err := o.send([]engine.Packet{packetOf(helloFrom("a"), entryAfter(1, 0, 1<<20)), packetOf(promoted, entryAfter(2, 0, 1))})
	require.ErrorIs(t, err, errOutdated)
}

func TestEmptyAndEndlessPiecesAreRefused(t *testing.T) {
	_, err := new(unfinished).add(kindPiece, []byte{1})
	require.ErrorIs(t, err, errMalformed)
	_, err = (&unfinished{size: maxUnfinished}).add(kindPiece, []byte{1, 0})
	require.ErrorIs(t, err, errMalformed)
}

// path is a link with an endless buffer, and a sender that always has more.
type path struct {
	window
	now, busyUntil time.Time
	receipts       []time.Time
}

// run returns the share of the rate that was used, and the longest wait in the buffer.
func (p *path) run(d time.Duration, rate float64, roundTrip time.Duration) (use float64, wait time.Duration) {
	for end := p.now.Add(d); p.now.Before(end); {
		room, size := p.room()
		if room <= 0 {
			size = 0
		}
		queued, takes := max(p.busyUntil.Sub(p.now), 0), time.Duration(float64(size)/rate*1e9)
		p.busyUntil = p.now.Add(queued + takes)
		use += float64(takes) / float64(d)
		wait = max(wait, queued)
		if p.send(size, p.now) {
			p.receipts = append(p.receipts, p.busyUntil.Add(roundTrip))
		}
		if size == 0 {
			p.now, p.receipts = p.receipts[0], p.receipts[1:]
			p.hear(receiptByte, p.now)
		}
	}
	return use, wait
}

func TestWindowFillsALinkAndKeepsItsBufferShort(t *testing.T) {
	const ms = time.Millisecond
	for _, rate := range []float64{1e6, 100e6} {
		for _, roundTrip := range []time.Duration{ms, 50 * ms, 300 * ms} {
			p := &path{now: time.Now()}
			p.hear(receiptByte, p.now)
			check := func(after time.Duration, rate float64, roundTrip time.Duration) {
				p.run(after, rate, roundTrip)
				use, wait := p.run(time.Minute, rate, roundTrip)
				require.Greater(t, use, 0.95, "%v bytes a second, %v", rate, roundTrip)
				require.Less(t, wait, 200*ms+roundTrip, "%v bytes a second, %v", rate, roundTrip)
			}
			check(time.Second+20*roundTrip, rate, roundTrip)
			check(5*time.Second, rate/2, roundTrip)
			check(90*time.Second, rate, roundTrip+150*ms)
		}
	}
}

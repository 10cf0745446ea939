package transactors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// coordinator applies the commands of each rule at once.
type coordinator struct {
	*Table
	t         *testing.T
	now       time.Time
	last      uint64 // random number
	committed []string
	written   int // bytes of commands
}

func newCoordinator(t *testing.T) *coordinator {
	return &coordinator{Table: NewTable(), t: t, now: time.UnixMilli(1 << 41)}
}

func (c *coordinator) draft() *Draft {
	return c.Draft(c.now, func() uint64 {
		c.last++
		return c.last
	})
}

func (c *coordinator) apply(d *Draft) {
	for _, command := range d.TakeCommands() {
		c.written += proto.Size(command)
		c.Apply(command, func(_ *pb.Transactor, p *pb.PendingOffsets) {
			for _, o := range p.Offsets {
				c.committed = append(c.committed, fmt.Sprint(p.Group, " ", o.Log, "=", o.Offset))
			}
		})
	}
}

func (c *coordinator) tryInit(principal string, p Producer) (Producer, error) {
	d := c.draft()
	defer c.apply(d)
	return d.Init(Start{Producer: p, Principal: principal, Timeout: time.Minute})
}

func (c *coordinator) init(name string) Producer {
	p, err := c.tryInit("", Producer{Name: name})
	require.NoError(c.t, err)
	return p
}

func (c *coordinator) add(p Producer, a Addition) error {
	d := c.draft()
	defer c.apply(d)
	return d.Add(p, a)
}

func (c *coordinator) end(p Producer, commit bool) (Producer, error) {
	d := c.draft()
	defer c.apply(d)
	return d.End(End{Producer: p, Commit: commit, RaisesEpoch: true})
}

func (c *coordinator) mark(name string) { c.NoteMarked(c.Find(name).Number, c.Find(name).Decision) }

func offsets(group, log string, offset uint64) Addition {
	return Addition{Offsets: &pb.PendingOffsets{Group: group, Offsets: []*pb.GroupOffset{{Log: log, Offset: offset}}}}
}

func TestACommitStoresTheLastOffsetsOnce(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	for _, a := range []Addition{offsets("h", "a", 1), offsets("g", "b", 2), offsets("g", "a", 3), offsets("g", "b", 4)} {
		require.NoError(t, c.add(p, a))
	}
	require.Len(t, c.Pending("g"), 2)
	for range 2 {
		_, err := c.end(p, true)
		require.NoError(t, err)
	}
	require.Equal(t, []string{"g a=3", "g b=4", "h a=1"}, c.committed)
	require.Empty(t, c.Pending("g"))
}

func TestCommandsDoNothingAfterAProposalThatTheyHaveNotSeen(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	require.NoError(t, c.add(p, offsets("g", "a", 1)))
	early, late := c.draft(), c.draft()
	early.End(End{Producer: p, Commit: true})
	late.Abort("x", c.Find("x").Number)
	late.Init(Start{Producer: Producer{Name: "y"}, Timeout: time.Minute})
	c.apply(early)
	c.apply(late)
	require.False(t, late.TookEffect())
	require.Equal(t, "PrepareCommit", StateOf(c.Find("x")))
	require.Nil(t, c.Find("y"))
}

func TestAnAbortOfAnEarlierTransactionIsRefused(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1}}))
	earlier := c.Find("x").Number
	p, _ = c.end(p, true)
	c.mark("x")
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1}}))
	d := c.draft()
	require.Equal(t, WrongState, RefusalOf(d.Abort("x", earlier)))
	require.Empty(t, d.TakeCommands())
}

// exhausted returns a producer with the last epoch.
func (c *coordinator) exhausted(name string) Producer {
	p := c.init(name)
	for p.Epoch < lastEpoch {
		p = c.init(name)
	}
	return p
}

// failOver leaves only what a snapshot has.
func (c *coordinator) failOver() {
	snapshot := new(pb.MetaState)
	c.Save(snapshot)
	c.Table = NewTable()
	c.Restore(snapshot)
}

// KAFKA-20357
func TestTheNextCoordinatorRepeatsTheAnswerWithANewID(t *testing.T) {
	c := newCoordinator(t)
	p := c.exhausted("x")
	next, err := c.tryInit("", p)
	require.NoError(t, err)
	require.NotEqual(t, p.ID, next.ID)
	c.failOver()
	again, err := c.tryInit("", p)
	require.NoError(t, err)
	require.Equal(t, next, again)
}

// KAFKA-20090
func TestAProducerGoesOnAfterATimeoutInItsLastEpoch(t *testing.T) {
	c := newCoordinator(t)
	p := c.exhausted("x")
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1}}))
	d := c.draft()
	d.TimeOut("x", c.Find("x").Number)
	c.apply(d)
	c.mark("x")

	next, err := c.end(p, false)
	require.NoError(t, err)
	require.Zero(t, next.Epoch)
	require.NoError(t, c.add(next, Addition{Partitions: []uint64{1}}))
	_, err = c.end(next, true)
	require.NoError(t, err)
}

// KAFKA-20785
func TestACommitAfterTheTimeoutIsFenced(t *testing.T) {
	for _, isMarked := range []bool{false, true} {
		c := newCoordinator(t)
		p := c.init("x")
		require.NoError(t, c.add(p, offsets("g", "a", 1)))
		d := c.draft()
		d.TimeOut("x", c.Find("x").Number)
		c.apply(d)
		if isMarked {
			c.mark("x")
		}
		_, err := c.end(p, true)
		require.Equal(t, Fenced, RefusalOf(err))
		require.Empty(t, c.committed)

		c.mark("x")
		require.NoError(t, c.add(c.init("x"), offsets("g", "a", 1)))
	}
}

// KAFKA-9666
func TestAFenceThatIsNotWrittenUsesNoEpoch(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1}}))
	for range 3 {
		c.draft().Init(Start{Producer: Producer{Name: "x"}, Timeout: time.Minute})
	}
	require.Equal(t, p, producerOf(c.Find("x")))
	require.True(t, IsOngoing(c.Find("x")))
}

// KAFKA-18660
func TestAProducerThatHasUsedAllEpochsGetsANewID(t *testing.T) {
	c := newCoordinator(t)
	p := c.exhausted("x")
	first := p.ID
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1}}))
	next, err := c.end(p, true)
	require.NoError(t, err)
	require.NotEqual(t, first, next.ID)
	require.Zero(t, next.Epoch)
	marker := c.Find("x").MarkedAs
	require.Equal(t, []uint64{first, 1<<15 - 1}, []uint64{marker.Id, uint64(marker.Epoch)})

	again, err := c.end(p, true)
	require.NoError(t, err)
	require.Equal(t, next, again)
}

func TestAProducerGetsOneNewEpochHoweverOftenItAsks(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1}}))
	_, err := c.tryInit("", p)
	require.Equal(t, Ending, RefusalOf(err))
	c.mark("x")
	for range 2 {
		next, err := c.tryInit("", p)
		require.NoError(t, err)
		require.Equal(t, p.Epoch+1, next.Epoch)
	}
	c.init("x")
	_, err = c.tryInit("", p)
	require.Equal(t, Fenced, RefusalOf(err))
}

func TestACommandCostsWhatItAddsAndNotTheTransaction(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	for group := range uint64(1000) {
		require.NoError(t, c.add(p, Addition{Partitions: []uint64{group, group / 2}}))
	}
	require.Len(t, c.Find("x").Partitions, 1000)
	require.Less(t, c.written, 1000*80)

	before := c.written
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{7}}))
	require.Equal(t, before, c.written)
}

func TestASnapshotIsWithinTheCountedSizeAndRestoresAll(t *testing.T) {
	c := newCoordinator(t)
	p, _ := c.tryInit("user:ann", Producer{Name: "x"})
	epoch, negative := int32(-2), int64(-1<<63)
	large := &pb.GroupOffset{Log: "a", Partition: 1 << 15, Offset: 1 << 63, Metadata: strings.Repeat("m", 300), LeaderEpoch: &epoch, Negative: &negative}
	require.NoError(t, c.add(p, Addition{Partitions: []uint64{1 << 62}, Offsets: &pb.PendingOffsets{Group: "g", Offsets: []*pb.GroupOffset{large}}}))
	snapshot := new(pb.MetaState)
	c.Save(snapshot)
	size, _ := c.Usage()
	require.LessOrEqual(t, proto.Size(snapshot), size)

	restored := NewTable()
	restored.Restore(snapshot)
	require.Equal(t, c.Unfinished(), restored.Unfinished())
	require.Equal(t, c.Counter(), restored.Counter())
	require.Equal(t, c.mu.stamp, restored.mu.stamp)
}

// fill adds ids until there is no room, and returns their number.
func (c *coordinator) fill(principal string) (n int) {
	for ; ; n++ {
		c.now = c.now.Add(time.Millisecond)
		if _, err := c.tryInit(principal, Producer{Name: longName(principal, n)}); err != nil {
			require.Equal(c.t, reason.TooLarge, reason.Of(err))
			return n
		}
	}
}

func longName(principal string, n int) string { return fmt.Sprintf("%s%01000d", principal, n) }

func TestAtTheLimitANewIDReplacesOnlyIdleOnesOfTheLargestPrincipal(t *testing.T) {
	c := newCoordinator(t)
	c.tryInit("small", Producer{Name: "oldest"})
	busy, _ := c.tryInit("large", Producer{Name: "busy"})
	n := c.fill("large")
	require.Greater(t, n, 5000)
	require.NoError(t, c.add(busy, Addition{Partitions: []uint64{1}}), "a transaction has room of its own")
	_, err := c.tryInit("small", Producer{Name: "reserve"})
	require.NoError(t, err)

	c.now = c.now.Add(minIdle)
	_, err = c.tryInit("large", Producer{Name: longName("large", n)})
	require.NoError(t, err)
	require.Nil(t, c.Find(longName("large", 0)))
	for _, kept := range []string{"oldest", "busy", longName("large", evictedAtOnce)} {
		require.NotNil(t, c.Find(kept), "%.20s", kept)
	}
}

func TestATransactionBeyondTheLimitIsRefusedAndCanStillEnd(t *testing.T) {
	c := newCoordinator(t)
	p := c.init("x")
	require.NoError(t, c.add(p, offsets("g", "a", 1)))
	err := c.add(p, offsets("g", strings.Repeat("b", maxGrowingBytes), 1))
	require.Equal(t, reason.TooLarge, reason.Of(err))
	_, err = c.end(p, true)
	require.NoError(t, err)
	require.Equal(t, []string{"g a=1"}, c.committed)
}

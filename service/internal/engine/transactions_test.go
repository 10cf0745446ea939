package engine

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/transact"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// app is a transactional producer. It writes to partition 0 of each log, and speaks KIP-890 unless it is classic.
type app struct {
	TransactionProducer
	t           testing.TB
	coordinator func() *Engine
	leader      func(log string) *Engine
	isClassic   bool
	sequences   map[string]uint32
}

func (r *rig) app(name string) *app {
	return startApp(r.t, name, func() *Engine { return r.Engine }, func(string) *Engine { return r.Engine })
}

func (f *fleet) app(name string) *app {
	return startApp(f.t, name, func() *Engine { return f.coordinator().Engine }, f.leaderOf)
}

func (f *fleet) leaderOf(name string) (leader *Engine) {
	f.await("a leader of "+name, func() bool {
		for _, n := range f.members() {
			if log, err := n.Log(name); err == nil && logset.PartitionsOf(log)[0].Leader().Here {
				leader = n.Engine
			}
		}
		return leader != nil
	})
	return leader
}

func startApp(t testing.TB, name string, coordinator func() *Engine, leader func(string) *Engine) *app {
	t.Helper()
	a := &app{t: t, coordinator: coordinator, leader: leader, sequences: map[string]uint32{}}
	var err error
	a.TransactionProducer, err = TransactionsOf(coordinator()).Init(ctx, starting(name))
	require.NoError(t, err)
	return a
}

func starting(name string) TransactionStart {
	return TransactionStart{Producer: TransactionProducer{Name: name}, Timeout: 10 * time.Minute}
}

func (a *app) classic() *app {
	a.isClassic = true
	return a
}

func firstPartition(t testing.TB, e *Engine, name string) TransactionPartition {
	log, err := e.Log(name)
	require.NoError(t, err)
	return TransactionPartition{Log: log}
}

// next returns the producer's next batch. A word is a key, with "=" and a value.
func (a *app) next(log, words string) []byte {
	b := kmsg.RecordBatch{
		Magic: 2, Attributes: 1 << 4, FirstTimestamp: -1,
		ProducerID: int64(a.ID), ProducerEpoch: int16(a.Epoch), FirstSequence: int32(a.sequences[log]),
	}
	for word := range strings.FieldsSeq(words) {
		key, _, _ := strings.Cut(word, "=")
		record := kmsg.Record{OffsetDelta: b.NumRecords, Key: []byte(key), Value: []byte(word)}
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		b.Records = record.AppendTo(b.Records)
		b.LastOffsetDelta = b.NumRecords
		b.NumRecords++
	}
	a.sequences[log] += uint32(b.NumRecords)
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[8:], uint32(len(data)-12))
	binary.BigEndian.PutUint32(data[17:], crc32.Checksum(data[21:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

// submit appends a batch on a server. It neither adds the partition, nor waits.
func (a *app) submit(e *Engine, log string, data []byte) (Ticket, error) {
	b, producer, err := entry.FromKafka(data)
	require.NoError(a.t, err)
	return TransactionsOf(e).Append(ctx, a.Name, firstPartition(a.t, e, log), b, Conditions{Producer: producer})
}

func (a *app) send(log string, data []byte) (Result, error) {
	ticket, err := a.submit(a.leader(log), log, data)
	if err != nil {
		return Result{}, err
	}
	return ticket.Result(), ticket.Wait(ctx)
}

func (a *app) tryJoin(log string) error {
	e := a.leader(log)
	return TransactionsOf(e).Join(ctx, a.TransactionProducer, []TransactionPartition{firstPartition(a.t, e, log)})
}

func (a *app) join(log string) *app {
	a.t.Helper()
	require.NoError(a.t, a.tryJoin(log))
	return a
}

func (a *app) write(log, words string) *app {
	a.t.Helper()
	_, err := a.join(log).send(log, a.next(log, words))
	require.NoError(a.t, err)
	return a
}

// offer adds offsets of the group "g", as positions takes them.
func (a *app) offer(offsets string) *app {
	a.t.Helper()
	added := TransactionOffsets{Group: "g", Offsets: positions(offsets)}
	require.NoError(a.t, TransactionsOf(a.coordinator()).AddOffsets(ctx, a.TransactionProducer, added))
	return a
}

func (a *app) ending(commit bool) TransactionEnd {
	return TransactionEnd{Producer: a.TransactionProducer, Commit: commit, RaisesEpoch: !a.isClassic}
}

func (a *app) end(request TransactionEnd) error {
	next, err := TransactionsOf(a.coordinator()).End(ctx, request)
	if err == nil && next != a.TransactionProducer {
		a.TransactionProducer = next
		clear(a.sequences)
	}
	return err
}

func (a *app) commit() *app {
	a.t.Helper()
	require.NoError(a.t, a.end(a.ending(true)))
	return a
}

func (a *app) abort() *app {
	a.t.Helper()
	require.NoError(a.t, a.end(a.ending(false)))
	return a
}

func (a *app) state() string { return TransactionState(TransactionsOf(a.coordinator()).Find(a.Name)) }

func requireRefusal(t testing.TB, want TransactionRefusal, err error) {
	t.Helper()
	require.Equal(t, want, TransactionRefusalOf(err), "error: %v", err)
}

// committedIn returns the words that a committed reader gets from an offset on. A plain record counts by its key.
func committedIn(t testing.TB, p Partition, from uint64, limit int) string {
	t.Helper()
	raw, err := p.Cursor(from)
	require.NoError(t, err)
	c := Committed(raw)
	defer c.Close()
	var words []string
	for e, err := range c.Entries() {
		require.NoError(t, err)
		_, aborted := c.Aborted()
		for r, err := range entry.RecordsFrom(e, c.Offset()) {
			require.NoError(t, err)
			if e.Codec == entry.Protobuf {
				r.Value = r.Key
			}
			if !aborted {
				words = append(words, string(r.Value))
			}
		}
		c.Advance(e.Next())
		limit--
		if limit == 0 {
			break
		}
	}
	return strings.Join(words, " ")
}

func (r *rig) committed(log string) string {
	r.t.Helper()
	p := partitionOf(r.t, r.Engine, log)
	b, err := p.Bounds()
	require.NoError(r.t, err)
	return committedIn(r.t, p, b.Start, -1)
}

// shows requires that no transaction is open in a log, and that these words are committed.
func (r *rig) shows(log, want string) {
	r.t.Helper()
	require.Equal(r.t, want, r.committed(log))
	require.Zero(r.t, partitionOf(r.t, r.Engine, log).Stats().Unstable)
}

// show is shows for all members, once no transaction is open on any.
func (f *fleet) show(log, want string) {
	f.t.Helper()
	f.settle()
	for _, n := range f.members() {
		f.await("the markers", func() bool { return partitionOf(f.t, n.Engine, log).Stats().Unstable == 0 })
		n.shows(log, want)
	}
}

func (r *rig) hasOffsets(want string) {
	r.t.Helper()
	require.Equal(r.t, want, groupsText(r.Engine))
}

func (r *rig) create(name string, config *pb.LogConfig) {
	r.t.Helper()
	_, err := r.CreateLog(name, config)
	require.NoError(r.t, err)
}

func TestAbortGivesAnEmptyPartitionNoFiles(t *testing.T) {
	withWide(t, filelessFrom, func(t *testing.T, r *rig) {
		app := r.app("x").join("a").abort()
		synctest.Wait()
		require.Equal(t, []string{"fileless"}, r.names(dirOfA))
		app.write("a", "lost").abort().write("a", "kept").commit()
		synctest.Wait()
		require.Equal(t, "kept", committedIn(t, r.a(), 0, 9))
	})
}

func TestTheLastStableOffsetIsTheFirstRecordOfTheOldestOpenTransaction(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.set("p")
		x := r.app("x").write("a", "x1 x2")
		y := r.app("y").write("a", "y1")
		r.set("q")
		require.EqualValues(t, 1, r.bounds().Stable())
		require.Equal(t, "p", r.committed("a"))
		require.Empty(t, committedIn(t, r.a(), 4, -1), "a reader beyond it waits too")

		x.commit()
		require.EqualValues(t, 3, r.bounds().Stable())
		require.Equal(t, "p x1 x2", r.committed("a"))
		y.abort()
		r.shows("a", "p x1 x2 q")
	})
}

func TestWritersAreNotIsolatedFromOneAnother(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.create("b", nil)
		x, y := r.app("x").write("a", "x"), r.app("y").write("a", "y").write("b", "y")
		x.write("b", "x")
		y.commit()
		require.Empty(t, r.committed("a"))
		require.Equal(t, "y", r.committed("b"))
		x.commit()
		r.shows("a", "x y")
		r.shows("b", "y x")
	})
}

func TestNoStateOfATransactionIsOnlyInMemory(t *testing.T) {
	for name, restart := range map[string]func(*rig){"a checkpoint": (*rig).restart, "a replay": (*rig).losePower} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(r *rig) {
				x := r.app("x").write("a", "kept").commit()
				for range 40 {
					x.write("a", "aborted").abort()
				}
				x.write("a", "open").offer("a/0=7")
				restart(r)
				require.Equal(t, "kept", r.committed("a"))
				r.hasOffsets("")
				x.write("a", "more").commit()
				restart(r)
				r.shows("a", "kept open more")
				r.hasOffsets("g: a/0=7")
			})
		})
	}
}

func TestAPowerLossAtAnyCallLeavesATransactionWholeOrAborted(t *testing.T) {
	for calls, ended := 1, false; !ended; calls++ {
		synctest.Test(t, func(t *testing.T) {
			r := simulated(t, nil)
			r.create("b", nil)
			x := r.app("x").write("a", "x").write("b", "x").offer("a/0=7")
			r.disk.KillAt(calls)
			acknowledged := x.end(x.ending(true)) == nil
			ended = !r.disk.Killed()
			r.losePower()
			time.Sleep(11 * time.Minute)
			if acknowledged || groupsText(r.Engine) != "" {
				r.shows("a", "x")
				r.shows("b", "x")
				r.hasOffsets("g: a/0=7")
			} else {
				r.shows("a", "")
				r.shows("b", "")
			}
		})
	}
}

func TestAnAbortCoversABatchThatIsNotDurableYet(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x").join("a")
		ticket, err := x.submit(r.Engine, "a", x.next("a", "lost"))
		require.NoError(t, err)
		require.False(t, ticket.Done())
		x.abort()
		require.NoError(t, ticket.Wait(ctx))
		r.shows("a", "")
	})
}

func TestALateBatchDoesNotFollowItsMarker(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x").classic().write("a", "first")
		late := x.next("a", "late")
		x.abort()
		_, err := x.send("a", late)
		requireRefusal(t, TransactionNotAdded, err)
		r.shows("a", "")

		y := r.app("y").join("a")
		late, old := y.next("a", "late"), *y
		y.abort()
		requireRefusal(t, TransactionFenced, old.tryJoin("a"))
		y.join("a")
		_, err = y.send("a", late)
		requireRefusal(t, TransactionFenced, err)
		y.commit()
		r.shows("a", "")
	})
}

func TestARepeatedBatchIsStoredOnceAndIsNotAcknowledgedAfterAnAbort(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x").classic().write("a", "first").commit().join("a")
		batch := x.next("a", "once")
		for _, duplicate := range []bool{false, true} {
			result, err := x.send("a", batch)
			require.NoError(t, err)
			require.Equal(t, Result{Base: 2, Duplicate: duplicate}, withoutTime(result))
		}
		require.Equal(t, "first", r.committed("a"))
		time.Sleep(11 * time.Minute)
		_, err := x.send("a", batch)
		requireRefusal(t, TransactionFenced, err)
		r.shows("a", "first")
	})
}

func TestADelayedEndDoesNotTearTheNextTransaction(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x").write("a", "first")
		delayed := x.ending(true)
		x.commit()
		require.NoError(t, x.end(delayed), "until the next transaction begins, it is a repetition")

		x.write("a", "half")
		requireRefusal(t, TransactionFenced, x.end(delayed))
		require.Equal(t, "Ongoing", x.state())
		x.abort()
		r.shows("a", "first")
	})
}

func TestAnEmptyTransactionEndsAsInKafka(t *testing.T) {
	inBubble(t, func(r *rig) {
		classic := r.app("classic").classic()
		requireRefusal(t, TransactionWrongState, classic.end(classic.ending(true)))
		requireRefusal(t, TransactionWrongState, classic.end(classic.ending(false)))
		classic.join("a").commit().commit() // Flink repeats the commits of its last checkpoint

		x := r.app("x")
		requireRefusal(t, TransactionWrongState, x.end(x.ending(true)))
		old := *x
		require.Equal(t, old.Epoch+1, x.abort().Epoch)
		requireRefusal(t, TransactionFenced, old.tryJoin("a"))
		require.EqualValues(t, 1, r.bounds().HighWatermark, "only a transaction with a partition has a marker")
	})
}

// markingCall returns the call for the markers of x's transaction, once that has ended with a commit.
func (a *app) markingCall() *peerpb.TransactionCall {
	ongoing := TransactionsOf(a.coordinator()).Find(a.Name)
	ended := TransactionsOf(a.commit().coordinator()).Find(a.Name)
	return &peerpb.TransactionCall{
		Action:     peerpb.TransactionCall_COMMIT_MARKERS,
		Producer:   ended.MarkedAs,
		Number:     ended.Number,
		Decision:   ended.Decision,
		Partitions: ongoing.Partitions,
	}
}

func TestALateMarkerDoesNotEndTheNextTransactionAndIsNotRefused(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x").classic().write("a", "first")
		late := x.markingCall()
		require.Nil(t, transact.Answer(r.transactions, late).Error)
		x.write("a", "second")
		require.Nil(t, transact.Answer(r.transactions, late).Error)
		require.Equal(t, "first", r.committed("a"))
		x.abort()
		r.shows("a", "first")
	})
}

func TestAMarkerWakesTheReaders(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x").write("a", "x")
		changed := r.a().Changed()
		x.commit()
		select {
		case <-changed:
		default:
			t.Fatal("the reader still waits")
		}
	})
}

func TestTenTimesTheAbortsCostAReaderAndTheMemoryAlmostNothing(t *testing.T) {
	inBubble(t, func(r *rig) {
		x := r.app("x")
		measure := func(aborts int) (reads uint64, roots int) {
			for r.bounds().HighWatermark < uint64(2*aborts) {
				x.write("a", "aborted").abort()
			}
			for _, from := range []uint64{0, uint64(aborts)} {
				committedIn(t, r.a(), from, 1)
				c, err := r.a().Cursor(from) // this search grows in any log
				require.NoError(t, err)
				c.Close()
				before := r.a().Stats().Reads
				require.Empty(t, committedIn(t, r.a(), from, 100))
				reads = max(reads, r.a().Stats().Reads-before)
			}
			return reads, len(r.log().CommittedState().Aborts)
		}
		fewReads, _ := measure(300)
		manyReads, roots := measure(3000)
		require.LessOrEqual(t, manyReads, fewReads+4)
		require.LessOrEqual(t, roots, 3*16)
	})
}

func TestCompactionKeepsOnlyCommittedRecordsAndStopsAtAnOpenTransaction(t *testing.T) {
	inBubble(t, func(r *rig) {
		x, y := r.app("x"), r.app("y")
		x.write("a", "k=1 j=1").commit()
		x.write("a", "k=aborted")
		y.write("a", "j=open")
		x.abort()
		require.NoError(t, r.CompactLog(ctx, "a"))
		require.Equal(t, "0k 1j 3k 4j", r.words(), "the last stable batch stays for now")
		require.Equal(t, "k=1 j=1", r.committed("a"))

		y.commit()
		r.compactTo("0k 4j")
		r.losePower()
		r.shows("a", "k=1 j=open")
	})
}

// markers returns the offsets of those in log "a".
func (r *rig) markers() (offsets []uint64) {
	c, err := r.a().Cursor(r.bounds().Start)
	require.NoError(r.t, err)
	for e, err := range c.Entries() {
		require.NoError(r.t, err)
		if e.Kind == entry.KindMarker {
			offsets = append(offsets, e.Base)
		}
		c.Advance(e.Next())
	}
	return offsets
}

func TestCompactionDropsAllMarkersExceptTheLastEntry(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.app("x").write("a", "k=1").commit().write("a", "k=2").abort().write("a", "k=3").commit()
		r.compactTo("4k")
		require.Equal(t, []uint64{3, 5}, r.markers())
		time.Sleep(2 * keepTombstones)
		r.compactTo("4k")
		require.Equal(t, []uint64{5}, r.markers())
	})
}

func TestRetentionWaitsForAnOpenTransactionButATrimDoesNot(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.reconfigure(func(c *pb.LogConfig) { c.Compact, c.Delete, c.RetentionMs = false, true, 1000 })
		r.set("p")
		x := r.app("x").write("a", "x1 x2").write("a", "x3")
		time.Sleep(time.Minute)
		require.NoError(t, r.Maintain(ctx))
		require.EqualValues(t, 1, r.bounds().Start)

		r.trim(2)
		require.EqualValues(t, 2, r.bounds().Stable())
		require.Empty(t, r.committed("a"))
		x.abort()
		r.shows("a", "")
	})
}

func TestADeletedLogReleasesItsTransactionsAndTheirOffsets(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.create("b", nil)
		x := r.app("x").write("a", "x").write("b", "x").offer("a/0=1 b/0=1")
		require.NoError(t, r.DeleteLog("b"))
		r.create("b", nil)
		require.Equal(t, "CompleteCommit", x.commit().state())
		r.shows("a", "x")
		require.Zero(t, partitionOf(t, r.Engine, "b").Stats().Next)
		r.hasOffsets("g: a/0=1")
	})
}

func TestATransactionEndsWhenOnlyTheReserveIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, free := waltest.New(512), int64(1<<30)
		disk := diskOf(d)
		disk.Space = func(string) (int64, int64, error) { return free, 1 << 30, nil }
		r := start(t, Options{Dir: "data", Disk: disk, Reserve: 100 << 20}, nil)
		x := r.app("x").write("a", "x")
		free = 50 << 20
		time.Sleep(time.Minute)
		r.refuses(reason.NoSpace, batchAt(1, 1), Conditions{})
		x.commit()
		r.shows("a", "x")
	})
}

func TestAPendingOffsetThatShrinksMakesNoRoomInFullGroups(t *testing.T) {
	r := simulated(t, &pb.LogConfig{Partitions: 2})
	offset := func(partition uint32, metadata int) *pb.GroupOffset {
		return &pb.GroupOffset{Log: "a", Partition: partition, Offset: 1, Metadata: strings.Repeat("m", metadata)}
	}
	require.NoError(t, r.CommitOffsets("g", []*pb.GroupOffset{offset(0, 4000)}))
	require.NoError(t, r.SetMembership("h", bulky(0)))
	require.NoError(t, r.SetMembership("i", bulky(10<<20)))
	require.NoError(t, r.SetMembership("h", bulky(9<<20)))
	x := r.app("x")
	offer := func(offsets ...*pb.GroupOffset) error {
		return r.transactions.AddOffsets(ctx, x.TransactionProducer, TransactionOffsets{Group: "g", Offsets: offsets})
	}

	requireReason(t, reason.TooLarge, offer(offset(0, 0), offset(1, 3000)))
	require.NoError(t, offer(offset(0, 10)))
	x.commit()
	require.Len(t, r.Group("g").Offsets, 1)
	require.Len(t, r.Group("g").Offsets[0].Metadata, 10)
}

func TestAnOperatorAbortsATransactionAndFencesItsProducer(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.create("b", nil)
		for name, abort := range map[string]func(*app) error{
			"by id": func(x *app) error {
				_, err := r.transactions.Abort(ctx, x.Name)
				return err
			},
			"by partition": func(x *app) error {
				return r.transactions.AbortAt(ctx, firstPartition(t, r.Engine, "a"), entry.Producer{ID: x.ID, Epoch: x.Epoch})
			},
		} {
			x := r.app(name).write("a", "x").write("b", "x")
			require.NoError(t, abort(x))
			r.shows("b", "")
			requireRefusal(t, TransactionFenced, x.end(x.ending(true)))
			requireRefusal(t, TransactionFenced, x.end(x.ending(false)))
			requireReason(t, reason.Conflict, abort(x))
		}
	})
}

func TestATransactionalIDExpiresAfterAWeekWithoutUse(t *testing.T) {
	inBubble(t, func(r *rig) {
		idle, busy := r.app("idle"), r.app("busy")
		require.NoError(t, r.Close()) // so no timer runs for a week
		time.Sleep(TransactionalIDLife - time.Minute)
		r.open()
		busy.write("a", "x").commit()
		require.NoError(t, r.Maintain(ctx))
		require.NotNil(t, r.transactions.Find("idle"))
		time.Sleep(time.Minute)
		require.NoError(t, r.Maintain(ctx))
		requireRefusal(t, TransactionUnknownProducer, idle.tryJoin("a"))
		busy.join("a")
	})
}

func TestALogWithoutTransactionsIsStoredAsBefore(t *testing.T) {
	inBubble(t, func(r *rig) {
		r.put(batchAt(0, 1), by(7, 0, 0))
		state, _ := r.meta.Snapshot()
		require.Nil(t, state.Transactors)
		_, err := r.transactions.Init(ctx, TransactionStart{Producer: TransactionProducer{Name: "x"}, Timeout: time.Hour})
		requireRefusal(t, TransactionBadTimeout, err)
		before := r.log().CommittedState()

		r.create("b", nil)
		r.app("x").write("b", "x").abort()
		require.Equal(t, fmt.Sprint(before), fmt.Sprint(r.log().CommittedState()))
		require.NotContains(t, fmt.Sprint(before), "transaction")
	})
}

func TestVerifyNamesTheOpenTransactions(t *testing.T) {
	r := onFiles(t, nil)
	r.app("x").write("a", "x").abort().write("a", "open")
	require.NoError(t, r.Close())
	reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
	require.NoError(t, err)
	require.Equal(t, Sound, reports[1].Verdict)
	require.Len(t, reports[1].Notes, 1)
	require.Contains(t, reports[1].Notes[0], "open since offset 2")
}

func TestVerifyReportsAnAbortThatMissesRecords(t *testing.T) {
	r := onFiles(t, nil)
	x := r.app("x").write("a", "missed").write("a", "covered")
	marker := entry.Mark(entry.Producer{ID: x.ID}, r.transactions.Find("x").Number, entry.Marker{First: 1, Decision: 2})
	last := r.log().Committed()
	marker.Base, marker.Term, marker.Time, marker.MaxTime = last.Next, r.bounds().Epoch, last.Time, last.MaxTime
	require.NoError(t, r.Close())
	log, err := wal.Open(r.path("wal"), nil)
	require.NoError(t, err)
	_, err = log.Append(marker.Append(nil))
	require.NoError(t, err)
	require.NoError(t, log.Close())

	reports, err := Verify(ctx, r.options.Dir, nil, func(_, _ int64) {})
	require.NoError(t, err)
	require.Equal(t, Damaged, reports[1].Verdict)
	require.Contains(t, reports[1].Findings[0].Problem, "but its transaction begins at 0")
}

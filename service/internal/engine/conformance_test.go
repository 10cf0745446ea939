package engine

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/journal"
)

// TestConformance runs one suite on each kind of storage.
func TestConformance(t *testing.T) {
	journaled := func(t *testing.T, config *pb.LogConfig) *rig {
		return onFiles(t, config).tune(tuning{sharing: journal.Always})
	}
	for kind, open := range map[string]func(*testing.T, *pb.LogConfig) *rig{"file": onFiles, "journal": journaled, "memory": inMemory} {
		for name, test := range conformance {
			t.Run(kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(t, open(t, small()))
			})
		}
	}
}

var conformance = map[string]func(*testing.T, *rig){
	"a read may begin at any offset": func(t *testing.T, r *rig) {
		r.fill(40, 3)
		for offset := range uint64(121) {
			require.NoError(t, checkValues(r.a(), offset, min(offset+5, 120)))
		}
		_, err := r.a().Cursor(121)
		require.EqualValues(t, 120, requireReason(t, reason.BeyondEnd, err).HighWatermark)
	},
	"a cursor goes on within a batch and after the end": func(t *testing.T, r *rig) {
		c, err := r.a().Cursor(0)
		require.NoError(t, err)
		for offset := range uint64(9) {
			if offset%3 == 0 {
				records, err := take(c, 1)
				require.NoError(t, err)
				require.Empty(t, records)
				r.fill(1, 3)
			}
			records, err := take(c, 1)
			require.NoError(t, err)
			require.Equal(t, valueAt(offset), records[0].Value)
		}
	},
	"a read that goes on needs no search": func(t *testing.T, r *rig) {
		r.fill(100, 2)
		require.NoError(t, checkValues(r.a(), 10, 21))
		before := r.a().Stats().Reads
		require.NoError(t, checkValues(r.a(), 21, 22))
		require.EqualValues(t, 1, r.a().Stats().Reads-before)
	},
	"an append that nobody waits for becomes readable": func(t *testing.T, r *rig) {
		changed := r.a().Changed()
		_, err := r.a().Append(batchAt(0, 2), Conditions{})
		require.NoError(t, err)
		<-changed
		r.holds(0, 2)
	},
	"only one of many appends gets an expected offset": func(t *testing.T, r *rig) {
		var racers sync.WaitGroup
		for range 16 {
			racers.Go(func() {
				if _, err := try(r.a(), batchAt(0, 1), Conditions{Expect: new(uint64(0))}); err != nil {
					assert.Equal(t, reason.Conflict, reason.Of(err))
				}
			})
		}
		racers.Wait()
		r.holds(0, 1)
		info := r.refuses(reason.Conflict, batchAt(1, 1), Conditions{Expect: new(uint64(7))})
		require.Equal(t, []uint64{7, 1}, []uint64{info.Expected, info.Actual})
	},
	"the last five batches of a producer are recognized": func(t *testing.T, r *rig) {
		var results []Result
		for i := range uint32(6) {
			results = append(results, r.put(batchAt(uint64(2*i), 2), by(7, 0, 2*i)))
		}
		for i := uint32(1); i < 6; i++ {
			repeated := by(7, 0, 2*i)
			repeated.Expect = new(uint64(2 * i))
			require.Equal(t, Result{Base: results[i].Base, Time: results[i].Time, Duplicate: true}, r.put(batchAt(uint64(2*i), 2), repeated))
		}
		r.refuses(reason.SequenceGap, batchAt(0, 2), by(7, 0, 0))
		r.refuses(reason.SequenceGap, batchAt(10, 1), by(7, 0, 10))
		require.EqualValues(t, 12, r.refuses(reason.SequenceGap, batchAt(12, 1), by(7, 0, 13)).Expected)
		r.refuses(reason.SequenceGap, batchAt(12, 1), by(8, 0, 1))
		r.refuses(reason.Invalid, batchAt(12, 1), by(8, 0, 1<<31))
		r.refuses(reason.Invalid, batchAt(12, 1), by(0, 1, 0))
		r.holds(0, 12)
	},
	"a new epoch fences the old one": func(t *testing.T, r *rig) {
		r.put(batchAt(0, 1), by(7, 0, 0))
		r.refuses(reason.SequenceGap, batchAt(1, 1), by(7, 1, 1))
		require.False(t, r.put(batchAt(1, 1), by(7, 1, 0)).Duplicate)
		r.refuses(reason.Fenced, batchAt(2, 1), by(7, 0, 1))
		r.holds(0, 2)
	},
	"a name fences before its new owner appends": func(t *testing.T, r *rig) {
		old, err := r.InitProducer("job")
		require.NoError(t, err)
		r.put(batchAt(0, 1), by(old.ID, old.Epoch, 0))
		heir, err := r.InitProducer("job")
		require.NoError(t, err)
		require.Equal(t, entry.Producer{ID: old.ID, Epoch: old.Epoch + 1}, heir)
		r.refuses(reason.Fenced, batchAt(1, 1), by(old.ID, old.Epoch, 1))
		r.refuses(reason.Fenced, batchAt(2, 1), by(old.ID, old.Epoch, 2))
		r.refuses(reason.Invalid, batchAt(1, 1), by(old.ID, math.MaxUint32, 0))
		r.put(batchAt(1, 1), by(heir.ID, heir.Epoch, 0))
		r.holds(0, 2)
	},
	"a trim is exact, and frees segments": func(t *testing.T, r *rig) {
		r.fill(64, 3)
		early, err := r.a().Cursor(1)
		require.NoError(t, err)
		before := r.a().Stats()
		r.trim(151)
		r.holds(151, 192)
		require.Less(t, r.a().Stats().Bytes, before.Bytes/2)

		_, err = take(early, 1)
		require.EqualValues(t, 151, requireReason(t, reason.Trimmed, err).StartOffset)
		_, err = r.a().Cursor(150)
		requireReason(t, reason.Trimmed, err)
		_, err = r.a().Trim(ctx, 193)
		requireReason(t, reason.BeyondEnd, err)
		start, err := r.a().Trim(ctx, 5)
		require.NoError(t, err)
		require.EqualValues(t, 151, start)
	},
	"an empty log gives up its last segment": func(t *testing.T, r *rig) {
		r.fill(4, 3)
		r.trim(12)
		require.NoError(t, r.Maintain(ctx))
		first, last := r.a().Stats().WAL.Bounds()
		require.GreaterOrEqual(t, first, last) // a single server keeps one entry, and a member none
		require.NoError(t, r.Maintain(ctx))
		require.Equal(t, last, r.a().Stats().WAL.LastLSN())
		r.fill(1, 1)
		r.holds(12, 13)
	},
	"a cursor at the end outlives the trim of everything": func(t *testing.T, r *rig) {
		r.fill(32, 3)
		c, err := r.a().Cursor(96)
		require.NoError(t, err)
		r.trim(50)
		r.trim(96)
		r.fill(32, 3)
		require.NoError(t, r.log().DropBelow(96))
		records, err := take(c, 1)
		require.NoError(t, err)
		require.Equal(t, valueAt(96), records[0].Value)
	},
	"a time finds the first record that is not older": func(t *testing.T, r *rig) {
		times := []int64{-10, 30, 20, 9000, 40, 40, 60, 50}
		for i := 0; i < len(times); i += 2 {
			r.put(pack(&pb.Record{TimestampMs: times[i]}, &pb.Record{TimestampMs: times[i+1]}), Conditions{})
		}
		now := r.put(pack(&pb.Record{}), Conditions{}).Time
		finds := func(want map[int64]uint64) {
			for ms, offset := range want {
				got, err := r.a().FindTime(ctx, ms)
				require.NoError(t, err)
				require.Equal(t, offset, got, "time %d", ms)
			}
		}
		finds(map[int64]uint64{math.MinInt64: 0, -10: 0, 0: 1, 20: 1, 31: 3, 9000: 3, 9001: 8, now: 8, now + 1: 9})
		r.trim(4)
		finds(map[int64]uint64{0: 4, 41: 6, 61: 8})
	},
	"retention by bytes keeps at least that many": func(t *testing.T, r *rig) {
		r.fill(200, 3)
		require.NoError(t, r.Maintain(ctx))
		r.holds(0, 600)
		config := small()
		config.Delete, config.RetentionBytes = true, 40_000
		_, err := r.UpdateLog("a", config)
		require.NoError(t, err)
		require.NoError(t, r.Maintain(ctx))
		s := r.a().Stats()
		require.InDelta(t, 50_000, s.Bytes, 10_000)
		r.holds(s.Start, 600)
	},
	"each compression is stored and read": func(t *testing.T, r *rig) {
		for i, name := range []string{"gzip", "snappy", "lz4", "zstd"} {
			log, err := r.UpdateLog("a", &pb.LogConfig{Compression: name})
			require.NoError(t, err)
			b, err := log.Pack([]*pb.Record{{Value: valueAt(uint64(i))}})
			require.NoError(t, err)
			require.Equal(t, name, b.Compression.String())
			r.put(b, Conditions{})
		}
		r.holds(0, 4)
	},
	"a record has limits": func(t *testing.T, r *rig) {
		log, _ := r.Log("a")
		value := bytes.Repeat([]byte{1}, logset.DefaultMaxRecord)
		_, err := log.Pack([]*pb.Record{{Key: []byte("k"), Value: value}})
		requireReason(t, reason.TooLarge, err)
		_, err = log.Pack([]*pb.Record{{TimestampMs: time.Now().UnixMicro()}})
		requireReason(t, reason.Invalid, err)
		b, err := log.Pack([]*pb.Record{{Value: value}})
		require.NoError(t, err)
		r.put(b, Conditions{})
		records, err := read(r.a(), 0, 1)
		require.NoError(t, err)
		require.Equal(t, value, records[0].Value)
	},
	"partitions are apart, and only grow in number": func(t *testing.T, r *rig) {
		r.fill(1, 2)
		log, err := r.UpdateLog("a", &pb.LogConfig{Partitions: 3})
		require.NoError(t, err)
		last, err := log.Partition(2)
		require.NoError(t, err)
		if r.Clustered() {
			require.NoError(t, r.TransferLeadership(ctx, r.Self().Name))
		}
		result, err := try(last, batchAt(0, 1), Conditions{})
		require.NoError(t, err)
		require.Zero(t, result.Base)
		r.holds(0, 2)
		_, err = log.Partition(3)
		requireReason(t, reason.NoSuchLog, err)
		_, err = r.UpdateLog("a", &pb.LogConfig{Partitions: 2})
		requireReason(t, reason.Invalid, err)
		log, err = r.UpdateLog("a", nil)
		require.NoError(t, err)
		require.EqualValues(t, 3, log.Config.Partitions)
	},
	"bad names and settings are refused": func(t *testing.T, r *rig) {
		for _, name := range []string{"", ".", "..", "a/b", "a b", "é", "a\n", strings.Repeat("a", 250)} {
			_, err := r.CreateLog(name, nil)
			requireReason(t, reason.Invalid, err)
		}
		for config, want := range map[*pb.LogConfig]reason.Reason{
			{Compression: "zip"}:                        reason.Invalid,
			{RetentionMs: 1}:                            reason.Invalid,
			{Delete: true, RetentionMs: math.MaxUint64}: reason.Invalid,
			{SegmentBytes: 1}:                           reason.Invalid,
			{MaxRecordBytes: 1 << 30}:                   reason.Invalid,
			{MinCompactionLagMs: 1 << 63}:               reason.Invalid,
			{Partitions: DefaultPartitionLimit}:         reason.TooLarge,
		} {
			_, err := r.CreateLog("b", config)
			requireReason(t, want, err)
		}
		_, err := r.CreateLog("a", nil)
		requireReason(t, reason.LogExists, err)
		require.Len(t, r.Logs(), 1)
	},
	"a delete ends the users of a log": func(t *testing.T, r *rig) {
		r.fill(1, 1)
		p := r.a()
		changed := p.Changed()
		require.NoError(t, r.DeleteLog("a"))
		<-changed
		_, err := p.Bounds()
		requireReason(t, reason.NoSuchLog, err)
		_, err = p.Append(batchAt(1, 1), Conditions{})
		requireReason(t, reason.NoSuchLog, err)
		requireReason(t, reason.NoSuchLog, r.DeleteLog("a"))
	},
	"Close finishes appends and refuses more": func(t *testing.T, r *rig) {
		ticket, err := r.a().Append(batchAt(0, 1), Conditions{})
		require.NoError(t, err)
		require.NoError(t, r.Close())
		require.True(t, ticket.Done())
		require.NoError(t, ticket.Wait(ctx))
		r.refuses(reason.Stopping, batchAt(1, 1), Conditions{})
		_, err = r.CreateLog("b", nil)
		requireReason(t, reason.Stopping, err)
	},
	"writers, readers and trims at once agree": func(t *testing.T, r *rig) {
		const writers, each = 8, 60
		p := r.a()
		c, err := p.Cursor(0)
		require.NoError(t, err)
		var running sync.WaitGroup
		var told sync.Map
		for w := range uint64(writers) {
			running.Go(func() {
				for i := range uint32(each) {
					value := fmt.Appendf(nil, "%d %d %200s", w, i, "")
					for range 2 {
						result, err := try(p, pack(&pb.Record{Value: value}), by(w+1, 0, i))
						assert.NoError(t, err)
						told.Store(result.Base, value)
					}
				}
			})
		}
		var seen []*pb.Record
		for len(seen) < writers*each {
			changed := p.Changed()
			records, err := take(c, 50)
			require.NoError(t, err)
			if seen = append(seen, records...); len(records) == 0 {
				<-changed
			}
			r.trim(c.Offset())
		}
		running.Wait()
		require.EqualValues(t, len(seen), r.bounds().Next)
		for offset, record := range seen {
			value, _ := told.Load(uint64(offset))
			require.Equal(t, value, record.Value)
		}
	},
}

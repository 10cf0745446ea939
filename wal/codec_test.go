package wal

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

func newCodec(t testing.TB, o CodecOptions) *Codec {
	c, err := NewCodec(o)
	require.NoError(t, err)
	return c
}

func encrypting(t testing.TB, keys ...byte) *Codec {
	return newCodec(t, CodecOptions{Keys: codectest.NewKeys(keys...).Get})
}

func compressing(t testing.TB) *Codec { return newCodec(t, CodecOptions{Compressor: codectest.Runs{}}) }

// eachCodec runs f on a log with small segments that encrypts, compresses, or does both.
func eachCodec(t *testing.T, f func(t *testing.T, l *testLog)) {
	both := newCodec(t, CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	for name, c := range map[string]*Codec{"encrypted": encrypting(t, 1), "compressed": compressing(t), "both": both} {
		t.Run(name, func(t *testing.T) { f(t, open(t, Options{Codec: c, SegmentSize: MinSegmentSize})) })
	}
}

// with closes the log, and opens it with another codec.
func (l *testLog) with(c *Codec) *testLog {
	l.t.Helper()
	l.opts.Codec = c
	return l.reopen()
}

// stored returns the records and metas as the files have them.
func (l *testLog) stored() (pieces []recovery.Piece) {
	for p, err := range recovery.Rescue(recovery.Config{FS: l.fs, Dir: l.dir}) {
		require.NoError(l.t, err)
		p.Data = append([]byte{}, p.Data...)
		pieces = append(pieces, p)
	}
	return pieces
}

// hides checks that no file of dir has the texts.
func (l *testLog) hides(dir string, texts ...string) {
	l.t.Helper()
	l.settle()
	for name, data := range filesOf(l.t, l.fs, dir) {
		for _, text := range texts {
			require.False(l.t, strings.Contains(data, text), "%s has %q", name, text)
		}
	}
}

func (l *testLog) reusesAFile() bool {
	for _, s := range l.Segments() {
		if h, err := segment.DecodeHeader(content(l.t, l.fs, s.Path), s.Path); err == nil && h.Reused() {
			return true
		}
	}
	return false
}

// recycleFiles fills and drops segments, until the log is in recycled files.
func (l *testLog) recycleFiles() {
	l.t.Helper()
	for range 3 {
		l.fillSegments(3).truncateFront(l.LastLSN())
		l.settle()
	}
	l.fillSegments(3)
	require.True(l.t, l.reusesAFile())
}

func TestEveryWayToAppendIsEncoded(t *testing.T) {
	eachCodec(t, func(t *testing.T, l *testLog) {
		long := strings.Repeat("y", 300)
		l.append("", long).async(long + "a")
		require.NoError(t, second(l.AppendAt(4, []byte(long+"b"))))
		require.NoError(t, second(l.AppendContext(t.Context(), 0, []byte(long), nil, []byte("c"))))
		b := newBatch(long + "d")
		copy(b.Extend(301), long+"e")
		b.SetMeta([]byte("meta"))
		require.NoError(t, second(l.AppendBatchAsync(b)))
		b.TruncateBack(7)
		require.NoError(t, second(l.AppendBatch(b)), "the log must leave the batch as it was")
		require.ErrorIs(t, second(l.AppendAt(1, nil)), ErrConflict)

		want := []string{"", long, long + "a", long + "b", long + "c", long + "d", long + "e", long + "d", long + "e"}
		l.has(want...).view().has(want...)
		l.reopen().has(want...).hides("log", long)
		require.Equal(t, "meta", string(l.Meta()))
		require.Equal(t, "head"+long, string(first(l.Read(2, []byte("head")))))
		l.setMeta("")
		require.Equal(t, []byte{}, l.reopen().Meta())
	})
}

// CockroachDB #42460: encrypting whole files ended their reuse.
func TestCockroach42460EncryptedFilesAreRecycled(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1), SegmentSize: MinSegmentSize})
	l.recycleFiles()
	l.exact(l.FirstLSN(), l.LastLSN())
}

// NodeDB #36: a nonce that was made from the LSN repeated after a restore.
func TestNodeDB36NoNonceRepeatsAfterARestoreOrATruncation(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)}).append("same")
	require.NoError(t, second(l.Checkpoint("copy")))
	seen := map[string]bool{}
	again := func(l *testLog) {
		nonce := string(l.append("same").stored()[1].Data[12:24])
		require.False(t, seen[nonce])
		seen[nonce] = true
	}
	again(l)
	l.truncateBack(1)
	again(l)
	l.reset(1)
	again(l.append("same"))
	again(openAt(t, "copy", l.opts))
}

// RocksDB #11198: its reader overran a buffer if a compressed record was larger than the one before.
func TestRocksDB11198ReaderTakesRecordsOfAnySizeInAnyOrder(t *testing.T) {
	eachCodec(t, func(t *testing.T, l *testLog) {
		random := rand.New(rand.NewPCG(1, 2))
		for i := range 60 {
			l.append(strings.Repeat(string(rune('a'+i%2*0xe0)), random.IntN(1<<random.IntN(17)))) // every other one has no runs
		}
		l.exact(1, 60)
	})
}

// RocksDB #10130: backups skipped compressed files.
func TestRocksDB10130CheckpointHasEveryEncodedSegment(t *testing.T) {
	eachCodec(t, func(t *testing.T, l *testLog) {
		l.fillSegments(3).setMeta("meta")
		require.NoError(t, second(l.Checkpoint("own")))
		require.NoError(t, second(l.view().Checkpoint("beside")))
		for _, dir := range []string{"own", "beside"} {
			_, err := Open(dir, &Options{FS: l.fs})
			require.True(t, isAny(err, ErrKey, ErrCodec), "FRONT of the copy must name the codec: %v", err)
			k := openAt(t, dir, l.opts)
			k.want = l.want
			require.Equal(t, "meta", string(k.exact(1, l.LastLSN()).Meta()))
		}
	})
}

// RocksDB #15007: with compression it took the old bytes of a recycled file for damage.
func TestRocksDB15007RecycledFilesOfAnEncodedLogOpen(t *testing.T) {
	eachCodec(t, func(t *testing.T, l *testLog) {
		l.recycleFiles()
		l.killed().is(l.FirstLSN(), l.LastLSN())
	})
}

// Prometheus #7612: compression by default kept users from going back to an older release.
func TestPrometheus7612CodecIsOffByDefaultAndLogsMayBeMixed(t *testing.T) {
	long := strings.Repeat("x", 100)
	l := open(t, Options{}).append(long)
	front, _, err := frontfile.Decode([]byte(l.files()[segment.FrontName]), "")
	require.NoError(t, err)
	require.Zero(t, front.Codecs)

	l.with(compressing(t)).append(long, "short")
	var forms []segment.Codec
	for _, p := range l.exact(1, 3).stored() {
		forms = append(forms, p.Codec)
	}
	require.Equal(t, []segment.Codec{0, S2, 0}, forms)
}

func TestDamageToAnEncodedRecordCostsOnlyThatRecord(t *testing.T) {
	eachCodec(t, func(t *testing.T, l *testLog) {
		l.batch(80, nil)
		l.moreSegments(1)
		p := l.stored()[70]
		change(t, l.fs, p.Path, p.Offset+segment.FrameHeaderSize, "rotten")
		require.Equal(t, LSN(71), damageOf(t, second(l.Read(71, nil))).LSN)
		l.holds(72, 81)
		require.Equal(t, l.want[70], string(l.read(70)))
	})
}

func TestWrongCodecIsRefusedAndATornTailStays(t *testing.T) {
	both := newCodec(t, CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	l := open(t, Options{Codec: both}).fill(3)
	end := l.Segments()[0]
	mem := l.memory().Clone()
	change(t, mem, end.Path, end.Size+1024, "torn")
	put(t, mem, "log/0000000000000009.tmp", "leftover")
	before := mem.Hash()
	for _, o := range []Options{{}, {ReadOnly: true}, {Recovery: PointInTime, ReuseLSNs: true}, {CoveredLSN: 9}} {
		refused(t, mem, o, ErrKey, "log: ", "no keys were given")
		o.Codec = newCodec(t, CodecOptions{Keys: codectest.NewKeys(2).Get, Compressor: codectest.Runs{}})
		refused(t, mem, o, ErrKey, "needs the key "+Key{1}.ID().String())
		o.Codec = encrypting(t, 1)
		refused(t, mem, o, ErrCodec, "compressed")
	}
	require.Equal(t, before, mem.Hash())
	require.Equal(t, recovery.TailTorn, l.on(mem).is(1, 3).Recovery().Tail)
}

func TestLogWithoutItsFrontStillNeedsItsKey(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)}).fill(2)
	require.NoError(t, l.Rotate())
	l.close()
	require.NoError(t, l.fs.Remove("log/FRONT"))
	refused(t, l.memory(), Options{Recovery: PointInTime, ReuseLSNs: true}, ErrKey)
	refused(t, l.memory(), Options{Recovery: PointInTime, ReuseLSNs: true, Codec: encrypting(t, 2)}, ErrKey)

	cfg := recovery.Config{FS: l.fs, Dir: "log"}
	repairs, err := recovery.FindRepairs(cfg, 0)
	require.NoError(t, err)
	require.NoError(t, repairs[0].Apply(cfg, nil))
	refused(t, l.memory(), Options{}, ErrKey)
	refused(t, l.memory(), Options{Codec: encrypting(t, 2)}, ErrKey)
	l.openAgain().is(1, 2)
}

func TestMissingOldKeyFailsOnlyItsRecords(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)}).fill(1)
	l.with(encrypting(t, 1, 2)).fill(1).with(encrypting(t, 2))
	before := l.memory().Hash()
	failsWith(t, second(l.Read(1, nil)), ErrKey, "0000000000000001.seg: LSN 1", Key{1}.ID().String())
	require.NotErrorIs(t, second(l.Read(1, nil)), ErrCorrupt)
	endsWith(t, l.readerAt(1), ErrKey)
	l.holds(2, 2)
	require.Equal(t, before, l.memory().Hash())
}

func TestRotationRewritesNothingAndLetsTheOldKeyRetire(t *testing.T) {
	keys := codectest.NewKeys(1)
	l := open(t, Options{Codec: newCodec(t, CodecOptions{Keys: keys.Get})})
	l.setMeta("vote")
	require.NoError(t, l.fill(2).Rotate())
	old := l.stored()

	keys.Set(1, 2)
	require.NoError(t, l.opts.Codec.Reload())
	require.NoError(t, l.Rotate(), "the active segment is empty, but its meta has the old key")
	require.Equal(t, old, l.stored()[:len(old)])
	l.fill(1).is(1, 3).truncateFront(3)
	l.opts.Codec = encrypting(t, 2)
	require.Equal(t, "vote", string(l.killed().is(3, 3).Meta()))
}

func TestOpenAloneMakesNoNewKeyNeeded(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1), KeepReady: true}).fill(1)
	l.setMeta("meta")
	l.with(encrypting(t, 1, 2)).is(1, 1).with(encrypting(t, 1)).is(1, 1)

	l.with(encrypting(t, 1, 2)).fill(1)
	refused(t, l.memory().Clone(), Options{Codec: encrypting(t, 1)}, ErrKey) // the last record has it
}

func TestRotateAloneGivesAnIdleLogTheNewKey(t *testing.T) {
	for _, meta := range []string{"", "termvote"} {
		l := open(t, Options{Codec: encrypting(t, 1), VisibleMeta: func([]byte) int { return 4 }}).fill(1)
		if meta != "" {
			l.setMeta(meta)
		}
		l.truncateFront(2)
		l.opts.VisibleMeta = func(meta []byte) int { return len(meta) } // another program has opened the log
		require.NoError(t, l.with(encrypting(t, 1, 2)).Rotate())
		require.Equal(t, meta, string(l.with(encrypting(t, 2)).Meta()))
		l.hides("log", "termvote")
		l.close()
		refused(t, l.memory(), Options{Codec: encrypting(t, 1)}, ErrKey)
	}
}

func TestNoFileHasAPlantedValue(t *testing.T) {
	keys := codectest.NewKeys(1)
	l := open(t, Options{Codec: newCodec(t, CodecOptions{Keys: keys.Get}), SegmentSize: MinSegmentSize})
	for round := range byte(3) {
		l.setMeta("planted meta")
		l.recycleFiles()
		l.batch(2, func(b *Batch) { b.TruncateBack(l.LastLSN() - 1) })
		require.NoError(t, second(l.Checkpoint("copy")))
		l.hides("log", "record", "planted")
		l.hides("copy", "record", "planted")
		require.NoError(t, second(l.Checkpoint(fmt.Sprint("copy", round))))
		keys.Set(1+round, 2+round)
		require.NoError(t, l.opts.Codec.Reload())
	}
}

func TestPlainLogBecomesAnEncryptedOne(t *testing.T) {
	l := open(t, Options{SegmentSize: MinSegmentSize, VisibleMeta: func([]byte) int { return 4 }})
	l.setMeta("termplanted")
	l.fillSegments(4).close()
	refused(t, l.memory(), Options{Codec: encrypting(t, 1)}, ErrCodec, "AcceptPlain")

	l.opts.Codec = newCodec(t, CodecOptions{Keys: codectest.NewKeys(1).Get, AcceptPlain: true})
	plain := l.openAgain().LastLSN()
	l.fill(1).is(1, plain+1).with(encrypting(t, 1))
	require.Equal(t, "termplanted", string(l.Meta()))
	failsWith(t, second(l.Read(plain, nil)), ErrCodec, "AcceptPlain")

	l.fillSegments(6).truncateFront(plain + 1)
	l.hides("log", "record", "planted") // a recycled file would have them
	require.Contains(t, string(content(t, l.fs, l.Segments()[0].Path)), "term")
}

func TestForgedRecordIsNotReturned(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)}).append("paid 10")
	changed := append([]byte{byte(segment.CodecEncrypted)}, l.stored()[0].Data...)
	changed[1+24+5] ^= '1' ^ '9'
	l.with((*Codec)(codec.AsStored())).append(string(changed), "\x00paid 99", "\x00").with(encrypting(t, 1))

	failsWith(t, second(l.Read(2, nil)), ErrCorrupt, "was changed", "0000000000000002.seg", "LSN 2")
	endsWith(t, l.readerAt(2), ErrCorrupt)
	require.ErrorIs(t, second(l.Read(3, nil)), ErrCodec)
	require.ErrorIs(t, second(l.Read(4, nil)), ErrCodec)
}

func TestFollowerWaitsAtAMetaUntilItHasTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := codectest.NewKeys(1), codectest.NewKeys(1)
		l := open(t, Options{Codec: newCodec(t, CodecOptions{Keys: ours.Get})}).fill(1)
		follower := *l
		follower.opts.Codec = newCodec(t, CodecOptions{Keys: theirs.Get})
		v := follower.view()

		ours.Set(1, 2)
		require.NoError(t, l.opts.Codec.Reload())
		l.batch(1, func(b *Batch) { b.SetMeta([]byte("new")) })
		for range 3 {
			pass(time.Second)
			require.Nil(t, v.is(1, 1).Meta())
		}
		require.ErrorIs(t, v.Err(), ErrKey)

		theirs.Set(1, 2)
		pass(2 * time.Second)
		require.Equal(t, "new", string(v.is(1, 2).Meta()))
		require.NoError(t, v.Err())
	})
}

// A release that does not know the bits of a slot of FRONT takes the other slot.
func TestBothSlotsNameTheCodecBeforeAnyFrameHasIt(t *testing.T) {
	disk := memfs.NewCrash(512)
	l := open(t, Options{FS: disk}).fill(1).with(compressing(t))
	file, err := worst(disk.State()).Open("log/FRONT", vfs.ReadOnly)
	require.NoError(t, err)
	slots, err := frontfile.ReadSlots(file, "FRONT")
	require.NoError(t, err)
	require.Equal(t, []segment.Codec{S2, S2}, []segment.Codec{slots[0].Codecs, slots[1].Codecs})
	l.is(1, 1)
}

func TestEncryptionLowersOnlyTheLargestLimit(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1), MaxRecordSize: 100}).append(strings.Repeat("r", 100))
	l.setMeta(strings.Repeat("m", MaxMetaSize))
	require.Len(t, l.exact(1, 1).Meta(), MaxMetaSize)
	limits := (&Options{Codec: l.opts.Codec, MaxRecordSize: 1 << 30}).limits()
	require.NoError(t, limits.Record(1<<30-40))
	require.ErrorIs(t, limits.Record(1<<30-39), ErrTooLarge, "no reader would take that frame")
}

func TestCallersGetDecodedMetas(t *testing.T) {
	l := open(t, Options{Codec: encrypting(t, 1)})
	l.setMeta("state")
	var named string
	_, err := l.CheckpointWith("copy", Sidecar{Is: func(string) bool { return false }, Verify: func(string, io.Reader) error { return nil },
		Named: func(meta []byte) (string, bool) { named = string(meta); return "", false }})
	require.NoError(t, err)
	require.Equal(t, "state", named)
	l.opts.Recovery = PointInTime
	require.Equal(t, "state", string(l.reopen().Recovery().NewestMeta))
	require.Equal(t, "state", string(first(l.opts.Codec.DecodePiece(l.stored()[0]))))
}

func TestConcurrentAppendsBesideRotationsOfTheKey(t *testing.T) {
	keys := codectest.NewKeys(1)
	l := open(t, Options{Codec: newCodec(t, CodecOptions{Keys: keys.Get, Compressor: codectest.Runs{}}), SegmentSize: MinSegmentSize})
	l.setMeta("meta")
	var all sync.WaitGroup
	for g := range 4 {
		all.Go(func() {
			for i := range 50 {
				want := fmt.Sprint(g, i, strings.Repeat("z", 4*i))
				keys.Set(1, 2, 3, byte(1+i%3))
				lsn, err := l.Append([]byte(want))
				got, readErr := l.Read(lsn, nil)
				if err = cmp.Or(err, readErr, l.opts.Codec.Reload()); err != nil || string(got) != want {
					t.Errorf("record %d is %q, want %q: %v", lsn, got, want, err)
				}
			}
		})
	}
	all.Wait()
	require.Equal(t, "meta", string(l.reopen().Meta()))
}

func TestFileIsEncodedWithItsLabel(t *testing.T) {
	c, data := encrypting(t, 1), []byte("snapshot")
	file, err := c.EncodeFile([]byte("head"), []byte("a"), data)
	require.NoError(t, err)
	require.NotContains(t, string(file), "snapshot")
	file = file[len("head"):]
	require.Equal(t, data, first(c.DecodeFile([]byte("a"), file)))
	require.ErrorIs(t, second(c.DecodeFile([]byte("b"), file)), ErrCorrupt)

	var none *Codec
	require.ErrorIs(t, second(none.DecodeFile([]byte("a"), file)), ErrKey)
	plain := first(none.EncodeFile(nil, nil, data))
	require.Equal(t, data, first(none.DecodeFile(nil, plain)))
	require.ErrorIs(t, second(c.DecodeFile(nil, plain)), ErrCodec)
}

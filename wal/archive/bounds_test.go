package archive

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The tests of this file show that no restart, clock or failure defeats a bound.

// byHand lets the archiver upload and prune only when it is asked to.
func byHand(m *machine) { m.opts = Options{Interval: 1000 * time.Hour, Keep: time.Hour} }

func (m *machine) prune() {
	m.t.Helper()
	m.ok(m.archiver.Prune(m.t.Context()))
}

// requests returns the number of calls of the store during do.
func (m *machine) requests(do func()) int64 {
	var n atomic.Int64
	m.link.set(func(_ call, do func() error) error {
		n.Add(1)
		return do()
	})
	defer m.link.up()
	do()
	return n.Load()
}

func TestMaxHeldKeepsTheNewestSegmentsAfterARestartInAnOutage(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(150)
		m.link.down()
		m.restart()
		m.write(30)
		m.ok(m.TruncateFront(181))
		m.link.up()
		m.ok(m.upload())
		require.Equal(t, []Cause{CauseStart}, m.causes())
	}, func(m *machine) { m.opts.MaxHeld = 24 * kib })
}

// reader returns an archiver of a read-only log beside m, which reaches the bucket.
func (m *machine) reader() *machine {
	r := &machine{t: m.t, disk: m.disk, link: &link{bucket: m.link.bucket}, host: host{name: "sidecar", boot: "a"}, beside: true}
	r.start()
	m.t.Cleanup(r.stop)
	return r
}

func TestProgramKeepsItsArchiveAtAnyIntervalAndGetsItBackAfterAnOutage(t *testing.T) {
	for _, interval := range []time.Duration{50 * time.Second, time.Hour} {
		scenario(t, func(t *testing.T, m *machine) {
			m.save(1)
			pass(95 * time.Second)
			r := m.reader()
			require.ErrorIs(t, r.archiver.Sync(t.Context()), errBusy)
			m.link.down()
			pass(2 * time.Minute)
			m.ok(r.archiver.Sync(t.Context()))
			m.link.up()
			m.save(1)
			require.ErrorIs(t, r.archiver.Sync(t.Context()), ErrFenced)
		}, func(m *machine) { m.opts.Interval = interval })
	}
}

func TestPruneDeletesTheChunksOfFailedSnapshotsAndNoOthers(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		for range 2 {
			m.write(5)
			m.snapshot()
		}
		good := m.link.names(snapshotPrefix)
		m.save(1)
		m.link.once(piecePrefix, func(func() error) error { return errDown })
		require.ErrorIs(t, m.archiver.Snapshot(t.Context(), 11, strings.NewReader(stateAt(11))), errDown)
		require.NotEqual(t, good, m.link.names(snapshotPrefix))
		m.restart()
		m.prune()
		require.Equal(t, good, m.link.names(snapshotPrefix))

		m.link.once(snapshotPrefix, func(do func() error) error { return errors.Join(do(), m.archiver.Prune(t.Context())) })
		m.snapshot()
		m.ok(m.rehearse(RestoreOptions{}))
	}, byHand)
}

func TestAwaitSnapshotKeepsAllRecordsUntilTheFirstOne(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.write(60)
		m.ok(errors.Join(m.TruncateFront(60), m.upload()))
		pass(2 * time.Hour)
		m.prune()
		require.Equal(t, "a1-a60", m.restores(RestoreOptions{Snapshot: into(new(string))}))
	}, byHand, func(m *machine) { m.opts.AwaitSnapshot = true })
}

// atTimes runs the program once at each time. It appends a record, and prunes. The result is the last LSN of
// the oldest point.
func atTimes(t *testing.T, bucket *bucket, times ...time.Duration) (oldest wal.LSN) {
	disk := waltest.New(512)
	for _, at := range times {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(at)
			m := newMachine(t, bucket, "a")
			m.disk = disk
			byHand(m)
			m.open()
			m.write(1)
			m.start()
			m.prune()
			spans, err := History(t.Context(), bucket)
			m.ok(err)
			oldest = spans[0].From.Last
			disk = m.disk.State().Newest().Disk()
		})
	}
	return oldest
}

func TestRetentionOutlastsAWrongClock(t *testing.T) {
	const minute, year = time.Minute, 365 * 24 * time.Hour
	const now = 20 * year
	require.EqualValues(t, 4, atTimes(t, newBucket(), now, now+year, now+10*minute, now+20*minute, now+30*minute, now+85*minute), "ahead once")
	require.EqualValues(t, 1, atTimes(t, newBucket(), now, now+minute, now-300*minute, now+10*minute), "behind once")
	require.EqualValues(t, 1, atTimes(t, newBucket(), now, now+minute, now-year/3, now-300*minute), "not set, and then too early")
}

func TestRestoreFindsATimeAfterTheClockWasAheadAlsoWithoutThatPiece(t *testing.T) {
	bucket := newBucket()
	atTimes(t, bucket, 0, 50*time.Minute, 10*time.Minute, 20*time.Minute, 30*time.Minute)
	at := time.Date(2000, 1, 1, 0, 25, 0, 0, time.UTC)
	require.Equal(t, "a1-a4", newMachine(t, bucket, "").restores(RestoreOptions{Time: at}))

	c, _, err := readCatalog(t.Context(), timed{Store: bucket})
	require.NoError(t, errors.Join(err, bucket.Delete(t.Context(), pieceName(c.head.Era-1))))
	oldest, err := c.oldestToKeep(t.Context(), at.Add(time.Hour))
	require.True(t, err == nil && oldest > c.head.Era, "retention keeps piece %d: %v", oldest, err)
	_, err = History(t.Context(), bucket)
	require.ErrorContains(t, err, pieceName(c.head.Era-1))
}

func TestRequestsGrowWithTheTruncationsAndNotWithTheirSquare(t *testing.T) {
	cost := func(truncations int) (uploads, prune, again int64) {
		scenario(t, func(t *testing.T, m *machine) {
			for range 2 {
				m.save(1)
				pass(30 * time.Minute)
			}
			uploads = m.requests(func() {
				for range truncations {
					m.save(2)
					m.ok(m.TruncateBack(m.LastLSN() - 1))
				}
			})
			prune = m.requests(m.prune)
			pass(30 * time.Minute)
			again = m.requests(m.prune)
		}, byHand)
		return uploads, prune, again
	}
	n := scale.Pick(t, 10, 10, 100, 100)
	fewUploads, fewPrune, fewAgain := cost(n)
	uploads, prune, again := cost(10 * n)
	t.Logf("uploads: %d and %d requests; Prune: %d and %d; the next one: %d and %d", fewUploads, uploads, fewPrune, prune, fewAgain, again)
	require.LessOrEqual(t, uploads, 12*fewUploads)
	require.LessOrEqual(t, prune, 12*fewPrune)
	require.LessOrEqual(t, again, 2*fewAgain)
}

func BenchmarkPruneAfterTruncations(b *testing.B) {
	for _, truncations := range []int{100, 1000} {
		b.Run(fmt.Sprint(truncations), func(b *testing.B) {
			l, err := wal.Open(logDir, &wal.Options{FS: wal.NewMemFS(), SegmentSize: wal.MinSegmentSize})
			require.NoError(b, err)
			defer l.Close()
			a, err := Start(l, newBucket(), &Options{Logger: slog.New(slog.DiscardHandler)})
			require.NoError(b, err)
			var two wal.Batch
			two.Add(nil)
			two.Add(nil)
			for range truncations {
				first, err := l.AppendBatch(&two)
				require.NoError(b, errors.Join(err, a.Sync(b.Context()), l.TruncateBack(first)))
			}
			require.NoError(b, a.Close(b.Context()))
			for b.Loop() {
				require.NoError(b, a.writer.lower(b.Context(), new(floors), 1))
			}
		})
	}
}

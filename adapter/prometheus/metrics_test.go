package walprom_test

import (
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestNamesPassPromlint(t *testing.T) {
	set, c := watchSet(t, wal.NewMemFS(), 0)
	watchArchive(t, c, set.Log(), t.TempDir())
	watchQueue(t, c, "q", wal.NewMemFS(), 0)
	problems, err := testutil.CollectAndLint(c)
	require.NoError(t, err)
	require.Empty(t, problems)
}

func TestPackageCommentListsTheMetrics(t *testing.T) {
	set, c := watchSet(t, wal.NewMemFS(), 20)
	_, plain := watch(t, wal.Options{})
	ofSet := len(scrape(t, c))
	watchArchive(t, c, set.Log(), t.TempDir())
	ofArchive := len(scrape(t, c)) - ofSet
	watchQueue(t, c, "q", wal.NewMemFS(), 0)
	r := prometheus.NewRegistry()
	r.MustRegister(c)
	families, err := r.Gather()
	require.NoError(t, err)
	var names []string
	for _, f := range families {
		names = append(names, f.GetName())
	}
	doc, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	require.ElementsMatch(t, names, regexp.MustCompile(`tidemark_wal_\w+`).FindAllString(string(doc), -1))
	require.Contains(t, string(doc), fmt.Sprintf("A log has %d series.", len(scrape(t, plain))))
	require.Contains(t, string(doc), fmt.Sprintf("its log, and %d more", ofSet-len(scrape(t, plain))))
	require.Contains(t, string(doc), fmt.Sprintf("has %d further series", ofArchive))
}

func TestRecordsAreCounted(t *testing.T) {
	l, c := watch(t, wal.Options{Sync: wal.SyncNone, FirstLSN: 101})
	none := map[string]float64{"records": 0, "unsynced_records": 0, "held_records": 0}
	requireValues(t, c, none)

	var b wal.Batch
	for range 10 {
		b.Add(nil)
	}
	_, err := l.AppendBatch(&b)
	require.NoError(t, err)
	require.NoError(t, l.Sync())
	require.NoError(t, l.TruncateFront(103))
	require.NoError(t, fill(l, 3))
	for _, lsn := range []wal.LSN{110, 107} {
		_, err := l.Hold("reader", lsn)
		require.NoError(t, err)
	}
	s := l.Stats()
	requireValues(t, c, map[string]float64{
		"records": 11, "unsynced_records": 3, "held_records": 7, "segments": 1, "queued_bytes": 0,
		"written_records_total": 13, "written_bytes_total": float64(s.Bytes),
		"sync_duration_seconds_count": float64(s.Syncs), "commit_duration_seconds_count": float64(s.CommitTime.Count),
	})

	require.NoError(t, l.Reset(1000))
	requireValues(t, c, none)
}

func TestLiveBytesCoverTheSegmentsOfAnEarlierRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := wal.Options{FS: wal.NewMemFS()}
		l, _ := watch(t, o)
		require.NoError(t, fill(l, 3))
		require.NoError(t, l.Rotate())
		require.NoError(t, l.Close())

		l, c := watch(t, o)
		size := l.Stats().LiveBytes
		require.Equal(t, l.Segments()[0].Size+l.Segments()[1].Size, size)
		requireValues(t, c, map[string]float64{"live_bytes": float64(size)})
		requireValues(t, c, map[string]float64{"disk_bytes": float64(l.Stats().DiskBytes)})
	})
}

func TestReadErrorsAreCounted(t *testing.T) {
	d := waltest.New(512)
	l, c := watch(t, wal.Options{FS: d.FS()})
	lsn, err := l.Append([]byte("record"))
	require.NoError(t, err)
	requireValues(t, c, map[string]float64{"read_errors_total": 0})
	d.Fail(waltest.Fault{Match: on(waltest.Read), Sticky: true})
	_, err = l.Read(lsn, nil)
	require.ErrorIs(t, err, wal.ErrUnreadable)
	require.NotZero(t, l.Stats().Unreadable)
	requireValues(t, c, map[string]float64{"read_errors_total": float64(l.Stats().Unreadable)})
}

func TestSetIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set, c := watchSet(t, wal.NewMemFS(), 100)
		for _, st := range set.Streams()[3:] {
			require.NoError(t, st.Delete())
		}
		require.NoError(t, set.Reclaim(t.Context()))
		_, err := set.Streams()[0].Append([]byte("x"))
		require.NoError(t, err)
		synctest.Wait()
		s := set.Stats()
		require.NotZero(t, s.MovedRecords)
		requireValues(t, c, map[string]float64{
			"set_streams": 3, "set_live_records": 4, "set_live_bytes": 301, "set_log_bytes": float64(s.LogBytes),
			"set_moved_records_total": float64(s.MovedRecords), "set_moved_bytes_total": float64(100 * s.MovedRecords),
			"set_reclaim_failing": 0, "set_damaged_records_total": 0, "set_lost_changes": 0,
			"written_records_total": float64(set.Log().Stats().Records),
		})
		require.NoError(t, set.Close())
		requireState(t, c, "closed")
	})
}

func TestHoldAfterTheEndHoldsNoRecord(t *testing.T) {
	l, c := watch(t, wal.Options{})
	_, err := l.Hold("reader", 50)
	require.NoError(t, err)
	requireValues(t, c, map[string]float64{"held_records": 0})
}

func TestStateFollowsTheLog(t *testing.T) {
	for _, want := range []struct {
		fault         waltest.Fault
		during, after string
	}{
		{waltest.Fault{Match: on(waltest.Create), Sticky: true, Err: syscall.ENOSPC}, "no_space", "ok"},
		{waltest.Fault{Match: on(waltest.Create), Sticky: true, Err: syscall.EMFILE}, "not_ready", "ok"},
		{waltest.Fault{Match: on(waltest.Sync), Sticky: true, Err: syscall.ENOSPC}, "failed", "failed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := waltest.New(512)
			l, c := watch(t, wal.Options{FS: d.FS()})
			require.NoError(t, fill(l, 1))
			requireState(t, c, "ok")
			d.Fail(want.fault)
			require.Error(t, fill(l, 1000))
			requireState(t, c, want.during)
			time.Sleep(time.Minute)
			d.Heal()
			require.Equal(t, want.after == "ok", fill(l, 1) == nil)
			requireState(t, c, want.after)
			require.Equal(t, want.during == "no_space", scrape(t, c)["no_space_total"] > 0)
		})
	}
}

func TestSyncAgeRisesWhileASyncHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		l, c := watch(t, wal.Options{FS: d.FS(), Sync: wal.SyncInterval, SyncEvery: time.Second})
		require.NoError(t, fill(l, 1))
		time.Sleep(time.Minute)
		d.SetSyncTime(time.Minute)
		require.NoError(t, fill(l, 1))
		time.Sleep(8500 * time.Millisecond)
		requireValues(t, c, map[string]float64{"sync_age_seconds": 7.5})
		d.SetSyncTime(0)
		time.Sleep(time.Minute)
		requireValues(t, c, map[string]float64{"sync_age_seconds": 0})
	})
}

func TestReadOnlyLogShowsItsWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		writer := open(t, wal.Options{FS: d.FS()})
		_, c := watch(t, wal.Options{FS: d.FS(), ReadOnly: true})
		require.NoError(t, fill(writer, 3))
		require.NoError(t, writer.Close())
		time.Sleep(time.Minute)
		requireValues(t, c, map[string]float64{"records": 3, "segments": 1, "written_records_total": 0})

		require.NoError(t, d.RemoveAll("log"))
		for range 3 {
			time.Sleep(time.Minute)
			scrape(t, c)
		}
		requireState(t, c, "not_ready")
	})
}

// Each bound gets one sync that is a nanosecond shorter, and one that is a nanosecond longer.
func TestBucketsAreExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		l, c := watch(t, wal.Options{FS: d.FS()})
		want := map[string]float64{`sync_duration_seconds_bucket{le="+Inf"}`: 20}
		var sum time.Duration
		for i, le := range []string{"6.5536e-05", "0.000262144", "0.001048576", "0.004194304", "0.016777216",
			"0.067108864", "0.268435456", "1.073741824", "4.294967296", "17.179869184"} {
			bound := time.Duration(65536) << (2 * i)
			for _, took := range []time.Duration{bound - 1, bound + 1} {
				d.SetSyncTime(took)
				require.NoError(t, fill(l, 1))
				sum += took
			}
			want[`sync_duration_seconds_bucket{le="`+le+`"}`] = float64(2*i + 1)
		}
		want["sync_duration_seconds_sum"] = sum.Seconds()
		requireValues(t, c, want)
		d.SetSyncTime(0)
	})
}

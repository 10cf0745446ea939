package streams

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
)

// spin appends 200 KiB to a stream that keeps none of it, and lets the background work end.
func (w *world) spin() {
	for range 20 {
		busy := w.fill("busy", 10, kib)
		w.ok(busy.TruncateFront(busy.LastLSN() + 1))
		time.Sleep(time.Second)
	}
	synctest.Wait()
}

// stuckWorld has a bad page with the records of two idle streams. The stream "other" has readable records in
// that segment, and in later ones.
func stuckWorld(t *testing.T, logged *bytes.Buffer) (w *world, file string) {
	w = newWorld(t, wal.Options{SegmentSize: 16 * kib, Logger: slog.New(slog.NewTextHandler(logged, nil))})
	resume := w.byHand()
	w.add("a")
	w.add("b")
	w.fill("busy", 20, kib)
	w.ok(w.log.Rotate())
	w.fill("other", 1, 16)
	w.fill("busy", 5, kib)
	var b Batch
	for _, name := range []string{"a", "b", "a"} {
		b.Stream(w.add(name)).Add([]byte("<idle>"))
	}
	w.ok(w.AppendBatch(&b))
	w.fill("busy", 5, kib)
	w.fill("other", 60, 500)
	w.ok(w.recap(never, 1, false))
	w.ok(w.log.Rotate())
	page := badpage.With(t, w.disk, "set", "<idle>")
	page.Fail(w.disk)
	w.spin() // first, so that the cleaner wants to drop all segments with records of "other" when it meets the bad page
	resume()
	synctest.Wait()
	return w, page.Path
}

func TestBadSectorHoldsTheLogLoudlyUntilARemedy(t *testing.T) {
	named := regexp.MustCompile(`stream "(\w+)" \(up to LSN (\d+)\)`)
	eachNamed := func(w *world, do func(*Stream, LSN) error) *world {
		for _, m := range named.FindAllStringSubmatch(w.Stats().ReclaimErr.Error(), -1) {
			lsn, _ := strconv.Atoi(m[2])
			w.ok(do(w.add(m[1]), LSN(lsn)))
		}
		require.NoError(w.t, w.Stats().ReclaimErr, "at once")
		return w
	}
	for remedy, obey := range map[string]func(*world) *world{
		"truncate": func(w *world) *world {
			return eachNamed(w, func(st *Stream, lsn LSN) error { return st.TruncateFront(lsn + 1) })
		},
		"delete": func(w *world) *world {
			return eachNamed(w, func(st *Stream, _ LSN) error { return st.Delete() })
		},
		"Options.AcceptLoss and call Reclaim": func(w *world) *world {
			w.opts.AcceptLoss = true
			w = w.reopen()
			synctest.Wait() // the background work meets the sector first
			w.ok(w.Reclaim(never))
			w.opts.AcceptLoss = false
			w = w.reopen()
			require.Contains(w.t, w.text(), "a 1: ! !; b 1: !;")
			return w
		},
		"if that lasts": func(w *world) *world {
			w.disk.Heal()
			require.Contains(w.t, w.text(), "a 1: <idle> <idle>; b 1: <idle>;")
			return w
		},
	} {
		t.Run(remedy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logged bytes.Buffer
				w, file := stuckWorld(t, &logged)
				err := w.Stats().ReclaimErr
				require.ErrorIs(t, err, wal.ErrUnreadable, "the set grows without a reason")
				for _, text := range []string{file, `stream "a" (up to LSN 2)`, `stream "b" (up to LSN 1)`, remedy} {
					require.ErrorContains(t, err, text, "the set grows without a remedy")
				}
				require.Equal(t, 1, strings.Count(logged.String(), "truncate or delete"), "lines of the logger")
				require.Equal(t, err, w.Reclaim(never))
				require.Equal(t, err, w.Rewrite(never))
				require.Contains(t, w.log.Segments()[0].Path, file, "the older segments are gone")
				require.Zero(t, w.Stats().DamagedRecords)

				w = obey(w)
				time.Sleep(readWhenStuck + lookWhenStuck)
				synctest.Wait()
				require.NoError(t, w.Stats().ReclaimErr)
				require.Less(t, w.Stats().LogBytes, int64(128*kib))
				for _, err := range w.add("other").Records(1) {
					w.ok(err)
				}
			})
		})
	}
}

// Each try could copy the readable records again, and so fill the disk of an idle set.
func TestStuckSetCopiesNoRecordTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := stuckWorld(t, new(bytes.Buffer))
		before := w.Stats()
		require.NotZero(t, before.MovedRecords, "the readable records of that segment")
		time.Sleep(10 * readWhenStuck)
		synctest.Wait()
		require.Equal(t, before, w.Stats())
		w.spin()
		require.Equal(t, before.MovedRecords, w.Stats().MovedRecords)
	})
}

func TestStuckSetOnAFullDiskGoesOnAfterTheTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := stuckWorld(t, new(bytes.Buffer))
		w.disk.SetLimit(w.disk.Used() + 128*kib)
		busy := w.add("busy")
		for second(busy.Append(make([]byte, kib))) == nil {
			w.ok(busy.TruncateFront(busy.LastLSN() + 1))
		}
		time.Sleep(time.Minute)
		require.ErrorIs(t, w.Stats().ReclaimErr, wal.ErrUnreadable)
		w.ok(errors.Join(w.add("a").TruncateFront(3), w.add("b").Delete()))
		time.Sleep(time.Minute)
		w.spin()
	})
}

func TestRecordWithoutItsKeyIsKeptEvenWithAcceptLoss(t *testing.T) {
	keys := codectest.NewKeys(1)
	w := newWorld(t, wal.Options{Codec: newCodec(t, keys, nil)})
	resume := w.byHand()
	w.add("idle", "old")
	keys.Set(1, 2)
	w.ok(w.opts.Log.Codec.Reload())
	w.ok(w.log.Rotate())
	w.add("idle", "new")
	w.ok(w.saveIndex(never, false))
	resume()
	w.opts.Log.Codec, w.opts.AcceptLoss = newCodec(t, codectest.NewKeys(2), nil), true
	w = w.reopen()
	w.ok(w.fill("busy", 50, kib).Delete())
	require.ErrorIs(t, w.Reclaim(never), wal.ErrKey)
	require.ErrorContains(t, w.Stats().ReclaimErr, `stream "idle" (up to LSN 1), or open the set with the key`)

	w.opts.Log.Codec = newCodec(t, keys, nil)
	w = w.reopen()
	w.ok(w.Reclaim(never))
	w.has("idle 1: old new")
}

// A bad page in the newest segment may hide the end of the log.
func TestBadPageCostsASetOnlyItsRecords(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 128 * kib})
	resume := w.byHand()
	for i := range 4 {
		w.ok(w.fill(fmt.Sprint("s", i), 50, 100).TruncateBack(40))
		w.ok(w.recap(never, 1, false))
		w.ok(w.log.Rotate())
	}
	w.cleaner.cancel()
	resume()
	w.ok(w.Close())
	segments := w.viewer().log.Segments()
	newest := segments[len(segments)-1].Path
	for _, page := range badpage.All(t, w.disk, "set") {
		after, err := w.tryOn(page.Copy(w.disk))
		if err != nil && strings.HasSuffix(page.Path, newest) {
			page.IsBlamed(t, err)
			continue
		}
		require.NoError(t, err)
		require.Len(t, after.Streams(), 4)
		for _, st := range after.Streams() {
			require.Equal(t, LSN(40), st.LastLSN())
			for lsn := LSN(1); lsn <= 40; lsn++ {
				want := make([]byte, 100)
				copy(want, fmt.Sprint(st.Name(), "#", lsn, ";"))
				got, err := st.Read(lsn, nil)
				if err != nil && page.Hides(want) {
					page.IsBlamed(t, err)
					continue
				}
				require.NoError(t, err)
				require.Equal(t, want, got)
			}
			after.add(st.Name(), "more")
			w.ok(st.TruncateFront(41))
		}
		w.ok(after.Reclaim(never))
		w.ok(after.Close())
	}
}

// Only the writer can tell that the changes end there.
func TestReadOnlySetReportsAHiddenEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 128 * kib})
		w.byHand()
		w.add("a", "first")
		w.ok(w.log.Rotate())
		w.add("a", "<last>")
		synctest.Wait() // for the seal
		page := badpage.With(t, w.disk, "set", "<last>")
		w.opts.Log.ReadOnly = true
		view := w.on(page.Copy(w.disk))
		page.IsBlamed(t, view.Err())
		w.ok(second(view.add("a").Read(1, nil)))
		page.IsBlamed(t, second(view.add("a").Read(2, nil)))
		page.IsBlamed(t, second(view.Stream("b")))
	})
}

func TestOpenRefusesABadSectorWithBothCopiesOfAChange(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 32 * kib})
	resume := w.byHand()
	w.fill("a", 5, kib)
	w.ok(w.recap(never, 1, false))
	w.ok(w.add("a").SetMeta([]byte("<vote>")))
	w.ok(w.recap(never, 1, false))
	w.ok(w.log.Rotate())
	w.add("a", "last")
	w.cleaner.cancel()
	resume()
	w.ok(w.Close())
	for _, o := range storedOps(t, w.disk) {
		if string(o.Body) == "<vote>" {
			badpage.Page{Path: o.path, Off: int64(o.from), End: int64(o.from) + 4*kib}.Fail(w.disk)
		}
	}
	_, err := w.tryOn(w.disk)
	require.ErrorIs(t, err, wal.ErrUnreadable)
	require.NotErrorIs(t, err, wal.ErrCorrupt)
	require.ErrorContains(t, err, "AcceptLoss")
	w.opts.AcceptLoss = true
	require.NotZero(t, w.on(w.disk).Stats().LostChanges)
}

func TestRewriteLetsACheckpointPassABadPageWithDeadRecords(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 64 * kib})
	w.add("a", "a1")
	w.ok(w.fill("dead", 20, kib).Delete())
	page := badpage.With(t, w.disk, "set", "dead#10;")
	page.Fail(w.disk)
	err := w.Checkpoint("copy")
	page.IsBlamed(t, err)
	require.ErrorContains(t, err, "Set.Rewrite")
	w.ok(w.Rewrite(never))
	w.ok(w.Checkpoint("copy"))
}

// A program may leave AcceptLoss on, and the disk may be back in a minute.
func TestBackgroundGivesUpNoUnreadableRecordEvenWithAcceptLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := stuckWorld(t, new(bytes.Buffer))
		w.opts.AcceptLoss = true
		w = w.reopen()
		w.spin()
		w = w.reopen()
		w.disk.Heal()
		require.Contains(t, w.text(), "a 1: <idle> <idle>; b 1: <idle>;", "once the disk reads again")
	})
}

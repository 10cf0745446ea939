package archive

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// numberAfter returns the number that follows words in text.
func numberAfter(t *testing.T, words, text string) int {
	t.Helper()
	match := regexp.MustCompile(words + `(\d+)`).FindStringSubmatch(text)
	require.NotNil(t, match, "no %q in %s", words, text)
	n, err := strconv.Atoi(match[1])
	require.NoError(t, err)
	return n
}

// fork gives the archive two timelines, a1-a6 and a1-a3 b4-b8. It returns the machine of the second.
func fork(a *machine) *machine {
	a.save(6)
	a.ok(a.archiver.Close(a.t.Context()))
	b, _, err := a.restore("b", RestoreOptions{LSN: 3})
	a.ok(err)
	b.opts = a.opts
	b.start()
	b.save(5)
	return b
}

// endWithStore makes the log that of a machine with a store. Only ReadOnly opens it from then on.
func (m *machine) endWithStore() {
	var b wal.Batch
	b.SetMeta(machinefmt.Root{Kind: machinefmt.InStore}.Append(nil))
	_, err := m.AppendBatch(&b)
	m.ok(err)
	m.ok(m.upload())
}

func (m *machine) tries(o RestoreOptions) error {
	o.FS = wal.NewMemFS()
	_, err := Restore(m.t.Context(), m.link.bucket, logDir, &o)
	return err
}

func TestStoreIsJoinedOnlyToItsOwnHistory(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		b := fork(a)
		require.ErrorIs(t, b.tries(RestoreOptions{First: 6}), ErrTimeline, "a plain engine's snapshot")
		require.NoError(t, b.tries(RestoreOptions{First: 6, FirstTimeline: 2}))
		require.NoError(t, b.tries(RestoreOptions{First: 6, Snapshot: into(new(string))}), "the state comes from the archive")
		require.NoError(t, b.tries(RestoreOptions{}))
		b.endWithStore()
		for _, c := range []struct {
			state    wal.LSN // its last record
			timeline int
			refusal  string
		}{
			{0, 0, ""}, {3, 0, ""}, {3, 1, ""}, {3, 2, ""}, {4, 2, ""}, {7, 2, ""},
			{7, 0, "Set FirstTimeline"}, // timeline 1 may have had a record 7 that it never uploaded
			{4, 0, "Set FirstTimeline"}, {6, 0, "Set FirstTimeline"}, {4, 1, "Restore piece"},
			{7, 1, "no record 7 of timeline 1"}, {3, 3, "no record 3 of timeline 3"},
		} {
			err := b.tries(RestoreOptions{First: c.state + 1, FirstTimeline: c.timeline})
			if c.refusal == "" {
				require.NoError(t, err, "%+v", c)
				continue
			}
			require.ErrorIs(t, err, ErrTimeline, "a store is joined to another history: %+v", c)
			require.ErrorContains(t, err, c.refusal)
		}
		require.ErrorContains(t, b.tries(RestoreOptions{}), "Set FirstTimeline")
		require.ErrorContains(t, b.tries(RestoreOptions{FirstTimeline: 1}), "Choose a point of that timeline")
		require.NoError(t, b.tries(RestoreOptions{FirstTimeline: 2}))

		o := RestoreOptions{First: 5, FirstTimeline: 1}
		o.Piece = uint64(numberAfter(t, "Restore piece ", b.tries(o).Error()))
		require.Equal(t, "a1-a6", b.restores(o))
		o.FirstTimeline = 2
		require.ErrorIs(t, b.tries(o), ErrTimeline, "the state may also be of a later timeline")

		tip := b.archiver.writer.tip.N
		b.stop()
		b.ok(b.link.bucket.Delete(t.Context(), headName))
		require.ErrorIs(t, b.tries(RestoreOptions{First: 5, Piece: tip}), ErrTimeline)
		require.NoError(t, b.tries(RestoreOptions{First: 4, Piece: tip}))
	})
}

func TestStateOfATimelineThatRetentionHasRemovedIsRefused(t *testing.T) {
	scenario(t, func(t *testing.T, a *machine) {
		b := fork(a)
		b.ok(b.Rotate())
		b.save(2)
		b.ok(b.TruncateFront(9))
		b.save(1)
		pass(time.Hour)
		b.save(1)
		b.ok(b.archiver.Prune(t.Context()))
		require.Equal(t, []Cause{CauseTimeline}, b.causes())
		require.ErrorIs(t, b.tries(RestoreOptions{First: 9, FirstTimeline: 1}), ErrTimeline)
		require.NoError(t, b.tries(RestoreOptions{First: 9, FirstTimeline: 2}))
	}, func(m *machine) { m.opts.Keep = time.Minute })
}

func TestStoreOnAStreamNeedsItsTimeline(t *testing.T) {
	withSet(t, wal.Options{}, func(m *machine, _ *streams.Set, a, _ *streams.Stream) {
		m.start()
		m.ok(feed(a, 1, []byte("x")))
		m.ok(m.archiver.Close(m.t.Context()))
		fsys := wal.NewMemFS()
		_, err := Restore(m.t.Context(), m.link, logDir, &RestoreOptions{FS: fsys})
		m.ok(err)
		set, err := streams.Open(logDir, &streams.Options{Log: wal.Options{FS: fsys}})
		m.ok(err)
		defer set.Close()
		st, err := set.Create("store", 1)
		m.ok(err)
		m.Log = set.Log()
		m.start()
		m.ok(m.upload())
		m.ok(m.tries(RestoreOptions{}))

		m.ok(st.SetMeta(machinefmt.Root{Kind: machinefmt.InStore}.Append(nil)))
		m.ok(m.upload())
		require.ErrorContains(m.t, m.tries(RestoreOptions{}), "Set FirstTimeline")
		require.ErrorIs(m.t, m.tries(RestoreOptions{FirstTimeline: 1}), ErrTimeline)
		m.ok(m.tries(RestoreOptions{FirstTimeline: 2}))
		_, err = Rehearse(m.t.Context(), m.link, logDir, &RestoreOptions{FS: wal.NewMemFS()})
		m.ok(err)
	})
}

package archive

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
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
		require.NoError(t, b.tries(RestoreOptions{First: 6}), "only a store's log needs the option")
		b.endWithStore()
		for _, c := range []struct {
			state    wal.LSN // its last record
			timeline int
			refusal  string
		}{
			{0, 0, ""}, {3, 0, ""}, {3, 1, ""}, {3, 2, ""}, {4, 2, ""}, {7, 0, ""},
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
		require.ErrorContains(t, b.tries(RestoreOptions{FirstTimeline: 1}), "want both above 0")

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

const takeover = "level=WARN msg=\"archive: this log takes over"

// twin returns a machine with an exact copy of the disk of m. Its log is open.
func (m *machine) twin(tag string) *machine {
	twin := newMachine(m.t, m.link.bucket, tag)
	twin.disk = m.disk.State().Newest().Disk()
	twin.open()
	return twin
}

func TestTakeoverFromARunningWriterIsLoggedAndCanBeUndone(t *testing.T) {
	for _, records := range []int{0, 2} {
		t.Run(fmt.Sprint(records), func(t *testing.T) {
			scenario(t, func(t *testing.T, a *machine) {
				a.save(3)
				b := a.twin("b")
				b.start()
				b.save(records)
				pass(5 * time.Minute)
				lines := b.lines.String()
				require.Equal(t, 1, strings.Count(lines, takeover), "the takeover is silent")
				require.Contains(t, lines, `writer="a:`)
				require.Equal(t, "a1-a3", a.restores(RestoreOptions{Piece: uint64(numberAfter(t, "its_last_piece=", lines))}))
				a.write(4)
				require.ErrorIs(t, a.upload(), ErrFenced)

				b.kill()
				a.restart()
				if err := a.upload(); err != nil {
					a.opts.NewTimeline = numberAfter(t, "NewTimeline to ", err.Error())
					a.restart()
				}
				a.save(1)
				require.Equal(t, "a1-a8", a.restores(RestoreOptions{}))
			})
		})
	}
}

func TestFailoverWarnsOnlyWhileTheWriterMayRun(t *testing.T) {
	for name, c := range map[string]struct {
		end   func(*machine)
		warns bool
	}{
		"killed":         {(*machine).kill, true},
		"killed earlier": {func(m *machine) { m.kill(); pass(2 * time.Minute) }, false},
		"closed":         {func(m *machine) { m.ok(m.archiver.Close(m.t.Context())) }, false},
	} {
		scenario(t, func(t *testing.T, a *machine) {
			a.save(2)
			a.restart()
			a.save(1)
			require.NotContains(t, a.lines.String(), takeover)
			c.end(a)
			b := a.twin("b")
			b.start()
			b.save(2)
			require.Equal(t, c.warns, strings.Contains(b.lines.String(), takeover), name)
			require.Equal(t, "a1-a3 b4-b5", b.restores(RestoreOptions{}))
		})
	}
}

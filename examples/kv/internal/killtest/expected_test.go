package killtest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// afterKill returns a store in which each writer has made three puts. The last one of writer 0 was not reported.
func afterKill(t *testing.T) (engine.Store, *expected) {
	s, err := open("log", wal.Options{FS: wal.NewMemFS()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	want := newExpected()
	want.begin(1)
	for n := range 3 {
		for writer := writers - 1; writer >= 0; writer-- {
			p := put{round: 1, writer: writer, n: n}
			lsn, err := s.Put(t.Context(), p.key(), p.value())
			require.NoError(t, err)
			if writer > 0 || n < 2 {
				require.NoError(t, want.note(fmt.Sprintf("%d %d", writer, lsn)))
			}
		}
	}
	return s, want
}

func TestAPutInFlightMaySurviveButNotVanishLater(t *testing.T) {
	s, want := afterKill(t)
	require.NoError(t, want.compare(s))
	require.Equal(t, 1, want.survived)
	require.NoError(t, s.View(func(table *engine.Table) { table.Changes-- }))
	require.ErrorContains(t, want.compare(s), "puts are lost")
}

func TestCompareNotices(t *testing.T) {
	replaced := put{round: 1, writer: 1}
	for name, c := range map[string]struct {
		harm func(*engine.Table)
		want string
	}{
		"a lost key":       {func(t *engine.Table) { delete(t.Entries, "1/1") }, "keys are lost: the store has 47, want 48"},
		"a skipped put":    {func(t *engine.Table) { t.Changes-- }, "has applied 191, want at least 192"},
		"repeated puts":    {func(t *engine.Table) { t.Changes *= 2 }, "has applied 384 puts, want at most 255"},
		"an unwritten key": {func(t *engine.Table) { t.Entries["x"] = engine.Entry{Key: "x", Value: "y", LSN: 7} }, `key "x" is "y" at LSN 7`},
		"an older value": {func(t *engine.Table) {
			t.Entries["0/0"] = engine.Entry{Key: "0/0", Value: replaced.value(), LSN: 63}
		}, `want "put 0 of writer 0 in round 1" at LSN 64`},
	} {
		t.Run(name, func(t *testing.T) {
			s, want := afterKill(t)
			require.NoError(t, s.View(c.harm))
			require.ErrorContains(t, want.compare(s), c.want)
		})
	}
}

package pebblewal_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/wal"
)

// With damage in a flushed batch, Open gives up a part of the log. A bad page must not make that part larger.
func TestBadPageInTheLogLosesNoBatch(t *testing.T) {
	const all = 18
	for _, isDamaged := range []bool{false, true} {
		d, segment := written(t, all, 6)
		if isDamaged {
			spoil(t, d, segment, 3, 9)
		}
		opened := 0
		for _, page := range badpage.All(t, d, "db/log") {
			bad := page.Copy(d)
			db, err := pebblewal.Open("db", on(bad))
			if err == nil {
				opened++
			} else {
				if !isDamaged {
					page.IsBlamed(t, err)
				}
				require.ErrorIs(t, err, wal.ErrUnreadable)
				bad.Heal()
				db = open(t, "db", on(bad))
			}
			require.Equal(t, []int{all}, steps(t, db, 1), "%s at %d", page.Path, page.Off)
			require.NoError(t, db.Close())
		}
		require.Equal(t, isDamaged, opened == 0, "beside a bad sector, damage may be only what the disk hides")
	}
}

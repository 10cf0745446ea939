package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestLsShowsWhatIsDamaged(t *testing.T) {
	for _, v := range verdicts {
		if v.exit == exitSound || v.exit == exitError {
			continue
		}
		t.Run(strings.ReplaceAll(v.name, " ", "-"), func(t *testing.T) {
			fsys := v.make(t)
			for _, line := range []string{"ls log", "dump -groups log"} {
				r := walctl(fsys, "", strings.Fields(line)...)
				require.Equal(t, 0, r.exit, "%s%s", r.out, r.errors)
				require.Contains(t, r.out, "FRONT")
			}
		})
	}
}

// A crash can leave the file of a segment that Reset has dropped.
func TestLsTellsWhatIsDead(t *testing.T) {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		appendAll(t, l, "one")
		was := read(t, fsys, path(1))
		require.NoError(t, l.Reset(10))
		appendAll(t, l, "ten")
		require.NoError(t, l.Close())
		write(t, fsys, path(1), was)
	})
	require.Regexp(t, `0000000000000001 .* dead `, walctl(fsys, "", "ls", dir).out)
	require.Regexp(t, `0000000000000002 .* active `, walctl(fsys, "", "ls", dir).out)
}

// An opening names the segment before it by id and salt, so another file with that id does not
// count.
func TestLsKnowsASegmentByItsSalt(t *testing.T) {
	fsys := threeSegments(t)
	write(t, fsys, path(1), read(t, crashed(t, "another"), path(1)))
	require.Regexp(t, `0000000000000001 .* foreign `, walctl(fsys, "", "ls", dir).out)
}

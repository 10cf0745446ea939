package service_test

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// The sample has four members. Each partition has four records, with the values LOG/PARTITION/OFFSET.
// After the second record, a was promoted by force, and the others have rejoined.
//
//   - moved: it has moved from d to a, before the promotion.
//   - uncovered: it is not on a, so the promotion has left it out.
//   - repaired: it is on all members. Member b has lost a segment, and has copied the partition again.
//   - repairing: d has lost a segment. It has the old copy with its mark, and an empty new one.
//   - moving: nine partitions go from a to d. Eight moves are under way, and one waits.
func TestReleasedPlacedMembersFinishTheirMoves(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, dir: sample.Unpack(t, "1b45e356-placed", "d6fd4eb622db037efb3632f688f1811ea10f277d7d3ee5df088158e5c7ad4708"), cluster: &engine.Cluster{}}
	names := []string{"a", "b", "c", "d"}
	verify := func() (holders map[string]string, notes int) {
		holders = map[string]string{}
		for _, name := range names {
			reports, err := engine.Verify(t.Context(), filepath.Join(r.dir, name), nil, func(_, _ int64) {})
			require.NoError(t, err)
			for _, report := range reports {
				require.Equal(t, engine.Sound, report.Verdict, "%+v", report)
				if notes += len(report.Notes); report.Next == 4 {
					holders[fmt.Sprint(report.Log, "/", report.Partition)] += name
				}
			}
		}
		return holders, notes
	}
	holdersWith := func(repairing, moving string) map[string]string {
		all := map[string]string{"moved/0": "abc", "uncovered/0": "bcd", "repaired/0": "abcd", "repairing/0": repairing}
		for n := range 9 {
			all[fmt.Sprint("moving/", n)] = moving
		}
		return all
	}
	holders, notes := verify()
	require.Equal(t, holdersWith("ab", "a"), holders)
	require.Equal(t, 18, notes, "eight copies leave, nine arrive, and one is older")

	r.restart(names...)
	for _, n := range r.nodes {
		r.settle(func(t require.TestingT) {
			status, err := n.Status(r.Context())
			require.NoError(t, err)
			require.Zero(t, status.Moves)
		})
	}
	want := holdersWith("abd", "d")
	for key, members := range want {
		log, index := key[:len(key)-2], uint32(key[len(key)-1]-'0')
		for _, member := range members {
			r.settle(func(t require.TestingT) {
				p := listPartition(r.Context(), t, r.nodes[member-'a'], log, index)
				require.Len(t, p.Lines, 4)
				for offset, line := range p.Lines {
					require.Contains(t, line, fmt.Sprintf(`value="%s/%d"`, key, offset))
				}
			})
		}
	}
	r.settle(func(t require.TestingT) {
		older, _ := filepath.Glob(filepath.Join(r.dir, "a", "logs", "5", "*"))
		require.Empty(t, older)
		require.NoFileExists(t, filepath.Join(r.dir, "d", "logs", "4", "0.damaged"))
	})

	r.restart()
	holders, notes = verify()
	require.Equal(t, want, holders)
	require.Zero(t, notes)
}

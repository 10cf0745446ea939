package restore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// markerAt returns a part with the commit of a transaction, whose decision has the next number.
func markerAt(ms int64, transaction uint64) *pb.BackupPart {
	e := entry.Mark(entry.Producer{ID: transaction}, transaction, entry.Marker{Commit: true, Decision: transaction + 1})
	e.Term = 1
	e.Time = ms
	return &pb.BackupPart{Entries: [][]byte{e.Append(nil)}}
}

func catalogWithCommitAt(ms int64) *pb.MetaState {
	last := &pb.Transactor{State: pb.Transactor_COMPLETE_COMMIT, Number: 5, Decision: 6, UsedMs: ms}
	return &pb.MetaState{Transactors: &pb.Transactors{All: []*pb.Transactor{last}}}
}

func TestACommitCountsBeforeItsMarkerIfAnythingProvesIt(t *testing.T) {
	const at = 100
	for name, test := range map[string]struct {
		evidence func(*commits)
		want     bool
	}{
		"another partition has its marker": {func(c *commits) { c.notePart(markerAt(at, 5)) }, true},
		"a later decision has its marker":  {func(c *commits) { c.notePart(markerAt(at, 7)) }, true},
		"the catalog has its time":         {func(c *commits) { c.noteCatalog(catalogWithCommitAt(at)) }, true},
		"an earlier one has its marker":    {func(c *commits) { c.notePart(markerAt(at, 3)) }, false},
		"the catalog has a later time":     {func(c *commits) { c.noteCatalog(catalogWithCommitAt(at + 1)) }, false},
	} {
		c := newCommits(&pb.MetaState{}, 0, time.UnixMilli(at))
		c.notePart(markerAt(at+5000, 5))
		test.evidence(&c)
		_, found := c.firstBefore(c.beforeAt, []undone{{number: 5}})
		require.Equal(t, test.want, found, name)
	}
}

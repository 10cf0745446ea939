package producers

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

func TestNewNamesFreeThoseOfThePrincipalWithMost(t *testing.T) {
	table := NewTable(new(Epochs))
	for i := range MaxNames {
		principal := "ann"
		if i < 100 {
			principal = "bob"
		}
		table.Set(&pb.NamedProducer{Name: fmt.Sprint(principal, "\n", i), Id: uint64(i), BeganMs: int64(1 + i)})
	}
	command, err := table.PlanNextEpoch("bob\nnew", MaxNames, 0)
	require.NoError(t, err)
	table.Set(command.GetNamedProducer())
	_, err = table.PlanNextEpoch("ann\nnew", MaxNames+1, 0)
	require.Equal(t, ErrNoRoom, err)

	names := Describe(table.All(), func(map[uint64]int64) {})
	freed, err := LeastUsed(names, "ann\nnew", time.Hour)
	require.NoError(t, err)
	require.Equal(t, []string{"ann\n100", "ann\n199"}, []string{freed[0].Name, freed[freedAtOnce-1].Name})

	for i, n := range names {
		if principalOf(n.Name) == "ann" {
			names[i].appended = time.Now()
		}
	}
	_, err = LeastUsed(names, "ann\nnew", time.Hour)
	require.Equal(t, reason.TooLarge, reason.Of(err))
}
